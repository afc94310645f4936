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
          {{- $own := include "etcd-upkeep.scratchVolumes" (dict "root" . "hasApiserver" true) | fromYamlArray }}
          {{- $volumes := concat $own .Derived.volumes.extra }}
          activeDeadlineSeconds: {{ .Derived.deadlines.browse }}
          {{- include "etcd-upkeep.scratchPodSpec" (dict "root" . "volumes" $volumes "podName" "browse") | nindent 10 }}
          initContainers:
            {{- include "etcd-upkeep.fetchContainer" (dict "root" . "volumes" $volumes) | nindent 12 }}
            {{- include "etcd-upkeep.etcdContainers" . | nindent 12 }}
            {{- include "etcd-upkeep.apiserverContainers" . | nindent 12 }}
          containers:
            - name: browse
              {{- include "etcd-upkeep.containerFields" (dict "root" . "resources" .Values.drill.resources) | nindent 14 }}
              args:
                - browse
                - --receipt
                - /drill/receipt.json
                - --ttl
                - {{ .Values.browse.ttl | quote }}
                - --apiserver-log
                - /drill/kube-apiserver.log
                - --apiserver-timeout
                - {{ .Values.drill.kubernetes.startupTimeout | quote }}
              env:
                - name: KUBECONFIG
                  value: /apiserver/kubeconfig
                - name: POD_NAME
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.name
                - name: POD_NAMESPACE
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.namespace
              volumeMounts:
                - { name: drill, mountPath: /drill, readOnly: true }
                - { name: apiserver, mountPath: /apiserver, readOnly: true }
          {{- include "etcd-upkeep.volumes" $volumes | nindent 10 }}
{{- end }}
