{{/*
Alerts on the metrics of the runs. With a textfile each node has the metrics of its own runs, so only the newest count.
Severities, and most of `for`, are in the values.
*/}}
{{- define "etcd-upkeep.alertsOfRuns" -}}
{{- $runs := .Values.prometheusRule.runs }}
{{- $hours := int64 $runs.noSuccessHours }}
{{- $shrunkTo := include "etcd-upkeep.text" $runs.shrunkTo }}
{{- $factor := include "etcd-upkeep.text" $runs.slow.factor }}
{{- $of := include "etcd-upkeep.runsWatched" . }}
{{- $cluster := "cluster {{ $labels.cluster }}" }}
- name: etcd-upkeep
  rules:
    - alert: EtcdUpkeepNoSuccess
      # Looking back keeps the alert on if the metrics are lost, for example when the Pushgateway restarts.
      expr: |-
        time() - max by (cluster) (max_over_time(etcd_upkeep_last_success_timestamp_seconds{{ $of }}[{{ mul 2 $hours }}h])) > {{ $hours }} * 3600
        or
        time() - max by (cluster) (etcd_upkeep_last_run_timestamp_seconds{{ $of }})
          unless on (cluster) max_over_time(etcd_upkeep_last_success_timestamp_seconds{{ $of }}[{{ mul 2 $hours }}h])
      annotations:
        summary: >-
          No run of etcd-upkeep on {{ $cluster }} has succeeded in the last {{ $hours }} hours
        description: >-
          There may be no backup of the last day. Check whether the CronJob is suspended and whether it creates Jobs,
          then what the last run reported. Fix that, and run it by hand.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepNoSuccess") | nindent 8 }}
    - alert: EtcdUpkeepNotSeen
      expr: absent(etcd_upkeep_last_run_timestamp_seconds{{ $of }})
      for: {{ $hours }}h
      annotations:
        summary: >-
          No run of etcd-upkeep has sent metrics for {{ $hours }} hours
        description: >-
          Either there are no runs, or their metrics do not arrive. Check that the CronJob creates Jobs, that the last
          report has no warning about a failed request, and that Prometheus scrapes the Pushgateway or node_exporter.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepNotSeen") | nindent 8 }}
    - alert: EtcdUpkeepRunFailed
      # 0 is success, 5 has its own alert, and 6 means that another run did the work.
      expr: |-
        max by (cluster) (
          {{- include "etcd-upkeep.newest" (list (printf "etcd_upkeep_last_run_exit_code%s" $of) $of "") | nindent 10 }}
        ) > 0 != 5 != 6
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} failed with exit code {{ "{{ $value }}" }}
        description: >-
          It made no backup, or was interrupted. The pod's termination message says what to fix. Then run it by hand.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepRunFailed") | nindent 8 }}
    - alert: EtcdUpkeepRunPartial
      expr: |-
        max by (cluster) (
          {{- include "etcd-upkeep.newest" (list (printf "etcd_upkeep_last_run_exit_code%s" $of) $of "") | nindent 10 }}
        ) == 5
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} made a backup, but did not finish
        description: >-
          The cluster is unhealthy, or a later step was refused or failed. In the report, problems and steps say which
          and why. Fix that, and run it by hand.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepRunPartial") | nindent 8 }}
    - alert: EtcdUpkeepBackupShrank
      # Compared with the smallest file of a member before and after the run of the day before, so that a defragmentation
      # does not look like a loss. Events come and go.
      expr: |-
        etcd_upkeep_backup_raw_bytes{{ $of }}
          < {{ $shrunkTo }} * min without (member, when) (etcd_upkeep_member_db_size_bytes{{ $of }} offset 1d)
        or
        sum without (resource) (etcd_upkeep_objects{{ include "etcd-upkeep.withMatcher" (list $of "resource!=\"events\"") }})
          < {{ $shrunkTo }} * sum without (resource) (etcd_upkeep_objects{{ include "etcd-upkeep.withMatcher" (list $of "resource!=\"events\"") }} offset 1d)
      annotations:
        summary: >-
          The last backup of {{ $cluster }} has less than {{ include "etcd-upkeep.text" (mulf 100 $runs.shrunkTo) }} % of the data of the day before
        description: >-
          Somebody deleted a lot, or the run used another or a restored etcd. Keep the older backups: raise
          backup.keepLast. etcd-upkeep's command diff lists the keys that are gone.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepBackupShrank") | nindent 8 }}
    - alert: EtcdUpkeepRunSlow
      expr: |-
        (
          {{- include "etcd-upkeep.newest" (list (printf "etcd_upkeep_run_duration_seconds%s" $of) $of "") | nindent 10 }}
        ) > {{ $factor }} * quantile_over_time(0.5, etcd_upkeep_run_duration_seconds{{ $of }}[7d] offset 1d)
        and
        etcd_upkeep_run_duration_seconds{{ $of }} > {{ int64 $runs.slow.seconds }} + quantile_over_time(0.5, etcd_upkeep_run_duration_seconds{{ $of }}[7d] offset 1d)
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} took {{ "{{ $value | humanizeDuration }}" }}, more than {{ $factor }} times as long as usual
        description: >-
          The durations of the steps show the cause: a slow disk or network, a larger database, or a member that lags.
          Start with a slow disk, because all of Kubernetes waits for it.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepRunSlow") | nindent 8 }}
    - alert: EtcdUpkeepCopyFailed
      expr: |-
        max by (cluster) (
          {{- include "etcd-upkeep.newest" (list (printf "etcd_upkeep_copy_success%s" $of) $of "") | nindent 10 }}
        ) == 0
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} could not copy its backup to the second store
        description: >-
          The backup is only in the first store. The report of the run says why. The next run copies what is missing.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepCopyFailed") | nindent 8 }}
    {{- if or (include "etcd-upkeep.isGuardScheduled" .) .Values.guard.staticPod.enabled }}
    {{- include "etcd-upkeep.guardMetricAlerts" . | nindent 4 }}
    {{- end }}
{{- end }}

{{/* Matchers for the clusters that the alerts watch. */}}
{{- define "etcd-upkeep.runsWatched" -}}
{{- if and .Values.clusterName (not .Values.prometheusRule.runs.allClusters) }}{{ printf "{cluster=%q}" .Values.clusterName }}{{ end }}
{{- end }}

{{/* A metric of the newest run of each cluster: (list METRIC MATCHERS HOW), with how `and` compares its labels. */}}
{{- define "etcd-upkeep.newest" -}}
{{ index . 0 }}
and{{ with index . 2 }} {{ . }}{{ end }}
etcd_upkeep_last_run_timestamp_seconds{{ index . 1 }}
  == on (cluster) group_left ()
max by (cluster) (etcd_upkeep_last_run_timestamp_seconds{{ index . 1 }})
{{- end }}

{{/* Matchers, with one more. */}}
{{- define "etcd-upkeep.withMatcher" -}}
{{- with index . 0 }}{{ trimSuffix "}" . }},{{ else }}{{ "{" }}{{ end }}{{ index . 1 }}{{ "}" }}
{{- end }}
