{{/* The environment variables of the containers. extraEnv overrides those of the chart. */}}

{{/* The variables of a run (component ""), of "backup", "guard" or "test", with extraEnv. Arguments: root, component. */}}
{{- define "etcd-upkeep.runEnv" -}}
{{- with .root }}
{{- $isBackup := eq $.component "backup" }}
{{- $isGuard := eq $.component "guard" }}
{{- $variables := include "etcd-upkeep.settings" .Values | fromJson }}
{{- if $isGuard }}
{{- /*
Kubernetes writes each Job and pod of the guard about 15 times into etcd, with all variables. Without the defaults, that is a third
less. The chart's defaults are those of the program.
*/}}
{{- range $name, $default := include "etcd-upkeep.settings" .Derived.defaults | fromJson }}
{{- if eq (toJson $default) (get $variables $name | toJson) }}{{ $_ := unset $variables $name }}{{ end }}
{{- end }}
{{- $_ := set $variables "GUARD_QUOTA_USAGE" (include "etcd-upkeep.toNumber" .Values.guard.quotaUsage) }}
{{- $_ := set $variables "GUARD_MIN_PAUSE" .Values.guard.minPause }}
{{- $_ := set $variables "GUARD_EXPENDABLE" (join "," .Values.guard.expendable) }}
{{- else if not $isBackup }}
{{- /* A backup waits only briefly, because the next one comes soon. */}}
{{- $_ := set $variables "LOCK_WAIT" .Values.lockWait }}
{{- $_ := set $variables "MEMBER_WAIT" "2m" }}
{{- end }}
{{- $_ := set $variables "BACKUP_OVERDUE_AFTER" (include "etcd-upkeep.overdueAfter" .) }}
{{- $stores := list .Derived.store }}
{{- /* Without a second store, the job refuses all variables for it. */}}
{{- if and .Derived.hasCopy (not $isGuard) }}
{{- $stores = append $stores .Derived.copy }}
{{- $_ := set $variables "BACKUP_COPY_STORE" .Values.backup.copy.store }}
{{- $_ := set $variables "BACKUP_COPY_TIMEOUT" .Values.backup.copy.timeout }}
{{- end }}
{{- range $stores }}{{ $variables = merge $variables .settings .retention }}{{ end }}
{{- $tls := .Values.etcd.tls }}
{{- if $tls.enabled }}
{{- $_ := set $variables "ETCDCTL_CACERT" (ternary "/etcd-ca/ca.crt" "/pki/ca.crt" (any $tls.ca.existingSecret $tls.ca.existingConfigMap)) }}
{{- if ternary $tls.secretKeys.cert $tls.hostPath.cert (ne $tls.existingSecret "") }}
{{- $_ := set $variables "ETCDCTL_CERT" "/pki/client.crt" }}
{{- $_ := set $variables "ETCDCTL_KEY" "/pki/client.key" }}
{{- end }}
{{- end }}
{{- if not (or (has .Values.activeDeadlineSeconds (list nil "")) $isBackup) }}
{{- $_ := set $variables "ACTIVE_DEADLINE_SECONDS" .Derived.deadlines.run }}
{{- end }}
{{- if eq (include "etcd-upkeep.storeVolumeKind" .) "hostPath" }}
{{- /* A directory in extraEnv can be below the mount of backup.hostPath, or on another volume. */}}
{{- $mount := printf "%s/" (trimSuffix "/" .Values.backup.store) }}
{{- $store := get .Derived.extraEnv "BACKUP_STORE" | include "etcd-upkeep.normalizeStoreUrl" | printf "%s/" }}
{{- if not (hasPrefix "file:" $store) }}
{{- $_ := set $variables "NODE_BACKUP_DIR" .Values.backup.hostPath }}
{{- else if hasPrefix $mount $store }}
{{- $_ := set $variables "NODE_BACKUP_DIR" (printf "%s/%s" .Values.backup.hostPath (trimPrefix $mount $store) | clean) }}
{{- end }}
{{- end }}
{{- $_ := set $variables "ETCD_UPKEEP_NODE_SUBPATHS" (include "etcd-upkeep.hostSubPaths" .Values) }}
{{- if .Derived.dataDir }}
{{- $_ := set $variables (ternary "ETCD_DEFAULT_DATA_DIR" "ETCD_DATA_DIR" (empty .Values.etcd.dataDir)) "/etcd-data" }}
{{- end }}
{{- if .Values.metrics.textfile.enabled }}
{{- $_ := set $variables "METRICS_TEXTFILE" (printf "/textfile/%s.prom" (include "etcd-upkeep.fullname" .)) }}
{{- end }}
{{- include "etcd-upkeep.env" (dict "root" . "variables" $variables) }}
{{- if not (hasKey .Derived.extraEnv "NODE_NAME") }}
- name: NODE_NAME
  valueFrom:
    fieldRef:
      fieldPath: spec.nodeName
{{- end }}
{{- include "etcd-upkeep.etcdAuthEnv" . }}
{{- range $stores }}{{ include "etcd-upkeep.env" (dict "root" $.root "variables" .secrets) }}{{ end }}
{{- $heartbeat := ternary .Values.backup.heartbeat .Values.heartbeat $isBackup }}
{{- $name := ternary "BACKUP_HEARTBEAT_URL" "HEARTBEAT_URL" $isBackup }}
{{- include "etcd-upkeep.env" (dict "root" . "variables" (dict $name (dict "secret" $heartbeat.existingSecret "key" $heartbeat.secretKey))) }}
{{- include "etcd-upkeep.notifyEnv" . }}
{{- /* The guard would refuse the variables of the second store, and needs none of its secrets. */}}
{{- include "etcd-upkeep.extraEnv" (dict "root" . "except" (ternary "^BACKUP_COPY_" "" $isGuard)) }}
{{- end }}
{{- end }}

{{/* A backup is overdue when the first alert on a schedule that takes one would fire. The program's minimum is an hour. */}}
{{- define "etcd-upkeep.overdueAfter" -}}
{{- $minutes := include "etcd-upkeep.noSuccessHours" . | int64 | mul 60 }}
{{- if .Values.backup.schedule }}{{ $minutes = include "etcd-upkeep.noBackupMinutes" . | int64 | max 60 | min $minutes }}{{ end }}
{{- if mod $minutes 60 }}{{ $minutes }}m{{ else }}{{ div $minutes 60 }}h{{ end }}
{{- end }}

{{/*
For the node script: a JSON map from the pod's path to the node's, for each subPath of a hostPath. kubelet hides the source of a
subPath from the container runtime. Empty if no mount has a subPath. Takes the values.
*/}}
{{- define "etcd-upkeep.hostSubPaths" -}}
{{- $paths := dict }}
{{- $hasSubPath := false }}
{{- range $mount := .extraVolumeMounts }}
{{- $hasSubPath = or $hasSubPath .subPath .subPathExpr }}
{{- range $.extraVolumes }}
{{- if and $mount.subPath .hostPath (eq .name $mount.name) }}
{{- $_ := set $paths (printf "/%s" $mount.mountPath | clean) (printf "%s/%s" .hostPath.path $mount.subPath | clean) }}
{{- end }}
{{- end }}
{{- end }}
{{- if $hasSubPath }}{{ toJson $paths }}{{ end }}
{{- end }}

{{/* The variables that have one value each, as a JSON map. Takes the values. */}}
{{- define "etcd-upkeep.settings" -}}
{{- toJson (dict
  "ETCDCTL_ENDPOINTS" (join "," .etcd.endpoints)
  "ETCDCTL_DIAL_TIMEOUT" .etcd.dialTimeout
  "ETCDCTL_COMMAND_TIMEOUT" .etcd.commandTimeout
  "DISCOVER_MEMBERS" .etcd.discoverMembers
  "QUOTA_BYTES" .etcd.quotaBytes
  "QUOTA_PREFER_REPORTED" (ternary true "" (eq (toString .etcd.preferReportedQuota) "true"))
  "CLUSTER_NAME" .clusterName
  "DRY_RUN" .dryRun
  "LOG_LEVEL" .logLevel
  "LOG_FORMAT" .logFormat
  "LOCK_TTL" .lockTtl
  "CONSISTENCY_CHECK" .consistencyCheck
  "ALARM_DISARM" .alarmDisarm
  "OBJECT_COUNTS" .objectCounts
  "OBJECT_PREFIX" .objectPrefix
  "METRICS_PUSHGATEWAY_URL" .metrics.pushgatewayUrl
  "BACKUP_ENABLED" .backup.enabled
  "BACKUP_SKIP_CONFIRMED" .backup.skipConfirmed
  "BACKUP_STORE" .backup.store
  "BACKUP_COMPRESSION" .backup.compression
  "BACKUP_CHECK_STRUCTURE" .backup.checkStructure
  "BACKUP_AGE_RECIPIENTS" (join "," .backup.ageRecipients)
  "BACKUP_FILES" (join "," .backup.files)
  "BACKUP_LOSS_THRESHOLD" .backup.lossThreshold
  "BACKUP_LOSS_APPLICATIONS" .backup.lossApplications
  "BACKUP_EVICTION_THRESHOLD" .backup.evictionThreshold
  "BACKUP_TIMEOUT" .backup.timeout
  "COMPACTION_ENABLED" .compaction.enabled
  "COMPACTION_RETENTION" .compaction.retention
  "COMPACTION_SHORTEN_WHEN_FULL" .compaction.shortenWhenFull
  "COMPACTION_TIMEOUT" .compaction.timeout
  "DEFRAG_ENABLED" .defrag.enabled
  "DEFRAG_MIN_FRAGMENTATION" .defrag.minFragmentation
  "DEFRAG_MIN_DB_SIZE" .defrag.minDbSize
  "DEFRAG_QUOTA_USAGE" .defrag.quotaUsage
  "DEFRAG_MIN_RECLAIM" .defrag.minReclaim
  "DEFRAG_MOVE_LEADER" .defrag.moveLeader
  "DEFRAG_SINGLE_MEMBER" .defrag.singleMember
  "DEFRAG_MAX_PAUSE" .defrag.maxPause
  "DEFRAG_WAIT" .defrag.wait
  "DEFRAG_TIMEOUT" .defrag.timeout
  "DEFRAG_ALLOW_KNOWN_BAD_VERSIONS" .defrag.allowKnownBadVersions
) }}
{{- end }}

{{/* The variables from notify. */}}
{{- define "etcd-upkeep.notifyEnv" }}
{{- $notify := .Values.notify }}
{{- include "etcd-upkeep.env" (dict "root" . "variables" (dict
  "NOTIFY_ON" (ternary "" $notify.when (eq $notify.when "problem"))
  "NOTIFY_WEBHOOK_URL" (dict "secret" $notify.existingSecret "key" $notify.secretKey)
)) }}
{{- end }}

{{/* The variables from etcd.auth. */}}
{{- define "etcd-upkeep.etcdAuthEnv" }}
{{- $auth := .Values.etcd.auth }}
{{- $user := $auth.username | default (dict "secret" $auth.existingSecret "key" $auth.secretKeys.username) }}
{{- $password := dict "secret" $auth.existingSecret "key" $auth.secretKeys.password }}
{{- include "etcd-upkeep.env" (dict "root" . "variables" (dict "ETCDCTL_USER" $user)) }}
{{- include "etcd-upkeep.env" (dict "root" . "variables" (dict "ETCDCTL_PASSWORD" $password)) }}
{{- end }}

{{/*
The variables of a map that extraEnv does not set. A value is a literal, or a map with `secret` and `key`. An empty literal or
`secret` is omitted, so that the program uses its default, but 0 and false are not.
Arguments: root, variables.
*/}}
{{- define "etcd-upkeep.env" }}
{{- range $name, $value := .variables }}
{{- if hasKey $.root.Derived.extraEnv $name }}
{{- else if kindIs "map" $value }}
{{- if $value.secret }}
- name: {{ $name }}
  valueFrom:
    secretKeyRef:
      name: {{ $value.secret | quote }}
      key: {{ $value.key | quote }}
{{- end }}
{{- else if ne (toString $value) "" }}
- name: {{ $name }}
  value: {{ include "etcd-upkeep.formatValue" $value | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* Entries of extraEnv. Arguments: root, and optionally only or except, which are regular expressions for the names. */}}
{{- define "etcd-upkeep.extraEnv" }}
{{- range .root.Values.extraEnv }}
{{- if and (regexMatch ($.only | default "") .name) (not (and $.except (regexMatch $.except .name))) }}
{{ list . | toYaml }}
{{- end }}
{{- end }}
{{- end }}
