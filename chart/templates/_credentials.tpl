{{/*
The user of etcd, from the values or from extraEnv. A drill's etcd has the same users, so the container that connects to it gets
this, but nothing else from extraEnv.
*/}}
{{- define "etcd-upkeep.etcdCredentials" }}
{{- include "etcd-upkeep.etcdCredentialsOfValues" . }}
{{- range .Values.extraEnv }}
{{- if include "etcd-upkeep.isEtcdCredential" .name }}
{{ list . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* What extraEnv does not set. */}}
{{- define "etcd-upkeep.etcdCredentialsOfValues" }}
{{- $extra := include "etcd-upkeep.extraNames" . | fromJsonArray }}
{{- with .Values.etcd.auth }}
{{- if and .username (not (has "ETCDCTL_USER" $extra)) }}
- name: ETCDCTL_USER
  value: {{ .username | quote }}
{{- else if .existingSecret }}
{{- include "etcd-upkeep.secretEnv" (list $extra "ETCDCTL_USER" .existingSecret .secretKeys.username) }}
{{- end }}
{{- if .existingSecret }}
{{- include "etcd-upkeep.secretEnv" (list $extra "ETCDCTL_PASSWORD" .existingSecret .secretKeys.password) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.isEtcdCredential" -}}
{{- if has . (list "ETCDCTL_USER" "ETCDCTL_PASSWORD") }}yes{{ end }}
{{- end }}

{{/*
extraEnv for containers that only read the store. Passwords of etcd are left out, and the URL of a Pushgateway, which can contain
one.
*/}}
{{- define "etcd-upkeep.extraEnvOfStore" }}
{{- range include "etcd-upkeep.extraEnvWithoutCopy" . | fromJsonArray }}
{{- if not (or (include "etcd-upkeep.isEtcdCredential" .name) (eq .name "METRICS_PUSHGATEWAY_URL")) }}
{{ list . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.secretEnv" }}
{{- if not (has (index . 1) (index . 0)) }}
- name: {{ index . 1 }}
  valueFrom:
    secretKeyRef:
      name: {{ index . 2 | quote }}
      key: {{ index . 3 | quote }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.extraNames" }}
{{- $names := list }}
{{- range .Values.extraEnv }}{{ $names = append $names .name }}{{ end }}
{{- include "etcd-upkeep.once" (list $names "extraEnv has %s twice, which Kubernetes refuses from Helm 4, Flux and Argo CD. Keep only one.") }}
{{- toJson $names }}
{{- end }}
