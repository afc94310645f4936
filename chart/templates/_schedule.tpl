{{/*
The schedules that the chart chooses avoid the minutes of all others: the pods can share a ReadWriteOnce volume, and a check
that starts together with a run sees no lock yet.
*/}}

{{/* A minute between 01:00 and 04:59. The checksum of a checksum spreads names that differ in one letter. */}}
{{- define "etcd-upkeep.schedule" -}}
{{- $time := mod (include "etcd-upkeep.seed" . | int64) 240 }}
{{- $minute := include "etcd-upkeep.findFreeMinute" (list $time 60 .Values.guard.schedule .Values.drill.schedule) }}
{{- trim .Values.schedule | default (printf "%s %d * * *" $minute (add 1 (div $time 60))) }}
{{- end }}

{{/* A minute of the week, between 05:00 and 08:59. */}}
{{- define "etcd-upkeep.drillSchedule" -}}
{{- $seed := include "etcd-upkeep.seed" . | int64 }}
{{- $time := mod $seed 240 }}
{{- $minute := include "etcd-upkeep.findFreeMinute" (list (add $time 2) 60 .Values.guard.schedule (include "etcd-upkeep.schedule" .)) }}
{{- trim .Values.drill.schedule | default (printf "%s %d * * %d" $minute (add 5 (div $time 60)) (mod (div $seed 240) 7)) }}
{{- end }}

{{/* Every ten minutes, with another first minute for each cluster. */}}
{{- define "etcd-upkeep.guardSchedule" -}}
{{- $first := add 5 (include "etcd-upkeep.seed" . | int64) }}
{{- $minute := include "etcd-upkeep.findFreeMinute" (list $first 10 (include "etcd-upkeep.schedule" .) (include "etcd-upkeep.drillSchedule" .)) }}
{{- trim .Values.guard.schedule | default (printf "%s-59/10 * * * *" $minute) }}
{{- end }}

{{- define "etcd-upkeep.seed" -}}
{{- printf "%s/%s/%s" .Release.Namespace .Release.Name .Values.clusterName | sha256sum | adler32sum }}
{{- end }}

{{/*
The first minute from FIRST on, modulo PERIOD, in which neither schedule starts. FIRST if all are taken.
(list FIRST PERIOD SCHEDULE SCHEDULE)
*/}}
{{- define "etcd-upkeep.findFreeMinute" -}}
{{- $period := index . 1 }}
{{- $taken := dict }}
{{- range slice . 2 }}
{{- range (include "etcd-upkeep.parseSchedule" . | fromJson).minutes }}{{ $_ := set $taken (mod . $period | toString) true }}{{ end }}
{{- end }}
{{- $free := list }}
{{- range $step := until $period }}
{{- $minute := mod (add (first $) $step) $period | toString }}
{{- if not (hasKey $taken $minute) }}{{ $free = append $free $minute }}{{ end }}
{{- end }}
{{- append $free (mod (first .) $period) | first }}
{{- end }}

{{/* The `minutes` and `hours` of a schedule, and whether it `isDaily`, as JSON. Both lists are empty for "" and @every. */}}
{{- define "etcd-upkeep.parseSchedule" -}}
{{- $text := trim . }}
{{- $macros := dict "@hourly" "0 * * * *" "@daily" "0 0 * * *" "@midnight" "0 0 * * *" }}
{{- if regexMatch "^@[a-z]+$" $text }}{{ $text = get $macros $text | default "0 0 1 * *" }}{{ end }}
{{- $fields := regexSplit "\\s+" $text -1 }}
{{- if eq (len $fields) 5 }}
{{- toJson (dict
  "minutes" (include "etcd-upkeep.expandCronField" (list (index $fields 0) 59) | fromJsonArray)
  "hours" (include "etcd-upkeep.expandCronField" (list (index $fields 1) 23) | fromJsonArray)
  "isDaily" (slice $fields 2 | join "" | regexMatch "^[*?]+$")
) }}
{{- else }}{"minutes": [], "hours": [], "isDaily": false}
{{- end }}
{{- end }}

{{/* The numbers in a field such as 5,10-30/2, as a JSON list. (list FIELD MAXIMUM) */}}
{{- define "etcd-upkeep.expandCronField" -}}
{{- $numbers := list }}
{{- range splitList "," (first .) }}
{{- $parts := splitList "/" . }}
{{- $ends := first $parts | splitList "-" }}
{{- $hasStep := gt (len $parts) 1 }}
{{- $isOpen := or (has (first $ends) (list "*" "?")) (and $hasStep (eq (len $ends) 1)) }}
{{- $end := ternary (last $) (last $ends | atoi) $isOpen }}
{{- $numbers = concat $numbers (untilStep (first $ends | atoi) (add1 $end | int) (ternary (last $parts | atoi) 1 $hasStep)) }}
{{- end }}
{{- uniq $numbers | toJson }}
{{- end }}

{{/* Not empty if two schedules have a time of day in common. (list SCHEDULE SCHEDULE) */}}
{{- define "etcd-upkeep.startTogether" -}}
{{- $one := include "etcd-upkeep.parseSchedule" (first .) | fromJson }}
{{- $other := include "etcd-upkeep.parseSchedule" (last .) | fromJson }}
{{- $shared := dict }}
{{- range $field := list "minutes" "hours" }}
{{- range get $one $field }}{{ if has . (get $other $field) }}{{ $_ := set $shared $field true }}{{ end }}{{ end }}
{{- end }}
{{- if and $shared.minutes $shared.hours }}yes{{ end }}
{{- end }}

{{/* The fields that all CronJobs have, except the schedule. (list ROOT VALUES_WITH_HISTORY_LIMITS CONCURRENCY_POLICY) */}}
{{- define "etcd-upkeep.cronJobSpec" -}}
{{- $limits := index . 1 }}
{{- with (index . 0).Values }}
{{- if .timeZone -}}
timeZone: {{ .timeZone | quote }}
{{ end -}}
suspend: {{ .suspend }}
concurrencyPolicy: {{ last $ }}
startingDeadlineSeconds: {{ int64 .startingDeadlineSeconds }}
{{- end }}
successfulJobsHistoryLimit: {{ int64 $limits.successfulJobsHistoryLimit }}
failedJobsHistoryLimit: {{ int64 $limits.failedJobsHistoryLimit }}
{{- end }}
