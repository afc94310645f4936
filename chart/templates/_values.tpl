{{/*
Every template starts with this. A value that is null or missing gets its default, because a template would fail or, worse, read
it as 0. Numbers in a text become numbers, and an empty text does not become 0.

Only the first template does the work, because Helm gives all of them the same map of values.
*/}}
{{- define "etcd-upkeep.fill" -}}
{{- if not (hasKey . "filled") }}
{{- include "etcd-upkeep.dropEarlierDefaults" .Values }}
{{- include "etcd-upkeep.fillMap" (list .Values (include "etcd-upkeep.defaults" . | fromYaml)) }}
{{- include "etcd-upkeep.respell" .Values }}
{{- $_ := set . "filled" true }}
{{- end }}
{{- end }}

{{/*
helm upgrade --reuse-values passes the defaults of the earlier chart as if the user had set them. Such values can be recognized
because newer keys are missing. defrag.moveLeader was true by default, and would turn off `auto` for the guard.
*/}}
{{- define "etcd-upkeep.dropEarlierDefaults" }}
{{- $defrag := .defrag | default dict }}
{{- $hasNewerKeys := or (hasKey (.guard | default dict) "ttlSecondsAfterFinished") (hasKey (.prometheusRule | default dict) "guard") }}
{{- if and (not $hasNewerKeys) (eq (toJson $defrag.moveLeader) "true") }}{{ $_ := unset $defrag "moveLeader" }}{{ end }}
{{- end }}

{{- define "etcd-upkeep.fillMap" }}
{{- $given := index . 0 }}
{{- range $key, $default := index . 1 }}
{{- $value := index $given $key }}
{{- if or (kindIs "invalid" $value) (and (eq (toString $value) "") (kindIs "float64" $default)) }}
{{- $_ := set $given $key $default }}
{{- else if and (kindIs "map" $value) (include "etcd-upkeep.isFree" (list $key $default)) }}
{{- include "etcd-upkeep.dropNulls" $value }}
{{- if hasSuffix "ecurityContext" $key }}{{ include "etcd-upkeep.numbersIn" $value }}{{ end }}
{{- else if kindIs "map" $value }}
{{- include "etcd-upkeep.fillMap" (list $value $default) }}
{{- else if and (kindIs "string" $value) (kindIs "float64" $default) }}
{{- $_ := set $given $key (include "etcd-upkeep.number" $value | float64) }}
{{- else if and (kindIs "string" $value) (kindIs "bool" $default) }}
{{- $_ := set $given $key (eq (trim $value | lower) "true") }}
{{- end }}
{{- end }}
{{- end }}

{{/* A number from a text, also with spaces around it or as a percentage. Helm would read anything else as 0. */}}
{{- define "etcd-upkeep.number" -}}
{{- $text := toString . | trim }}
{{- if hasSuffix "%" $text }}{{ divf (trimSuffix "%" $text | trim | float64) 100 }}{{ else }}{{ $text }}{{ end }}
{{- end }}

{{/*
Changes values with several spellings to the one that templates and Kubernetes read. Templates look for ports in the endpoints, and
for a folder in the store.
*/}}
{{- define "etcd-upkeep.respell" }}
{{- $endpoints := .etcd.endpoints }}
{{- if kindIs "slice" $endpoints }}{{ $endpoints = join "," $endpoints }}{{ end }}
{{- $_ := set .etcd "endpoints" (include "etcd-upkeep.endpointsIn" $endpoints | fromJsonArray) }}
{{- $_ := set .backup "store" (include "etcd-upkeep.storeUrl" .backup.store) }}
{{- $_ := set .backup.copy "store" (include "etcd-upkeep.storeUrl" .backup.copy.store) }}
{{- $_ := set .backup.persistence "size" (include "etcd-upkeep.quantity" .backup.persistence.size) }}
{{- $_ := set .drill "sizeLimit" (include "etcd-upkeep.quantity" .drill.sizeLimit) }}
{{- end }}

{{- define "etcd-upkeep.storeUrl" -}}
{{- $store := regexReplaceAll "^(?i:file:(//)?)?/" (trim .) "file:///" }}
{{- $scheme := regexFind "^(?i:s3|gs|azblob)://" $store }}
{{- printf "%s%s" (lower $scheme) (trimPrefix $scheme $store) }}
{{- end }}

{{/* A size as Kubernetes writes it: 20Gi for 20 GiB, 20G for 20gb. */}}
{{- define "etcd-upkeep.quantity" -}}
{{- $text := regexReplaceAll "\\s" (include "etcd-upkeep.text" .) "" }}
{{- $unit := regexFind "(?i:[kmgtpe]i?b|[kmgtpe]i)$" $text }}
{{- if $unit }}
{{- $letter := trunc 1 $unit | upper }}
{{- trimSuffix $unit $text }}{{ if regexMatch "^.[iI]" $unit }}{{ $letter }}i{{ else }}{{ replace "K" "k" $letter }}{{ end }}
{{- else }}{{ $text }}
{{- end }}
{{- end }}

{{/* The endpoints in a text, as a JSON list, each with its port. */}}
{{- define "etcd-upkeep.endpointsIn" -}}
{{- $endpoints := list }}
{{- range regexSplit "[\\s,;]+" . -1 }}
{{- if . }}
{{- $endpoints = append $endpoints (regexReplaceAll "^((https?://)?([^:/\\[$]+|\\[[^]]*\\]))/?$" . "${1}:2379") }}
{{- end }}
{{- end }}
{{- toJson $endpoints }}
{{- end }}

{{/*
Not empty if the user chooses the keys of a map, as in labels or parts of a pod. Missing keys then stay missing.
*/}}
{{- define "etcd-upkeep.isFree" -}}
{{- $key := index . 0 }}
{{- if or (not (index . 1)) (has $key (list "labels" "podSecurityContext" "resources" "securityContext")) }}yes{{ end }}
{{- end }}

{{- define "etcd-upkeep.dropNulls" }}
{{- $map := . }}
{{- range $key, $value := . }}
{{- if kindIs "invalid" $value }}
{{- $_ := unset $map $key }}
{{- else if kindIs "map" $value }}
{{- include "etcd-upkeep.dropNulls" $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The IDs of users and groups. The API server only accepts numbers. */}}
{{- define "etcd-upkeep.numbersIn" }}
{{- $map := . }}
{{- range $key, $value := . }}
{{- if and (kindIs "string" $value) (regexMatch "^[0-9]+$" $value) }}
{{- $_ := set $map $key (float64 $value | int64) }}
{{- end }}
{{- end }}
{{- end }}
