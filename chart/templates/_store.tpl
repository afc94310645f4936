{{/* The backup stores. */}}

{{/*
Sets .Derived.store or .Derived.copy, as `owner` says, to a map with these keys:
  prefix    the start of the names of its variables: "" or "BACKUP_COPY_"
  settings  the variables for a bucket that have literal values
  secrets   the variables for a bucket that come from Secrets
  files     the files for a bucket, for fileVolumes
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
{{- $_ := set .root.Derived .owner (dict "prefix" .prefix "settings" $settings "secrets" $secrets "files" $files) }}
{{- include "etcd-upkeep.deriveRetention" . }}
{{- end }}

{{/*
Adds two keys to the result of deriveStore, and has the same arguments:
  retention  the variables for the rules. Every pod that prunes gets them, or it would delete hourly backups
  rules      the counts that a run applies, as the program computes them. None for a copy that inherits them
*/}}
{{- define "etcd-upkeep.deriveRetention" }}
{{- $prefix := printf "%sKEEP_" (.prefix | default "BACKUP_") }}
{{- $variables := dict }}
{{- $rules := dict }}
{{- range $rule := list "last" "hourly" "daily" "weekly" "monthly" }}
{{- $name := print $prefix (upper $rule) }}
{{- $count := get $.values (printf "keep%s" (title $rule)) | include "etcd-upkeep.toInteger" }}
{{- $_ := set $variables $name $count }}
{{- with dig $name $count $.root.Derived.extraEnv | trim }}{{ $_ := set $rules $rule . }}{{ end }}
{{- end }}
{{- if or $rules (eq .owner "store") }}
{{- /*
backup.schedule adds 24 hourly backups, unless the store may keep every backup (a count from a Secret can be 0). With those, the
program disables its default for `last` if a daily or weekly rule is set, so the chart sets it.
*/}}
{{- $hasLimit := not $rules.last }}
{{- range $rules }}{{ $hasLimit = or $hasLimit (gt (atoi .) 0) }}{{ end }}
{{- $added := dict }}
{{- if and .root.Values.backup.schedule $hasLimit (not $rules.hourly) }}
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
{{- $store := get .root.Derived .owner }}
{{- $_ := set $store "retention" $variables }}
{{- $_ := set $store "rules" $rules }}
{{- end }}

{{/* Rules in words. Takes a map of rules. */}}
{{- define "etcd-upkeep.describeRules" -}}
{{- $parts := list }}
{{- range list "last" "hourly" "daily" "weekly" "monthly" }}
{{- if ne (get $ . | default "0") "0" }}{{ $parts = append $parts (printf "%s %s" (get $ .) .) }}{{ end }}
{{- end }}
{{- join ", " $parts | default "every backup" }}
{{- end }}

{{/* The volume of a file:// store: "hostPath", "claim" or "none". */}}
{{- define "etcd-upkeep.storeVolumeKind" -}}
{{- $backup := .Values.backup }}
{{- if or (not $backup.enabled) (regexMatch "^(s3|gs|azblob)://" $backup.store) }}none
{{- else if $backup.persistence.enabled }}claim
{{- else if $backup.hostPath }}hostPath
{{- else }}
{{- include "etcd-upkeep.checkStoreMounted" (dict "root" . "store" $backup.store "hint" "backup.store. Set backup.hostPath (a directory on the node) or backup.persistence.enabled, or mount") }}none
{{- end }}
{{- end }}

{{/*
The entries for splitVolumes of the store, of the files for a bucket, and the extra ones, because one of them can be the store.
Arguments: root, readOnly.
*/}}
{{- define "etcd-upkeep.storeVolumes" }}
{{- $values := .root.Values }}
{{- include "etcd-upkeep.fileVolumes" .root.Derived.store.files }}
{{- $kind := include "etcd-upkeep.storeVolumeKind" .root }}
{{- if ne $kind "none" }}
- name: backups
  mount: { mountPath: {{ $values.backup.store | trimPrefix "file://" | quote }}{{ if .readOnly }}, readOnly: true{{ end }} }
  {{- if eq $kind "claim" }}
  persistentVolumeClaim:
    claimName: {{ include "etcd-upkeep.claimName" .root | quote }}
  {{- else }}
  hostPath:
    path: {{ $values.backup.hostPath | quote }}
    type: DirectoryOrCreate
  {{- end }}
{{- end }}
{{- range $values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- range $values.extraVolumeMounts }}
- mount: {{ toJson . }}
{{- end }}
{{- end }}

{{/*
Fails if no extraVolumeMount contains a file:// store, because backups would be lost with the pod.
Arguments: root, store, hint.
*/}}
{{- define "etcd-upkeep.checkStoreMounted" -}}
{{- $store := .store | trimPrefix "file://" | trimSuffix "/" }}
{{- $mounted := false }}
{{- range .root.Values.extraVolumeMounts }}
{{- $mounted = or $mounted (hasPrefix (printf "%s/" (trimSuffix "/" .mountPath)) (printf "%s/" $store)) }}
{{- end }}
{{- if not $mounted }}
{{- fail (printf "\n\nNothing is mounted at %s, the directory of %s one of extraVolumes there with extraVolumeMounts." $store .hint) }}
{{- end }}
{{- end }}
