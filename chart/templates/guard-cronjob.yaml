{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Derived.hasGuard }}
{{- /* Checks that cannot start pile up until their deadline. So they reserve almost nothing, and have no system priority to preempt with. */}}
{{- $requests := include "etcd-upkeep.mergeMaps" (list (.Values.resources.requests | default dict) .Values.guard.requests) | fromYaml }}
{{- $inherited := ternary "" .Values.priorityClassName (hasPrefix "system-" .Values.priorityClassName) }}
{{- $scheduling := dict
  "resources" (set (deepCopy .Values.resources) "requests" $requests)
  "priorityClassName" (.Values.guard.priorityClassName | default $inherited)
}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "component" "guard" "name" .Derived.names.guard "labels" .Values.cronJobLabels "annotations" .Values.cronJobAnnotations) | nindent 2 }}
spec:
  schedule: {{ .Derived.schedules.guard | quote }}
  {{- /* Forbid would stop all checks if a node dies during a check, and Replace would interrupt a rescue. The lock prevents concurrent runs. */}}
  {{- include "etcd-upkeep.cronJobSpec" (dict "root" . "historyLimits" .Values.guard "concurrencyPolicy" "Allow") | nindent 2 }}
  jobTemplate:
    metadata:
      {{- include "etcd-upkeep.metadata" (dict "root" . "component" "guard" "labels" .Values.jobLabels "annotations" .Values.jobAnnotations) | nindent 6 }}
    spec:
      ttlSecondsAfterFinished: {{ int64 .Values.guard.ttlSecondsAfterFinished }}
      {{- include "etcd-upkeep.jobSpec" (dict "root" . "component" "guard" "scheduling" $scheduling) | nindent 6 }}
{{- end }}
