{{/* Alerts on etcd's own metrics. Unless a comment says otherwise, etcd 3.4 to 3.7 have them. */}}
{{- define "etcd-upkeep.etcdAlerts" -}}
{{- $etcd := .Values.prometheusRule.etcd }}
{{- $selector := printf "{job=~%q}" $etcd.job }}
{{- $runSelector := include "etcd-upkeep.clusterSelector" . }}
{{- $member := "etcd {{ $labels.instance }}" }}
{{- $defaults := .Derived.defaults.prometheusRule }}
{{- $freesSpace := and .Values.compaction.enabled .Values.defrag.enabled }}
- name: etcd
  rules:
    {{- range $level, $severity := .Values.prometheusRule.alerts.EtcdQuotaUsage.severities }}
    {{- if $severity }}
    {{- /* One name for all three, so that Alertmanager can inhibit the lower severities by name. */}}
    - alert: EtcdQuotaUsage
      # A quota below 0 means that there is none.
      expr: etcd_mvcc_db_total_size_in_bytes{{ $selector }} / (etcd_server_quota_backend_bytes{{ $selector }} > 0) > {{ include "etcd-upkeep.formatValue" (index $etcd.quota $level) }}
      labels:
        severity: {{ $severity | quote }}
      annotations:
        summary: >-
          The database file of {{ $member }} uses {{ "{{ $value | humanizePercentage }}" }} of its quota
        description: >-
          At 100%, etcd rejects all writes. {{ if not $freesSpace }}Set both compaction.enabled and defrag.enabled to true. {{ end }}Start a run manually to compact and defragment. If that frees too little
          space, delete objects that you do not need, or raise --quota-backend-bytes on every member (with kubeadm, also in
          the ConfigMap kubeadm-config).
    {{- end }}
    {{- end }}
    {{- /* The default thresholds rise with those of the run, which leaves a file below them alone. */}}
    {{- $ratio := $etcd.fragmentation.ratio }}
    {{- if and .Values.defrag.enabled (eq (float64 $ratio) $defaults.etcd.fragmentation.ratio) }}
    {{- $ratio = maxf $ratio .Values.defrag.minFragmentation }}
    {{- end }}
    {{- $minBytes := $etcd.fragmentation.minBytes }}
    {{- if and .Values.defrag.enabled (eq (float64 $minBytes) $defaults.etcd.fragmentation.minBytes) }}
    {{- $minBytes = include "etcd-upkeep.toQuantity" .Values.defrag.minDbSize | include "etcd-upkeep.toBytes" | maxf $minBytes }}
    {{- end }}
    - alert: EtcdFragmentation
      expr: |-
        1 - etcd_mvcc_db_total_size_in_use_in_bytes{{ $selector }} / etcd_mvcc_db_total_size_in_bytes{{ $selector }} > {{ include "etcd-upkeep.formatValue" $ratio }}
        and
        etcd_mvcc_db_total_size_in_bytes{{ $selector }} > {{ int64 $minBytes }}
      annotations:
        summary: >-
          {{ "{{ $value | humanizePercentage }}" }} of the database file of {{ $member }} is unused
        description: >-
          Unused space counts against the quota.
          {{- if .Values.defrag.enabled }}
          The next run defragments the member if it exceeds the defrag thresholds.
          If the run skips the member, its report gives the reason.
          {{- else }}
          No run defragments the member. Set defrag.enabled to true, or defragment with your own tool.
          {{- end }}
    - alert: EtcdAlarm
      # etcd 3.6 and later add 1 for every rejected write, and subtract 1 when the alarm is disarmed. So only growth means an alarm.
      # The series is lost when a member restarts, and can be negative after that. /readyz, which kubelet requests, reports
      # CORRUPT. In every version, a file that has reached the quota means NOSPACE.
      expr: |-
        max by (cluster, namespace, job, alarm_type) (
          {{- range $type, $window := dict "NOSPACE" "15m" "CORRUPT" "1d" }}
          {{- $alarms := printf "etcd_debugging_server_alarms%s" (include "etcd-upkeep.addMatcher" (dict "selector" $selector "matcher" (printf "alarm_type=%q" $type))) }}
          {{ $alarms }} > {{ $alarms }} offset {{ $window }}
          or
          {{- /* An hour of samples, so that a gap in scraping does not look like a new series. */}}
          ({{ $alarms }} > 0 unless last_over_time({{ $alarms }}[1h] offset {{ $window }}))
          or
          {{- end }}
          label_replace(etcd_server_healthcheck{{ include "etcd-upkeep.addMatcher" (dict "selector" $selector "matcher" "name=\"data_corruption\"") }} == 0, "alarm_type", "CORRUPT", "", "")
          or
          label_replace(etcd_mvcc_db_total_size_in_bytes{{ $selector }} >= (etcd_server_quota_backend_bytes{{ $selector }} > 0), "alarm_type", "NOSPACE", "", "")
        )
        or
        label_replace(
          max by (cluster) (
            {{- $disarm := include "etcd-upkeep.addMatcher" (dict "selector" $runSelector "matcher" "step=\"disarm\",status=~\"refused|failed\"") }}
            {{- include "etcd-upkeep.newestRun" (dict "metric" (printf "etcd_upkeep_step_status%s" $disarm) "selector" $runSelector "matching" "ignoring (step, status)") | nindent 12 }}
          ) > 0,
          "alarm_type", "NOSPACE", "", ""
        )
      annotations:
        summary: >-
          etcd ({{ "{{ with $labels.job }}job {{ . }}{{ else }}cluster {{ $labels.cluster }}{{ end }}" }}) has an active {{ "{{ $labels.alarm_type }}" }} alarm
        description: >-
          NOSPACE: etcd rejects all writes, and Kubernetes cannot create Jobs. Run etcd-upkeep on a control-plane
          node{{ if not $freesSpace }}, with COMPACTION_ENABLED=true and DEFRAG_ENABLED=true{{ end }}: it frees space and disarms the alarm. CORRUPT: members have different data. Keep every backup, and
          replace the member that differs.
    {{- $compacted := printf "etcd_debugging_mvcc_compact_revision%s" $selector }}
    {{- $current := printf "etcd_debugging_mvcc_current_revision%s" $selector }}
    {{- $minRevisions := int64 $etcd.compaction.minRevisions }}
    {{- $retention := .Values.compaction.retention }}
    {{- if and .Values.compaction.enabled (not (kindIs "string" $retention)) }}{{ $minRevisions = max $minRevisions $retention }}{{ end }}
    {{- /* The wait is in `for`, because an offset could exceed Prometheus' retention. Values that were changed take precedence. */}}
    {{- $alert := .Values.prometheusRule.alerts.EtcdNotCompacted }}
    {{- $wait := include "etcd-upkeep.compactionWaitHours" . | int64 }}
    {{- $waits := and $wait (eq (toString $alert.for) $defaults.alerts.EtcdNotCompacted.for) (eq (float64 $etcd.compaction.hours) $defaults.etcd.compaction.hours) }}
    {{- if $waits }}
    {{- /* Otherwise one failed scrape would restart the wait. */}}
    {{- $compacted = printf "last_over_time(%s[1h])" $compacted }}
    {{- $current = printf "last_over_time(%s[1h])" $current }}
    {{- end }}
    - alert: EtcdNotCompacted
      expr: |-
        {{ $compacted }}
          <= max_over_time(etcd_debugging_mvcc_compact_revision{{ $selector }}[1h] offset {{ int64 $etcd.compaction.hours }}h)
        and
        {{ $current }} - {{ $compacted }} > {{ $minRevisions }}
      {{- if $waits }}
      for: {{ $wait }}h
      {{- end }}
      annotations:
        summary: >-
          {{ $member }} has not been compacted for more than {{ int64 $etcd.compaction.hours }} hours
        description: >-
          If kube-apiserver uses this etcd, it should compact every five minutes. Check that kube-apiserver
          can reach etcd and that its --etcd-compaction-interval is above 0.
          {{- if .Values.compaction.enabled }}
          A run should remove the history beyond compaction.retention. The last run's report explains why the compact step did nothing.
          {{- else }}
          No run compacts. If nothing else should, set compaction.enabled to true.
          {{- end }}
    - alert: EtcdDefragmentationLong
      expr: etcd_disk_defrag_inflight{{ $selector }} > 0
      for: {{ int64 $etcd.defragMinutes }}m
      annotations:
        summary: >-
          {{ $member }} has been defragmenting for {{ int64 $etcd.defragMinutes }} minutes and is not responding
        description: >-
          A defragmentation cannot be cancelled. Leave the other members alone until it finishes. Make sure that the
          liveness probe does not restart etcd, and check the disk's performance.
{{- end }}

{{/*
How many hours a long history can wait for its compaction although every run succeeds. 0 for daily runs with a window of at most
the default, and if runs do not compact.
*/}}
{{- define "etcd-upkeep.compactionWaitHours" -}}
{{- $retention := .Values.compaction.retention }}
{{- $nextRun := .Derived.ageLimits.nextRunHours }}
{{- if not .Values.compaction.enabled }}0
{{- else if kindIs "string" $retention }}
{{- /* One run writes the first mark, the window fills, and the next run compacts. */}}
{{- add $nextRun (divf (include "etcd-upkeep.toSeconds" $retention) 3600 | ceil) $nextRun }}
{{- else if or (gt $nextRun 26) (gt (float64 $retention) .Derived.defaults.compaction.retention) }}
{{- $nextRun }}
{{- else }}0
{{- end }}
{{- end }}
