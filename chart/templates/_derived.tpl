{{/* Fills .Derived with what several templates compute from the values. The other derive helpers add the keys of their topics. */}}
{{- define "etcd-upkeep.derive" }}
{{- $values := .Values }}
{{- include "etcd-upkeep.checkUnique" (dict "items" $values.extraEnv "field" "name" "message" "extraEnv has %s twice, which Kubernetes rejects when Helm 4, Flux or Argo CD applies it. Remove one entry.") }}
{{- $recipients := join "," $values.backup.ageRecipients }}
{{- if not (has (regexFindAll "age1pq1" $recipients -1 | len) (list 0 (len $values.backup.ageRecipients))) }}
{{- fail "\n\nbackup.ageRecipients mixes post-quantum keys (age1pq1...) with classic ones, which would cancel their protection. Use keys of one type: age-keygen -pq creates a post-quantum key, and age-keygen -pq=false a classic one." }}
{{- end }}
{{- /* extraEnv by name. `$(NAME)` stands for a value from a Secret, which the chart cannot read. */}}
{{- $extraEnv := dict }}
{{- range $values.extraEnv }}
{{- $_ := set $extraEnv .name (ternary (default "" .value) (printf "$(%s)" .name) (empty .valueFrom)) }}
{{- end }}
{{- $_ := set .Derived "extraEnv" $extraEnv }}
{{- $_ := set .Derived "pushgatewayUrl" (dig "METRICS_PUSHGATEWAY_URL" $values.metrics.pushgatewayUrl $extraEnv) }}
{{- /* The URL of the webhook, or a placeholder if that is in a Secret. */}}
{{- $_ := set .Derived "notifyUrl" (dig "NOTIFY_WEBHOOK_URL" $values.notify.existingSecret $extraEnv) }}
{{- /* Only runs and backups use the second store, not the guard or a drill. */}}
{{- $_ := set .Derived "hasCopy" (all $values.backup.enabled $values.backup.copy.store) }}
{{- /* There is no guard without compaction and defragmentation, because a run could not free space. */}}
{{- $_ := set .Derived "hasGuard" (all $values.guard.enabled (or $values.compaction.enabled $values.defrag.enabled)) }}
{{- /* An upgrade has no first Job, because it must not defragment in the middle of the day. */}}
{{- $_ := set .Derived "hasFirstJob" (all $values.runOnInstall .Release.IsInstall (not $values.suspend)) }}
{{- /* An affinity between pods does not choose nodes. */}}
{{- $_ := set .Derived "hasNodeSelection" (any $values.nodeSelector $values.affinity.nodeAffinity) }}
{{- /* Workers also match a selection that has only preferences, or only asks for an operating system or a CPU architecture. */}}
{{- $labels := keys $values.nodeSelector }}
{{- $required := dig "nodeAffinity" "requiredDuringSchedulingIgnoredDuringExecution" dict $values.affinity | default dict }}
{{- $_ := set .Derived "requiredNodeTerms" ($required.nodeSelectorTerms | default list) }}
{{- range .Derived.requiredNodeTerms }}
{{- range concat (.matchExpressions | default list) (.matchFields | default list) }}{{ $labels = append $labels .key }}{{ end }}
{{- end }}
{{- $_ := set .Derived "allowsAnyNode" (without $labels "kubernetes.io/os" "kubernetes.io/arch" "beta.kubernetes.io/os" "beta.kubernetes.io/arch" | empty) }}
{{- $tls := $values.etcd.tls }}
{{- $_ := set .Derived "hasNodeCertificates" (all $tls.enabled (not $tls.existingSecret) (or $tls.hostPath.cert (not (or $tls.ca.existingSecret $tls.ca.existingConfigMap)))) }}
{{- $isLocal := dig "ETCDCTL_ENDPOINTS" (join "," $values.etcd.endpoints) $extraEnv | regexMatch "127[.]0[.]0[.]1|localhost|\\[::1]|//[$][(]" }}
{{- $_ := set .Derived "hasLocalEndpoint" $isLocal }}
{{- $_ := set .Derived "usesNodeEtcd" (any .Derived.hasNodeCertificates (and $values.hostNetwork $isLocal) $values.etcd.dataDir) }}
{{- include "etcd-upkeep.deriveDataDir" . }}
{{- /* backup.hostPath by default, and in the presets. */}}
{{- $_ := set .Derived "defaultHostPaths" (list .Derived.defaults.backup.hostPath "/var/backups/upkeep" "/data/etcd-upkeep") }}
{{- $names := dict }}
{{- range list "backup" "guard" "drill" "browse" }}
{{- $_ := set $names . (include "etcd-upkeep.objectName" (dict "root" $ "suffix" (printf "-%s" .) "maxLength" 52)) }}
{{- end }}
{{- $_ := set .Derived "names" $names }}
{{- include "etcd-upkeep.deriveStore" (dict "root" . "owner" "store" "values" $values.backup "prefix" "") }}
{{- include "etcd-upkeep.deriveStore" (dict "root" . "owner" "copy" "values" $values.backup.copy "prefix" "BACKUP_COPY_") }}
{{- include "etcd-upkeep.deriveSchedules" . }}
{{- include "etcd-upkeep.deriveDeadlines" . }}
{{- end }}
