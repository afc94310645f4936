{{/*
The retention rules that a run applies, in words. This follows src/config/config.ts.
(list ROOT VALUES PREFIX): .Values.backup and BACKUP_, or .Values.backup.copy and BACKUP_COPY_. Empty for a copy without rules.
*/}}
{{- define "etcd-upkeep.describeRetention" -}}
{{- $rules := list "last" "hourly" "daily" "weekly" "monthly" }}
{{- $keep := dict }}
{{- range $rules }}
{{- $count := get (index $ 1) (printf "keep%s" (title .)) | include "etcd-upkeep.count" }}
{{- $rule := . }}
{{- with include "etcd-upkeep.variable" (list (first $) (printf "%sKEEP_%s" (last $) (upper .)) $count) }}{{ $_ := set $keep $rule . }}{{ end }}
{{- end }}
{{- if or $keep (eq (last .) "BACKUP_") }}
{{- if not (or $keep.last $keep.daily $keep.weekly) }}
{{- $keep = merge $keep (dict "last" "7" "daily" "7" "weekly" "4") }}
{{- else if and (not $keep.last) (eq ($keep.hourly | default "0") "0") }}
{{- $_ := set $keep "last" "7" }}
{{- end }}
{{- $parts := list }}
{{- range $rules }}
{{- if ne (get $keep . | default "0") "0" }}{{ $parts = append $parts (printf "%s %s" (get $keep .) .) }}{{ end }}
{{- end }}
{{- join ", " $parts | default "every backup" }}
{{- end }}
{{- end }}
