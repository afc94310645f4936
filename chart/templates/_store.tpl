{{/*
The backup stores. Helpers for a bucket serve both: `values` is .Values.backup or its `copy`, `owner` is "store" or "copy", and
`prefix` is "" or "BACKUP_COPY_".
*/}}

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
The mounts of the store, of the files for a bucket, and extraVolumeMounts, because one of them can be the store.
Arguments: root, readOnly.
*/}}
{{- define "etcd-upkeep.storeMounts" }}
{{- $values := .root.Values }}
{{- include "etcd-upkeep.bucketFiles" (dict "values" $values.backup "owner" "store") | include "etcd-upkeep.fileMounts" }}
{{- if ne (include "etcd-upkeep.storeVolumeKind" .root) "none" }}
- name: backups
  mountPath: {{ $values.backup.store | trimPrefix "file://" | quote }}
  {{- if .readOnly }}
  readOnly: true
  {{- end }}
{{- end }}
{{- with $values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.storeVolumes" }}
{{- include "etcd-upkeep.bucketFiles" (dict "values" .Values.backup "owner" "store") | include "etcd-upkeep.fileVolumes" }}
{{- $store := include "etcd-upkeep.storeVolumeKind" . }}
{{- if eq $store "claim" }}
- name: backups
  persistentVolumeClaim:
    claimName: {{ include "etcd-upkeep.claimName" . | quote }}
{{- else if eq $store "hostPath" }}
- name: backups
  hostPath:
    path: {{ .Values.backup.hostPath | quote }}
    type: DirectoryOrCreate
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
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

{{/* The variables for a bucket, as a JSON map. Arguments: values, owner, prefix. */}}
{{- define "etcd-upkeep.bucketSettings" -}}
{{- $settings := dict }}
{{- with .values }}
{{- range $name, $value := dict
  "AWS_REGION" .s3.region
  "AWS_ENDPOINT_URL_S3" .s3.endpoint
  "AWS_CA_BUNDLE" (include "etcd-upkeep.caPath" (dict "owner" $.owner "ca" .s3.ca))
  "GOOGLE_APPLICATION_CREDENTIALS" (ternary (printf "/%s-google/credentials.json" $.owner) "" (ne .gcs.existingSecret ""))
  "AZURE_STORAGE_ACCOUNT" .azure.account
  "AZURE_STORAGE_SERVICE_ENDPOINT" .azure.endpoint
  "AZURE_CLIENT_ID" .azure.clientId
  "AZURE_TENANT_ID" .azure.tenantId
}}
{{- $_ := set $settings (printf "%s%s" $.prefix $name) $value }}
{{- end }}
{{- end }}
{{- toJson $settings }}
{{- end }}

{{/* The variables that come from Secrets, as a JSON map to the Secret's name and key. Arguments: values, prefix. */}}
{{- define "etcd-upkeep.bucketSecrets" -}}
{{- $secrets := dict }}
{{- with .values.s3 }}
{{- if .existingSecret }}
{{- $_ := set $secrets (printf "%sAWS_ACCESS_KEY_ID" $.prefix) (dict "name" .existingSecret "key" .secretKeys.accessKeyId) }}
{{- $_ := set $secrets (printf "%sAWS_SECRET_ACCESS_KEY" $.prefix) (dict "name" .existingSecret "key" .secretKeys.secretAccessKey) }}
{{- end }}
{{- end }}
{{- with .values.azure }}
{{- if .existingSecret }}
{{- $_ := set $secrets (printf "%s%s" $.prefix .variable) (dict "name" .existingSecret "key" (.secretKey | default .variable)) }}
{{- end }}
{{- end }}
{{- toJson $secrets }}
{{- end }}

{{/* The variables of bucketSecrets, for a container. Arguments: skip, values, prefix. */}}
{{- define "etcd-upkeep.bucketSecretEnv" }}
{{- range $name, $secret := include "etcd-upkeep.bucketSecrets" . | fromJson }}
{{- include "etcd-upkeep.secretEnv" (dict "skip" $.skip "name" $name "secret" $secret.name "key" $secret.key) }}
{{- end }}
{{- end }}

{{/* The files for a bucket, as a list for fileMounts. Arguments: values, owner. */}}
{{- define "etcd-upkeep.bucketFiles" -}}
{{- $files := include "etcd-upkeep.caFiles" (dict "owner" .owner "ca" .values.s3.ca) | fromJsonArray }}
{{- with .values.gcs }}
{{- if .existingSecret }}
{{- $files = append $files (dict "directory" (printf "%s-google" $.owner) "name" "credentials.json" "secret" .existingSecret "configMap" "" "key" .secretKey) }}
{{- end }}
{{- end }}
{{- toJson $files }}
{{- end }}

{{/* Not empty if there is a second store. Only runs and backups use it, not the guard or a drill. */}}
{{- define "etcd-upkeep.hasCopy" -}}
{{- if and .Values.backup.enabled .Values.backup.copy.store }}yes{{ end }}
{{- end }}

{{/* The variables for the copy, as a JSON map. Without a second store, the job refuses all of them. */}}
{{- define "etcd-upkeep.copySettings" -}}
{{- if include "etcd-upkeep.hasCopy" . }}
{{- with .Values.backup.copy }}
{{- toJson (merge (include "etcd-upkeep.bucketSettings" (dict "values" . "owner" "copy" "prefix" "BACKUP_COPY_") | fromJson) (dict
  "BACKUP_COPY_STORE" .store
  "BACKUP_COPY_KEEP_LAST" (include "etcd-upkeep.toInteger" .keepLast)
  "BACKUP_COPY_KEEP_HOURLY" (include "etcd-upkeep.toInteger" .keepHourly)
  "BACKUP_COPY_KEEP_DAILY" (include "etcd-upkeep.toInteger" .keepDaily)
  "BACKUP_COPY_KEEP_WEEKLY" (include "etcd-upkeep.toInteger" .keepWeekly)
  "BACKUP_COPY_KEEP_MONTHLY" (include "etcd-upkeep.toInteger" .keepMonthly)
  "BACKUP_COPY_TIMEOUT" .timeout
)) }}
{{- end }}
{{- else }}{}
{{- end }}
{{- end }}

{{/*
A PVC cannot shrink, or change its access modes or its class. The API server would refuse that in the middle of an upgrade, so it
is refused here, before anything changes. Only helm install and upgrade know what the cluster has: lookup returns nothing for helm
template, a client-side dry run and Argo CD, and a rollback renders nothing. lookup needs no additional permission, because Helm
reads every object that it creates or changes.
*/}}
{{- define "etcd-upkeep.checkClaim" -}}
{{- $name := include "etcd-upkeep.claimName" . }}
{{- $requested := .Values.backup.persistence }}
{{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace $name }}
{{- $problems := list }}
{{- $phase := dig "status" "phase" "" . }}
{{- $size := .spec.resources.requests.storage }}
{{- $bytes := include "etcd-upkeep.toBytes" $size | float64 }}
{{- $requestedBytes := include "etcd-upkeep.toBytes" $requested.size | float64 }}
{{- if lt $requestedBytes $bytes }}
{{- $problems = append $problems (printf "Its size is %s and cannot shrink to %s: set backup.persistence.size to %s or more." $size $requested.size $size) }}
{{- else if and (gt $requestedBytes $bytes) (ne $phase "Bound") }}
{{- $problems = append $problems (printf "Its size is %s and cannot grow to %s before it is bound to a volume: set backup.persistence.size to %s until then." $size $requested.size $size) }}
{{- end }}
{{- if ne (toJson .spec.accessModes) (toJson $requested.accessModes) }}
{{- $modes := join "," .spec.accessModes }}
{{- $problems = append $problems (printf "Its access modes are %s and cannot change: set backup.persistence.accessModes to {%s}." $modes $modes) }}
{{- end }}
{{- $class := default "" .spec.storageClassName }}
{{- $requestedClass := ternary "" $requested.storageClass (eq $requested.storageClass "-") }}
{{- if and (ne $class $requestedClass) (or $requested.storageClass (include "etcd-upkeep.hasExplicitClass" .)) }}
{{- $problems = append $problems (printf "Its class is %q and cannot change: set backup.persistence.storageClass to %q." $class (default "-" $class)) }}
{{- end }}
{{- if $problems }}
{{- $alternative := "create another PVC, and set backup.persistence.existingClaim to its name." }}
{{- if eq $phase "Pending" }}
{{- $alternative = printf "recreate it, because it is not bound to a volume yet and has no data: kubectl -n %s delete pvc %s" .metadata.namespace $name }}
{{- end }}
{{- fail (printf "\n\nThe PersistentVolumeClaim %s exists, and does not match the values. Nothing was changed.\n- %s\nOr %s" $name (join "\n- " $problems) $alternative) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Not empty if the creator of this PVC chose its class. If Kubernetes chose it, the class can stay while the values specify none. */}}
{{- define "etcd-upkeep.hasExplicitClass" -}}
{{- range .metadata.managedFields }}
{{- $fields := dig "fieldsV1" "f:spec" dict . }}
{{- if and (hasKey $fields "f:accessModes") (hasKey $fields "f:storageClassName") }}yes{{ end }}
{{- end }}
{{- end }}
