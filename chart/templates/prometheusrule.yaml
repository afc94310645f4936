{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Values.prometheusRule.enabled }}
{{- $values := .Values.prometheusRule }}
{{- $alerts := "" }}
{{- if $values.runs.enabled }}{{ $alerts = include "etcd-upkeep.runAlerts" . }}{{ end }}
{{- if $values.etcd.enabled }}{{ $alerts = print $alerts (include "etcd-upkeep.etcdAlerts" .) }}{{ end }}
{{- if $values.jobs.enabled }}{{ $alerts = print $alerts (include "etcd-upkeep.jobAlerts" .) }}{{ end }}
{{- /* Each alert gets the severity, labels and annotations that the values have under its name, or is omitted. */}}
{{- $groups := list }}
{{- range fromYamlArray $alerts }}
{{- $rules := list }}
{{- range $rule := .rules }}
{{- $alert := index $values.alerts .alert }}
{{- if $alert.enabled }}
{{- /* Per-alert values override the labels for all alerts. */}}
{{- $_ := mergeOverwrite dict $values.additionalRuleLabels ($rule.labels | default dict) (pick $alert "severity") $alert.labels | set $rule "labels" }}
{{- $_ := mergeOverwrite $rule.annotations (dict "runbook_url" (printf "%s#%s" $values.runbookUrl (lower .alert))) $alert.annotations }}
{{- with $rule.for | default $alert.for }}{{ $_ := set $rule "for" . }}{{ end }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
{{- if $rules }}{{ $groups = append $groups (dict "name" .name "rules" $rules) }}{{ end }}
{{- end }}
{{- with $values.extraRules }}
{{- $groups = append $groups (dict "name" (printf "%s-extra" (include "etcd-upkeep.fullname" $)) "rules" .) }}
{{- end }}
{{- /* A PrometheusRule without rules would look like monitoring. */}}
{{- if not $groups }}
{{- fail "\n\nprometheusRule.enabled is true, but no rule is left: every alert is disabled, by name (prometheusRule.alerts) or by group (prometheusRule.runs, .etcd, .jobs). Enable an alert, add prometheusRule.extraRules, or set prometheusRule.enabled to false." }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- $name := include "etcd-upkeep.qualifyName" (dict "root" . "namespace" $values.namespace "name" (include "etcd-upkeep.fullname" .)) }}
  {{- include "etcd-upkeep.metadata" (dict "root" . "name" $name "namespace" $values.namespace "labels" $values.labels "annotations" $values.annotations) | nindent 2 }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- end }}
