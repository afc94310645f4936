{{/* The volume of a file:// store: "hostPath", "claim" or "none". */}}
{{- define "etcd-upkeep.storeVolume" -}}
{{- $backup := .Values.backup }}
{{- if or (not $backup.enabled) (regexMatch "^(s3|gs|azblob)://" $backup.store) }}none
{{- else if $backup.persistence.enabled }}claim
{{- else if $backup.hostPath }}hostPath
{{- else }}{{ include "etcd-upkeep.extraStore" . }}none
{{- end }}
{{- end }}

{{/* Fails if no extraVolumeMount contains the store, because backups would be lost with the pod. Renders nothing. */}}
{{- define "etcd-upkeep.extraStore" -}}
{{- include "etcd-upkeep.checkMounted" (list . .Values.backup.store "backup.store. Set backup.hostPath (a folder on the node) or backup.persistence.enabled, or mount") }}
{{- end }}

{{/* (list ROOT STORE MESSAGE) */}}
{{- define "etcd-upkeep.checkMounted" -}}
{{- $store := index . 1 | trimPrefix "file://" | trimSuffix "/" }}
{{- $mounted := false }}
{{- range (index . 0).Values.extraVolumeMounts }}
{{- $mounted = or $mounted (hasPrefix (printf "%s/" (trimSuffix "/" .mountPath)) (printf "%s/" $store)) }}
{{- end }}
{{- if not $mounted }}
{{- fail (printf "\n\nNothing is mounted at %s, the folder of %s one of extraVolumes there with extraVolumeMounts." $store (index . 2)) }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.volumeMounts" -}}
{{- $tls := .Values.etcd.tls }}
{{- $ownCa := include "etcd-upkeep.caFile" (list "etcd" $tls.ca) }}
{{- if $tls.enabled }}
{{- include "etcd-upkeep.caFiles" (list "etcd" $tls.ca) | include "etcd-upkeep.fileMounts" }}
{{- if and $tls.existingSecret (or $tls.secretKeys.cert (not $ownCa)) }}
- name: pki
  mountPath: /pki
  readOnly: true
{{- else if not $tls.existingSecret }}
{{- if not $ownCa }}
- name: etcd-ca
  mountPath: /pki/ca.crt
  readOnly: true
{{- end }}
{{- if $tls.hostPath.cert }}
- name: etcd-cert
  mountPath: /pki/client.crt
  readOnly: true
- name: etcd-key
  mountPath: /pki/client.key
  readOnly: true
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.etcd.dataDir }}
- name: etcd-data
  mountPath: /etcd-data
  readOnly: true
{{- end }}
{{- if include "etcd-upkeep.textfileFolder" . }}
- name: textfile
  mountPath: /textfile
{{- end }}
{{- include "etcd-upkeep.backupFileMounts" . }}
{{- include "etcd-upkeep.storeMount" (dict "root" . "readOnly" false) }}
{{- end }}

{{/* Empty if the metrics do not go into a folder of the node. */}}
{{- define "etcd-upkeep.textfileFolder" -}}
{{- with .Values.metrics.textfile }}{{ if .enabled }}{{ .hostPath }}{{ end }}{{ end }}
{{- end }}

{{/* The store, the files for a bucket, and the extra mounts, because one of them can be the store. */}}
{{- define "etcd-upkeep.storeMount" }}
{{- $values := .root.Values }}
{{- include "etcd-upkeep.bucketFiles" (list $values.backup "store") | include "etcd-upkeep.fileMounts" }}
{{- if ne (include "etcd-upkeep.storeVolume" .root) "none" }}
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

{{- define "etcd-upkeep.volumes" -}}
{{- $tls := .Values.etcd.tls }}
{{- $ownCa := include "etcd-upkeep.caFile" (list "etcd" $tls.ca) }}
{{- if $tls.enabled }}
{{- include "etcd-upkeep.caFiles" (list "etcd" $tls.ca) | include "etcd-upkeep.fileVolumes" }}
{{- /* Without items, all keys of the Secret would be mounted. */}}
{{- if and $tls.existingSecret (or $tls.secretKeys.cert (not $ownCa)) }}
- name: pki
  secret:
    secretName: {{ $tls.existingSecret | quote }}
    # The pod's user has to read them, and the pod has no other user.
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
  hostPath:
    path: {{ $tls.hostPath.cacert | quote }}
    type: File
{{- end }}
{{- if $tls.hostPath.cert }}
- name: etcd-cert
  hostPath:
    path: {{ $tls.hostPath.cert | quote }}
    type: File
- name: etcd-key
  hostPath:
    path: {{ $tls.hostPath.key | quote }}
    type: File
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.etcd.dataDir }}
- name: etcd-data
  hostPath:
    path: {{ . | quote }}
    # A wrong path must not prevent a backup, so a missing folder is created. If the folder has no data of this
    # cluster, the job warns and does not defragment.
    type: DirectoryOrCreate
{{- end }}
{{- with include "etcd-upkeep.textfileFolder" . }}
- name: textfile
  hostPath:
    path: {{ . | quote }}
    # A missing folder must not prevent a backup.
    type: DirectoryOrCreate
{{- end }}
{{- include "etcd-upkeep.backupFileVolumes" . }}
{{- include "etcd-upkeep.storeVolumes" . }}
{{- end }}

{{- define "etcd-upkeep.storeVolumes" }}
{{- include "etcd-upkeep.bucketFiles" (list .Values.backup "store") | include "etcd-upkeep.fileVolumes" }}
{{- $store := include "etcd-upkeep.storeVolume" . }}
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
Not empty if a volume is a file or a folder of the node. etcd's data folder does not count: it must not change the pod's user, who
could then not read older backups on a claim.
*/}}
{{- define "etcd-upkeep.ofTheNode" -}}
{{- range fromYamlArray . }}{{ if and .hostPath (ne .name "etcd-data") }}yes{{ end }}{{ end }}
{{- end }}

{{/* Not empty if a volume is a claim, because its volume can be on only one node. */}}
{{- define "etcd-upkeep.onClaim" -}}
{{- range fromYamlArray . }}{{ if .persistentVolumeClaim }}yes{{ end }}{{ end }}
{{- end }}
