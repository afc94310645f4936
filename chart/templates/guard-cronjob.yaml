{{- include "etcd-upkeep.fill" . }}
{{- if include "etcd-upkeep.hasGuard" . }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "component" "guard" "name" (include "etcd-upkeep.guardName" .) "labels" .Values.cronJobLabels "annotations" .Values.cronJobAnnotations) | nindent 2 }}
spec:
  schedule: {{ include "etcd-upkeep.guardSchedule" . | quote }}
  {{- /* Forbid would stop all checks if a node dies under one, and Replace would end a rescue. Runs exclude each other. */}}
  {{- include "etcd-upkeep.cronJobSpec" (list . .Values.guard "Allow") | nindent 2 }}
  jobTemplate:
    metadata:
      {{- include "etcd-upkeep.metadata" (dict "root" . "component" "guard" "labels" .Values.jobLabels "annotations" .Values.jobAnnotations) | nindent 6 }}
    spec:
      ttlSecondsAfterFinished: {{ int64 .Values.guard.ttlSecondsAfterFinished }}
      {{- include "etcd-upkeep.jobSpec" (list . "guard") | nindent 6 }}
{{- end }}
