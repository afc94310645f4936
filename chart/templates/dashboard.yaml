{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Values.dashboard.enabled }}
{{- $namespace := .Values.dashboard.namespace }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- $name := include "etcd-upkeep.objectName" (dict "root" . "suffix" "-dashboard" "maxLength" 63) }}
  {{- $name = include "etcd-upkeep.qualifyName" (dict "root" . "namespace" $namespace "name" $name) }}
  {{- include "etcd-upkeep.metadata" (dict "root" . "name" $name "namespace" $namespace "labels" .Values.dashboard.labels "annotations" .Values.dashboard.annotations) | nindent 2 }}
data:
  # The file name must be unique in the sidecar's directory.
  {{ printf "%s.json" (include "etcd-upkeep.qualifyName" (dict "root" . "namespace" $namespace "name" (include "etcd-upkeep.fullname" .))) }}: |-
    {{- .Files.Get "dashboards/etcd-upkeep.json" | nindent 4 }}
{{- end }}
