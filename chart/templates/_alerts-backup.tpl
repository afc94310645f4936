{{/* Alerts on the backups of backup.schedule. They share no series with those on runs, so that neither hides a failure of the other. */}}

{{- define "etcd-upkeep.backupAlerts" -}}
{{- $minutes := include "etcd-upkeep.noBackupMinutes" . | int64 }}
{{- $selector := include "etcd-upkeep.clusterSelector" . }}
{{- $timestamp := "etcd_upkeep_backup_last_run_timestamp_seconds" }}
{{- $success := printf "max_over_time(etcd_upkeep_backup_last_success_timestamp_seconds%s[%dm])" $selector (max 1440 (mul 2 $minutes)) }}
{{- $cluster := "cluster {{ $labels.cluster }}" -}}
- alert: EtcdUpkeepBackupNoSuccess
  # The lookback keeps the alert firing if the metrics are lost.
  expr: |-
    time() - max by (cluster) ({{ $success }}) > {{ $minutes }} * 60
    or
    time() - max by (cluster) ({{ $timestamp }}{{ $selector }}) unless on (cluster) {{ $success }}
  annotations:
    summary: >-
      No scheduled backup of {{ $cluster }} has succeeded in the last {{ $minutes }} minutes
    description: >-
      A restore would lose more data than backup.schedule allows. Check that the backup CronJob is not suspended and
      creates Jobs, and read the last pod's termination message.
    {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepBackupNoSuccess") | nindent 4 }}
- alert: EtcdUpkeepBackupNotSeen
  expr: absent({{ $timestamp }}{{ $selector }})
  {{- /* A dry run sends no metrics, and gets as much time as it has for the other alerts. */}}
  for: {{ max $minutes (ternary (mul 60 .Values.prometheusRule.runs.noSuccessHours) 0 .Values.dryRun) }}m
  annotations:
    summary: >-
      The scheduled backups of etcd-upkeep are not sending metrics
    description: >-
      Either there are no backups, or their metrics do not arrive. Check that the backup CronJob creates Jobs, and that
      the last report has no warning about a failed request.
    {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepBackupNotSeen") | nindent 4 }}
- alert: EtcdUpkeepBackupFailed
  # 6 means that another run held the lock. If that persists, EtcdUpkeepBackupNoSuccess fires.
  expr: |-
    (
      {{- include "etcd-upkeep.lastExitCode" (dict "prefix" "etcd_upkeep_backup_last_run" "selector" $selector) | nindent 6 }}
    ) > 0 != 6
  annotations:
    summary: >-
      The last scheduled backup of {{ $cluster }} ended with exit code {{ "{{ $value }}" }}
    description: >-
      With exit code 5, the backup exists, but the cluster is unhealthy or a later step failed. Otherwise there is no
      backup. The pod's termination message gives the cause.
      etcd-upkeep help {{ `{{ or $labels.code "CODE" }}` }} prints the remedy.
    {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepBackupFailed") | nindent 4 }}
- alert: EtcdUpkeepBackupCopyFailed
  expr: |-
    max by (cluster) (
      {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_backup_copy_success%s" $selector) "selector" $selector "timestamp" $timestamp) | nindent 6 }}
    ) == 0
  annotations:
    summary: >-
      The last scheduled backup of {{ $cluster }} could not be copied to the second store
    description: >-
      The backup is only in the first store. Its report gives the cause. The next backup or run copies the missing backups.
    {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepBackupCopyFailed") | nindent 4 }}
{{- end }}

{{/* Alerts on the backup CronJob, from kube-state-metrics. */}}
{{- define "etcd-upkeep.backupJobAlerts" -}}
{{- $minutes := include "etcd-upkeep.noBackupMinutes" . }}
{{- $name := include "etcd-upkeep.backupName" . }}
{{- $namespace := printf "namespace=%q" .Release.Namespace }}
{{- $lastSuccess := include "etcd-upkeep.lastSuccess" (printf "{%s,cronjob=%q}" $namespace $name) -}}
- alert: EtcdUpkeepBackupJobNoSuccess
  expr: time() - {{ $lastSuccess }} > {{ $minutes }} * 60
  annotations:
    summary: >-
      No Job of the CronJob {{ $name }} has succeeded for {{ $minutes }} minutes
    description: >-
      A restore would lose more data than backup.schedule allows. Check that the CronJob is not suspended and creates
      Jobs, and read the last pod's termination message.
    {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepBackupJobNoSuccess") | nindent 4 }}
- alert: EtcdUpkeepBackupJobFailed
  expr: |-
    {{- include "etcd-upkeep.lastFailure" (dict "namespaceMatcher" $namespace "cronJobs" $name) | nindent 4 }}
    > on (cluster, namespace) group_left ()
    {{ $lastSuccess }}
  annotations:
    summary: >-
      A Job of the CronJob {{ $name }} failed, and none has succeeded since
    description: >-
      The Job took no backup, the cluster is unhealthy, or a later step failed. The pod's termination message and log
      give the cause.
    {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepBackupJobFailed") | nindent 4 }}
{{- end }}

{{/*
After how many minutes the last backup is too old: the schedule's longest gap, one missed backup (at most two hours, which also
covers daylight saving time), and 15 minutes for the backup itself.
*/}}
{{- define "etcd-upkeep.noBackupMinutes" -}}
{{- with include "etcd-upkeep.toInteger" .Values.prometheusRule.backup.noSuccessMinutes }}
{{- . }}
{{- else }}
{{- $gap := include "etcd-upkeep.longestGapMinutes" .Values.backup.schedule }}
{{- add $gap (min $gap 120) 15 }}
{{- end }}
{{- end }}
