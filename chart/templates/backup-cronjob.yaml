{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Values.backup.schedule }}
{{- if and .Values.heartbeat.existingSecret (eq (toJson .Values.heartbeat) (toJson .Values.backup.heartbeat)) }}
{{- fail "\n\nbackup.heartbeat and heartbeat refer to the same URL, so successful backups would hide failed runs. Create a second monitor, and set backup.heartbeat.secretKey to the key of its URL." }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "component" "backup" "name" .Derived.names.backup "labels" .Values.cronJobLabels "annotations" .Values.cronJobAnnotations) | nindent 2 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  {{- include "etcd-upkeep.cronJobSpec" (dict "root" . "historyLimits" .Values) | nindent 2 }}
  jobTemplate:
    metadata:
      {{- include "etcd-upkeep.metadata" (dict "root" . "component" "backup" "labels" .Values.jobLabels "annotations" .Values.jobAnnotations) | nindent 6 }}
    spec:
      {{- include "etcd-upkeep.jobTtl" . }}
      {{- /* It has no LOCK_WAIT or MEMBER_WAIT, because the next backup comes soon. */}}
      {{- $heartbeat := dict "BACKUP_HEARTBEAT_URL" (dict "secret" .Values.backup.heartbeat.existingSecret "key" .Values.backup.heartbeat.secretKey) }}
      {{- include "etcd-upkeep.jobSpec" (dict
        "root" .
        "component" "backup"
        "deadline" .Derived.deadlines.backup
        "args" (list "backup")
        "env" (include "etcd-upkeep.etcdEnv" (dict "root" . "variables" .Derived.variables.settings "heartbeat" $heartbeat))
        "volumes" .Derived.volumes.withCopy
        "priorityClassName" .Values.priorityClassName
      ) | nindent 6 }}
{{- end }}
