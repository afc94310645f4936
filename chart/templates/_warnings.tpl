{{/* Warnings for NOTES.txt about values that do not do what they seem to. */}}

{{/* Warns if backup.store names a share or a directory of the node, which the mount of backup.hostPath hides. */}}
{{- define "etcd-upkeep.hiddenStoreWarning" }}
{{- $directory := .Values.backup.store | trimPrefix "file://" | clean }}
{{- $hostPath := clean .Values.backup.hostPath }}
{{- $volume := "" }}
{{- $isSamePlace := false }}
{{- range $mount := .Values.extraVolumeMounts }}
{{- $path := printf "/%s" .mountPath | clean }}
{{- if and (not .readOnly) (hasPrefix (print $path "/") $directory) }}
{{- range $.Values.extraVolumes }}
{{- if and (eq .name $mount.name) (not (hasKey . "emptyDir")) }}
{{- $volume = .name }}
{{- with .hostPath }}{{ $isSamePlace = list .path ($mount.subPath | default "") (trimPrefix $path $directory) | join "/" | clean | eq $hostPath }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- /* Someone who has chosen a hostPath knows where the backups are. */}}
{{- $isChosen := not (has $hostPath .Derived.defaultHostPaths) }}
{{- if $isSamePlace }}
{{- else if $volume }}

WARNING: Backups go to {{ $hostPath }} on the node's disk, NOT to the volume {{ $volume }}: backup.hostPath is mounted over {{ $directory }}.
Existing backups stay on the node. To store new ones on that volume: --set backup.hostPath=""
{{- else if not (or $isChosen (eq $directory $hostPath "/backups")) }}

WARNING: Backups go to {{ $hostPath }} on the node's disk, NOT to the node's {{ $directory }}: backup.store is only the path inside the pod.
If you intend that, remove backup.store. Otherwise, existing backups stay where they are, and this stores new ones in {{ $directory }}:
  --set backup.hostPath={{ squote $directory }}
{{- end }}
{{- end }}

{{/* One line for each value that has no effect without another one. */}}
{{- define "etcd-upkeep.ineffectiveValueWarnings" }}
{{- $lines := list }}
{{- $backup := .Values.backup }}
{{- $extraEnv := .Derived.extraEnv }}
{{- if $backup.enabled }}
{{- range $cloud, $scheme := dict "s3" "s3" "gcs" "gs" "azure" "azblob" }}
{{- $own := pick (get $backup $cloud) "existingSecret" "clientId" | values | compact | sortAlpha }}
{{- $ofCopy := pick (get $backup.copy $cloud) "existingSecret" "clientId" | values | compact | sortAlpha }}
{{- /* A store from a Secret can be any bucket. */}}
{{- $others := printf "%s %s" (get $extraEnv "BACKUP_STORE") (dig "BACKUP_COPY_STORE" $backup.copy.store $extraEnv) }}
{{- if and $.Derived.hasCopy (get $backup.copy $cloud).existingSecret (ne (toJson $own) (toJson $ofCopy)) }}{{ $others = get $extraEnv "BACKUP_STORE" }}{{ end }}
{{- $isBucket := regexMatch "^(s3|gs|azblob)://" $backup.store }}
{{- if and $own (not $isBucket) (not (regexMatch (printf "(?i)%s://|[$][(]" $scheme) $others)) }}
{{- $lines = append $lines (printf "The credentials in backup.%s have no effect, because backup.store is a directory. Set backup.store to %s://BUCKET/PREFIX." $cloud $scheme) }}
{{- end }}
{{- /* After the steps of docs/move-store.md, the copy still names the credentials of the first store. */}}
{{- if and $ofCopy (not $backup.copy.store) (not (and $isBucket (eq (toJson $own) (toJson $ofCopy)))) }}
{{- $lines = append $lines (printf "The credentials in backup.copy.%s have no effect. Set backup.copy.store to %s://BUCKET/PREFIX." $cloud $scheme) }}
{{- end }}
{{- end }}
{{- if and $backup.persistence.storageClass (not $backup.persistence.enabled) }}
{{- $lines = append $lines "backup.persistence.storageClass has no effect, because there is no PVC. Set backup.persistence.enabled to true, or remove the class." }}
{{- end }}
{{- end }}
{{- if .Values.guard.expendable }}
{{- /* Kubernetes can still start the guard's Jobs if another etcd is full, such as one for Events on another port. kOps uses 4001. */}}
{{- $endpoints := .Derived.endpoints }}
{{- $isOwnEtcd := and .Derived.usesNodeEtcd (regexMatch ":(2379|4001)\\b" $endpoints) }}
{{- $stays := and .Derived.hasGuard (include "etcd-upkeep.staySeconds" (dict "root" . "volumes" .Derived.volumes.shared) | int64) }}
{{- if and $isOwnEtcd (not $stays) (not .Values.guard.staticPod.enabled) }}
{{- $lines = append $lines "On this cluster's own etcd, guard.expendable has no effect, because no Job can start while etcd is full, and with these values no check stays. Set guard.staticPod.enabled to true." }}
{{- end }}
{{- if not (or $backup.checkStructure (hasKey $extraEnv "BACKUP_CHECK_STRUCTURE")) }}
{{- $lines = append $lines "guard.expendable has no effect, because backups do not measure the objects. Set backup.checkStructure to true." }}
{{- end }}
{{- if not (or .Values.compaction.shortenWhenFull (hasKey $extraEnv "COMPACTION_SHORTEN_WHEN_FULL")) }}
{{- $lines = append $lines "guard.expendable has no effect, because deleted objects would stay in the history. Set compaction.shortenWhenFull to true." }}
{{- end }}
{{- end }}
{{- with .Values.prometheusRule }}
{{- $hasAlert := or .alerts.EtcdUpkeepJobFailed.enabled (and $backup.schedule .alerts.EtcdUpkeepBackupJobFailed.enabled) (and $.Values.drill.enabled .alerts.EtcdUpkeepDrillFailed.enabled) }}
{{- if and .enabled .jobs.enabled $hasAlert (eq (int64 $.Values.failedJobsHistoryLimit) 0) }}
{{- $lines = append $lines "The alerts on failed Jobs have no effect, because Kubernetes deletes those Jobs at once. Set failedJobsHistoryLimit to 1 or more." }}
{{- end }}
{{- end }}
{{- range $lines }}

WARNING: {{ . }}
{{- end }}
{{- end }}

{{/* Not empty if `last` days have more backups than the rules `last` and `hourly` keep. Arguments: root, last, hourly. */}}
{{- define "etcd-upkeep.keepsFewerDays" -}}
{{- $backups := 0 }}
{{- $hours := 0 }}
{{- $dailyHours := list }}
{{- range list .root.Values.backup.schedule .root.Derived.schedules.run }}
{{- $times := include "etcd-upkeep.parseSchedule" . | fromJson }}
{{- $gap := include "etcd-upkeep.longestGapMinutes" . | max 1 }}
{{- if hasPrefix "@every" . }}
{{- $backups = add $backups (div (mul 1440 $.last) $gap) }}
{{- $hours = add $hours (div (mul 1440 $.last) (max 60 $gap)) }}
{{- else }}
{{- /* A schedule with a gap of less than a week, such as Monday to Friday, can start on consecutive days. */}}
{{- $gapDays := divf $gap 1440 | ceil }}
{{- $days := divf $.last (ternary 1 $gapDays (lt $gapDays 7.0)) | ceil }}
{{- $backups = add $backups (mul $days (len $times.hours) (len $times.minutes)) }}
{{- range $times.hours }}{{ if not (has . $dailyHours) }}{{ $hours = add $hours $days }}{{ end }}{{ end }}
{{- if $times.isDaily }}{{ $dailyHours = $times.hours }}{{ end }}
{{- end }}
{{- end }}
{{- if and (gt $backups .last) (gt (min $hours (mul 24 .last)) .hourly) }}yes{{ end }}
{{- end }}
