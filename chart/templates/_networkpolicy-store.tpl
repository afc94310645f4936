{{/*
The bucket, the servers that give credentials for it, and the proxies for both. Nothing if the store is a folder. For the first
store (list EGRESS ROOT ""), for the copy (list EGRESS ROOT "copy").
*/}}
{{- define "etcd-upkeep.allowStore" }}
{{- $egress := index . 0 }}
{{- $root := index . 1 }}
{{- $variables := include "etcd-upkeep.storeVariables" (list $root (index . 2)) | fromJson }}
{{- $store := get $variables "BACKUP_STORE" | trim | lower }}
{{- if regexMatch "^((s3|gs|azblob)://|\\$\\()" $store }}
{{- $policy := $root.Values.networkPolicy }}
{{- $part := ternary $policy.copy $policy.store (eq (index . 2) "copy") }}
{{- $arguments := list $egress $part $policy.credentials $variables }}
{{- if hasPrefix "gs:" $store }}{{ include "etcd-upkeep.allowGoogle" $arguments }}
{{- else if hasPrefix "azblob:" $store }}{{ include "etcd-upkeep.allowAzure" (append $arguments $root) }}
{{- else }}{{ include "etcd-upkeep.allowS3" $arguments }}
{{- end }}
{{- include "etcd-upkeep.allowProxies" (list $egress $root) }}
{{- end }}
{{- end }}

{{/* Variables that belong together: if the copy has one of them, it has none of the first store's. As the job reads them. */}}
{{- define "etcd-upkeep.variableSets" -}}
- [AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, AWS_PROFILE, AWS_ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE]
- [AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3]
- [GOOGLE_APPLICATION_CREDENTIALS, STORAGE_EMULATOR_HOST, GCE_METADATA_HOST]
- [AZURE_STORAGE_ACCOUNT, AZURE_STORAGE_SERVICE_ENDPOINT, AZURE_STORAGE_CONNECTION_STRING, AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN]
- [AZURE_CLIENT_ID, AZURE_CLIENT_SECRET, AZURE_CLIENT_CERTIFICATE_PATH, AZURE_FEDERATED_TOKEN_FILE, AZURE_TENANT_ID]
{{- end }}

{{/*
All variables by which a store is reached, under their plain names, as a JSON map: (list ROOT "") or (list ROOT "copy"). `$(NAME)`
stands for the value of a Secret, which the chart cannot read. The copy has those of the first store, unless it has its own.
*/}}
{{- define "etcd-upkeep.storeVariables" -}}
{{- $root := index . 0 }}
{{- $variables := include "etcd-upkeep.ownVariables" (list $root (list $root.Values.backup "store" "") "") | fromJson }}
{{- if eq (index . 1) "copy" }}
{{- $own := include "etcd-upkeep.ownVariables" (list $root (list $root.Values.backup.copy "copy" "") "BACKUP_COPY_") | fromJson }}
{{- $token := pick $variables "AZURE_FEDERATED_TOKEN_FILE" }}
{{- range include "etcd-upkeep.variableSets" . | fromYamlArray }}
{{- $set := . }}
{{- $isOwn := false }}
{{- range $set }}{{ $isOwn = or $isOwn (hasKey $own .) }}{{ end }}
{{- if $isOwn }}{{ range $set }}{{ $_ := unset $variables . }}{{ end }}{{ end }}
{{- end }}
{{- /* An identity of its own replaces the key of the first store, and needs a server for tokens. */}}
{{- if pick $own "AZURE_CLIENT_ID" "AZURE_CLIENT_SECRET" "AZURE_CLIENT_CERTIFICATE_PATH" "AZURE_FEDERATED_TOKEN_FILE" "AZURE_TENANT_ID" }}
{{- $variables = omit $variables "AZURE_STORAGE_CONNECTION_STRING" "AZURE_STORAGE_KEY" "AZURE_STORAGE_SAS_TOKEN" }}
{{- end }}
{{- if pick $own "AWS_CONFIG_FILE" "AWS_SHARED_CREDENTIALS_FILE" }}{{ $_ := unset $variables "AWS_ACCESS_KEY_ID" }}{{ end }}
{{- /* A copy with its own credentials does not use the STS of a first store on another server. */}}
{{- if and (pick $own "AWS_ROLE_ARN" "AWS_PROFILE" "AWS_CONFIG_FILE") (pick $own "AWS_ENDPOINT_URL" "AWS_ENDPOINT_URL_S3") (not $own.AWS_ENDPOINT_URL_STS) }}
{{- $_ := set $variables "mayUseOwnSts" true }}
{{- end }}
{{- $_ := unset $variables "BACKUP_STORE" }}
{{- $variables = merge $own $variables $token }}
{{- end }}
{{- toJson $variables }}
{{- end }}

{{/* (list ROOT STORE PREFIX), with the store as in _bucket.tpl, and the prefix of its variables in extraEnv. */}}
{{- define "etcd-upkeep.ownVariables" -}}
{{- $root := index . 0 }}
{{- $store := index . 1 }}
{{- $prefix := index . 2 }}
{{- $variables := include "etcd-upkeep.bucketSettings" $store | fromJson }}
{{- $_ := set $variables "BACKUP_STORE" (first $store).store }}
{{- range $name, $secret := include "etcd-upkeep.bucketSecrets" $store | fromJson }}
{{- $_ := set $variables $name (printf "$(%s)" $name) }}
{{- end }}
{{- range $root.Values.extraEnv }}
{{- if hasPrefix $prefix .name }}
{{- $name := trimPrefix $prefix .name }}
{{- $name = ternary "BACKUP_STORE" $name (eq $name "STORE") }}
{{- $_ := set $variables $name (ternary (printf "$(%s)" .name) (default "" .value) (not (empty .valueFrom))) }}
{{- end }}
{{- end }}
{{- range $name, $value := $variables }}{{ if not $value }}{{ $_ := unset $variables $name }}{{ end }}{{ end }}
{{- toJson $variables }}
{{- end }}

{{/* These take what is open so far, the parts of networkPolicy for the store and for credentials, and the variables. */}}
{{- define "etcd-upkeep.allowS3" }}
{{- $variables := index . 3 }}
{{- $all := get $variables "AWS_ENDPOINT_URL" }}
{{- include "etcd-upkeep.allow" (list (index . 0) (index . 1) (list (get $variables "AWS_ENDPOINT_URL_S3" | default $all)) 443) }}
{{- if not (get $variables "AWS_ACCESS_KEY_ID") }}
{{- include "etcd-upkeep.allow" (list (index . 0) (index . 2) (list (get $variables "AWS_ENDPOINT_URL_STS" | default $all)) 443) }}
{{- if $variables.mayUseOwnSts }}{{ include "etcd-upkeep.allow" (list (index . 0) (index . 2) (list $all) 443) }}{{ end }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.allowGoogle" }}
{{- $variables := index . 3 }}
{{- $emulator := get $variables "STORAGE_EMULATOR_HOST" }}
{{- include "etcd-upkeep.allow" (list (index . 0) (index . 1) (list $emulator) 443) }}
{{- if get $variables "GOOGLE_APPLICATION_CREDENTIALS" }}
{{- include "etcd-upkeep.allow" (list (index . 0) (index . 2) list 443) }}
{{- else if not $emulator }}
{{- include "etcd-upkeep.allowMetadata" (list (index . 0) (index . 2) (get $variables "GCE_METADATA_HOST")) }}
{{- end }}
{{- end }}

{{/* Takes the root, too. */}}
{{- define "etcd-upkeep.allowAzure" }}
{{- $variables := index . 3 }}
{{- $values := (index . 4).Values }}
{{- include "etcd-upkeep.allow" (list (index . 0) (index . 1) (list (get $variables "AZURE_STORAGE_SERVICE_ENDPOINT")) 443) }}
{{- /* With a key or a signature, no token is needed. */}}
{{- if not (or (get $variables "AZURE_STORAGE_CONNECTION_STRING") (get $variables "AZURE_STORAGE_KEY") (get $variables "AZURE_STORAGE_SAS_TOKEN")) }}
{{- $labels := include "etcd-upkeep.overlay" (list $values.commonLabels $values.podLabels) | fromYaml }}
{{- if or (pick $variables "AZURE_CLIENT_SECRET" "AZURE_CLIENT_CERTIFICATE_PATH" "AZURE_FEDERATED_TOKEN_FILE") (get $labels "azure.workload.identity/use") }}
{{- include "etcd-upkeep.allow" (list (index . 0) (index . 2) (list (get $variables "AZURE_AUTHORITY_HOST")) 443) }}
{{- else }}
{{- include "etcd-upkeep.allowMetadata" (list (index . 0) (index . 2) (get $variables "AZURE_POD_IDENTITY_AUTHORITY_HOST")) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The metadata server, which knows the identity of the pod or the machine: at the host that is given, or at its usual address. GKE
sends pods to another address and other ports.
https://cloud.google.com/kubernetes-engine/docs/concepts/workload-identity
*/}}
{{- define "etcd-upkeep.allowMetadata" }}
{{- $egress := index . 0 }}
{{- $part := index . 1 }}
{{- $host := index . 2 }}
{{- if $host }}
{{- include "etcd-upkeep.allow" (list $egress $part (list $host) 80) }}
{{- else }}
{{- $to := $part.to | default (list (dict "ipBlock" (dict "cidr" "169.254.169.254/32")) (dict "ipBlock" (dict "cidr" "169.254.169.252/32"))) }}
{{- include "etcd-upkeep.allow" (list $egress (dict "to" $to "ports" ($part.ports | default (list 80 987 988 8080))) list 80) }}
{{- end }}
{{- end }}
