{{/* Alerts on the guard's checks. They belong to the groups of the runs and of the Jobs. */}}

{{/* On the metrics that the CronJob and the static pods send. With several guards, the newest check counts. */}}
{{- define "etcd-upkeep.guardMetricAlerts" -}}
{{- $of := include "etcd-upkeep.runsWatched" . }}
{{- $checked := printf "etcd_upkeep_guard_last_check_timestamp_seconds%s" $of }}
{{- $minutes := include "etcd-upkeep.noCheckMinutes" . | int64 }}
{{- $half := div $minutes 2 -}}
- alert: EtcdUpkeepGuardCannotCheck
  expr: |-
    max by (cluster) (
      etcd_upkeep_guard_check_ok{{ $of }}
      and
      {{ $checked }} == on (cluster) group_left () max by (cluster) ({{ $checked }})
    ) == 0
  annotations:
    summary: >-
      The guard of etcd-upkeep cannot check how full cluster {{ "{{ $labels.cluster }}" }} is
    description: >-
      It will not free space before etcd is full. Its log says why: etcd is unreachable, refuses its certificate, or
      does not report its quota.
    {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepGuardCannotCheck") | nindent 4 }}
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
    {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepGuardNotSeen") | nindent 4 }}
{{- end }}

{{- define "etcd-upkeep.guardJobAlerts" -}}
{{- $name := include "etcd-upkeep.guardName" . }}
{{- $minutes := include "etcd-upkeep.noCheckMinutes" . -}}
- alert: EtcdUpkeepGuardJobNoSuccess
  expr: time() - {{ include "etcd-upkeep.lastSuccess" (printf "{namespace=%q,cronjob=%q}" .Release.Namespace $name) }} > {{ $minutes }} * 60
  annotations:
    summary: >-
      No Job of the CronJob {{ $name }} has succeeded for {{ $minutes }} minutes
    description: >-
      Nothing frees space before etcd is full. Check whether the CronJob creates Jobs and whether their pods start, then
      what the last pod reported.
    {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepGuardJobNoSuccess") | nindent 4 }}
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
{{- $pause = div (include "etcd-upkeep.seconds" $schedule) 60 }}
{{- else if $times.isDaily }}
{{- $pause = ternary 60 1440 (eq (len $times.hours) 24) }}
{{- else if $schedule }}
{{- $pause = 10080 }}
{{- end }}
{{- include "etcd-upkeep.count" .Values.prometheusRule.guard.noCheckMinutes | default (add 30 (mul 2 $pause)) }}
{{- end }}
