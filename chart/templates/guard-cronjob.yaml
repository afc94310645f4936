{{- /* The variables of a check. The static pod has them too. Arguments: root, overrides. */}}
{{- define "etcd-upkeep.guardEnv" -}}
{{- with .root }}
{{- $variables := dict
  "GUARD_MIN_PAUSE" .Values.guard.minPause
  "GUARD_EXPENDABLE" (join "," .Values.guard.expendable)
  "ACTIVE_DEADLINE_SECONDS" .Derived.deadlines.chosen
}}
{{- /*
Kubernetes writes each Job and pod of the guard about 15 times into etcd, with all variables. Without the defaults, that is a third
less. The chart's defaults are those of the program.
*/}}
{{- $defaults := include "etcd-upkeep.settings" .Derived.defaults | fromJson }}
{{- range $name, $value := .Derived.variables.settings }}
{{- if ne (toJson $value) (get $defaults $name | toJson) }}{{ $_ := set $variables $name $value }}{{ end }}
{{- end }}
{{- $heartbeat := dict "HEARTBEAT_URL" (dict "secret" .Values.heartbeat.existingSecret "key" .Values.heartbeat.secretKey) }}
{{- /* The guard would refuse the variables of the second store, and needs none of its secrets. */}}
{{- include "etcd-upkeep.etcdEnv" (dict "root" . "variables" (mergeOverwrite $variables $.overrides) "heartbeat" $heartbeat "except" "^BACKUP_COPY_") }}
{{- end }}
{{- end }}

{{- /*
How long a check stays while etcd is nearly full: until the next one is due. 0 with a volume that only one node may be able to
mount, because the check would keep runs, backups and drills on other nodes from that volume. Arguments: root, volumes.
*/}}
{{- define "etcd-upkeep.staySeconds" -}}
{{- $stay := include "etcd-upkeep.shortestGapSeconds" .root.Derived.schedules.guard }}
{{- $sharedClaim := ternary (include "etcd-upkeep.claimName" .root) "" (has "ReadWriteMany" .root.Values.backup.persistence.accessModes) }}
{{- range .volumes }}
{{- $isShared := pick . "hostPath" "nfs" "emptyDir" "secret" "configMap" "projected" "downwardAPI" "csi" "ephemeral" "image" }}
{{- if and .name (not (or $isShared (and .persistentVolumeClaim (eq .persistentVolumeClaim.claimName $sharedClaim)))) }}{{ $stay = 0 }}{{ end }}
{{- end }}
{{- $stay }}
{{- end }}

{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Derived.hasGuard }}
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
      ttlSecondsAfterFinished: {{ int64 .Values.guard.ttlSecondsAfterFinished }}
      {{- $env := include "etcd-upkeep.guardEnv" (dict "root" . "overrides" dict) }}
      {{- $volumes := .Derived.volumes.shared }}
      {{- $args := list "guard" }}
      {{- $deadline := .Derived.deadlines.run }}
      {{- with include "etcd-upkeep.staySeconds" (dict "root" . "volumes" $volumes) | int64 }}
      {{- $job := dict "fieldRef" (dict "fieldPath" "metadata.labels['batch.kubernetes.io/job-name']") }}
      {{- $env = printf "%s\n%s" $env (dict "name" "ETCD_UPKEEP_JOB" "valueFrom" $job | list | toYaml) }}
      {{- $args = list "guard" (printf "--stay=%ds" .) (printf "--job=%s/$(ETCD_UPKEEP_JOB)" $.Release.Namespace) }}
      {{- /* A rescue at the end of the stay gets the full time of a run. */}}
      {{- $deadline = add $deadline . | min 2147483647 }}
      {{- end }}

      {{- /*
      A check has a run's requests: a LimitRange can require them, and without a CPU request a rescue times out on a busy node. With
      a system priority, a check would preempt other pods for these requests every ten minutes.
      Without that priority, kubelet can evict a rescue under memory or disk pressure, which loses no data.
      With guard.requests, the operator chooses the requests instead, and the priority stays.
      */}}
      {{- $resources := .Values.resources }}
      {{- $priority := .Values.priorityClassName }}
      {{- if .Values.guard.requests }}
      {{- $requests := deepCopy ($resources.requests | default dict) }}
      {{- range $name, $default := .Derived.defaults.resources.requests }}
      {{- if eq (get $requests $name | toString) $default }}{{ $_ := set $requests $name "0" }}{{ end }}
      {{- end }}
      {{- $resources = mergeOverwrite (omit $resources "requests") (dict "requests" (mergeOverwrite $requests .Values.guard.requests)) }}
      {{- else if hasPrefix "system-" $priority }}
      {{- $priority = "" }}
      {{- end }}
      {{- include "etcd-upkeep.jobSpec" (dict
        "root" .
        "component" "guard"
        "deadline" $deadline
        "args" $args
        "env" $env
        "volumes" $volumes
        "resources" $resources
        "priorityClassName" $priority
      ) | nindent 6 }}
{{- end }}
