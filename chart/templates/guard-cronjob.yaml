{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Derived.hasGuard }}
{{- $job := include "etcd-upkeep.jobSpec" (dict "root" . "component" "guard") | fromYaml }}
{{- $_ := set $job "ttlSecondsAfterFinished" (int64 .Values.guard.ttlSecondsAfterFinished) }}
{{- $pod := $job.template.spec }}
{{- /*
A check has a run's requests: a LimitRange can require them, and without a CPU request a rescue times out on a busy node. Checks
that cannot start pile up until their deadline, and with a system priority they would preempt other pods for these requests.
Without that priority, kubelet can evict a rescue under memory or disk pressure, which loses no data.
With guard.requests, the operator chooses the requests instead, and the priority stays.
*/}}
{{- if .Values.guard.requests }}
{{- $resources := (first $pod.containers).resources }}
{{- $requests := $resources.requests | default dict }}
{{- range $name, $default := .Derived.defaults.resources.requests }}
{{- if eq (get $requests $name | toString) $default }}{{ $_ := set $requests $name "0" }}{{ end }}
{{- end }}
{{- $_ := include "etcd-upkeep.mergeMaps" (list $requests .Values.guard.requests) | fromYaml | set $resources "requests" }}
{{- else if hasPrefix "system-" .Values.priorityClassName }}
{{- $_ := unset $pod "priorityClassName" }}
{{- end }}
{{- $stay := include "etcd-upkeep.staySeconds" . | int64 }}
{{- if $stay }}
{{- $container := first $pod.containers }}
{{- $name := dict "fieldRef" (dict "fieldPath" "metadata.labels['batch.kubernetes.io/job-name']") }}
{{- $_ := set $container "env" (append $container.env (dict "name" "ETCD_UPKEEP_JOB" "valueFrom" $name)) }}
{{- $_ := set $container "args" (list "guard" (printf "--stay=%ds" $stay) (printf "--job=%s/$(ETCD_UPKEEP_JOB)" .Release.Namespace)) }}
{{- /* A rescue at the end of the stay gets the full time of a run. */}}
{{- $_ := set $job "activeDeadlineSeconds" (add $job.activeDeadlineSeconds $stay | min 2147483647) }}
{{- end }}
{{- if .Values.hostNetwork }}
{{- /*
One check per node, or they would use up its pod slots. With the hash, a stuck check does not block one with corrected values.
Without the host network, checks spread over all nodes, and an autoscaler would add a node for each one that waits.
*/}}
{{- $label := dict "etcd-upkeep/pod-spec-hash" (toJson $pod | sha256sum | trunc 16) }}
{{- $_ := merge $job.template.metadata.labels $label }}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $label) }}
{{- $terms := append (dig "affinity" "podAntiAffinity" $required list $pod) $term }}
{{- $_ := mergeOverwrite $pod (dict "affinity" (dict "podAntiAffinity" (dict $required $terms))) }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "component" "guard" "name" .Derived.names.guard "labels" .Values.cronJobLabels "annotations" .Values.cronJobAnnotations) | nindent 2 }}
spec:
  schedule: {{ .Derived.schedules.guard | quote }}
  {{- /* A late check is useless. Without a deadline, Kubernetes would also warn if it has missed more than 100. */}}
  {{- include "etcd-upkeep.cronJobSpec" (dict "root" . "historyLimits" .Values.guard "defaultDeadline" 7200) | nindent 2 }}
  jobTemplate:
    metadata:
      {{- include "etcd-upkeep.metadata" (dict "root" . "component" "guard" "labels" .Values.jobLabels "annotations" .Values.jobAnnotations) | nindent 6 }}
    spec:
      {{- toYaml $job | nindent 6 }}
{{- end }}
