{{/* The checks that the schema cannot make. Those of one object are in its template. */}}

{{- define "etcd-upkeep.checkValues" }}
{{- $backup := .Values.backup }}
{{- include "etcd-upkeep.checkUnique" (dict "items" .Values.extraEnv "field" "name" "message" "extraEnv has %s twice, which Kubernetes rejects when Helm 4, Flux or Argo CD applies it. Remove one entry.") }}
{{- include "etcd-upkeep.checkUnique" (dict "items" .Values.hostAliases "field" "ip" "message" "hostAliases has the address %s twice, which Kubernetes rejects when Helm 4, Flux or Argo CD applies it. Put all its hostnames into one entry.") }}
{{- if and $backup.files (not $backup.ageRecipients) (not (hasKey .Derived.extraEnv "BACKUP_AGE_RECIPIENTS")) }}
{{- fail "\n\nbackup.files needs backup.ageRecipients: the files contain private keys, so they are only stored encrypted. Add an age public key." }}
{{- end }}
{{- if and .Derived.storesInDirectory (eq .Derived.storeVolume "none") }}
{{- include "etcd-upkeep.checkStoreMounted" (dict "root" . "store" $backup.store "hint" "backup.store. Set backup.hostPath (a directory on the node) or backup.persistence.enabled, or mount") }}
{{- end }}
{{- if and .Derived.hasCopy (hasPrefix "file:" $backup.copy.store) }}
{{- include "etcd-upkeep.checkStoreMounted" (dict "root" . "store" $backup.copy.store "hint" "backup.copy.store. Mount") }}
{{- end }}
{{- include "etcd-upkeep.checkVolumes" (dict "volumes" .Derived.volumes.withCopy "podName" "the run") }}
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

{{/* Fails with an explanation if Kubernetes would refuse a pod's volumes and mounts. Arguments: volumes, podName. */}}
{{- define "etcd-upkeep.checkVolumes" -}}
{{- $names := list }}
{{- range .volumes }}
{{- if has .name $names }}
{{- fail (printf "\n\nTwo volumes are named %s, which Kubernetes rejects. Rename the one in extraVolumes." .name) }}
{{- end }}
{{- with .name }}{{ $names = append $names . }}{{ end }}
{{- end }}
{{- $alternatives := dict
  "backups" "; or, if it is for the backups, set backup.hostPath to \"\" and backup.persistence.enabled to false"
  "textfile" "; or, if it is node_exporter's directory, set metrics.textfile.hostPath to \"\""
}}
{{- $volumeByPath := dict }}
{{- range .volumes }}
{{- if .mount }}
{{- $name := .name | default .mount.name }}
{{- if not (has $name $names) }}
{{- fail (printf "\n\nextraVolumeMounts mounts the volume %s, but the pod of %s does not have it. Add it to extraVolumes, with a unique name." $name $.podName) }}
{{- end }}
{{- $path := printf "/%s" .mount.mountPath | clean }}
{{- with get $volumeByPath $path }}
{{- fail (printf "\n\n%s is mounted twice, from the volumes %s and %s, which Kubernetes rejects. Change the mountPath in extraVolumeMounts%s." $path . $name (get $alternatives .)) }}
{{- end }}
{{- $_ := set $volumeByPath $path $name }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Fails with the message if two items have the same value in a field, because Kubernetes would refuse or merge the duplicates.
Arguments: items, field, message.
*/}}
{{- define "etcd-upkeep.checkUnique" -}}
{{- $seen := list }}
{{- range .items }}
{{- $value := index . $.field }}
{{- if has $value $seen }}{{ fail (printf "\n\n%s" (printf $.message $value)) }}{{ end }}
{{- $seen = append $seen $value }}
{{- end }}
{{- end }}
