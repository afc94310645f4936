{{/* The groups of alerts, and the alerts on runs, the guard and Jobs. Severities, and most of `for`, are in the values. */}}

{{/*
Gives each alert the severity, labels and annotations that the values have under its name, or omits it. Refuses a
PrometheusRule without rules, because it would look like monitoring.
*/}}
{{- define "etcd-upkeep.ruleGroups" -}}
{{- $values := .Values.prometheusRule }}
{{- $alerts := list }}
{{- if $values.runs.enabled }}{{ $alerts = include "etcd-upkeep.runAlerts" . | fromYamlArray }}{{ end }}
{{- if $values.etcd.enabled }}{{ $alerts = include "etcd-upkeep.etcdAlerts" . | fromYamlArray | concat $alerts }}{{ end }}
{{- if $values.jobs.enabled }}{{ $alerts = include "etcd-upkeep.jobAlerts" . | fromYamlArray | concat $alerts }}{{ end }}
{{- $groups := list }}
{{- range $alerts }}
{{- $rules := list }}
{{- range $rule := .rules }}
{{- $alert := index $values.alerts .alert }}
{{- if $alert.enabled }}
{{- /* Per-alert values override the labels for all alerts. */}}
{{- $labels := deepCopy $values.additionalRuleLabels }}
{{- range list ($rule.labels | default dict) (pick $alert "severity") $alert.labels }}
{{- range $name, $value := . }}{{ $_ := set $labels $name $value }}{{ end }}
{{- end }}
{{- $_ := set $rule "labels" $labels }}
{{- range $name, $value := $alert.annotations }}{{ $_ := set $rule.annotations $name $value }}{{ end }}
{{- with $alert.for }}{{ $_ := set $rule "for" . }}{{ end }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
{{- if $rules }}{{ $groups = append $groups (dict "name" .name "rules" $rules) }}{{ end }}
{{- end }}
{{- with $values.extraRules }}
{{- $groups = append $groups (dict "name" (printf "%s-extra" (include "etcd-upkeep.fullname" $)) "rules" .) }}
{{- end }}
{{- if not $groups }}
{{- fail "\n\nprometheusRule.enabled is true, but no rule is left: every alert is disabled, by name (prometheusRule.alerts) or by group (prometheusRule.runs, .etcd, .jobs). Enable an alert, add prometheusRule.extraRules, or set prometheusRule.enabled to false." }}
{{- end }}
{{- toYaml $groups }}
{{- end }}

{{/* Alerts on the metrics of the runs. With a textfile, each node has the metrics of its own runs, so only the newest count. */}}
{{- define "etcd-upkeep.runAlerts" -}}
{{- $runs := .Values.prometheusRule.runs }}
{{- $hours := int64 $runs.noSuccessHours }}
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
          There may be no recent backup. Check that the CronJob is not suspended and creates Jobs, and read the last
          run's report. Fix the cause, then start a run manually.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepNoSuccess") | nindent 8 }}
    - alert: EtcdUpkeepNotSeen
      expr: absent(etcd_upkeep_last_run_timestamp_seconds{{ $selector }})
      for: {{ $hours }}h
      annotations:
        summary: >-
          No run of etcd-upkeep has sent metrics for {{ $hours }} hours
        description: >-
          Either there are no runs, or their metrics do not arrive. Check that the CronJob creates Jobs, that the last
          report has no warning about a failed request, and that Prometheus scrapes the Pushgateway or node_exporter.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepNotSeen") | nindent 8 }}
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
          The run took no backup, or was interrupted. The pod's termination message gives the cause.
          etcd-upkeep help {{ `{{ or $labels.code "CODE" }}` }} prints the remedy. Fix the cause, then start a run manually.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepRunFailed") | nindent 8 }}
    - alert: EtcdUpkeepRunPartial
      expr: |-
        (
          {{- include "etcd-upkeep.lastExitCode" (dict "prefix" "etcd_upkeep_last_run" "selector" $selector) | nindent 10 }}
        ) == 5
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} took a backup, but did not finish
        description: >-
          The cluster is unhealthy, or a later step was refused or failed. The report's problems and steps fields give
          the cause. etcd-upkeep help {{ `{{ or $labels.code "CODE" }}` }} prints the remedy. Fix the cause, then start a run manually.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepRunPartial") | nindent 8 }}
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
          Most keys are gone, or the history went backwards. The last backup from before is held. etcd-upkeep list names
          it, and the diff command that shows what is gone. Restore or recover what you need, then release the backup.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepDataLoss") | nindent 8 }}
    - alert: EtcdUpkeepBackupShrank
      # Compared with the smallest file of a member before and after the previous day's run, so that a defragmentation
      # does not look like data loss. Events are excluded because their number fluctuates.
      expr: |-
        etcd_upkeep_backup_raw_bytes{{ $selector }}
          < {{ $shrunkTo }} * min without (member, when) (etcd_upkeep_member_db_size_bytes{{ $selector }} offset 1d)
        or
        sum without (resource) (etcd_upkeep_objects{{ include "etcd-upkeep.addMatcher" (dict "selector" $selector "matcher" "resource!=\"events\"") }})
          < {{ $shrunkTo }} * sum without (resource) (etcd_upkeep_objects{{ include "etcd-upkeep.addMatcher" (dict "selector" $selector "matcher" "resource!=\"events\"") }} offset 1d)
      annotations:
        summary: >-
          The last backup of {{ $cluster }} has less than {{ include "etcd-upkeep.formatValue" (mulf 100 $runs.shrunkTo) }}% of the previous day's data
        description: >-
          Many objects were deleted, or the run backed up a different or restored etcd. etcd-upkeep diff lists the deleted
          keys. If etcd-upkeep list shows no held backup from before, fetch one before retention deletes it.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepBackupShrank") | nindent 8 }}
    - alert: EtcdUpkeepRunSlow
      expr: |-
        (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_run_duration_seconds%s" $selector) "selector" $selector "matching" "") | nindent 10 }}
        ) > {{ $factor }} * quantile_over_time(0.5, etcd_upkeep_run_duration_seconds{{ $selector }}[7d] offset 1d)
        and
        etcd_upkeep_run_duration_seconds{{ $selector }} > {{ int64 $runs.slow.seconds }} + quantile_over_time(0.5, etcd_upkeep_run_duration_seconds{{ $selector }}[7d] offset 1d)
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} took {{ "{{ $value | humanizeDuration }}" }}, more than {{ $factor }} times as long as usual
        description: >-
          The step durations point to the cause: a slow disk or network, a larger database, or a lagging member.
          Check the disk first, because a slow disk slows down all of Kubernetes.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepRunSlow") | nindent 8 }}
    - alert: EtcdUpkeepCopyFailed
      expr: |-
        max by (cluster) (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_copy_success%s" $selector) "selector" $selector "matching" "") | nindent 10 }}
        ) == 0
      annotations:
        summary: >-
          The last run of etcd-upkeep on {{ $cluster }} could not copy its backup to the second store
        description: >-
          The backup is only in the first store. The run's report gives the cause. The next run copies the missing backups.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepCopyFailed") | nindent 8 }}
    - alert: EtcdUpkeepCertificateExpiring
      expr: |-
        min by (cluster) (
          {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_client_certificate_expiry_timestamp_seconds%s" $selector) "selector" $selector "matching" "") | nindent 10 }}
        ) < time() + {{ int64 $runs.certificateDays }} * 86400
      annotations:
        summary: >-
          The client certificate of etcd-upkeep for {{ $cluster }} expires at {{ "{{ $value | humanizeTimestamp }}" }}
        description: >-
          Once it expires, etcd rejects the connection and backups stop. Renew the certificate, then start a run manually.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepCertificateExpiring") | nindent 8 }}
    {{- if .Values.backup.schedule }}
    {{- include "etcd-upkeep.backupAlerts" . | nindent 4 }}
    {{- end }}
    {{- if or (include "etcd-upkeep.isGuardScheduled" .) .Values.guard.staticPod.enabled }}
    {{- include "etcd-upkeep.guardAlerts" . | nindent 4 }}
    {{- end }}
{{- end }}

{{/* Alerts on the metrics that the guard's CronJob and static pods send. With several guards, the newest check counts. */}}
{{- define "etcd-upkeep.guardAlerts" -}}
{{- $selector := include "etcd-upkeep.clusterSelector" . }}
{{- $checked := printf "etcd_upkeep_guard_last_check_timestamp_seconds%s" $selector }}
{{- $minutes := include "etcd-upkeep.noCheckMinutes" . | int64 }}
{{- $half := div $minutes 2 -}}
- alert: EtcdUpkeepGuardCannotCheck
  expr: |-
    max by (cluster) (
      etcd_upkeep_guard_check_ok{{ $selector }}
      and
      {{ $checked }} == on (cluster) group_left () max by (cluster) ({{ $checked }})
    ) == 0
  annotations:
    summary: >-
      The guard of etcd-upkeep cannot check how full cluster {{ "{{ $labels.cluster }}" }} is
    description: >-
      The guard cannot free space before etcd fills up. Its log gives the cause: etcd is unreachable, rejects the
      certificate, or does not report its quota.
    {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepGuardCannotCheck") | nindent 4 }}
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
    {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepGuardNotSeen") | nindent 4 }}
{{- end }}

{{/*
Alerts on the CronJobs, from the metrics of kube-state-metrics: they need no Pushgateway. Only a run counts as a success, because
the guard also succeeds when there is nothing to do.
*/}}
{{- define "etcd-upkeep.jobAlerts" -}}
{{- $hours := int64 .Values.prometheusRule.runs.noSuccessHours }}
{{- $namespace := printf "namespace=%q" .Release.Namespace }}
{{- $run := printf "{%s,cronjob=%q}" $namespace (include "etcd-upkeep.fullname" .) }}
{{- $owners := printf "%s|%s" (include "etcd-upkeep.fullname" .) (include "etcd-upkeep.guardName" .) }}
{{- $lastSuccess := include "etcd-upkeep.lastSuccess" $run }}
- name: etcd-upkeep-jobs
  rules:
    - alert: EtcdUpkeepJobNoSuccess
      expr: time() - {{ $lastSuccess }} > {{ $hours }} * 3600
      annotations:
        summary: >-
          No Job of the CronJob {{ include "etcd-upkeep.fullname" . }} has succeeded for {{ $hours }} hours
        description: >-
          There may be no recent backup. Check that the CronJob is not suspended and creates Jobs, and read the last
          pod's termination message. Fix the cause, then start a run manually.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepJobNoSuccess") | nindent 8 }}
    - alert: EtcdUpkeepJobFailed
      # After a failed Job of the guard, the alert fires until a run succeeds or the Job is deleted.
      expr: |-
        {{- include "etcd-upkeep.lastFailure" (dict "namespaceMatcher" $namespace "cronJobs" $owners) | nindent 8 }}
        > on (cluster, namespace) group_left ()
        {{ $lastSuccess }}
      annotations:
        summary: >-
          A Job of the CronJob {{ "{{ $labels.owner_name }}" }} failed, and no run has succeeded since
        description: >-
          The Job took no backup, or did not finish the maintenance. The pod's termination message and log give the
          cause. Fix it, then start a run manually.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepJobFailed") | nindent 8 }}
    {{- if .Values.backup.schedule }}
    {{- include "etcd-upkeep.backupJobAlerts" . | nindent 4 }}
    {{- end }}
    {{- if include "etcd-upkeep.isGuardScheduled" . }}
    {{- $guard := include "etcd-upkeep.guardName" . }}
    {{- $minutes := include "etcd-upkeep.noCheckMinutes" . }}
    - alert: EtcdUpkeepGuardJobNoSuccess
      expr: time() - {{ include "etcd-upkeep.lastSuccess" (printf "{namespace=%q,cronjob=%q}" .Release.Namespace $guard) }} > {{ $minutes }} * 60
      annotations:
        summary: >-
          No Job of the CronJob {{ $guard }} has succeeded for {{ $minutes }} minutes
        description: >-
          The guard cannot free space before etcd fills up. Check that the CronJob creates Jobs and that their pods start,
          and read the last pod's termination message.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepGuardJobNoSuccess") | nindent 8 }}
    {{- end }}
    {{- if .Values.drill.enabled }}
    {{- $drill := include "etcd-upkeep.drillName" . }}
    - alert: EtcdUpkeepDrillFailed
      expr: |-
        {{- include "etcd-upkeep.lastFailure" (dict "namespaceMatcher" $namespace "cronJobs" $drill) | nindent 8 }}
        > on (cluster, namespace) group_left ()
        {{ include "etcd-upkeep.lastSuccess" (printf "{%s,cronjob=%q}" $namespace $drill) }}
      annotations:
        summary: >-
          A restore drill of the CronJob {{ $drill }} failed, and none has succeeded since
        description: >-
          A restore of the latest backup may fail, too. The termination messages of the pod's containers give the
          cause. Fix it, then start a drill manually.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepDrillFailed") | nindent 8 }}
    {{- end }}
    {{- if .Values.dryRun }}
    - alert: EtcdUpkeepDryRun
      expr: max by (cluster, namespace) (kube_cronjob_created{{ $run }})
      for: {{ $hours }}h
      annotations:
        summary: >-
          The CronJob {{ include "etcd-upkeep.fullname" . }} has taken no backup for {{ $hours }} hours, because dryRun is true
        description: >-
          A dry run succeeds, but it takes no backup and frees no space. To start real runs, set dryRun to false.
        {{- include "etcd-upkeep.runbook" (dict "root" . "alert" "EtcdUpkeepDryRun") | nindent 8 }}
    {{- end }}
{{- end }}

{{/* Not empty if the guard's CronJob starts checks. */}}
{{- define "etcd-upkeep.isGuardScheduled" -}}
{{- if and (include "etcd-upkeep.hasGuard" .) (not .Values.suspend) }}yes{{ end }}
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

{{/* The link to the alert's section in the documentation. Arguments: root, alert. */}}
{{- define "etcd-upkeep.runbook" -}}
runbook_url: {{ printf "%s#%s" .root.Values.prometheusRule.runbookUrl (.alert | lower) | quote }}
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
error code, as with an older image. The join uses all labels of a node, so several nodes cannot cause many-to-many matching.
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

{{/* When a CronJob last succeeded, or was created. Takes its label selector. */}}
{{- define "etcd-upkeep.lastSuccess" -}}
max by (cluster, namespace) (kube_cronjob_status_last_successful_time{{ . }} or kube_cronjob_created{{ . }})
{{- end }}

{{/*
When the last failed Job of each CronJob started. `cronJobs` is a regular expression for their names.
Arguments: namespaceMatcher, cronJobs.
*/}}
{{- define "etcd-upkeep.lastFailure" -}}
max by (cluster, namespace, owner_name) (
  kube_job_owner{{ printf "{%s,owner_kind=\"CronJob\",owner_name=~%q}" .namespaceMatcher .cronJobs }}
  * on (cluster, namespace, job_name) group_left ()
  max by (cluster, namespace, job_name) (
    kube_job_status_start_time{{ printf "{%s}" .namespaceMatcher }}
    and on (cluster, namespace, job_name) kube_job_failed{{ printf "{%s,condition=\"true\"}" .namespaceMatcher }} == 1
  )
)
{{- end }}
