{{/*
Alerts on the CronJobs, from the metrics of kube-state-metrics: they need no Pushgateway. Only a run counts as a success,
because the guard also succeeds when there is nothing to do.
*/}}
{{- define "etcd-upkeep.alertsOfJobs" -}}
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
          There may be no backup of the last day. Check whether the CronJob is suspended and whether it creates Jobs,
          then what the last pod reported. Fix that, and run it by hand.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepJobNoSuccess") | nindent 8 }}
    - alert: EtcdUpkeepJobFailed
      # After a failed Job of the guard, the alert stays until a run succeeds or the Job is deleted.
      expr: |-
        {{- include "etcd-upkeep.lastFailure" (list $namespace $owners) | nindent 8 }}
        > on (cluster, namespace) group_left ()
        {{ $lastSuccess }}
      annotations:
        summary: >-
          A Job of the CronJob {{ "{{ $labels.owner_name }}" }} failed, and no run has succeeded since
        description: >-
          It made no backup, or did not finish its work on etcd. The pod's termination message and log say why. Fix
          that, and run it by hand.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepJobFailed") | nindent 8 }}
    {{- if include "etcd-upkeep.isGuardScheduled" . }}
    {{- include "etcd-upkeep.guardJobAlerts" . | nindent 4 }}
    {{- end }}
    {{- if .Values.drill.enabled }}
    {{- $drill := include "etcd-upkeep.drillName" . }}
    - alert: EtcdUpkeepDrillFailed
      expr: |-
        {{- include "etcd-upkeep.lastFailure" (list $namespace $drill) | nindent 8 }}
        > on (cluster, namespace) group_left ()
        {{ include "etcd-upkeep.lastSuccess" (printf "{%s,cronjob=%q}" $namespace $drill) }}
      annotations:
        summary: >-
          A restore drill of the CronJob {{ $drill }} failed, and none has succeeded since
        description: >-
          A restore of the latest backup may fail, too. The messages of the pod's containers say why. Fix that, and run
          the drill by hand.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepDrillFailed") | nindent 8 }}
    {{- end }}
    {{- if .Values.dryRun }}
    - alert: EtcdUpkeepDryRun
      expr: max by (cluster, namespace) (kube_cronjob_created{{ $run }})
      for: {{ $hours }}h
      annotations:
        summary: >-
          The CronJob {{ include "etcd-upkeep.fullname" . }} has made no backup for {{ $hours }} hours, because dryRun is true
        description: >-
          A dry run succeeds, but it only shows what a run would do. Set the value dryRun to false.
        {{- include "etcd-upkeep.runbook" (list . "EtcdUpkeepDryRun") | nindent 8 }}
    {{- end }}
{{- end }}

{{/* When a CronJob last succeeded, or was created. Takes its labels. */}}
{{- define "etcd-upkeep.lastSuccess" -}}
max by (cluster, namespace) (kube_cronjob_status_last_successful_time{{ . }} or kube_cronjob_created{{ . }})
{{- end }}

{{/* When the last failed Job of each CronJob started. Takes the matcher of the namespace, and one of the CronJobs' names. */}}
{{- define "etcd-upkeep.lastFailure" -}}
{{- $namespace := index . 0 -}}
max by (cluster, namespace, owner_name) (
  kube_job_owner{{ printf "{%s,owner_kind=\"CronJob\",owner_name=~%q}" $namespace (index . 1) }}
  * on (cluster, namespace, job_name) group_left ()
  max by (cluster, namespace, job_name) (
    kube_job_status_start_time{{ printf "{%s}" $namespace }}
    and on (cluster, namespace, job_name) kube_job_failed{{ printf "{%s,condition=\"true\"}" $namespace }} == 1
  )
)
{{- end }}
