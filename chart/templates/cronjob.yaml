{{- include "etcd-upkeep.normalizeValues" . }}
{{- include "etcd-upkeep.checkDroppedValues" . }}
{{- $annotations := deepCopy .Values.cronJobAnnotations }}
{{- with include "etcd-upkeep.toInteger" .Values.confirmDroppedValues }}{{ $_ := set $annotations "etcd-upkeep/confirmed" . }}{{ end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "name" (include "etcd-upkeep.fullname" .) "labels" .Values.cronJobLabels "annotations" $annotations) | nindent 2 }}
spec:
  schedule: {{ .Derived.schedules.run | quote }}
  {{- include "etcd-upkeep.cronJobSpec" (dict "root" . "historyLimits" .Values) | nindent 2 }}
  jobTemplate:
    metadata:
      {{- include "etcd-upkeep.metadata" (dict "root" . "labels" .Values.jobLabels "annotations" .Values.jobAnnotations) | nindent 6 }}
    spec:
      {{- include "etcd-upkeep.jobTtl" . }}
      {{- include "etcd-upkeep.jobSpec" (dict "root" . "component" "") | nindent 6 }}
