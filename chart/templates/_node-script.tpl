{{/*
The settings of a run for the node script, as JSON. place.sh copies `variables` and `files` from Secrets, ConfigMaps and extraEnv.
`env` has the other variables, and `mounts` maps the pod's paths to the node's.
*/}}
{{- define "etcd-upkeep.nodeSettings" -}}
{{- $pod := include "etcd-upkeep.pod" (list . "") | fromYaml }}
{{- $container := first $pod.containers }}
{{- $extra := include "etcd-upkeep.extraNames" . | fromJsonArray }}
{{- $env := dict }}
{{- $variables := list }}
{{- range $container.env }}
{{- $from := .valueFrom | default dict }}
{{- if or $from.secretKeyRef $from.configMapKeyRef (and (not $from) (has .name $extra)) }}{{ $variables = append $variables . }}
{{- else if not $from }}{{ $_ := set $env .name .value }}
{{- end }}
{{- end }}
{{- $sources := dict }}
{{- $files := list }}
{{- range $volume := $pod.volumes }}
{{- if .hostPath }}{{ $_ := set $sources .name .hostPath.path }}{{ end }}
{{- range (.secret | default .configMap | default dict).items }}
{{- $_ := set $sources $volume.name (printf "/etc/etcd-upkeep-node/%s" $volume.name) }}
{{- $files = dict "folder" $volume.name "name" .path "key" .key "secret" (dig "secret" "secretName" "" $volume) "configMap" (dig "configMap" "name" "" $volume) | append $files }}
{{- end }}
{{- end }}
{{- $mounts := dict }}
{{- range $container.volumeMounts }}
{{- if hasKey $sources .name }}
{{- $_ := set $mounts .mountPath (printf "%s/%s" (get $sources .name) (.subPath | default "") | clean) }}
{{- end }}
{{- end }}
{{- toJson (dict "env" $env "mounts" $mounts "variables" $variables "files" $files) }}
{{- end }}
