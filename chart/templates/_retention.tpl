{{/*
The retention rules of the stores. `values` is .Values.backup or its `copy`, and `prefix` is BACKUP_ or BACKUP_COPY_. Rules are JSON
maps from last, hourly, daily, weekly and monthly to a count as a string.
*/}}

{{/* The rules that the values or extraEnv set. Arguments: root, values, prefix. */}}
{{- define "etcd-upkeep.givenRules" -}}
{{- $keep := dict }}
{{- range $rule := list "last" "hourly" "daily" "weekly" "monthly" }}
{{- $count := get $.values (printf "keep%s" (title $rule)) | include "etcd-upkeep.toInteger" }}
{{- with include "etcd-upkeep.getVariable" (dict "root" $.root "name" (printf "%sKEEP_%s" $.prefix (upper $rule)) "value" $count) | trim }}{{ $_ := set $keep $rule . }}{{ end }}
{{- end }}
{{- toJson $keep }}
{{- end }}

{{/*
The rules that backup.schedule adds: 24 hourly backups. With those, the program disables its default for `last` if a daily or
weekly rule is set, so the chart sets it. Nothing is added if the store may keep every backup (a count from a Secret can be 0), or
if the copy inherits its rules.
Arguments: root, values, prefix.
*/}}
{{- define "etcd-upkeep.addedRules" -}}
{{- $given := include "etcd-upkeep.givenRules" . | fromJson }}
{{- $hasLimit := not $given.last }}
{{- range $given }}{{ $hasLimit = or $hasLimit (gt (atoi .) 0) }}{{ end }}
{{- $added := dict }}
{{- if and .root.Values.backup.schedule $hasLimit (not $given.hourly) (or $given (eq .prefix "BACKUP_")) }}
{{- $_ := set $added "hourly" "24" }}
{{- if and (not $given.last) (or $given.daily $given.weekly) }}{{ $_ := set $added "last" "7" }}{{ end }}
{{- end }}
{{- toJson $added }}
{{- end }}

{{/* The variables for addedRules of both stores, as a JSON map. Every pod that prunes gets them, or it would delete hourly backups. */}}
{{- define "etcd-upkeep.scheduleRetention" -}}
{{- $stores := dict "BACKUP_" .Values.backup }}
{{- if include "etcd-upkeep.hasCopy" . }}{{ $_ := set $stores "BACKUP_COPY_" .Values.backup.copy }}{{ end }}
{{- $variables := dict }}
{{- range $prefix, $values := $stores }}
{{- range $rule, $count := include "etcd-upkeep.addedRules" (dict "root" $ "values" $values "prefix" $prefix) | fromJson }}
{{- $_ := set $variables (printf "%sKEEP_%s" $prefix (upper $rule)) $count }}
{{- end }}
{{- end }}
{{- toJson $variables }}
{{- end }}

{{/* The rules that a run applies, as the program computes them. None for a copy that inherits them. Arguments: root, values, prefix. */}}
{{- define "etcd-upkeep.appliedRules" -}}
{{- $keep := merge (include "etcd-upkeep.givenRules" . | fromJson) (include "etcd-upkeep.addedRules" . | fromJson) }}
{{- if or $keep (eq .prefix "BACKUP_") }}
{{- if not (or $keep.last $keep.daily $keep.weekly) }}
{{- $keep = merge $keep (dict "last" "7" "daily" "7" "weekly" "4") }}
{{- else if and (not $keep.last) (eq ($keep.hourly | default "0") "0") }}
{{- $_ := set $keep "last" "7" }}
{{- end }}
{{- end }}
{{- toJson $keep }}
{{- end }}

{{/* Rules in words. Takes a map of rules. */}}
{{- define "etcd-upkeep.describeRules" -}}
{{- $parts := list }}
{{- range list "last" "hourly" "daily" "weekly" "monthly" }}
{{- if ne (get $ . | default "0") "0" }}{{ $parts = append $parts (printf "%s %s" (get $ .) .) }}{{ end }}
{{- end }}
{{- join ", " $parts | default "every backup" }}
{{- end }}
