{{/*
Schedules. Those that the chart chooses avoid the minutes of all others: the pods can share a ReadWriteOnce
volume, and a check that starts together with a run sees no lock yet.
*/}}

{{/*
The fields that the scheduled CronJobs share, except the schedule.
Arguments: root, historyLimits, and optionally defaultDeadline.

A Job never finishes while its pod is on a dead node, so Forbid would stop all later ones. With Replace, a slow backup would never
finish. The lock prevents concurrent runs, and the Jobs' deadlines limit how many can pile up.
*/}}
{{- define "etcd-upkeep.cronJobSpec" -}}
{{- with .root.Values }}
{{- if .timeZone -}}
timeZone: {{ .timeZone | quote }}
{{ end -}}
suspend: {{ .suspend }}
concurrencyPolicy: Allow
{{- with .startingDeadlineSeconds | default $.defaultDeadline }}
startingDeadlineSeconds: {{ include "etcd-upkeep.toInteger" . }}
{{- end }}
{{- end }}
successfulJobsHistoryLimit: {{ int64 .historyLimits.successfulJobsHistoryLimit }}
failedJobsHistoryLimit: {{ int64 .historyLimits.failedJobsHistoryLimit }}
{{- end }}

{{/* Sets .Derived.schedules for `run`, `drill` and `guard`: the schedule in the values, or one that the chart chooses. */}}
{{- define "etcd-upkeep.deriveSchedules" }}
{{- $backup := .Values.backup.schedule }}
{{- /* A number for each release and cluster. The checksum of a checksum spreads names that differ in one letter. */}}
{{- $seed := printf "%s/%s/%s" .Release.Namespace .Release.Name .Values.clusterName | sha256sum | adler32sum | int64 }}
{{- $time := mod $seed 240 }}
{{- /* The run: a minute between 01:00 and 04:59. */}}
{{- $others := list $backup .Values.guard.schedule .Values.drill.schedule }}
{{- $minute := include "etcd-upkeep.findFreeMinute" (dict "first" $time "period" 60 "schedules" $others) }}
{{- $hour := add 1 (div $time 60) }}
{{- $gap := include "etcd-upkeep.findSkippedTime" .Values.timeZone | fromJson }}
{{- $start := add (mul 60 $hour) $minute | float64 }}
{{- if and $gap (ge $start $gap.from) (lt $start $gap.until) }}{{ $hour = divf (subf $gap.until $gap.from) 60 | ceil | add $hour }}{{ end }}
{{- $run := trim .Values.schedule | default (printf "%s %d * * *" $minute $hour) }}
{{- /* The drill: a minute of the week, between 05:00 and 08:59. */}}
{{- $others = list $backup .Values.guard.schedule $run }}
{{- $minute = include "etcd-upkeep.findFreeMinute" (dict "first" (add $time 2) "period" 60 "schedules" $others) }}
{{- $drill := trim .Values.drill.schedule | default (printf "%s %d * * %d" $minute (add 5 (div $time 60)) (mod (div $seed 240) 7)) }}
{{- /* The guard: every ten minutes, with a different offset for each cluster. */}}
{{- $others = list $backup $run $drill }}
{{- $minute = include "etcd-upkeep.findFreeMinute" (dict "first" (add 5 $seed) "period" 10 "schedules" $others) }}
{{- $guard := printf "%s-59/10 * * * *" $minute }}
{{- $collides := false }}
{{- if $backup }}
{{- range $others }}{{ $collides = or $collides (include "etcd-upkeep.hasCommonStart" (dict "one" $guard "other" .)) }}{{ end }}
{{- end }}
{{- if $collides }}
{{- /* Backups every three minutes, for example, collide with every ten-minute schedule. So each check moves to the next free minute. */}}
{{- $minutes := list }}
{{- range untilStep (atoi $minute) 60 10 }}
{{- $minutes = include "etcd-upkeep.findFreeMinute" (dict "first" . "period" 60 "schedules" $others) | append $minutes }}
{{- end }}
{{- $guard = printf "%s * * * *" (uniq $minutes | join ",") }}
{{- end }}
{{- $_ := set .Derived "schedules" (dict "run" $run "drill" $drill "guard" (trim .Values.guard.schedule | default $guard)) }}
{{- end }}

{{/*
The minutes of the day that a time zone skips when daylight saving time starts, as JSON with `from` and `until`; {} if there are
none. Kubernetes starts no Job for them. The year is fixed, so that every render has the same result.
*/}}
{{- define "etcd-upkeep.findSkippedTime" -}}
{{- $zone := default "UTC" . }}
{{- $gap := dict }}
{{- $newYear := 1893456000 }}
{{- if ne (dateInZone "MST" $newYear $zone) "UTC" }}
{{- range $day := untilStep $newYear (add $newYear 31536000 | int) 86400 }}
{{- if lt (dateInZone "-0700" $day $zone | atoi) (dateInZone "-0700" (add $day 86400) $zone | atoi) }}
{{- range $time := untilStep $day (add $day 86400 | int) 900 }}
{{- $before := dateInZone "15 04" $time $zone | splitList " " }}
{{- $after := dateInZone "15 04" (add $time 900) $zone | splitList " " }}
{{- $from := mod (add (mul 60 (first $before | atoi)) (last $before | atoi) 15) 1440 }}
{{- $until := add (mul 60 (first $after | atoi)) (last $after | atoi) }}
{{- if ne $from $until }}{{ $gap = dict "from" $from "until" $until }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- else if regexMatch "^(Europe|America|Australia)/" $zone }}
{{- /* Without a time zone database, Helm treats every zone as UTC. Most zones of these continents skip 02:00 to 02:59. */}}
{{- $gap = dict "from" 120 "until" 180 }}
{{- end }}
{{- toJson $gap }}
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

{{/* The shortest time between two minutes of a schedule, in seconds: at most an hour, and never more than between two starts. */}}
{{- define "etcd-upkeep.shortestGapSeconds" -}}
{{- $gap := 3600 }}
{{- if hasPrefix "@every" . }}{{ $gap = include "etcd-upkeep.toSeconds" . | min $gap }}{{ end }}
{{- $minutes := (include "etcd-upkeep.parseSchedule" . | fromJson).minutes }}
{{- range $one := $minutes }}
{{- range $minutes }}{{ with mod (add 60 (sub . $one)) 60 }}{{ $gap = min $gap (mul 60 .) }}{{ end }}{{ end }}
{{- end }}
{{- $gap }}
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
