{{/* Alerts on etcd's own metrics. Unless a comment says otherwise, etcd 3.4 to 3.7 have them. */}}
{{- define "etcd-upkeep.etcdAlerts" -}}
{{- $etcd := .Values.prometheusRule.etcd }}
{{- $selector := printf "{job=~%q}" $etcd.job }}
{{- $runSelector := include "etcd-upkeep.clusterSelector" . }}
{{- $member := "etcd {{ $labels.instance }}" }}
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
          At 100%, etcd rejects all writes. Start a run manually to compact and defragment. If that frees too little
          space, delete objects that you do not need, or raise --quota-backend-bytes on every member (with kubeadm, also in
          the ConfigMap kubeadm-config).
    {{- end }}
    {{- end }}
    - alert: EtcdFragmentation
      expr: |-
        1 - etcd_mvcc_db_total_size_in_use_in_bytes{{ $selector }} / etcd_mvcc_db_total_size_in_bytes{{ $selector }} > {{ include "etcd-upkeep.formatValue" $etcd.fragmentation.ratio }}
        and
        etcd_mvcc_db_total_size_in_bytes{{ $selector }} > {{ int64 $etcd.fragmentation.minBytes }}
      annotations:
        summary: >-
          {{ "{{ $value | humanizePercentage }}" }} of the database file of {{ $member }} is unused
        description: >-
          Unused space counts against the quota. The next run defragments the member if it exceeds the defrag thresholds.
          If the run skips the member, its report gives the reason.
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
          node: it frees space and disarms the alarm. CORRUPT: members have different data. Keep every backup, and
          replace the member that differs.
    - alert: EtcdNotCompacted
      expr: |-
        etcd_debugging_mvcc_compact_revision{{ $selector }}
          <= max_over_time(etcd_debugging_mvcc_compact_revision{{ $selector }}[1h] offset {{ int64 $etcd.compaction.hours }}h)
        and
        etcd_debugging_mvcc_current_revision{{ $selector }} - etcd_debugging_mvcc_compact_revision{{ $selector }} > {{ int64 $etcd.compaction.minRevisions }}
      annotations:
        summary: >-
          {{ $member }} has not been compacted for {{ int64 $etcd.compaction.hours }} hours
        description: >-
          kube-apiserver should compact every five minutes, and etcd-upkeep in every run. Check that kube-apiserver
          can reach etcd and that its --etcd-compaction-interval is above 0. The last run's report explains why the
          compact step did nothing.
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
