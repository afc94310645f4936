{{/* Not empty if there is a second store. Only runs use it, not the guard or a drill. */}}
{{- define "etcd-upkeep.hasCopy" -}}
{{- if and .Values.backup.enabled .Values.backup.copy.store }}yes{{ end }}
{{- end }}

{{/* As a JSON map from variables to values. Without a second store, the job refuses all of these variables. */}}
{{- define "etcd-upkeep.copySettings" -}}
{{- if include "etcd-upkeep.hasCopy" . }}
{{- with .Values.backup.copy }}
{{- toJson (merge (include "etcd-upkeep.bucketSettings" (list . "copy" "BACKUP_COPY_") | fromJson) (dict
  "BACKUP_COPY_STORE" .store
  "BACKUP_COPY_KEEP_LAST" (include "etcd-upkeep.count" .keepLast)
  "BACKUP_COPY_KEEP_HOURLY" (include "etcd-upkeep.count" .keepHourly)
  "BACKUP_COPY_KEEP_DAILY" (include "etcd-upkeep.count" .keepDaily)
  "BACKUP_COPY_KEEP_WEEKLY" (include "etcd-upkeep.count" .keepWeekly)
  "BACKUP_COPY_KEEP_MONTHLY" (include "etcd-upkeep.count" .keepMonthly)
  "BACKUP_COPY_TIMEOUT" .timeout
)) }}
{{- end }}
{{- else }}{}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.copyFiles" -}}
{{- if include "etcd-upkeep.hasCopy" . }}
{{- include "etcd-upkeep.bucketFiles" (list .Values.backup.copy "copy") }}
{{- else }}[]
{{- end }}
{{- end }}

{{/* extraEnv for pods without the second store, as a JSON list. They would refuse its variables, and need none of its secrets. */}}
{{- define "etcd-upkeep.extraEnvWithoutCopy" -}}
{{- $variables := list }}
{{- range .Values.extraEnv }}
{{- if not (hasPrefix "BACKUP_COPY_" .name) }}{{ $variables = append $variables . }}{{ end }}
{{- end }}
{{- toJson $variables }}
{{- end }}

{{/* How long a run may copy, in seconds. */}}
{{- define "etcd-upkeep.copySeconds" -}}
{{- if include "etcd-upkeep.hasCopy" . }}
{{- .Values.backup.copy.timeout | default .Values.backup.timeout | toString | include "etcd-upkeep.seconds" }}
{{- else }}0
{{- end }}
{{- end }}
