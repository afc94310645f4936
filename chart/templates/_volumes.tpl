{{/*
The volumes of the pods. A list of volumes also has their mounts: an entry is a volume, a `mount`, or a volume with its `mount`.
The helpers volumeMounts and volumes turn such a list into the two fields.
*/}}

{{/*
Sets .Derived.volumes to a map of lists:
  extra     those of extraVolumes and extraVolumeMounts, which every pod has, because one of them can be the store
  shared    those of every pod that connects to the cluster's etcd
  withCopy  the same, with the files for the second store
*/}}
{{- define "etcd-upkeep.deriveVolumes" }}
{{- $extra := .Values.extraVolumes }}
{{- range .Values.extraVolumeMounts }}{{ $extra = append $extra (dict "mount" .) }}{{ end }}
{{- $own := print
  (include "etcd-upkeep.certificateVolumes" .Values.etcd.tls)
  (include "etcd-upkeep.nodeVolumes" .)
  (include "etcd-upkeep.storeVolumes" (dict "root" . "kind" .Derived.storeVolume "hostPath" .Values.backup.hostPath))
}}
{{- $shared := concat (fromYamlArray $own) $extra | default list }}
{{- $copy := ternary .Derived.copy.files list .Derived.hasCopy | include "etcd-upkeep.fileVolumes" | fromYamlArray }}
{{- $_ := set .Derived "volumes" (dict "extra" $extra "shared" $shared "withCopy" (concat $shared $copy)) }}
{{- end }}

{{/* Takes the values of etcd.tls. */}}
{{- define "etcd-upkeep.certificateVolumes" }}
{{- $tls := . }}
{{- $ownCa := or $tls.ca.existingSecret $tls.ca.existingConfigMap }}
{{- if $tls.enabled }}
{{- if $ownCa }}
{{- include "etcd-upkeep.fileVolumes" (list (dict "directory" "etcd-ca" "name" "ca.crt" "secret" $tls.ca.existingSecret "configMap" $tls.ca.existingConfigMap "key" $tls.ca.key)) }}
{{- end }}
{{- /* Without items, all keys of the Secret would be mounted. */}}
{{- if and $tls.existingSecret (or $tls.secretKeys.cert (not $ownCa)) }}
- name: pki
  mount: { mountPath: /pki, readOnly: true }
  secret:
    secretName: {{ $tls.existingSecret | quote }}
    # The pod's user must be able to read them, and the pod has no other user.
    defaultMode: 0444
    items:
      {{- if not $ownCa }}
      - key: {{ $tls.secretKeys.cacert | quote }}
        path: ca.crt
      {{- end }}
      {{- if $tls.secretKeys.cert }}
      - key: {{ $tls.secretKeys.cert | quote }}
        path: client.crt
      - key: {{ $tls.secretKeys.key | quote }}
        path: client.key
      {{- end }}
{{- else if not $tls.existingSecret }}
{{- if not $ownCa }}
- name: etcd-ca
  mount: { mountPath: /pki/ca.crt, readOnly: true }
  hostPath:
    path: {{ $tls.hostPath.cacert | quote }}
    type: File
{{- end }}
{{- if $tls.hostPath.cert }}
- name: etcd-cert
  mount: { mountPath: /pki/client.crt, readOnly: true }
  hostPath:
    path: {{ $tls.hostPath.cert | quote }}
    type: File
- name: etcd-key
  mount: { mountPath: /pki/client.key, readOnly: true }
  hostPath:
    path: {{ $tls.hostPath.key | quote }}
    type: File
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The directories and files of the node, except certificates and backups. */}}
{{- define "etcd-upkeep.nodeVolumes" }}
{{- with .Derived.dataDir }}
- name: etcd-data
  mount: { mountPath: /etcd-data, readOnly: true }
  hostPath:
    path: {{ . | quote }}
    {{- /*
    A wrong path must not prevent a backup, so a missing directory is created. kubelet would also do that on a node where the pod
    cannot start. Without a type, the container runtime does it, and only on a node that has the certificates.
    */}}
    {{- if $.Values.etcd.dataDir }}
    type: DirectoryOrCreate
    {{- end }}
{{- end }}
{{- with and .Values.metrics.textfile.enabled .Values.metrics.textfile.hostPath }}
- name: textfile
  mount: { mountPath: /textfile }
  hostPath:
    path: {{ . | quote }}
    # A missing directory must not prevent a backup.
    type: DirectoryOrCreate
{{- end }}
{{- range $index, $path := .Values.backup.files }}
- name: backup-file-{{ $index }}
  # The same path as on the node, so that a restore can unpack the files there.
  mount: { mountPath: {{ $path | quote }}, readOnly: true }
  # Without a type, because a missing path must not prevent the backup of etcd.
  hostPath:
    path: {{ $path | quote }}
{{- end }}
{{- end }}

{{/* The directory of the first store, or the files for its bucket. Arguments: root, kind (as .Derived.storeVolume), hostPath, readOnly. */}}
{{- define "etcd-upkeep.storeVolumes" }}
{{- include "etcd-upkeep.fileVolumes" .root.Derived.store.files }}
{{- if ne .kind "none" }}
- name: backups
  mount: { mountPath: {{ .root.Values.backup.store | trimPrefix "file://" | quote }}{{ if .readOnly }}, readOnly: true{{ end }} }
  {{- if eq .kind "claim" }}
  persistentVolumeClaim:
    claimName: {{ include "etcd-upkeep.claimName" .root | quote }}
  {{- else }}
  hostPath:
    path: {{ .hostPath | quote }}
    type: DirectoryOrCreate
  {{- end }}
{{- end }}
{{- end }}

{{/*
Mounts files from Secrets and ConfigMaps, each in its own directory, so that kubelet updates them. Takes a list of
{directory, name, secret, configMap, key, isUnmounted}, where either secret or configMap is set.
*/}}
{{- define "etcd-upkeep.fileVolumes" }}
{{- range . }}
- name: {{ .directory }}
  {{- if not .isUnmounted }}
  mount: { mountPath: /{{ .directory }}, readOnly: true }
  {{- end }}
  {{- if .secret }}
  secret:
    secretName: {{ .secret | quote }}
  {{- else }}
  configMap:
    name: {{ .configMap | quote }}
  {{- end }}
    # The pod's user must be able to read it.
    defaultMode: 0444
    items:
      - key: {{ .key | quote }}
        path: {{ .name }}
{{- end }}
{{- end }}

{{/* The field of a container. In a list of volumes, an entry can have its `mount`. */}}
{{- define "etcd-upkeep.volumeMounts" -}}
{{- $mounts := list }}
{{- range . }}{{ if .mount }}{{ $mounts = append $mounts (mergeOverwrite (pick . "name") .mount) }}{{ end }}{{ end }}
{{- with $mounts -}}
volumeMounts:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The field of a pod, if a list of volumes has any. */}}
{{- define "etcd-upkeep.volumes" -}}
{{- $volumes := list }}
{{- range . }}{{ with omit . "mount" }}{{ $volumes = append $volumes . }}{{ end }}{{ end }}
{{- with $volumes -}}
volumes:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/*
Not empty if one of these volumes is a file or directory on the node. etcd's data directory does not count: it must not
change the pod's user, who could then not read older backups on a PVC.
*/}}
{{- define "etcd-upkeep.hasHostPath" -}}
{{- range . }}{{ if and .hostPath (ne .name "etcd-data") }}yes{{ end }}{{ end }}
{{- end }}
