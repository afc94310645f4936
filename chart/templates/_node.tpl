{{/* What place.sh installs on a control-plane node: the static pod, and directories with settings. */}}

{{/*
The guard as a static pod, which kubelet starts without the API server. Such a pod cannot use a Secret, ConfigMap, PVC or service
account. Its certificates are therefore files on the node, and its backups go to a node directory or a bucket. Settings
from Secrets and ConfigMaps are in its own directory on the node.
Arguments: root, directory, variables (those that it reads from a file).
*/}}
{{- define "etcd-upkeep.staticPod" -}}
{{- with .root }}
{{- $values := deepCopy .Values }}
{{- $_ := set $values.etcd.tls "existingSecret" "" }}
{{- $_ := set $values.etcd.tls "ca" dict }}
{{- $_ := set $values.backup.persistence "enabled" false }}
{{- $_ := set $values.backup "hostPath" ($values.backup.hostPath | default "/var/backups/etcd-upkeep") }}
{{- $_ := set $values "extraVolumes" list }}
{{- $_ := set $values "extraVolumeMounts" list }}
{{- $_ := set $values "extraPodSpec" dict }}
{{- $_ := set $values "hostNetwork" true }}
{{- $_ := set $values "activeDeadlineSeconds" "" }}
{{- $root := dict "Values" $values "Derived" .Derived "Release" .Release "Chart" .Chart "Capabilities" .Capabilities }}
{{- $pod := include "etcd-upkeep.runPod" (dict "root" $root "component" "guard") | fromYaml }}
{{- $container := first $pod.containers }}
{{- $_ := set $container "args" (list "guard" "--every" .Values.guard.staticPod.every) }}
{{- $essential := list }}
{{- range $container.env }}
{{- if not (regexMatch "^(METRICS|HEARTBEAT|NOTIFY)_" .name) }}{{ $essential = append $essential . }}{{ end }}
{{- end }}
{{- /* A rescue needs its bucket. It must not depend on the cluster's DNS only for the sake of metrics or notifications. */}}
{{- if and (not .Values.dnsPolicy) (regexMatch "^(s3|gs|azblob)://" .Values.backup.store) }}
{{- if not (include "etcd-upkeep.needsClusterDns" (dict "root" . "env" $essential)) }}{{ $_ := unset $pod "dnsPolicy" }}{{ end }}
{{- end }}
{{- /* Only the files for a bucket still come from Secrets and ConfigMaps. */}}
{{- $volumes := list }}
{{- range $pod.volumes }}
{{- $hostPath := .hostPath | default (dict "path" (printf "%s/%s" $.directory .name) "type" "Directory") }}
{{- $volumes = append $volumes (dict "name" .name "hostPath" $hostPath) }}
{{- end }}
{{- if $.variables }}
{{- $env := $container.env }}
{{- range $.variables }}{{ $env = without $env . }}{{ end }}
{{- $_ := set $container "env" $env }}
{{- /* The image's entrypoint, with the variables from a file. */}}
{{- $_ := set $container "command" (list "node" "--disable-sigusr1" (printf "--env-file=%s/env" $.directory) "lib/main.js") }}
{{- $_ := set $container "volumeMounts" (dict "name" "settings" "mountPath" $.directory "readOnly" true | append ($container.volumeMounts | default list)) }}
{{- $volumes = append $volumes (dict "name" "settings" "hostPath" (dict "path" $.directory "type" "Directory")) }}
{{- end }}
{{- $_ := set $pod "volumes" $volumes -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Derived.names.guard | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "etcd-upkeep.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: guard
  annotations:
    # place.sh writes the time here, so that the pod restarts and reads its settings.
    etcd-upkeep/placed: never
spec:
  restartPolicy: Always
  {{- omit $pod "restartPolicy" "serviceAccountName" "imagePullSecrets" "nodeSelector" "tolerations" "affinity" | toYaml | nindent 2 }}
{{- end }}
{{- end }}

{{/*
Shell commands that write a directory on the node with values from Secrets, ConfigMaps and the CronJob.
Arguments: root, path, variables, files.
*/}}
{{- define "etcd-upkeep.writeNodeDirectory" -}}
folder={{ .path }}
mkdir -p "$folder"
{{- range .files }}
mkdir -p "$folder/{{ printf "%s/%s" .directory .name | dir }}"
value={{ include "etcd-upkeep.readKeyInShell" (dict "secret" .secret "configMap" .configMap "key" .key) }}
printf '%s\n' "$value" >"$folder/{{ .directory }}/{{ .name }}"
{{- end }}
: >"$folder/env.new"
set_variable() {
  case $2 in *"'"*) quote='`' ;; *) quote="'" ;; esac # quoting for Node's --env-file
  printf '%s=%s%s%s\n' "$1" "$quote" "$2" "$quote" >>"$folder/env.new"
}
{{- range .variables }}
{{- $secret := dig "valueFrom" "secretKeyRef" dict . }}
{{- $configMap := dig "valueFrom" "configMapKeyRef" dict . }}
{{- if or $secret $configMap }}
value={{ include "etcd-upkeep.readKeyInShell" (dict "secret" $secret.name "configMap" $configMap.name "key" ($secret.key | default $configMap.key)) }}
{{- if or $secret.optional $configMap.optional }} || value={{ end }}
{{- else }}
{{- $container := "(index .spec.jobTemplate.spec.template.spec.containers 0)" }}
value=$(get cronjob {{ include "etcd-upkeep.fullname" $.root }} --output 'go-template={{ printf "{{range %s.env}}{{if eq .name %q}}{{.value}}{{end}}{{end}}" $container .name }}')
{{- end }}
set_variable {{ .name }} "$value"
{{- end }}
mv "$folder/env.new" "$folder/env"
{{- end }}

{{/* A shell expression for the value of a key. Either secret or configMap is empty. Arguments: secret, configMap, key. */}}
{{- define "etcd-upkeep.readKeyInShell" -}}
{{- if .secret -}}
$(get secret {{ .secret }} --output 'go-template={{ printf "{{index .data %q | base64decode}}" .key }}')
{{- else -}}
$(get configmap {{ .configMap }} --output 'go-template={{ printf "{{index .data %q}}" .key }}')
{{- end }}
{{- end }}
