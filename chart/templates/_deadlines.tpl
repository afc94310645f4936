{{/* How long a Job may take, and how old its last success may be. */}}

{{/*
Fails if a duration exceeds its maximum, because the schema cannot add: 23h90m is more than 24h. Sets .Derived.deadlines, in
seconds: `run`, `backup` and `browse` for their Jobs or pods, and `longestRun`, which a run without retries can take.
`chosen` is `run` if the values set it. `hasComparison` says whether `longestRun` includes the comparison of the members.
*/}}
{{- define "etcd-upkeep.deriveDeadlines" }}
{{- if gt (include "etcd-upkeep.formatValue" .Values.compaction.retention | include "etcd-upkeep.toSeconds" | int64) (mul 3650 86400) }}
{{- fail "\n\ncompaction.retention is above the maximum of 3650d. Lower it, or set compaction.enabled to false." }}
{{- end }}
{{- $seconds := dict }}
{{- range $key, $duration := dict
  "etcd.dialTimeout" .Values.etcd.dialTimeout
  "etcd.commandTimeout" .Values.etcd.commandTimeout
  "backup.timeout" .Values.backup.timeout
  "backup.copy.timeout" .Values.backup.copy.timeout
  "compaction.timeout" .Values.compaction.timeout
  "defrag.timeout" .Values.defrag.timeout
  "defrag.wait" .Values.defrag.wait
  "lockWait" .Values.lockWait
  "guard.minPause" .Values.guard.minPause
  "guard.staticPod.every" .Values.guard.staticPod.every
  "drill.kubernetes.startupTimeout" .Values.drill.kubernetes.startupTimeout
  "browse.ttl" .Values.browse.ttl
}}
{{- $_ := set $seconds $key (toString $duration | include "etcd-upkeep.toSeconds" | int64) }}
{{- if gt (get $seconds $key) 86400 }}
{{- fail (printf "\n\n%s is %s, but the maximum is 24h. Lower it." $key $duration) }}
{{- end }}
{{- end }}
{{- $preflight := 900 }}
{{- $backup := get $seconds "backup.timeout" }}
{{- /* The snapshots that only compare the members get as much time as the backup. */}}
{{- $comparison := ternary $backup 0 (ne (toString .Values.consistencyCheck) "false") }}
{{- $defrag := get $seconds "defrag.timeout" }}
{{- $copy := 0 }}
{{- if .Derived.hasCopy }}{{ $copy = ternary $backup (get $seconds "backup.copy.timeout") (empty .Values.backup.copy.timeout) }}{{ end }}
{{- /* A run waits for a backup in progress, even beyond lockWait. */}}
{{- $lock := max $seconds.lockWait (ternary 0 (add $comparison $backup) (empty .Values.backup.schedule)) }}
{{- $members := max (int64 .Values.etcd.members) (len .Values.etcd.endpoints) }}
{{- $perMember := add (get $seconds "compaction.timeout") $defrag (get $seconds "defrag.wait") }}
{{- /*
Only a backup is retried, so the other times count once. Only one member can overrun: the run waits for its defragmentation up to
three times the timeout, then ends the step.
*/}}
{{- $afterBackup := add (mul $members $perMember) (mul 2 $defrag) $copy }}
{{- $unretried := add $lock $comparison $afterBackup }}
{{- /* A single member is not compared. The default deadlines keep that time as a reserve. */}}
{{- $longestBackup := add $backup (ternary $comparison 0 (gt $members 1)) }}
{{- $longestLock := max $seconds.lockWait (ternary 0 $longestBackup (empty .Values.backup.schedule)) }}
{{- /* They also keep the time of a step that is off. */}}
{{- $unused := 0 }}
{{- if not .Values.compaction.enabled }}{{ $unused = mul $members (get $seconds "compaction.timeout") }}{{ end }}
{{- if not .Values.defrag.enabled }}{{ $unused = add $unused (mul $members (add $defrag (get $seconds "defrag.wait"))) (mul 2 $defrag) }}{{ end }}
{{- /* A longer deadline is rejected for a pod. It overflows in the Job controller, which then ends the Job immediately. */}}
{{- $maximum := 2147483647 }}
{{- $run := min $maximum (add (mul (add1 .Values.backoffLimit) (add $preflight $backup)) $unretried) }}
{{- $isChosen := not (has .Values.activeDeadlineSeconds (list nil "")) }}
{{- if $isChosen }}
{{- $run = include "etcd-upkeep.toInteger" .Values.activeDeadlineSeconds | int64 }}
{{- end }}
{{- /* backup.schedule gets the time of one attempt: an early failure is retried, and few Jobs pile up if none can start. */}}
{{- $_ := set .Derived "deadlines" (dict
  "run" $run
  "chosen" (ternary $run "" $isChosen)
  "backup" (min $run (add $preflight $comparison $backup $copy))
  "browse" (min $maximum (add .Values.drill.activeDeadlineSeconds (get $seconds "browse.ttl")))
  "longestRun" (sub (add $longestLock $longestBackup $afterBackup) $unused)
  "hasComparison" (gt $longestBackup $backup)
) }}
{{- end }}

{{/* Sets .Derived.ageLimits. The alerts and BACKUP_OVERDUE_AFTER follow them. */}}
{{- define "etcd-upkeep.deriveAgeLimits" }}
{{- /*
Within how many hours the next run must have ended: the schedule's longest gap, at least a day, and two hours for the run and for
daylight saving time. A schedule that starts less than once a year counts as daily, because its Jobs are created from outside.
*/}}
{{- $gap := divf (include "etcd-upkeep.longestGapMinutes" .Derived.schedules.run) 60 | ceil | int64 }}
{{- $nextRunHours := ternary 24 $gap (gt $gap (mul 366 24)) | max 24 | add 2 }}
{{- /* After how many hours the last run is too old. The default counts as not set, because --reuse-values passes it too. */}}
{{- $runHours := int64 .Values.prometheusRule.runs.noSuccessHours }}
{{- if eq $runHours (int64 .Derived.defaults.prometheusRule.runs.noSuccessHours) }}{{ $runHours = $nextRunHours }}{{ end }}
{{- /* A backup is overdue when the first alert on a schedule that takes one would fire. The program's minimum is an hour. */}}
{{- $overdueMinutes := mul 60 $runHours }}
{{- $backupMinutes := 0 }}
{{- with .Values.backup.schedule }}
{{- /* The schedule's longest gap, one missed backup (at most two hours, which also covers daylight saving time), and 15 minutes for the backup itself. */}}
{{- $gap := include "etcd-upkeep.longestGapMinutes" . }}
{{- $backupMinutes = include "etcd-upkeep.toInteger" $.Values.prometheusRule.backup.noSuccessMinutes | default (add $gap (min $gap 120) 15) | int64 }}
{{- $overdueMinutes = max 60 $backupMinutes | min $overdueMinutes }}
{{- end }}
{{- $_ := set .Derived "ageLimits" (dict "nextRunHours" $nextRunHours "runHours" $runHours "backupMinutes" $backupMinutes "overdueMinutes" $overdueMinutes) }}
{{- end }}
