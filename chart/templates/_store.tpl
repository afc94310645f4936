{{/* The backup stores. */}}

{{/*
Sets .Derived.store or .Derived.copy, as `owner` says, to a map with these keys:
  prefix     the start of the names of its variables: "" or "BACKUP_COPY_"
  settings   the variables for a bucket that have literal values
  secrets    the variables for a bucket that come from Secrets
  files      the files for a bucket, for fileVolumes
  retention  the variables for the rules. Every pod that prunes gets them, or it would delete hourly backups
  rules      the counts that a run applies. None for a copy that inherits them
Arguments: root, owner, values (.Values.backup or its `copy`), prefix.
*/}}
{{- define "etcd-upkeep.deriveStore" }}
{{- $s3 := .values.s3 }}
{{- $gcs := .values.gcs }}
{{- $azure := .values.azure }}
{{- $settings := dict
  (print .prefix "AWS_REGION") $s3.region
  (print .prefix "AWS_ENDPOINT_URL_S3") $s3.endpoint
  (print .prefix "AZURE_STORAGE_ACCOUNT") $azure.account
  (print .prefix "AZURE_STORAGE_SERVICE_ENDPOINT") $azure.endpoint
  (print .prefix "AZURE_CLIENT_ID") $azure.clientId
  (print .prefix "AZURE_TENANT_ID") $azure.tenantId
}}
{{- $secrets := dict }}
{{- with $s3.existingSecret }}
{{- $_ := set $secrets (print $.prefix "AWS_ACCESS_KEY_ID") (dict "secret" . "key" $s3.secretKeys.accessKeyId) }}
{{- $_ := set $secrets (print $.prefix "AWS_SECRET_ACCESS_KEY") (dict "secret" . "key" $s3.secretKeys.secretAccessKey) }}
{{- end }}
{{- with $azure.existingSecret }}
{{- $_ := set $secrets (print $.prefix $azure.variable) (dict "secret" . "key" ($azure.secretKey | default $azure.variable)) }}
{{- end }}
{{- $files := list }}
{{- if or $s3.ca.existingSecret $s3.ca.existingConfigMap }}
{{- $files = append $files (dict "directory" (print .owner "-ca") "name" "ca.crt" "secret" $s3.ca.existingSecret "configMap" $s3.ca.existingConfigMap "key" $s3.ca.key) }}
{{- $_ := set $settings (print .prefix "AWS_CA_BUNDLE") (printf "/%s-ca/ca.crt" .owner) }}
{{- end }}
{{- with $gcs.existingSecret }}
{{- $files = append $files (dict "directory" (print $.owner "-google") "name" "credentials.json" "secret" . "key" $gcs.secretKey) }}
{{- $_ := set $settings (print $.prefix "GOOGLE_APPLICATION_CREDENTIALS") (printf "/%s-google/credentials.json" $.owner) }}
{{- end }}
{{- $given := dict "prefix" .prefix "values" .values "env" .root.Derived.extraEnv "hasBackupSchedule" .root.Values.backup.schedule }}
{{- $retention := include "etcd-upkeep.resolveRetention" $given | fromJson }}
{{- $_ := set .root.Derived .owner (dict "prefix" .prefix "settings" $settings "secrets" $secrets "files" $files "retention" $retention.variables "rules" $retention.rules) }}
{{- end }}

{{/*
The `variables` for a store's rules, and the `rules` that the program computes from them, as JSON.
Arguments: prefix, values, env (variables that override them), hasBackupSchedule.
*/}}
{{- define "etcd-upkeep.resolveRetention" }}
{{- $prefix := printf "%sKEEP_" (.prefix | default "BACKUP_") }}
{{- $variables := dict }}
{{- $rules := dict }}
{{- range $rule := list "last" "hourly" "daily" "weekly" "monthly" }}
{{- $name := print $prefix (upper $rule) }}
{{- $count := get $.values (printf "keep%s" (title $rule)) | include "etcd-upkeep.toInteger" }}
{{- $_ := set $variables $name $count }}
{{- with dig $name $count $.env | trim }}{{ $_ := set $rules $rule . }}{{ end }}
{{- end }}
{{- if or $rules (not .prefix) }}
{{- /*
backup.schedule adds 24 hourly backups, unless the store may keep every backup (a count from a Secret can be 0). With those, the
program disables its default for `last` if a daily or weekly rule is set, so the chart sets it.
*/}}
{{- $hasLimit := not $rules.last }}
{{- range $rules }}{{ $hasLimit = or $hasLimit (gt (atoi .) 0) }}{{ end }}
{{- $added := dict }}
{{- if and .hasBackupSchedule $hasLimit (not $rules.hourly) }}
{{- $_ := set $added "hourly" "24" }}
{{- if and (not $rules.last) (or $rules.daily $rules.weekly) }}{{ $_ := set $added "last" "7" }}{{ end }}
{{- end }}
{{- range $rule, $count := $added }}{{ $_ := set $variables (print $prefix (upper $rule)) $count }}{{ end }}
{{- $rules = merge $rules $added }}
{{- if not (or $rules.last $rules.daily $rules.weekly) }}
{{- $rules = merge $rules (dict "last" "7" "daily" "7" "weekly" "4") }}
{{- else if and (not $rules.last) (eq ($rules.hourly | default "0") "0") }}
{{- $_ := set $rules "last" "7" }}
{{- end }}
{{- end }}
{{- toJson (dict "variables" $variables "rules" $rules) }}
{{- end }}

{{/* Rules in words. Takes a map of rules. */}}
{{- define "etcd-upkeep.describeRules" -}}
{{- $parts := list }}
{{- range list "last" "hourly" "daily" "weekly" "monthly" }}
{{- if ne (get $ . | default "0") "0" }}{{ $parts = append $parts (printf "%s %s" (get $ .) .) }}{{ end }}
{{- end }}
{{- join ", " $parts | default "every backup" }}
{{- end }}
