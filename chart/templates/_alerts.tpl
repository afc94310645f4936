{{/* Alerts on the metrics that etcd-upkeep sends. prometheusrule.yaml adds severities, runbooks, and most of `for`. */}}

{{/* With a textfile, each node has the metrics of its own runs, so only the newest count. */}}
{{- define "etcd-upkeep.runAlerts" -}}
{{- $runs := .Values.prometheusRule.runs }}
{{- $hours := .Derived.ageLimits.runHours }}
{{- $shrunkTo := include "etcd-upkeep.formatValue" $runs.shrunkTo }}
{{- $factor := include "etcd-upkeep.formatValue" $runs.slow.factor }}
{{- $selector := include "etcd-upkeep.clusterSelector" . }}
{{- $cluster := "cluster {{ $labels.cluster }}" }}
- name: etcd-upkeep
  rules:
    - alert: EtcdUpkeepNoSuccess
      # The lookback keeps the alert firing if the metrics are lost, for example when the Pushgateway restarts.
      expr: |-
        time() - max by (cluster) (max_over_time(etcd_upkeep_last_success_timestamp_seconds{{ $selector }}[{{ mul 2 $hours }}h])) > {{ $hours }} * 3600
        or
        time() - max by (cluster) (etcd_upkeep_last_run_timestamp_seconds{{ $selector }})
          unless on (cluster) max_over_time(etcd_upkeep_last_success_timestamp_seconds{{ $selector }}[{{ mul 2 $hours }}h])
      annotations:
        summary: >-
          No run of etcd-upkeep on {{ $cluster }} has succeeded in the last {{ $hours }} hours
        description: >-
          There may be no recent {{ ternary "backup" "maintenance" .Values.backup.enabled }}. Check that the CronJob is not suspended and creates Jobs, and read the last
          run's report. Fix the cause, then start a run manually.
    - alert: EtcdUpkeepNotSeen
      expr: absent(etcd_upkeep_last_run_timestamp_seconds{{ $selector }})
      for: {{ $hours }}h
      annotations:
        summary: >-
          No run of etcd-upkeep has sent metrics for {{ $hours }} hours
        description: >-
          Either there are no runs, or their metrics do not arrive. Check that the CronJob creates Jobs, that the last
          report has no warning about a failed request, and that Prometheus scrapes the Pushgateway or node_exporter.
    - alert: EtcdUpkeepRunFailed
      # 0 is success, 5 has its own alert, and 6 means that another run did the work.
      expr: |-
        (
          {{- include "etcd-upkeep.lastExitCode" (dict "prefix" "etcd_upkeep_last_run" "selector" $selector) | nindent 10 }}
        ) > 0 != 5 != 6
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} failed with exit code {{ "{{ $value }}" }}
        description: >-
          The run {{ ternary "took no backup" "failed early" .Values.backup.enabled }}, or was interrupted. The pod's termination message gives the cause.
          etcd-upkeep help {{ `{{ or $labels.code "CODE" }}` }} prints the remedy. Fix the cause, then start a run manually.
    - alert: EtcdUpkeepRunPartial
      expr: |-
        (
          {{- include "etcd-upkeep.lastExitCode" (dict "prefix" "etcd_upkeep_last_run" "selector" $selector) | nindent 10 }}
        ) == 5
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} did not finish
        description: >-
          A backup exists, unless backups are disabled.
          The cluster is unhealthy, or a later step was refused or failed. The report's problems and steps fields give
          the cause. etcd-upkeep help {{ `{{ or $labels.code "CODE" }}` }} prints the remedy. Fix the cause, then start a run manually.
    - alert: EtcdUpkeepDataLoss
      expr: |-
        max by (cluster) (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_suspected_losses%s" $selector) "selector" $selector) | nindent 10 }}
        ) > 0
        or
        max by (cluster) (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_backup_suspected_losses%s" $selector) "selector" $selector "timestamp" "etcd_upkeep_backup_last_run_timestamp_seconds") | nindent 10 }}
        ) > 0
      annotations:
        summary: >-
          The etcd of {{ $cluster }} may have lost data
        description: >-
          Most lasting keys or applications are gone, or the history went backwards. The last backup from before is held. etcd-upkeep list names
          it, and the diff command that shows what is gone. Restore or recover what you need, then release the backup.
    - alert: EtcdUpkeepNearlyFull
      # It has no time limit: at NOSPACE, no Job can start and report.
      expr: |-
        max by (cluster) (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_quota_usage_ratio%s" $selector) "selector" $selector "timestamp" "etcd_upkeep_quota_usage_timestamp_seconds") | nindent 10 }}
        ) >= 0.9
      annotations:
        summary: >-
          A database file of {{ $cluster }} uses {{ "{{ $value | humanizePercentage }}" }} of its quota
        description: >-
          At 100%, etcd rejects all writes. Start a run manually. If it warns with quota-nearly-full, follow the advice in that
          warning before you delete anything, and start another run.
    - alert: EtcdUpkeepBackupShrank
      # A new backup is compared with the smallest file of the previous run, which was the newest five minutes earlier.
      # So a run's defragmentation does not look like data loss. max_over_time keeps the result for a day.
      # Events are excluded because their number fluctuates.
      expr: |-
        {{- /* Only successful runs count, because a failed one keeps its node's old sizes. */}}
        {{- $succeeded := "etcd_upkeep_last_success_timestamp_seconds" }}
        {{- $earlier := printf "last_over_time(%s%s[1h] offset 5m)" $succeeded $selector }}
        max_over_time((
          (
            {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_backup_raw_bytes%s" $selector) "selector" $selector "timestamp" $succeeded) | nindent 12 }}
            {{- /* While the exporter of the newest run's node is away, an old run on another node looks like the newest. */}}
            and time() - {{ $succeeded }}{{ $selector }} < 3600
          ) < on (cluster) group_left () {{ $shrunkTo }} * min by (cluster) (
            last_over_time(etcd_upkeep_member_db_size_bytes{{ $selector }}[1h] offset 5m)
            and ignoring (member, when)
            {{ $earlier }} == on (cluster) group_left () max by (cluster) ({{ $earlier }})
          )
        )[1d:5m])
        or
        sum without (resource) (etcd_upkeep_objects{{ include "etcd-upkeep.addMatcher" (dict "selector" $selector "matcher" "resource!=\"events\"") }})
          < {{ $shrunkTo }} * sum without (resource) (etcd_upkeep_objects{{ include "etcd-upkeep.addMatcher" (dict "selector" $selector "matcher" "resource!=\"events\"") }} offset 1d)
      annotations:
        summary: >-
          The etcd of {{ $cluster }} shrank to less than {{ include "etcd-upkeep.formatValue" (mulf 100 $runs.shrunkTo) }}% of its objects or size
        description: >-
          Many objects were deleted, the run used a different or restored etcd, or another tool defragmented etcd.
          {{- if .Values.backup.enabled }}
          etcd-upkeep diff lists the deleted keys. If etcd-upkeep list shows no held backup from before, fetch one before
          retention deletes it.
          {{- else }}
          If data is missing, keep the earlier backups of your own backup tool.
          {{- end }}
    - alert: EtcdUpkeepRunSlow
      expr: |-
        (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_run_duration_seconds%s" $selector) "selector" $selector) | nindent 10 }}
        ) > {{ $factor }} * quantile_over_time(0.5, etcd_upkeep_run_duration_seconds{{ $selector }}[7d] offset 1d)
        and
        etcd_upkeep_run_duration_seconds{{ $selector }} > {{ int64 $runs.slow.seconds }} + quantile_over_time(0.5, etcd_upkeep_run_duration_seconds{{ $selector }}[7d] offset 1d)
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} took {{ "{{ $value | humanizeDuration }}" }}, more than {{ $factor }} times as long as usual
        description: >-
          The step durations point to the cause: a slow disk or network, a larger database, or a lagging member.
          Check the disk first, because a slow disk slows down all of Kubernetes.
    - alert: EtcdUpkeepCopyFailed
      expr: |-
        max by (cluster) (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_copy_success%s" $selector) "selector" $selector) | nindent 10 }}
        ) == 0
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} could not copy its backup to the second store
        description: >-
          The backup is only in the first store. The run's report gives the cause. The next run copies the missing backups.
    - alert: EtcdUpkeepStoreLimited
      expr: |-
        max by (cluster) (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_store_limited%s" $selector) "selector" $selector) | nindent 10 }}
        ) == 1
      annotations:
        summary: >-
          The disk with the backups of {{ $cluster }} has no room for all that the rules keep
        description: >-
          Once it is full, each backup replaces an older one, and a growing database can make kubelet evict pods. The last run's
          warning store-full names the node. Free up space there, move the backups, or lower the rules. Then start a run manually.
    - alert: EtcdUpkeepCertificateExpiring
      expr: |-
        min by (cluster) (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_client_certificate_expiry_timestamp_seconds%s" $selector) "selector" $selector) | nindent 10 }}
        ) < time() + {{ int64 $runs.certificateDays }} * 86400
      annotations:
        summary: >-
          The client certificate of etcd-upkeep for {{ $cluster }} expires at {{ "{{ $value | humanizeTimestamp }}" }}
        description: >-
          Once it expires, etcd rejects the connection and every run fails. With kubeadm, the certificates of etcd and the API
          server usually expire on the same day, so renew all of them on each control-plane node. Then start a run manually.
    {{- if .Values.backup.schedule }}
    {{- /* These share no series with the alerts on runs, so that neither hides a failure of the other. */}}
    {{- $minutes := .Derived.ageLimits.backupMinutes }}
    {{- $timestamp := "etcd_upkeep_backup_last_run_timestamp_seconds" }}
    {{- $success := printf "max_over_time(etcd_upkeep_backup_last_success_timestamp_seconds%s[%dm])" $selector (max 1440 (mul 2 $minutes)) }}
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
    - alert: EtcdUpkeepBackupFailed
      # 6 means that another run held the lock. If that persists, EtcdUpkeepBackupNoSuccess fires.
      expr: |-
        (
          {{- include "etcd-upkeep.lastExitCode" (dict "prefix" "etcd_upkeep_backup_last_run" "selector" $selector) | nindent 10 }}
        ) > 0 != 6
      annotations:
        summary: >-
          The last scheduled backup of {{ $cluster }} ended with exit code {{ "{{ $value }}" }}
        description: >-
          With exit code 5, the backup exists, but the cluster is unhealthy or a later step failed. Otherwise there is no
          backup. The pod's termination message gives the cause.
          etcd-upkeep help {{ `{{ or $labels.code "CODE" }}` }} prints the remedy.
    - alert: EtcdUpkeepBackupCopyFailed
      expr: |-
        max by (cluster) (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_backup_copy_success%s" $selector) "selector" $selector "timestamp" $timestamp) | nindent 10 }}
        ) == 0
      annotations:
        summary: >-
          The last scheduled backup of {{ $cluster }} could not be copied to the second store
        description: >-
          The backup is only in the first store. Its report gives the cause. The next backup or run copies the missing backups.
    {{- end }}
    {{- if or (and .Derived.hasGuard (not .Values.suspend)) .Values.guard.staticPod.enabled }}
    {{- /* With several guards, the newest check counts. */}}
    {{- $checked := printf "etcd_upkeep_guard_last_check_timestamp_seconds%s" $selector }}
    {{- $minutes := include "etcd-upkeep.noCheckMinutes" . | int64 }}
    {{- $half := div $minutes 2 }}
    - alert: EtcdUpkeepGuardCannotCheck
      expr: |-
        max by (cluster) (
          etcd_upkeep_guard_check_ok{{ $selector }}
          and
          {{ $checked }} == on (cluster) group_left () max by (cluster) ({{ $checked }})
        ) == 0
      annotations:
        summary: >-
          The guard of etcd-upkeep cannot check how full {{ $cluster }} is
        description: >-
          The guard cannot free space before etcd fills up. Its log gives the cause: etcd is unreachable, rejects the
          certificate, or does not report its quota.
    - alert: EtcdUpkeepGuardNotSeen
      # Half of the time is in `for`, so that a guard without metrics has time for its first check.
      expr: time() - max by (cluster) ({{ $checked }}) > {{ sub $minutes $half }} * 60 or absent({{ $checked }})
      for: {{ $half }}m
      annotations:
        summary: >-
          The guard of etcd-upkeep has stopped sending metrics
        description: >-
          Either there are no checks, or their metrics do not arrive. Check that the guard's pods start, and that their log
          has no warning about a failed request.
    {{- end }}
{{- end }}

{{/* After how many minutes checks count as stopped: twice the longest pause that the schedule can have, plus 30. */}}
{{- define "etcd-upkeep.noCheckMinutes" -}}
{{- $schedule := trim .Values.guard.schedule }}
{{- $times := include "etcd-upkeep.parseSchedule" $schedule | fromJson }}
{{- $pause := 10 }}
{{- if hasPrefix "@every" $schedule }}
{{- $pause = div (include "etcd-upkeep.toSeconds" $schedule) 60 }}
{{- else if $times.isDaily }}
{{- $pause = ternary 60 1440 (eq (len $times.hours) 24) }}
{{- else if $schedule }}
{{- $pause = 10080 }}
{{- end }}
{{- include "etcd-upkeep.toInteger" .Values.prometheusRule.guard.noCheckMinutes | default (add 30 (mul 2 $pause)) }}
{{- end }}

{{/* The label selector for the clusters that the alerts watch. */}}
{{- define "etcd-upkeep.clusterSelector" -}}
{{- if and .Values.clusterName (not .Values.prometheusRule.runs.allClusters) }}{{ printf "{cluster=%q}" .Values.clusterName }}{{ end }}
{{- end }}

{{/* Adds a matcher to a label selector, which can be empty. Arguments: selector, matcher. */}}
{{- define "etcd-upkeep.addMatcher" -}}
{{- with .selector }}{{ trimSuffix "}" . }},{{ else }}{{ "{" }}{{ end }}{{ .matcher }}{{ "}" }}
{{- end }}

{{/*
A metric of the newest run of each cluster. `matching` says how `and` compares labels. `timestamp` is the metric with the time of
the run.
Arguments: metric, selector, and optionally matching and timestamp.
*/}}
{{- define "etcd-upkeep.newestRun" -}}
{{- $timestamp := .timestamp | default "etcd_upkeep_last_run_timestamp_seconds" -}}
{{ .metric }}
and{{ with .matching }} {{ . }}{{ end }}
{{ $timestamp }}{{ .selector }}
  == on (cluster) group_left ()
max by (cluster) ({{ $timestamp }}{{ .selector }})
{{- end }}

{{/*
The exit code of the newest run of each cluster, with its error code as the label `code`. The label is missing if the run has no
error code. The join uses all labels of a node, so several nodes cannot cause many-to-many matching.
Arguments: prefix, selector.
*/}}
{{- define "etcd-upkeep.lastExitCode" -}}
{{- $exitCode := include "etcd-upkeep.newestRun" (dict "metric" (printf "%s_exit_code%s" .prefix .selector) "selector" .selector "timestamp" (printf "%s_timestamp_seconds" .prefix)) -}}
max by (cluster, code) (
  ({{ .prefix }}_error{{ .selector }} == 1) * ignoring (code) group_left () (
    {{- $exitCode | nindent 4 }}
  )
)
or on (cluster)
max by (cluster) (
  {{- $exitCode | nindent 2 }}
)
{{- end }}
