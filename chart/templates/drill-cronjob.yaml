{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Values.drill.enabled }}
{{- /* The weekly restore test. It does not touch the cluster: the temporary etcd listens on the pod's own loopback. */}}
{{- $attempts := 2 }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "component" "drill" "name" .Derived.names.drill "labels" .Values.cronJobLabels "annotations" .Values.cronJobAnnotations) | nindent 2 }}
spec:
  schedule: {{ .Derived.schedules.drill | quote }}
  {{- include "etcd-upkeep.cronJobSpec" (dict "root" . "historyLimits" .Values) | nindent 2 }}
  jobTemplate:
    metadata:
      {{- include "etcd-upkeep.metadata" (dict "root" . "component" "drill" "labels" .Values.jobLabels "annotations" .Values.jobAnnotations) | nindent 6 }}
    spec:
      {{- include "etcd-upkeep.jobTtl" . }}
      backoffLimit: {{ sub $attempts 1 }}
      {{- /* The pods have their own deadline, and stay for inspection. The Job's deadline deletes them. */}}
      activeDeadlineSeconds: {{ add 60 (mul $attempts (int64 .Values.drill.activeDeadlineSeconds)) }}
      # A disruption counts as a failure. Otherwise a drill that is evicted because it fills the node's disk would be repeated.
      podFailurePolicy:
        rules:
          # A configuration error: a retry would fail in the same way.
          - action: FailJob
            onExitCodes:
              containerName: fetch
              operator: In
              values: [2]
          # A configuration error, or a difference between the backup and the restored data.
          - action: FailJob
            onExitCodes:
              containerName: drill
              operator: In
              values: [2, 4]
          {{- if .Values.drill.kubernetes.enabled }}
          - action: FailJob
            onExitCodes:
              containerName: apiserver-files
              operator: In
              values: [2]
          {{- end }}
      template:
        metadata:
          {{- include "etcd-upkeep.metadata" (dict "root" . "component" "drill" "labels" .Values.podLabels "annotations" .Values.podAnnotations) | nindent 10 }}
        spec:
          {{- include "etcd-upkeep.scratchPod" (dict "root" . "component" "drill") | nindent 10 }}
{{- end }}
