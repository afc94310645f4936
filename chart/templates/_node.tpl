{{/* The shell commands of place.sh. */}}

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
