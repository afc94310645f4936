{{/* The variables of a run, (list . ""), or of the guard, (list . "guard"). */}}
{{- define "etcd-upkeep.env" -}}
{{- $component := index . 1 }}
{{- with index . 0 }}
{{- $tls := .Values.etcd.tls }}
{{- $files := ternary $tls.secretKeys $tls.hostPath (ne $tls.existingSecret "") }}
{{- $extra := include "etcd-upkeep.extraNames" . | fromJsonArray }}
{{- $variables := include "etcd-upkeep.settings" .Values | fromJson }}
{{- if eq $component "guard" }}
{{- /*
Kubernetes writes each Job and pod of the guard about 15 times into etcd, with all variables. Without the defaults, that is a third
less. The chart's defaults are those of the program.
*/}}
{{- $defaults := include "etcd-upkeep.defaults" . | fromYaml }}
{{- include "etcd-upkeep.respell" $defaults }}
{{- range $name, $default := include "etcd-upkeep.settings" $defaults | fromJson }}
{{- if eq (toJson $default) (get $variables $name | toJson) }}{{ $_ := unset $variables $name }}{{ end }}
{{- end }}
{{- $_ := set $variables "GUARD_QUOTA_USAGE" (include "etcd-upkeep.number" .Values.guard.quotaUsage) }}
{{- $_ := set $variables "GUARD_MIN_PAUSE" .Values.guard.minPause }}
{{- $_ := set $variables "GUARD_EXPENDABLE" (join "," .Values.guard.expendable) }}
{{- else }}
{{- if eq (toString .Values.defrag.moveLeader) "" }}{{ $_ := set $variables "DEFRAG_MOVE_LEADER" true }}{{ end }}
{{- $_ := set $variables "LOCK_WAIT" .Values.lockWait }}
{{- $variables = merge $variables (include "etcd-upkeep.copySettings" . | fromJson) }}
{{- end }}
{{- if $tls.enabled }}
{{- $_ := set $variables "ETCDCTL_CACERT" (include "etcd-upkeep.caFile" (list "etcd" $tls.ca) | default "/pki/ca.crt") }}
{{- if $files.cert }}
{{- $_ := set $variables "ETCDCTL_CERT" "/pki/client.crt" }}
{{- $_ := set $variables "ETCDCTL_KEY" "/pki/client.key" }}
{{- end }}
{{- end }}
{{- if not (has .Values.activeDeadlineSeconds (list nil "")) }}
{{- $_ := set $variables "ACTIVE_DEADLINE_SECONDS" (include "etcd-upkeep.activeDeadlineSeconds" .) }}
{{- end }}
{{- if .Values.etcd.dataDir }}
{{- $_ := set $variables "ETCD_DATA_DIR" "/etcd-data" }}
{{- end }}
{{- if .Values.metrics.textfile.enabled }}
{{- $_ := set $variables "METRICS_TEXTFILE" (printf "/textfile/%s.prom" (include "etcd-upkeep.fullname" .)) }}
{{- end }}
{{- include "etcd-upkeep.plainEnv" (list $extra $variables) }}
{{- if not (has "NODE_NAME" $extra) }}
- name: NODE_NAME
  valueFrom:
    fieldRef:
      fieldPath: spec.nodeName
{{- end }}
{{- include "etcd-upkeep.etcdCredentialsOfValues" . }}
{{- include "etcd-upkeep.bucketCredentials" (list $extra (list .Values.backup "store" "")) }}
{{- if and (ne $component "guard") (include "etcd-upkeep.hasCopy" .) }}
{{- include "etcd-upkeep.bucketCredentials" (list $extra (list .Values.backup.copy "copy" "BACKUP_COPY_")) }}
{{- end }}
{{- with .Values.heartbeat }}
{{- if .existingSecret }}
{{- include "etcd-upkeep.secretEnv" (list $extra "HEARTBEAT_URL" .existingSecret .secretKey) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Variables that follow from the values, as a JSON map. Takes the values. */}}
{{- define "etcd-upkeep.settings" -}}
{{- toJson (merge (include "etcd-upkeep.bucketSettings" (list .backup "store" "") | fromJson) (dict
  "ETCDCTL_ENDPOINTS" (join "," .etcd.endpoints)
  "ETCDCTL_DIAL_TIMEOUT" .etcd.dialTimeout
  "ETCDCTL_COMMAND_TIMEOUT" .etcd.commandTimeout
  "DISCOVER_MEMBERS" .etcd.discoverMembers
  "QUOTA_BYTES" .etcd.quotaBytes
  "QUOTA_PREFER_REPORTED" (ternary true "" (eq (toString .etcd.preferReportedQuota) "true"))
  "CLUSTER_NAME" .clusterName
  "DRY_RUN" .dryRun
  "LOG_LEVEL" .logLevel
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
  "BACKUP_KEEP_LAST" (include "etcd-upkeep.count" .backup.keepLast)
  "BACKUP_KEEP_HOURLY" (include "etcd-upkeep.count" .backup.keepHourly)
  "BACKUP_KEEP_DAILY" (include "etcd-upkeep.count" .backup.keepDaily)
  "BACKUP_KEEP_WEEKLY" (include "etcd-upkeep.count" .backup.keepWeekly)
  "BACKUP_KEEP_MONTHLY" (include "etcd-upkeep.count" .backup.keepMonthly)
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
  "DEFRAG_WAIT" .defrag.wait
  "DEFRAG_TIMEOUT" .defrag.timeout
  "DEFRAG_ALLOW_KNOWN_BAD_VERSIONS" .defrag.allowKnownBadVersions
)) }}
{{- end }}

{{/* The variables of fetch, which reads the store. */}}
{{- define "etcd-upkeep.readEnv" }}
{{- $extra := include "etcd-upkeep.extraNames" . | fromJsonArray }}
{{- $variables := dict
  "BACKUP" "latest"
  "BACKUP_STORE" .Values.backup.store
  "BACKUP_CHECK_STRUCTURE" .Values.backup.checkStructure
  "CLUSTER_NAME" .Values.clusterName
  "CLUSTER_ID" .Values.drill.clusterId
}}
{{- $variables = merge $variables (include "etcd-upkeep.bucketSettings" (list .Values.backup "store" "") | fromJson) }}
{{- if .Values.drill.ageIdentity.existingSecret }}
{{- $_ := set $variables "BACKUP_AGE_IDENTITY_FILE" "/identity/identity.txt" }}
{{- end }}
{{- include "etcd-upkeep.plainEnv" (list $extra $variables) }}
{{- include "etcd-upkeep.bucketCredentials" (list $extra (list .Values.backup "store" "")) }}
{{- end }}

{{/* The variables that a drill needs to send metrics to the Pushgateway. Empty without one. */}}
{{- define "etcd-upkeep.pushEnv" }}
{{- if include "etcd-upkeep.pushgateway" . }}
{{- $extra := include "etcd-upkeep.extraNames" . | fromJsonArray }}
{{- include "etcd-upkeep.plainEnv" (list $extra (dict "METRICS_PUSHGATEWAY_URL" .Values.metrics.pushgatewayUrl)) }}
{{- range .Values.extraEnv }}
{{- if has (upper .name) (list "METRICS_PUSHGATEWAY_URL" "HTTPS_PROXY" "HTTP_PROXY" "NO_PROXY") }}
{{ list . | toYaml }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.pushgateway" -}}
{{- include "etcd-upkeep.variable" (list . "METRICS_PUSHGATEWAY_URL" .Values.metrics.pushgatewayUrl) }}
{{- end }}

{{/*
Variables as plain text. Empty ones are left out, so that the program uses its default, but 0 and false are not. Variables in
extraEnv are left out, too.
*/}}
{{- define "etcd-upkeep.plainEnv" }}
{{- $extra := index . 0 }}
{{- range $name, $value := index . 1 }}
{{- if not (or (eq (toString $value) "") (has $name $extra)) }}
- name: {{ $name }}
  value: {{ include "etcd-upkeep.text" $value | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* A whole number. Removes zeros at the start of a text, because the job refuses them. Empty stays empty. */}}
{{- define "etcd-upkeep.count" -}}
{{- if ne (toString .) "" }}{{ include "etcd-upkeep.number" . | float64 | int64 }}{{ end }}
{{- end }}

{{/* Helm reads numbers as floating point, and would print 10000000 as 1e+07 and 0.00001 as 1e-05. */}}
{{- define "etcd-upkeep.text" -}}
{{- if not (kindIs "float64" .) }}
{{- . }}
{{- else if eq . (floor .) }}
{{- int64 . }}
{{- else }}
{{- regexReplaceAll "[.]?0+$" (printf "%.9f" .) "" }}
{{- end }}
{{- end }}
