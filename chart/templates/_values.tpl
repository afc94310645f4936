{{/* Defaults and conversions of values. */}}

{{/*
Every template starts with this. A value that is null or missing gets its default, because a template would fail or, worse, read
it as 0. Numeric strings become numbers, and an empty string does not become 0. Then it sets .Derived, and checks the values.
Nothing changes either afterwards. Only the first template does the work, because Helm gives all of them the same context.
*/}}
{{- define "etcd-upkeep.normalizeValues" -}}
{{- if not (hasKey . "Derived") }}
{{- $defaults := include "etcd-upkeep.defaults" . | fromYaml }}
{{- include "etcd-upkeep.applyDefaults" (dict "values" .Values "defaults" (deepCopy $defaults)) }}
{{- include "etcd-upkeep.normalizeSpellings" .Values }}
{{- include "etcd-upkeep.derive" (dict "root" . "defaults" $defaults) }}
{{- include "etcd-upkeep.checkValues" . }}
{{- end }}
{{- end }}

{{/* Arguments: values, defaults. */}}
{{- define "etcd-upkeep.applyDefaults" }}
{{- range $key, $default := .defaults }}
{{- $value := index $.values $key }}
{{- if or (kindIs "invalid" $value) (and (eq (toString $value) "") (kindIs "float64" $default)) }}
{{- $_ := set $.values $key $default }}
{{- else if and (kindIs "map" $value) (or (not $default) (has $key (list "labels" "podSecurityContext" "resources" "securityContext"))) }}
{{- /* The user chooses the keys of this map, so missing keys stay missing. */}}
{{- include "etcd-upkeep.dropNulls" $value }}
{{- /* The API server accepts only numbers as the IDs of users and groups. */}}
{{- range $name, $id := ternary $value dict (hasSuffix "ecurityContext" $key) }}
{{- if and (kindIs "string" $id) (regexMatch "^[0-9]+$" (toString $id)) }}{{ $_ := set $value $name (float64 $id | int64) }}{{ end }}
{{- end }}
{{- else if kindIs "map" $value }}
{{- include "etcd-upkeep.applyDefaults" (dict "values" $value "defaults" $default) }}
{{- else if and (eq $key "retention") (kindIs "string" $value) (regexMatch "[a-zA-Z]" (toString $value)) }}
{{- /* A duration. As a number it would be 0, which keeps no history. */}}
{{- $_ := set $.values $key (trim $value) }}
{{- else if and (kindIs "string" $value) (kindIs "float64" $default) }}
{{- $_ := set $.values $key (include "etcd-upkeep.toNumber" $value | float64) }}
{{- else if and (kindIs "string" $value) (kindIs "bool" $default) }}
{{- $_ := set $.values $key (eq (trim $value | lower) "true") }}
{{- end }}
{{- end }}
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

{{/*
Normalizes values that have several spellings for the templates and Kubernetes. Templates look for ports in the endpoints,
and for a directory in the store.
*/}}
{{- define "etcd-upkeep.normalizeSpellings" }}
{{- $endpoints := .etcd.endpoints }}
{{- if kindIs "slice" $endpoints }}{{ $endpoints = join "," $endpoints }}{{ end }}
{{- $_ := set .etcd "endpoints" (include "etcd-upkeep.parseEndpoints" $endpoints | fromJsonArray) }}
{{- $_ := set .backup "schedule" (trim .backup.schedule) }}
{{- $_ := set .backup "store" (include "etcd-upkeep.normalizeStoreUrl" .backup.store) }}
{{- $_ := set .backup.copy "store" (include "etcd-upkeep.normalizeStoreUrl" .backup.copy.store) }}
{{- $_ := set .backup.persistence "size" (include "etcd-upkeep.toQuantity" .backup.persistence.size) }}
{{- $_ := set .drill "sizeLimit" (include "etcd-upkeep.toQuantity" .drill.sizeLimit) }}
{{- /* With --set, an empty value and [] are strings, and {} is a list. */}}
{{- $empty := list "" "[]" "{}" "false" }}
{{- range $kind, $rules := .affinity }}
{{- if has (toString $rules) $empty }}{{ $_ := unset $.affinity $kind }}
{{- else if kindIs "map" $rules }}
{{- range $key, $terms := $rules }}
{{- if and (kindIs "map" $terms) (not (omit $terms "nodeSelectorTerms")) }}{{ $terms = get $terms "nodeSelectorTerms" }}{{ end }}
{{- /* The key stays, because a nodeAffinity or podAffinity that has one replaces the chart's default. All are lists, except one. */}}
{{- $none := ternary nil list (and (eq $kind "nodeAffinity") (hasPrefix "required" $key)) }}
{{- if has (toString $terms) $empty }}{{ $_ := set $rules $key $none }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.normalizeStoreUrl" -}}
{{- $store := regexReplaceAll "^(?i:file:(//)?)?/" (trim .) "file:///" }}
{{- $scheme := regexFind "^(?i:s3|gs|azblob)://" $store }}
{{- printf "%s%s" (lower $scheme) (trimPrefix $scheme $store) }}
{{- end }}

{{/* The endpoints in a string, as a JSON list, each with its port. */}}
{{- define "etcd-upkeep.parseEndpoints" -}}
{{- $endpoints := list }}
{{- range regexSplit "[\\s,;]+" . -1 }}
{{- if . }}
{{- $endpoints = append $endpoints (regexReplaceAll "^((https?://)?([^:/\\[$]+|\\[[^]]*\\]))/?$" . "${1}:2379") }}
{{- end }}
{{- end }}
{{- toJson $endpoints }}
{{- end }}

{{/* A number from a string, which can have surrounding spaces or be a percentage. Helm would read anything else as 0. */}}
{{- define "etcd-upkeep.toNumber" -}}
{{- $string := toString . | trim }}
{{- if hasSuffix "%" $string }}{{ divf (trimSuffix "%" $string | trim | float64) 100 }}{{ else }}{{ $string }}{{ end }}
{{- end }}

{{/* An integer without leading zeros, which the job refuses. Empty stays empty. */}}
{{- define "etcd-upkeep.toInteger" -}}
{{- if ne (toString .) "" }}{{ include "etcd-upkeep.toNumber" . | float64 | int64 }}{{ end }}
{{- end }}

{{/* Helm reads numbers as floating point, and would print 10000000 as 1e+07 and 0.00001 as 1e-05. */}}
{{- define "etcd-upkeep.formatValue" -}}
{{- if not (kindIs "float64" .) }}
{{- . }}
{{- else if eq . (floor .) }}
{{- int64 . }}
{{- else }}
{{- regexReplaceAll "[.]?0+$" (printf "%.9f" .) "" }}
{{- end }}
{{- end }}

{{/* A size as a Kubernetes quantity: 20Gi for 20 GiB, 20G for 20gb. */}}
{{- define "etcd-upkeep.toQuantity" -}}
{{- $string := regexReplaceAll "\\s" (include "etcd-upkeep.formatValue" .) "" }}
{{- $unit := regexFind "(?i:[kmgtpe]i?b|[kmgtpe]i)$" $string }}
{{- if $unit }}
{{- $letter := trunc 1 $unit | upper }}
{{- trimSuffix $unit $string }}{{ if regexMatch "^.[iI]" $unit }}{{ $letter }}i{{ else }}{{ replace "K" "k" $letter }}{{ end }}
{{- else }}{{ $string }}
{{- end }}
{{- end }}

{{/* A Kubernetes quantity (20Gi, 1.5G, 500m, 1e9), in bytes. */}}
{{- define "etcd-upkeep.toBytes" -}}
{{- $string := toString . }}
{{- $units := dict "n" 1e-9 "u" 1e-6 "m" 1e-3 "" 1.0 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 1024.0 "Mi" 1048576.0 "Gi" 1073741824.0 "Ti" 1099511627776.0 "Pi" 1125899906842624.0 "Ei" 1152921504606846976.0 }}
{{- if regexMatch "[eE][+-]?[0-9]+$" $string }}
{{- float64 $string | printf "%.9f" }}
{{- else }}
{{- $number := regexFind "^[0-9.]+" $string }}
{{- mulf (float64 $number) (get $units (trimPrefix $number $string)) | printf "%.9f" }}
{{- end }}
{{- end }}

{{/* A duration as the job reads it (1h30m, 1d, 10 min), rounded up to seconds. */}}
{{- define "etcd-upkeep.toSeconds" -}}
{{- $units := dict "d" 86400.0 "h" 3600.0 "m" 60.0 "s" 1.0 "ms" 0.001 "us" 0.000001 "µs" 0.000001 "ns" 0.000000001 }}
{{- $seconds := 0.0 }}
{{- range regexFindAll "[0-9.]+\\s*[a-zA-Zµ]+" . -1 }}
{{- $amount := regexFind "^[0-9.]+" . | float64 }}
{{- $unit := regexFind "[a-zµ]+$" (lower .) }}
{{- /* If the unit is a word (minutes), its first letter identifies it. */}}
{{- if gt (len $unit) 2 }}{{ $unit = has $unit (list "µs") | ternary $unit (trunc 1 $unit) }}{{ end }}
{{- $seconds = addf $seconds (mulf $amount (get $units $unit)) }}
{{- end }}
{{- ceil $seconds | int64 }}
{{- end }}
