{{- /* The variables of a run. helm test and the node script have them too. */}}
{{- define "etcd-upkeep.runEnv" -}}
{{- $own := dict "LOCK_WAIT" .Values.lockWait "MEMBER_WAIT" "2m" "ACTIVE_DEADLINE_SECONDS" .Derived.deadlines.chosen }}
{{- $heartbeat := dict "HEARTBEAT_URL" (dict "secret" .Values.heartbeat.existingSecret "key" .Values.heartbeat.secretKey) }}
{{- include "etcd-upkeep.etcdEnv" (dict "root" . "variables" (mergeOverwrite $own .Derived.variables.settings) "heartbeat" $heartbeat) }}
{{- end }}

{{- /* The Job of a run. The first Job is the same. */}}
{{- define "etcd-upkeep.runJob" -}}
{{- include "etcd-upkeep.jobSpec" (dict
  "root" .
  "deadline" .Derived.deadlines.run
  "env" (include "etcd-upkeep.runEnv" .)
  "volumes" .Derived.volumes.withCopy
  "priorityClassName" .Values.priorityClassName
) }}
{{- end }}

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
      {{- include "etcd-upkeep.runJob" . | nindent 6 }}
