{{/*
Renders each string in a value as its own template. Rendering the value's YAML would break templates: YAML folds long lines, and
doubles quotes. Returns JSON with the result under `value`, because Helm only parses JSON maps and lists.
Arguments: root, value.
*/}}
{{- define "etcd-upkeep.renderStrings" -}}
{{- $value := .value }}
{{- if kindIs "string" $value }}
{{- $value = tpl $value .root }}
{{- else if kindIs "map" $value }}
{{- $map := dict }}
{{- range $key, $item := $value }}
{{- $_ := set $map (tpl $key $.root) (include "etcd-upkeep.renderStrings" (dict "root" $.root "value" $item) | fromJson).value }}
{{- end }}
{{- $value = $map }}
{{- else if kindIs "slice" $value }}
{{- $items := list }}
{{- range $value }}
{{- $items = append $items (include "etcd-upkeep.renderStrings" (dict "root" $.root "value" .) | fromJson).value }}
{{- end }}
{{- $value = $items }}
{{- end }}
{{- dict "value" $value | toJson }}
{{- end }}

{{- include "etcd-upkeep.normalizeValues" . }}
{{- range .Values.extraObjects }}
{{- $object := "" }}
{{- if kindIs "string" . }}
{{- $object = tpl . $ | trim }}
{{- else if . }}
{{- $object = (include "etcd-upkeep.renderStrings" (dict "root" $ "value" .) | fromJson).value | toYaml }}
{{- end }}
{{- with $object }}
---
{{ . }}
{{- end }}
{{- end }}
