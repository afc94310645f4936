{{/*
The environment variables of the containers. In a map of variables, a value is a literal, {secret, key} or {field}. An empty literal
or `secret` is omitted, so that the program uses its default, but 0 and false are not. extraEnv overrides the chart's variables.
*/}}

{{/*
Sets .Derived.variables to these maps of variables:
  settings  those that have one value each
  shared    the other literals of every pod that connects to the cluster's etcd
  auth      a list of two maps, for the user and the password
  notify    those for the chat
*/}}
{{- define "etcd-upkeep.deriveVariables" }}
{{- $tls := .Values.etcd.tls }}
{{- $caFile := ternary "/etcd-ca/ca.crt" "/pki/ca.crt" (any $tls.ca.existingSecret $tls.ca.existingConfigMap) }}
{{- $hasClientCertificate := all $tls.enabled (ternary $tls.secretKeys.cert $tls.hostPath.cert (ne $tls.existingSecret "")) }}
{{- $hostPath := ternary .Values.backup.hostPath "" (eq .Derived.storeVolume "hostPath") }}
{{- $overdue := .Derived.ageLimits.overdueMinutes }}
{{- $shared := mergeOverwrite (dict
  "ETCDCTL_CACERT" (ternary $caFile "" $tls.enabled)
  "ETCDCTL_CERT" (ternary "/pki/client.crt" "" $hasClientCertificate)
  "ETCDCTL_KEY" (ternary "/pki/client.key" "" $hasClientCertificate)
  (ternary "ETCD_DEFAULT_DATA_DIR" "ETCD_DATA_DIR" (empty .Values.etcd.dataDir)) (and .Derived.dataDir "/etcd-data")
  "NODE_BACKUP_DIR" (include "etcd-upkeep.locateStoreOnNode" (dict "root" . "hostPath" $hostPath))
  "ETCD_UPKEEP_NODE_SUBPATHS" (include "etcd-upkeep.hostSubPaths" .Values)
  "BACKUP_OVERDUE_AFTER" (ternary (printf "%dh" (div $overdue 60)) (printf "%dm" $overdue) (eq (mod $overdue 60) 0))
  "METRICS_TEXTFILE" (ternary (printf "/textfile/%s.prom" (include "etcd-upkeep.fullname" .)) "" .Values.metrics.textfile.enabled)
) .Derived.store.settings .Derived.store.retention }}
{{- /* Without a second store, the job refuses all variables for it. */}}
{{- if .Derived.hasCopy }}
{{- $copy := dict "BACKUP_COPY_STORE" .Values.backup.copy.store "BACKUP_COPY_TIMEOUT" .Values.backup.copy.timeout }}
{{- $shared = mergeOverwrite $shared $copy .Derived.copy.settings .Derived.copy.retention }}
{{- end }}
{{- $auth := .Values.etcd.auth }}
{{- $notify := .Values.notify }}
{{- $_ := set .Derived "variables" (dict
  "settings" (include "etcd-upkeep.settings" .Values | fromJson)
  "shared" $shared
  "auth" (list
    (dict "ETCDCTL_USER" ($auth.username | default (dict "secret" $auth.existingSecret "key" $auth.secretKeys.username)))
    (dict "ETCDCTL_PASSWORD" (dict "secret" $auth.existingSecret "key" $auth.secretKeys.password))
  )
  "notify" (dict
    "NOTIFY_ON" (ternary "" $notify.when (eq $notify.when "problem"))
    "NOTIFY_WEBHOOK_URL" (dict "secret" $notify.existingSecret "key" $notify.secretKey)
  )
) }}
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
  "GUARD_QUOTA_USAGE" (include "etcd-upkeep.toNumber" .guard.quotaUsage)
) }}
{{- end }}

{{/* The store's directory on the node. Empty if that is unknown. Arguments: root, hostPath (empty if none is mounted). */}}
{{- define "etcd-upkeep.locateStoreOnNode" -}}
{{- /* A directory in extraEnv can be below the mount of backup.hostPath, or on another volume. */}}
{{- $mount := printf "%s/" (trimSuffix "/" .root.Values.backup.store) }}
{{- $store := get .root.Derived.extraEnv "BACKUP_STORE" | include "etcd-upkeep.normalizeStoreUrl" | printf "%s/" }}
{{- if not (hasPrefix "file:" $store) }}{{ .hostPath }}
{{- else if and .hostPath (hasPrefix $mount $store) }}{{ printf "%s/%s" .hostPath (trimPrefix $mount $store) | clean }}
{{- end }}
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

{{/*
The env of a container that connects to the cluster's etcd.
Arguments: root, variables (which override the shared ones), heartbeat (a map of one variable), and optionally except.
*/}}
{{- define "etcd-upkeep.etcdEnv" -}}
{{- with .root.Derived }}
{{- $maps := concat
  (list (mergeOverwrite dict .variables.shared $.variables) (dict "NODE_NAME" (dict "field" "spec.nodeName")))
  .variables.auth
  (list .store.secrets (ternary .copy.secrets dict .hasCopy) $.heartbeat .variables.notify)
}}
{{- include "etcd-upkeep.env" (dict "root" $.root "maps" $maps "except" $.except) }}
{{- include "etcd-upkeep.extraEnv" (dict "root" $.root "except" $.except) }}
{{- end }}
{{- end }}

{{/* The variables of a list of maps that extraEnv does not set. Arguments: root, maps, and optionally except, a regular expression for names. */}}
{{- define "etcd-upkeep.env" }}
{{- range .maps }}
{{- range $name, $value := . }}
{{- if or (hasKey $.root.Derived.extraEnv $name) (and $.except (regexMatch $.except $name)) }}
{{- else if not (kindIs "map" $value) }}
{{- if ne (toString $value) "" }}
- name: {{ $name }}
  value: {{ include "etcd-upkeep.formatValue" $value | quote }}
{{- end }}
{{- else if $value.field }}
- name: {{ $name }}
  valueFrom:
    fieldRef:
      fieldPath: {{ $value.field }}
{{- else if $value.secret }}
- name: {{ $name }}
  valueFrom:
    secretKeyRef:
      name: {{ $value.secret | quote }}
      key: {{ $value.key | quote }}
{{- end }}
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
