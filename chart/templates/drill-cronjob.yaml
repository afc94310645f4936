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
          {{- $hasApiserver := .Values.drill.kubernetes.enabled }}
          {{- $hasWatchdog := .Derived.notifyUrl }}
          {{- $own := include "etcd-upkeep.scratchVolumes" (dict "root" . "hasApiserver" $hasApiserver) | fromYamlArray }}
          {{- $volumes := concat $own .Derived.volumes.extra }}
          {{- $notifyEnv := print
            (include "etcd-upkeep.env" (dict "root" . "maps" (list .Derived.variables.notify)))
            (include "etcd-upkeep.extraEnv" (dict "root" . "only" "^NOTIFY_"))
          }}
          {{- $proxyEnv := include "etcd-upkeep.extraEnv" (dict "root" . "only" "(?i)^(HTTPS?|NO)_PROXY$") }}
          activeDeadlineSeconds: {{ int64 .Values.drill.activeDeadlineSeconds }}
          {{- include "etcd-upkeep.scratchPodSpec" (dict "root" . "volumes" $volumes "podName" "the drill") | nindent 10 }}
          initContainers:
            {{- /* If fetch fails, the last container never starts, and cannot notify. */}}
            {{- include "etcd-upkeep.fetchContainer" (dict "root" . "volumes" $volumes "env" $notifyEnv) | nindent 12 }}
            {{- if $hasWatchdog }}
            # If one of the next containers fails or never starts, the last one cannot notify. This sidecar does that when the pod ends.
            - name: watchdog
              {{- include "etcd-upkeep.containerFields" (dict "root" . "resources" .Values.drill.resources) | nindent 14 }}
              restartPolicy: Always
              args: [drill, --receipt, /drill/receipt.json, --watch, /drill-result/done]
              env:
                {{- print $notifyEnv $proxyEnv | trim | nindent 16 }}
              volumeMounts:
                - { name: drill, mountPath: /drill, readOnly: true }
                - { name: drill-result, mountPath: /drill-result, readOnly: true }
            {{- end }}
            {{- include "etcd-upkeep.etcdContainers" . | nindent 12 }}
            {{- if $hasApiserver }}
            {{- include "etcd-upkeep.apiserverContainers" . | nindent 12 }}
            {{- end }}
          containers:
            - name: drill
              {{- include "etcd-upkeep.containerFields" (dict "root" . "resources" .Values.drill.resources) | nindent 14 }}
              args:
                - drill
                - --receipt
                - /drill/receipt.json
                {{- if $hasWatchdog }}
                - --done
                - /drill-result/done
                {{- end }}
                {{- if $hasApiserver }}
                - --kubeconfig
                - /apiserver/kubeconfig
                - --apiserver-log
                - /drill/kube-apiserver.log
                - --apiserver-timeout
                - {{ .Values.drill.kubernetes.startupTimeout | quote }}
                {{- end }}
              env:
                - name: ETCDCTL_ENDPOINTS
                  value: http://127.0.0.1:2379
                {{- if and $hasApiserver (ne .Values.objectPrefix "/registry/") }}
                - name: OBJECT_PREFIX
                  value: {{ .Values.objectPrefix | quote }}
                {{- end }}
                {{- /* With a kube-apiserver, the container auth has disabled the passwords. */}}
                {{- $env := print (ternary "" (include "etcd-upkeep.scratchCredentials" .) $hasApiserver) $notifyEnv }}
                {{- if or .Derived.pushgatewayUrl .Derived.notifyUrl }}
                {{- $pushgateway := include "etcd-upkeep.env" (dict "root" . "maps" (list (pick .Derived.variables.settings "METRICS_PUSHGATEWAY_URL"))) }}
                {{- $env = print $env $pushgateway (include "etcd-upkeep.extraEnv" (dict "root" . "only" "^METRICS_PUSHGATEWAY_URL$")) $proxyEnv }}
                {{- end }}
                {{- with trim $env }}{{ nindent 16 . }}{{ end }}
              volumeMounts:
                - { name: drill, mountPath: /drill, readOnly: true }
                {{- if $hasWatchdog }}
                - { name: drill-result, mountPath: /drill-result }
                {{- end }}
                {{- if $hasApiserver }}
                - { name: apiserver, mountPath: /apiserver, readOnly: true }
                {{- end }}
          {{- include "etcd-upkeep.volumes" $volumes | nindent 10 }}
            {{- if $hasWatchdog }}
            - { name: drill-result, emptyDir: { sizeLimit: 1Mi } }
            {{- end }}
{{- end }}
