{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Derived.hasGuard }}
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
      {{- include "etcd-upkeep.jobSpec" (dict "root" . "component" "guard") | nindent 6 }}
{{- end }}
