{{/* The comparison of an upgrade with the live CronJob. */}}

{{/*
Refuses an upgrade that drops values which protect backups, unless confirmDroppedValues has the number of that change.
A changed image alone is not refused, because an admission webhook can have changed the live one.
*/}}
{{- define "etcd-upkeep.checkDroppedValues" }}
{{- $dropped := include "etcd-upkeep.findDroppedValues" . | fromJson }}
{{- if and $dropped.lines (ne (include "etcd-upkeep.toInteger" .Values.confirmDroppedValues) $dropped.number) }}
{{- /* The values of a subchart are below its alias. */}}
{{- $key := append (.Template.BasePath | trimSuffix "/templates" | splitList "/charts/" | rest) "confirmDroppedValues" | join "." }}
{{- fail (printf "\n\nNothing was changed. If you confirm this upgrade, %s\n%s\n%s"
  (include "etcd-upkeep.describeDroppedValues" (dict "root" . "dropped" $dropped))
  "To keep values that you have set before, use --reset-then-reuse-values, or put them into your values file."
  (printf "If you intend this change, add: --set %s=%s" $key $dropped.number)
) }}
{{- end }}
{{- end }}

{{/* Arguments: root, dropped. */}}
{{- define "etcd-upkeep.describeDroppedValues" -}}
these values are dropped. That applies from the next run{{ if not .root.Values.backup.enabled }} (for backup.*, once backups are enabled){{ end }}:
{{- range append .dropped.lines .dropped.image | compact }}
- {{ . }}.
{{- end }}
{{- end }}

{{/*
Returns JSON with these keys:
  lines   one sentence for each dropped value that protects backups
  image   a sentence, if the image returns to its default
  number  the confirmation of these lines
Helm renders before it applies, so lookup returns the previous CronJob, or nothing for helm template and Argo CD. A real upgrade needs
no additional permission, because Helm reads every object that it changes.

The number does not depend on the revision: Flux adds two for each failed attempt and its rollback, and helm-diff always renders
revision 1. It depends on the live CronJob's confirmation, so a number that stays in the values does not confirm the same change again.
*/}}
{{- define "etcd-upkeep.findDroppedValues" }}
{{- $dropped := dict }}
{{- with and .Release.IsUpgrade (lookup "batch/v1" "CronJob" .Release.Namespace (include "etcd-upkeep.fullname" .)) }}
{{- $old := include "etcd-upkeep.readPod" .spec.jobTemplate.spec.template.spec | fromJson }}
{{- $new := (include "etcd-upkeep.runJob" $ | fromYaml).template.spec | include "etcd-upkeep.readPod" | fromJson }}
{{- $backup := $.Values.backup }}
{{- $hasCopy := dig "BACKUP_COPY_STORE" $backup.copy.store $.Derived.extraEnv }}
{{- $lines := list }}
{{- with include "etcd-upkeep.listDroppedRules" (dict "root" $ "env" $old.env "key" "backup" "values" $backup) }}
{{- $lines = printf "%s: the run keeps %s. If the previous rules kept more, it DELETES those backups" . (include "etcd-upkeep.describeRules" $.Derived.store.rules) | append $lines }}
{{- end }}
{{- with and $hasCopy (include "etcd-upkeep.listDroppedRules" (dict "root" $ "env" $old.env "key" "backup.copy" "values" $backup.copy)) }}
{{- $lines = printf "%s: the run keeps %s in the second store. If the previous rules kept more, it DELETES those copies" . ($.Derived.copy.rules | default $.Derived.store.rules | include "etcd-upkeep.describeRules") | append $lines }}
{{- end }}
{{- $previous := (include "etcd-upkeep.resolveRetention" (dict "env" $old.env "prefix" "" "values" dict) | fromJson).rules }}
{{- $lines = include "etcd-upkeep.describeDisabledRules" (dict "root" $ "env" $old.env "key" "backup" "old" $previous "new" $.Derived.store.rules) | append $lines }}
{{- if and $hasCopy $old.env.BACKUP_COPY_STORE $.Derived.copy.rules }}
{{- $previous = (include "etcd-upkeep.resolveRetention" (dict "env" $old.env "prefix" "BACKUP_COPY_" "values" dict) | fromJson).rules | default $previous }}
{{- $lines = include "etcd-upkeep.describeDisabledRules" (dict "root" $ "env" $old.env "key" "backup.copy" "old" $previous "new" $.Derived.copy.rules) | append $lines }}
{{- end }}
{{- $lines = compact $lines }}
{{- if and $old.env.BACKUP_AGE_RECIPIENTS (not $new.env.BACKUP_AGE_RECIPIENTS) }}
{{- $lines = append $lines "backup.ageRecipients: the run stores its backup UNENCRYPTED" }}
{{- end }}
{{- /* In the steps of docs/move-store.md, the second store becomes the first one. */}}
{{- if and $old.env.BACKUP_COPY_STORE (not $hasCopy) (ne $old.env.BACKUP_COPY_STORE $new.env.BACKUP_STORE) }}
{{- $lines = append $lines "backup.copy.store: the run copies nothing to the second store" }}
{{- end }}
{{- /* A change from another directory of the node to that of a preset is deliberate. */}}
{{- $defaults := ternary $.Derived.defaultHostPaths (list $.Derived.defaults.backup.hostPath) (empty $old.hostPath) }}
{{- if and $old.key (has $new.hostPath $defaults) (ne $old.hostPath $new.hostPath) }}
{{- $lines = printf "%s: the run stores its backup in %s on the node's disk, NOT in the previous store" $old.key $new.hostPath | append $lines }}
{{- end }}
{{- if and $old.env.CLUSTER_NAME (not $new.env.CLUSTER_NAME) }}
{{- $lines = append $lines "clusterName: the run uses a new directory in the store, and does NOT compare its backup with the previous ones" }}
{{- end }}
{{- if and (eq $new.repository $.Derived.defaults.image.repository) (ne $old.repository $new.repository) }}
{{- $_ := printf "image.repository (or global.imageRegistry): the image is %s. If the nodes cannot pull it, NO RUN and no guard can start" $.Derived.image | set $dropped "image" }}
{{- end }}
{{- $hash := dig "annotations" "etcd-upkeep/confirmed" "" .metadata | append $lines | toJson | sha256sum | adler32sum }}
{{- $_ := set $dropped "lines" $lines }}
{{- $_ := mod $hash 900000 | add 100000 | toString | set $dropped "number" }}
{{- end }}
{{- toJson $dropped }}
{{- end }}

{{/* The retention values of one store that are in the previous variables, and no longer set. Arguments: root, env, key, values. */}}
{{- define "etcd-upkeep.listDroppedRules" }}
{{- $dropped := list }}
{{- range $rule := list "Last" "Hourly" "Daily" "Weekly" "Monthly" }}
{{- $name := printf "%s_KEEP_%s" (replace "." "_" $.key) $rule | upper }}
{{- $was := get $.env $name }}
{{- $is := dig $name (get $.values (print "keep" $rule)) $.root.Derived.extraEnv | toString }}
{{- /* resolveRetention adds these two counts for backup.schedule. */}}
{{- $mayBeAdded := has (print $rule $was) (list "Hourly24" "Last7") }}
{{- if and $was (not $is) (not (and $mayBeAdded $.root.Values.backup.schedule)) }}
{{- $dropped = printf "%s.keep%s%s" $.key $rule (ternary " (or backup.schedule)" "" (and $mayBeAdded (eq $rule "Hourly"))) | append $dropped }}
{{- end }}
{{- end }}
{{- join ", " $dropped }}
{{- end }}

{{/*
A sentence about the rules of one store that applied without being set, and that setting another rule turns off. Empty if the new
rules reach as far back. Arguments: root, env, key, and old and new, which are counts by rule.
*/}}
{{- define "etcd-upkeep.describeDisabledRules" }}
{{- $gap := include "etcd-upkeep.estimateBackupGapHours" .root | float64 }}
{{- $hours := dict "last" $gap "hourly" (maxf 1 $gap) "daily" (maxf 24 $gap) "weekly" (maxf 168 $gap) "monthly" (maxf 720 $gap) }}
{{- /* The newest backup is the first of each count. A count from a Secret is unknown, and reaches nowhere. */}}
{{- $reach := 0.0 }}
{{- range $rule, $count := .new }}{{ $reach = mulf (get $hours $rule) (sub (atoi $count) 1) | maxf $reach }}{{ end }}
{{- $settings := list }}
{{- $names := list }}
{{- range $rule, $count := .old }}
{{- $wasSet := printf "%s_KEEP_%s" (replace "." "_" $.key) $rule | upper | get $.env }}
{{- if and (not $wasSet) (not (hasKey $.new $rule)) (gt (mulf (get $hours $rule) (sub (atoi $count) 1)) $reach) }}
{{- $names = printf "%s.keep%s" $.key (title $rule) | append $names }}
{{- $settings = printf "%s=%s" (last $names) $count | append $settings }}
{{- end }}
{{- end }}
{{- if and $names (without (values .new) "0") }}
{{- printf "%s: another rule turns this off, so the run keeps %s, and DELETES older backups. To keep them, add --set %s" (join ", " $names) (include "etcd-upkeep.describeRules" .new) (join "," $settings) }}
{{- end }}
{{- end }}

{{/* The mean time between two scheduled backups. A schedule with a list of days counts as daily, which underestimates it. */}}
{{- define "etcd-upkeep.estimateBackupGapHours" }}
{{- $perDay := 0.0 }}
{{- range $schedule := list .Derived.schedules.run .Values.backup.schedule | compact }}
{{- $times := include "etcd-upkeep.parseSchedule" $schedule | fromJson }}
{{- $starts := mul (len $times.minutes) (len $times.hours) }}
{{- if not $starts }}
{{- $starts = include "etcd-upkeep.longestGapMinutes" $schedule | float64 | maxf 1 | divf 1440 }}
{{- else if not (or $times.isDaily (join "" $times.dateFields | regexMatch "[,/-]")) }}
{{- $starts = include "etcd-upkeep.longestGapDays" $times.dateFields | divf $starts }}
{{- end }}
{{- $perDay = addf $perDay $starts }}
{{- end }}
{{- divf 24 $perDay }}
{{- end }}

{{/*
Reads a run's pod of any version of this chart, and returns JSON with these keys:
  env         its variables. `$(NAME)` stands for a value from a Secret
  key         the chart value that selects its store. Empty for a directory if backups are off, because nothing is mounted then
  hostPath    the store's directory on the node, if a hostPath is mounted exactly at the store
  repository  its image, without the tag and the digest
*/}}
{{- define "etcd-upkeep.readPod" }}
{{- $pod := dict "env" dict "key" "" "hostPath" "" "repository" "" }}
{{- range .containers }}
{{- if eq .name "etcd-upkeep" }}
{{- $_ := set $pod "repository" (regexReplaceAll "[:@][^/]*$" .image "") }}
{{- range .env }}{{ $_ := set $pod.env .name (ternary (default "" .value) (printf "$(%s)" .name) (empty .valueFrom)) }}{{ end }}
{{- $store := $pod.env.BACKUP_STORE | default "/backups" | include "etcd-upkeep.normalizeStoreUrl" }}
{{- if or (ne (get $pod.env "BACKUP_ENABLED") "false") (not (hasPrefix "file:" $store)) }}{{ $_ := set $pod "key" "backup.store" }}{{ end }}
{{- range $mount := .volumeMounts }}
{{- range $.volumes }}
{{- if and (eq .name $mount.name) (eq (clean $mount.mountPath) (trimPrefix "file://" $store | clean)) }}
{{- $_ := set $pod "key" (ternary "backup.persistence" "backup.hostPath" (and (eq .name "backups") (hasKey . "persistentVolumeClaim"))) }}
{{- with .hostPath }}{{ $_ := set $pod "hostPath" (printf "%s/%s" .path ($mount.subPath | default "") | clean) }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $pod }}
{{- end }}
