{{/*
Schedules and deadlines. The schedules that the chart chooses avoid the minutes of all others: the pods can share a ReadWriteOnce
volume, and a check that starts together with a run sees no lock yet.
*/}}

{{/* The fields that the scheduled CronJobs share, except the schedule. Arguments: root, historyLimits, concurrencyPolicy. */}}
{{- define "etcd-upkeep.cronJobSpec" -}}
{{- with .root.Values }}
{{- if .timeZone -}}
timeZone: {{ .timeZone | quote }}
{{ end -}}
suspend: {{ .suspend }}
concurrencyPolicy: {{ $.concurrencyPolicy }}
startingDeadlineSeconds: {{ int64 .startingDeadlineSeconds }}
{{- end }}
successfulJobsHistoryLimit: {{ int64 .historyLimits.successfulJobsHistoryLimit }}
failedJobsHistoryLimit: {{ int64 .historyLimits.failedJobsHistoryLimit }}
{{- end }}

{{/* A minute between 01:00 and 04:59. */}}
{{- define "etcd-upkeep.schedule" -}}
{{- $time := mod (include "etcd-upkeep.seed" . | int64) 240 }}
{{- $others := list .Values.backup.schedule .Values.guard.schedule .Values.drill.schedule }}
{{- $minute := include "etcd-upkeep.findFreeMinute" (dict "first" $time "period" 60 "schedules" $others) }}
{{- trim .Values.schedule | default (printf "%s %d * * *" $minute (add 1 (div $time 60))) }}
{{- end }}

{{/* A minute of the week, between 05:00 and 08:59. */}}
{{- define "etcd-upkeep.drillSchedule" -}}
{{- $seed := include "etcd-upkeep.seed" . | int64 }}
{{- $time := mod $seed 240 }}
{{- $others := list .Values.backup.schedule .Values.guard.schedule (include "etcd-upkeep.schedule" .) }}
{{- $minute := include "etcd-upkeep.findFreeMinute" (dict "first" (add $time 2) "period" 60 "schedules" $others) }}
{{- trim .Values.drill.schedule | default (printf "%s %d * * %d" $minute (add 5 (div $time 60)) (mod (div $seed 240) 7)) }}
{{- end }}

{{/* Every ten minutes, with a different offset for each cluster. */}}
{{- define "etcd-upkeep.guardSchedule" -}}
{{- $first := add 5 (include "etcd-upkeep.seed" . | int64) }}
{{- $others := list .Values.backup.schedule (include "etcd-upkeep.schedule" .) (include "etcd-upkeep.drillSchedule" .) }}
{{- $minute := include "etcd-upkeep.findFreeMinute" (dict "first" $first "period" 10 "schedules" $others) }}
{{- $schedule := printf "%s-59/10 * * * *" $minute }}
{{- $collides := false }}
{{- if .Values.backup.schedule }}
{{- range $others }}{{ $collides = or $collides (include "etcd-upkeep.hasCommonStart" (dict "one" $schedule "other" .)) }}{{ end }}
{{- end }}
{{- if $collides }}
{{- /* Backups every three minutes, for example, collide with every ten-minute schedule. So each check moves to the next free minute. */}}
{{- $minutes := list }}
{{- range untilStep (atoi $minute) 60 10 }}
{{- $minutes = include "etcd-upkeep.findFreeMinute" (dict "first" . "period" 60 "schedules" $others) | append $minutes }}
{{- end }}
{{- $schedule = printf "%s * * * *" (uniq $minutes | join ",") }}
{{- end }}
{{- trim .Values.guard.schedule | default $schedule }}
{{- end }}

{{/* A number for each release and cluster. The checksum of a checksum spreads names that differ in one letter. */}}
{{- define "etcd-upkeep.seed" -}}
{{- printf "%s/%s/%s" .Release.Namespace .Release.Name .Values.clusterName | sha256sum | adler32sum }}
{{- end }}

{{/*
The first minute from `first` on, modulo `period`, in which none of the schedules starts. `first` if all are taken.
Arguments: first, period, schedules.
*/}}
{{- define "etcd-upkeep.findFreeMinute" -}}
{{- $taken := dict }}
{{- range .schedules }}
{{- range (include "etcd-upkeep.parseSchedule" . | fromJson).minutes }}{{ $_ := set $taken (mod . $.period | toString) true }}{{ end }}
{{- end }}
{{- $free := list }}
{{- range $step := until .period }}
{{- $minute := mod (add $.first $step) $.period | toString }}
{{- if not (hasKey $taken $minute) }}{{ $free = append $free $minute }}{{ end }}
{{- end }}
{{- append $free (mod .first .period) | first }}
{{- end }}

{{/*
The `minutes` and `hours` of a schedule, its other fields as `dateFields`, and whether it `isDaily`, as JSON. Both lists are empty
for "" and @every.
*/}}
{{- define "etcd-upkeep.parseSchedule" -}}
{{- $string := trim . }}
{{- $macros := dict "@hourly" "0 * * * *" "@daily" "0 0 * * *" "@midnight" "0 0 * * *" "@weekly" "0 0 * * 0" "@monthly" "0 0 1 * *" }}
{{- if regexMatch "^@[a-z]+$" $string }}{{ $string = get $macros $string | default "0 0 1 1 *" }}{{ end }}
{{- $fields := regexSplit "\\s+" $string -1 }}
{{- if eq (len $fields) 5 }}
{{- toJson (dict
  "minutes" (include "etcd-upkeep.expandCronField" (dict "field" (index $fields 0) "maximum" 59) | fromJsonArray)
  "hours" (include "etcd-upkeep.expandCronField" (dict "field" (index $fields 1) "maximum" 23) | fromJsonArray)
  "dateFields" (slice $fields 2)
  "isDaily" (slice $fields 2 | join "" | regexMatch "^[*?]+$")
) }}
{{- else }}{"minutes": [], "hours": [], "isDaily": false}
{{- end }}
{{- end }}

{{/* The numbers in a field such as 5,10-30/2, as a JSON list. Arguments: field, maximum, and optionally minimum. */}}
{{- define "etcd-upkeep.expandCronField" -}}
{{- $numbers := list }}
{{- range splitList "," .field }}
{{- $parts := splitList "/" . }}
{{- $ends := first $parts | splitList "-" }}
{{- $hasStep := gt (len $parts) 1 }}
{{- $isOpen := or (has (first $ends) (list "*" "?")) (and $hasStep (eq (len $ends) 1)) }}
{{- $end := ternary $.maximum (last $ends | atoi) $isOpen }}
{{- $numbers = concat $numbers (untilStep (first $ends | atoi | max ($.minimum | default 0) | int) (add1 $end | int) (ternary (last $parts | atoi) 1 $hasStep)) }}
{{- end }}
{{- uniq $numbers | toJson }}
{{- end }}

{{/* The longest time between two starts of a schedule, in minutes. It ignores daylight saving time. */}}
{{- define "etcd-upkeep.longestGapMinutes" -}}
{{- if hasPrefix "@every" . }}
{{- div (add 59 (include "etcd-upkeep.toSeconds" .)) 60 }}
{{- else }}
{{- $times := include "etcd-upkeep.parseSchedule" . | fromJson }}
{{- $starts := list }}
{{- range $minute := until 60 }}{{ if has (float64 $minute) $times.minutes }}{{ $starts = append $starts $minute }}{{ end }}{{ end }}
{{- $gap := 0 }}
{{- $first := -1 }}
{{- $last := -1 }}
{{- range $hour := until 24 }}
{{- if has (float64 $hour) $times.hours }}
{{- range $starts }}
{{- $start := add (mul 60 $hour) . }}
{{- if lt $last 0 }}{{ $first = $start }}{{ else }}{{ $gap = max $gap (sub $start $last) }}{{ end }}
{{- $last = $start }}
{{- end }}
{{- end }}
{{- end }}
{{- $days := 1 }}
{{- if not $times.isDaily }}{{ $days = include "etcd-upkeep.longestGapDays" $times.dateFields }}{{ end }}
{{- max $gap (add (mul 1440 $days) (sub $first $last)) }}
{{- end }}
{{- end }}

{{/*
The longest gap between two days of a schedule, over four years. Takes the fields for day, month and weekday. As in Kubernetes,
a date has to match only one of day and weekday if both are restricted.
*/}}
{{- define "etcd-upkeep.longestGapDays" -}}
{{- $numbers := dict "sun" 0 "mon" 1 "tue" 2 "wed" 3 "thu" 4 "fri" 5 "sat" 6
  "jan" 1 "feb" 2 "mar" 3 "apr" 4 "may" 5 "jun" 6 "jul" 7 "aug" 8 "sep" 9 "oct" 10 "nov" 11 "dec" 12 }}
{{- $text := join " " . | lower }}
{{- range $name, $number := $numbers }}{{ $text = replace $name (toString $number) $text }}{{ end }}
{{- $fields := splitList " " $text }}
{{- $days := include "etcd-upkeep.expandCronField" (dict "field" (index $fields 0) "minimum" 1 "maximum" 31) | fromJsonArray }}
{{- $months := include "etcd-upkeep.expandCronField" (dict "field" (index $fields 1) "minimum" 1 "maximum" 12) | fromJsonArray }}
{{- $weekdays := include "etcd-upkeep.expandCronField" (dict "field" (index $fields 2) "maximum" 6) | fromJsonArray }}
{{- $needsBoth := printf ",%s,%s," (index $fields 0) (index $fields 2) | regexMatch ",[*?](/0*1)?," }}
{{- $gap := 1 }}
{{- $last := 0 }}
{{- /* Day 0 is Thursday, 1 January 1970. */}}
{{- range $index := until 1461 }}
{{- $date := dateInZone "2 1" (mul 86400 $index) "UTC" | splitList " " }}
{{- $isDay := has (first $date | float64) $days }}
{{- $isWeekday := has (mod (add 4 $index) 7 | float64) $weekdays }}
{{- $gap = max $gap (sub $index $last) }}
{{- if and (has (last $date | float64) $months) (ternary (and $isDay $isWeekday) (or $isDay $isWeekday) $needsBoth) }}{{ $last = $index }}{{ end }}
{{- end }}
{{- $gap }}
{{- end }}

{{/* Not empty if two schedules have a time of day in common. Arguments: one, other. */}}
{{- define "etcd-upkeep.hasCommonStart" -}}
{{- $one := include "etcd-upkeep.parseSchedule" .one | fromJson }}
{{- $other := include "etcd-upkeep.parseSchedule" .other | fromJson }}
{{- $shared := dict }}
{{- range $field := list "minutes" "hours" }}
{{- range get $one $field }}{{ if has . (get $other $field) }}{{ $_ := set $shared $field true }}{{ end }}{{ end }}
{{- end }}
{{- if and $shared.minutes $shared.hours }}yes{{ end }}
{{- end }}

{{/* The deadline of a Job. Only a backup is retried: a failure after it ends the Job. */}}
{{- define "etcd-upkeep.activeDeadlineSeconds" -}}
{{- include "etcd-upkeep.checkDurations" . }}
{{- $given := .Values.activeDeadlineSeconds }}
{{- if has $given (list nil "") }}
{{- $backup := .Values.backup.timeout | toString | include "etcd-upkeep.toSeconds" | int64 }}
{{- $preflight := 900 }}
{{- $attempts := add 1 (int64 .Values.backoffLimit) }}
{{- /* A longer deadline overflows in the Job controller, which then ends the Job immediately. */}}
{{- min 2147483647 (add (mul $attempts (add $preflight $backup)) (include "etcd-upkeep.unretriedSeconds" .)) }}
{{- else }}
{{- /* Converts to float first: int64 would read a string with a leading 0 as octal. */}}
{{- include "etcd-upkeep.toNumber" $given | float64 | int64 }}
{{- end }}
{{- end }}

{{/*
The deadline of a Job of backup.schedule: the timeouts of one attempt, capped at the deadline of a run. An early failure is
retried, but a backup that hangs blocks the next ones only once.
*/}}
{{- define "etcd-upkeep.backupDeadlineSeconds" -}}
{{- $backup := .Values.backup.timeout | toString | include "etcd-upkeep.toSeconds" }}
{{- $preflight := 900 }}
{{- min (include "etcd-upkeep.activeDeadlineSeconds" .) (add $preflight $backup (include "etcd-upkeep.copySeconds" .)) }}
{{- end }}

{{- define "etcd-upkeep.copySeconds" -}}
{{- if include "etcd-upkeep.hasCopy" . }}
{{- .Values.backup.copy.timeout | default .Values.backup.timeout | toString | include "etcd-upkeep.toSeconds" }}
{{- else }}0
{{- end }}
{{- end }}

{{/* The longest time that a run can take according to its timeouts, without retries. */}}
{{- define "etcd-upkeep.maxRunSeconds" -}}
{{- $backup := .Values.backup.timeout | toString | include "etcd-upkeep.toSeconds" | int64 }}
{{- add $backup (include "etcd-upkeep.unretriedSeconds" .) }}
{{- end }}

{{/*
The time that counts once, however often the backup is retried: the wait for another run, the steps after the backup, and the
copy.
*/}}
{{- define "etcd-upkeep.unretriedSeconds" -}}
{{- $compact := .Values.compaction.timeout | toString | include "etcd-upkeep.toSeconds" | int64 }}
{{- $defrag := .Values.defrag.timeout | toString | include "etcd-upkeep.toSeconds" | int64 }}
{{- $wait := .Values.defrag.wait | toString | include "etcd-upkeep.toSeconds" | int64 }}
{{- $lock := .Values.lockWait | toString | include "etcd-upkeep.toSeconds" | int64 }}
{{- if .Values.backup.schedule }}
{{- /* A run waits for a backup in progress, even beyond lockWait. */}}
{{- $lock = .Values.backup.timeout | toString | include "etcd-upkeep.toSeconds" | max $lock }}
{{- end }}
{{- $copy := include "etcd-upkeep.copySeconds" . }}
{{- $members := max (int64 .Values.etcd.members) (len .Values.etcd.endpoints) }}
{{- /* Only one member can overrun: the run waits for its defragmentation up to three times the timeout, then ends the step. */}}
{{- add $lock (mul $members (add $compact $defrag $wait)) (mul 2 $defrag) $copy }}
{{- end }}

{{/* Fails if a duration exceeds its maximum. The schema cannot add: 23h90m is more than 24h. */}}
{{- define "etcd-upkeep.checkDurations" -}}
{{- $durations := dict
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
{{- if gt (include "etcd-upkeep.toSeconds" (include "etcd-upkeep.formatValue" .Values.compaction.retention) | int64) (mul 3650 86400) }}
{{- fail "\n\ncompaction.retention is above the maximum of 3650d. Lower it, or set compaction.enabled to false." }}
{{- end }}
{{- range $key, $duration := $durations }}
{{- if gt (include "etcd-upkeep.toSeconds" (toString $duration) | int64) 86400 }}
{{- fail (printf "\n\n%s is %s, but the maximum is 24h. Lower it." $key $duration) }}
{{- end }}
{{- end }}
{{- end }}
