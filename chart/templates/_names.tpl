{{/* The names, labels and annotations of the objects. */}}

{{- define "etcd-upkeep.fullname" -}}
{{- include "etcd-upkeep.objectName" (dict "root" . "suffix" "" "maxLength" 52) }}
{{- end }}

{{- define "etcd-upkeep.serviceAccountName" -}}
{{- if .Values.serviceAccount.create }}
{{- .Values.serviceAccount.name | default (include "etcd-upkeep.fullname" .) }}
{{- else }}
{{- .Values.serviceAccount.name | default "default" }}
{{- end }}
{{- end }}

{{/*
The name of the PVC. Earlier charts truncated a long name without a hash: a release that has such a PVC, and none under the current
name, keeps it with its backups. Only helm install and upgrade can look it up; with other tools, set existingClaim.
*/}}
{{- define "etcd-upkeep.claimName" -}}
{{- $existing := .Values.backup.persistence.existingClaim }}
{{- $name := include "etcd-upkeep.objectName" (dict "root" . "suffix" "-backups" "maxLength" 63) }}
{{- $earlierName := printf "%s-backups" (include "etcd-upkeep.baseName" . | trunc 52 | trimSuffix "-") }}
{{- if and (not $existing) (ne $earlierName $name) }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace $earlierName }}
{{- $instance := dig "metadata" "labels" "app.kubernetes.io/instance" "" $claim }}
{{- if and (eq $instance .Release.Name) (not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $name)) }}
{{- $name = $earlierName }}
{{- end }}
{{- end }}
{{- $existing | default $name }}
{{- end }}

{{/* The untruncated start of all names. A parent chart can use an alias such as etcdUpkeep, which is not a valid object name. */}}
{{- define "etcd-upkeep.baseName" -}}
{{- $name := .Values.nameOverride | default (.Chart.Name | lower | replace "_" "-") }}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride }}
{{- else if contains $name .Release.Name }}
{{- .Release.Name }}
{{- else }}
{{- printf "%s-%s" .Release.Name $name }}
{{- end }}
{{- end }}

{{/*
The name of one of the release's objects. All start with the same name, which is truncated further if the suffix needs the space.
52 characters: a CronJob adds 11 for the names of its Jobs, and 63 are allowed.
Arguments: root, suffix, maxLength.
*/}}
{{- define "etcd-upkeep.objectName" -}}
{{- $limit := min 52 (sub .maxLength (len .suffix)) }}
{{- printf "%s%s" (include "etcd-upkeep.truncate" (dict "name" (include "etcd-upkeep.baseName" .root) "maxLength" $limit)) .suffix }}
{{- end }}

{{/*
Truncates a name that is too long for Kubernetes, and adds a hash of the complete name. Otherwise releases that differ only at
their ends would share their objects. Kubernetes refuses a dot or a dash at the end.
Arguments: name, maxLength.
*/}}
{{- define "etcd-upkeep.truncate" -}}
{{- $limit := int .maxLength }}
{{- if gt (len .name) $limit }}
{{- $kept := .name | trunc (int (sub $limit 9)) | trimAll "-._" }}
{{- printf "%s-%s" $kept (.name | sha256sum | trunc 8) }}
{{- else }}
{{- .name | trimAll "-._" }}
{{- end }}
{{- end }}

{{/*
The name of an object that can be in another namespace. There it ends in the release's namespace, so that releases with the same
name do not collide. A namespace cannot contain a dot, so the result is unique.
Arguments: root, namespace, name.
*/}}
{{- define "etcd-upkeep.qualifyName" -}}
{{- $own := .root.Release.Namespace }}
{{- .name }}{{ if not (has .namespace (list "" $own)) }}.{{ $own }}{{ end }}
{{- end }}

{{/*
The metadata of an object, or of the Jobs and pods that it creates (those without a name). Takes root, and optionally name,
namespace, component, labels and annotations. Per-object values override the common ones. The chart's own labels override
both, because selectors use them.
*/}}
{{- define "etcd-upkeep.metadata" -}}
{{- $component := .component | default "" }}
{{- $labels := mergeOverwrite dict .root.Values.commonLabels (.labels | default dict) .root.Derived.labels }}
{{- if $component }}{{ $_ := set $labels "app.kubernetes.io/component" $component }}{{ end }}
{{- /* Network policies and selectors use this label to find the pods of a component. */}}
{{- $reserved := list "guard" "drill" "browse" }}
{{- if .root.Values.backup.schedule }}{{ $reserved = append $reserved "backup" }}{{ end }}
{{- if and (not $component) (has (toString (get $labels "app.kubernetes.io/component")) $reserved) }}
{{- $labels = omit $labels "app.kubernetes.io/component" }}
{{- end }}
{{- with .name -}}
name: {{ . | quote }}
namespace: {{ $.namespace | default $.root.Release.Namespace | quote }}
{{ end -}}
labels:
  {{- toYaml $labels | nindent 2 }}
{{- with mergeOverwrite dict .root.Values.commonAnnotations (.annotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | include "etcd-upkeep.labelValue" }}
{{ include "etcd-upkeep.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | include "etcd-upkeep.labelValue" | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "etcd-upkeep.selectorLabels" -}}
app.kubernetes.io/name: {{ include "etcd-upkeep.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The name for labels. */}}
{{- define "etcd-upkeep.name" -}}
{{- .Values.nameOverride | default .Chart.Name | include "etcd-upkeep.labelValue" }}
{{- end }}

{{/* A version can contain a plus sign, but a label value cannot. */}}
{{- define "etcd-upkeep.labelValue" -}}
{{- include "etcd-upkeep.truncate" (dict "name" (. | replace "+" "_") "maxLength" 63) }}
{{- end }}
