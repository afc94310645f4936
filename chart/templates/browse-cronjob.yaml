{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Values.browse.enabled }}
{{- /* Only for `kubectl create job --from`, to read a backup. It never runs by itself. */}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "component" "browse" "name" .Derived.names.browse "labels" .Values.cronJobLabels "annotations" .Values.cronJobAnnotations) | nindent 2 }}
spec:
  suspend: true
  schedule: "0 0 1 1 *" # unused, but required
  concurrencyPolicy: Allow
  jobTemplate:
    metadata:
      {{- include "etcd-upkeep.metadata" (dict "root" . "component" "browse" "labels" .Values.jobLabels "annotations" .Values.jobAnnotations) | nindent 6 }}
    spec:
      # No retry: the user sees the failure, and can create another Job.
      backoffLimit: 0
      {{- /* The pod has its own deadline, and stays for inspection. The Job's deadline ends a Job whose pod never got a node. */}}
      activeDeadlineSeconds: {{ add 60 .Derived.deadlines.browse }}
      # This also deletes the restored data, if the pod could not.
      ttlSecondsAfterFinished: 600
      template:
        metadata:
          {{- include "etcd-upkeep.metadata" (dict "root" . "component" "browse" "labels" .Values.podLabels "annotations" .Values.podAnnotations) | nindent 10 }}
        spec:
          {{- include "etcd-upkeep.scratchPod" (dict "root" . "component" "browse") | nindent 10 }}
{{- end }}
