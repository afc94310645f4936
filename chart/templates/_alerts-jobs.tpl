{{/*
Alerts on the CronJobs, from the metrics of kube-state-metrics: they need no Pushgateway. Only a run counts as a success, because
the guard also succeeds when there is nothing to do.
*/}}
{{- define "etcd-upkeep.jobAlerts" -}}
{{- $hours := .Derived.ageLimits.runHours }}
{{- $names := .Derived.names }}
{{- $name := include "etcd-upkeep.fullname" . }}
- name: etcd-upkeep-jobs
  rules:
    - alert: EtcdUpkeepJobNoSuccess
      expr: time() - {{ include "etcd-upkeep.lastSuccess" (dict "root" . "cronJob" $name) }} > {{ $hours }} * 3600
      annotations:
        summary: >-
          No Job of the CronJob {{ $name }} has succeeded for {{ $hours }} hours
        description: >-
          There may be no recent {{ ternary "backup" "maintenance" .Values.backup.enabled }}. Check that the CronJob is not suspended and creates Jobs, and read the last
          pod's termination message. Fix the cause, then start a run manually.
    - alert: EtcdUpkeepJobFailed
      # After a failed Job of the guard, the alert fires until a run succeeds or the Job is deleted.
      expr: |-
        {{- include "etcd-upkeep.failedSinceSuccess" (dict "root" . "cronJob" $name "owners" (printf "%s|%s" $name $names.guard)) | nindent 8 }}
      annotations:
        summary: >-
          A Job of the CronJob {{ "{{ $labels.owner_name }}" }} failed, and no run has succeeded since
        description: >-
          The Job {{ if .Values.backup.enabled }}took no backup, or {{ end }}did not finish the maintenance. The pod's termination message and log give the
          cause. Fix it, then start a run manually.
    {{- if .Values.backup.schedule }}
    {{- $minutes := .Derived.ageLimits.backupMinutes }}
    {{- $backup := dict "root" . "cronJob" $names.backup }}
    - alert: EtcdUpkeepBackupJobNoSuccess
      expr: time() - {{ include "etcd-upkeep.lastSuccess" $backup }} > {{ $minutes }} * 60
      annotations:
        summary: >-
          No Job of the CronJob {{ $names.backup }} has succeeded for {{ $minutes }} minutes
        description: >-
          A restore would lose more data than backup.schedule allows. Check that the CronJob is not suspended and creates
          Jobs, and read the last pod's termination message.
    - alert: EtcdUpkeepBackupJobFailed
      expr: |-
        {{- include "etcd-upkeep.failedSinceSuccess" $backup | nindent 8 }}
      annotations:
        summary: >-
          A Job of the CronJob {{ $names.backup }} failed, and none has succeeded since
        description: >-
          The Job took no backup, the cluster is unhealthy, or a later step failed. The pod's termination message and log
          give the cause.
    {{- end }}
    {{- if and .Derived.hasGuard (not .Values.suspend) }}
    {{- $minutes := include "etcd-upkeep.noCheckMinutes" . }}
    - alert: EtcdUpkeepGuardJobNoSuccess
      expr: time() - {{ include "etcd-upkeep.lastSuccess" (dict "root" . "cronJob" $names.guard) }} > {{ $minutes }} * 60
      annotations:
        summary: >-
          No Job of the CronJob {{ $names.guard }} has succeeded for {{ $minutes }} minutes
        description: >-
          The guard cannot free space before etcd fills up. Check that the CronJob creates Jobs and that their pods start,
          and read the last pod's termination message.
    {{- end }}
    {{- if .Values.drill.enabled }}
    - alert: EtcdUpkeepDrillFailed
      expr: |-
        {{- include "etcd-upkeep.failedSinceSuccess" (dict "root" . "cronJob" $names.drill) | nindent 8 }}
      annotations:
        summary: >-
          A restore drill of the CronJob {{ $names.drill }} failed, and none has succeeded since
        description: >-
          A restore of the latest backup may fail, too. The termination messages of the pod's containers give the
          cause. Fix it, then start a drill manually.
    {{- end }}
    {{- if .Values.dryRun }}
    {{- /* This does not follow the schedule, so that it can fire before a weekly run is lost. */}}
    {{- $hours := int64 .Values.prometheusRule.runs.noSuccessHours }}
    - alert: EtcdUpkeepDryRun
      expr: max by (cluster, namespace) (kube_cronjob_created{{ printf "{namespace=%q,cronjob=%q}" .Release.Namespace $name }})
      for: {{ $hours }}h
      annotations:
        summary: >-
          The CronJob {{ $name }} has had dryRun set to true for {{ $hours }} hours
        description: >-
          A dry run succeeds, but it takes no backup and frees no space. To start real runs, set dryRun to false.
    {{- end }}
{{- end }}

{{/* When a CronJob last succeeded, or was created. Arguments: root, cronJob. */}}
{{- define "etcd-upkeep.lastSuccess" -}}
{{- $selector := printf "{namespace=%q,cronjob=%q}" .root.Release.Namespace .cronJob -}}
max by (cluster, namespace) (kube_cronjob_status_last_successful_time{{ $selector }} or kube_cronjob_created{{ $selector }})
{{- end }}

{{/*
The CronJobs with a failed Job that started after the last success of `cronJob`. A Job does not count while an earlier one of its
CronJob is at work, because it may only have timed out on that one's lock. Checks of the guard always count.
Arguments: root, cronJob, and optionally owners, a regular expression for the names of those CronJobs.
*/}}
{{- define "etcd-upkeep.failedSinceSuccess" -}}
{{- $namespace := .root.Release.Namespace -}}
{{- $isFailed := printf "kube_job_failed{namespace=%q,condition=\"true\"} == 1" $namespace }}
{{- $failed := include "etcd-upkeep.jobStarts" (dict "namespace" $namespace "owners" (.owners | default .cronJob) "filter" $isFailed) }}
{{- $isActive := printf "kube_job_status_active{namespace=%q} > 0" $namespace -}}
max by (cluster, namespace, owner_name) (
  {{- $failed | nindent 2 }}
  unless
  {{- $failed | nindent 2 }}
  > on (cluster, namespace, owner_name) group_left ()
  min by (cluster, namespace, owner_name) (
    {{- include "etcd-upkeep.jobStarts" (dict "namespace" $namespace "owners" .cronJob "filter" $isActive) | nindent 4 }}
  )
)
> on (cluster, namespace) group_left ()
{{ include "etcd-upkeep.lastSuccess" . }}
{{- end }}

{{/* The start times of these CronJobs' Jobs that match the filter. Arguments: namespace, owners, filter. */}}
{{- define "etcd-upkeep.jobStarts" -}}
kube_job_owner{{ printf "{namespace=%q,owner_kind=\"CronJob\",owner_name=~%q}" .namespace .owners }}
* on (cluster, namespace, job_name) group_left ()
max by (cluster, namespace, job_name) (
  kube_job_status_start_time{{ printf "{namespace=%q}" .namespace }}
  and on (cluster, namespace, job_name) {{ .filter }}
)
{{- end }}
