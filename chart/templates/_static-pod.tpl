{{/*
The guard as a static pod, which kubelet starts without the API server. Such a pod cannot use a Secret, ConfigMap, claim or
service account. So its certificates are files of the node, and its backups go into a folder of the node or into a bucket. Settings
from Secrets and ConfigMaps are in its own folder on the node.
*/}}
{{- define "etcd-upkeep.staticPod" -}}
{{- $pod := include "etcd-upkeep.podOfNode" . | fromYaml }}
{{- $container := first $pod.containers }}
{{- $_ := set $container "args" (list "guard" "--every" .Values.guard.staticPod.every) }}
{{- with include "etcd-upkeep.nodeVariables" . | fromYamlArray }}
{{- $names := list }}
{{- range . }}{{ $names = append $names .name }}{{ end }}
{{- $env := list }}
{{- range $container.env }}{{ if not (has .name $names) }}{{ $env = append $env . }}{{ end }}{{ end }}
{{- $_ := set $container "env" $env }}
{{- $folder := include "etcd-upkeep.nodeFolder" $ }}
{{- /* The image's entrypoint, which reads a file first. */}}
{{- $_ := set $container "command" (list "node" "--disable-sigusr1" (printf "--env-file=%s/env" $folder) "lib/main.js") }}
{{- $_ := set $container "volumeMounts" (dict "name" "settings" "mountPath" $folder "readOnly" true | append $container.volumeMounts) }}
{{- $_ := set $pod "volumes" (dict "name" "settings" "hostPath" (dict "path" $folder "type" "Directory") | append $pod.volumes) }}
{{- end -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "etcd-upkeep.guardName" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "etcd-upkeep.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: guard
  annotations:
    # place.sh writes the time here, so that the pod restarts and reads its settings.
    etcd-upkeep/placed: never
spec:
  restartPolicy: Always
  {{- set $pod "containers" (list $container) | toYaml | nindent 2 }}
{{- end }}

{{/* The guard's pod with values that only name files of the node, and without the fields for the scheduler. */}}
{{- define "etcd-upkeep.podOfNode" -}}
{{- $values := deepCopy .Values }}
{{- $_ := set $values.etcd.tls "existingSecret" "" }}
{{- $_ := set $values.etcd.tls "ca" (dict "existingSecret" "" "existingConfigMap" "") }}
{{- $_ := set $values.backup.persistence "enabled" false }}
{{- $_ := set $values.backup "hostPath" ($values.backup.hostPath | default "/var/backups/etcd-upkeep") }}
{{- $_ := set $values "extraVolumes" list }}
{{- $_ := set $values "extraVolumeMounts" list }}
{{- $_ := set $values "extraPodSpec" dict }}
{{- $_ := set $values "hostNetwork" true }}
{{- $_ := set $values "activeDeadlineSeconds" "" }}
{{- $root := dict "Values" $values "Release" .Release "Chart" .Chart "Capabilities" .Capabilities }}
{{- $pod := include "etcd-upkeep.pod" (list $root "guard") | fromYaml }}
{{- $folders := list }}
{{- range include "etcd-upkeep.bucketFiles" (list .Values.backup "store") | fromJsonArray }}{{ $folders = append $folders .folder }}{{ end }}
{{- $volumes := list }}
{{- range $pod.volumes }}
{{- if has .name $folders }}
{{- $path := printf "%s/%s" (include "etcd-upkeep.nodeFolder" $) .name }}
{{- $volumes = dict "name" .name "hostPath" (dict "path" $path "type" "Directory") | append $volumes }}
{{- else }}{{ $volumes = append $volumes . }}
{{- end }}
{{- end }}
{{- $_ := set $pod "volumes" $volumes }}
{{- omit $pod "restartPolicy" "serviceAccountName" "imagePullSecrets" "nodeSelector" "tolerations" "affinity" | toYaml }}
{{- end }}

{{/* Variables that the static pod reads from a file: those from Secrets, and extraEnv, which can contain a password. */}}
{{- define "etcd-upkeep.nodeVariables" -}}
{{- $moved := list }}
{{- range include "etcd-upkeep.env" (list . "guard") | fromYamlArray }}
{{- if dig "valueFrom" "secretKeyRef" "" . }}{{ $moved = append $moved . }}{{ end }}
{{- end }}
{{- range include "etcd-upkeep.extraEnvWithoutCopy" . | fromJsonArray }}
{{- /* The others are fields of the pod, which kubelet knows. */}}
{{- $from := .valueFrom | default dict }}
{{- if or (not $from) $from.secretKeyRef $from.configMapKeyRef }}{{ $moved = append $moved . }}{{ end }}
{{- end }}
{{- toYaml $moved }}
{{- end }}

{{/*
Shell commands that write a directory on the node with values from Secrets, ConfigMaps and the CronJob:
(list ROOT DIRECTORY VARIABLES FILES).
*/}}
{{- define "etcd-upkeep.writeNodeFolder" -}}
{{- $root := index . 0 }}
{{- $variables := index . 2 }}
{{- $files := index . 3 -}}
folder={{ index . 1 }}
mkdir -p "$folder"
{{- range $files }}
mkdir -p "$folder/{{ printf "%s/%s" .folder .name | dir }}"
value={{ include "etcd-upkeep.shellValue" (list .secret .configMap .key) }}
printf '%s\n' "$value" >"$folder/{{ .folder }}/{{ .name }}"
{{- end }}
: >"$folder/env.new"
set_variable() {
  case $2 in *"'"*) quote='`' ;; *) quote="'" ;; esac # as Node reads them
  printf '%s=%s%s%s\n' "$1" "$quote" "$2" "$quote" >>"$folder/env.new"
}
{{- range $variables }}
{{- $secret := dig "valueFrom" "secretKeyRef" dict . }}
{{- $configMap := dig "valueFrom" "configMapKeyRef" dict . }}
{{- if or $secret $configMap }}
value={{ include "etcd-upkeep.shellValue" (list $secret.name $configMap.name ($secret.key | default $configMap.key)) }}
{{- if or $secret.optional $configMap.optional }} || value={{ end }}
{{- else }}
{{- $container := "(index .spec.jobTemplate.spec.template.spec.containers 0)" }}
value=$(get cronjob {{ include "etcd-upkeep.fullname" $root }} --output 'go-template={{ printf "{{range %s.env}}{{if eq .name %q}}{{.value}}{{end}}{{end}}" $container .name }}')
{{- end }}
set_variable {{ .name }} "$value"
{{- end }}
mv "$folder/env.new" "$folder/env"
{{- end }}

{{/* (list SECRET CONFIGMAP KEY). One of the first two is empty. */}}
{{- define "etcd-upkeep.shellValue" -}}
{{- if index . 0 -}}
$(get secret {{ index . 0 }} --output 'go-template={{ printf "{{index .data %q | base64decode}}" (index . 2) }}')
{{- else -}}
$(get configmap {{ index . 1 }} --output 'go-template={{ printf "{{index .data %q}}" (index . 2) }}')
{{- end }}
{{- end }}

{{- define "etcd-upkeep.nodeFolder" -}}
/etc/{{ include "etcd-upkeep.guardName" . }}
{{- end }}
