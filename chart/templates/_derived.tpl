{{/*
Sets .Derived: what several templates compute from the values. Each derive helper adds the keys of its topic, and can read those
before it. Arguments: root, defaults.
*/}}
{{- define "etcd-upkeep.derive" }}
{{- with .root }}
{{- $values := .Values }}
{{- $backup := $values.backup }}
{{- $tls := $values.etcd.tls }}
{{- /* extraEnv by name. `$(NAME)` stands for a value from a Secret, which the chart cannot read. */}}
{{- $extraEnv := dict }}
{{- range $values.extraEnv }}
{{- $_ := set $extraEnv .name (ternary (default "" .value) (printf "$(%s)" .name) (empty .valueFrom)) }}
{{- end }}
{{- $endpoints := dig "ETCDCTL_ENDPOINTS" (join "," $values.etcd.endpoints) $extraEnv }}
{{- $hasLocalEndpoint := regexMatch "127[.]0[.]0[.]1|localhost|\\[::1]|//[$][(]" $endpoints }}
{{- $hasNodeCertificates := all $tls.enabled (not $tls.existingSecret) (or $tls.hostPath.cert (not (or $tls.ca.existingSecret $tls.ca.existingConfigMap))) }}
{{- $pushgatewayUrl := dig "METRICS_PUSHGATEWAY_URL" $values.metrics.pushgatewayUrl $extraEnv }}
{{- /* The URL of the webhook, or a placeholder if that is in a Secret. */}}
{{- $notifyUrl := dig "NOTIFY_WEBHOOK_URL" $values.notify.existingSecret $extraEnv }}

{{- $storesInDirectory := all $backup.enabled (not (regexMatch "^(s3|gs|azblob)://" $backup.store)) }}
{{- $storeVolume := "none" }}
{{- if and $storesInDirectory $backup.persistence.enabled }}{{ $storeVolume = "claim" }}
{{- else if and $storesInDirectory $backup.hostPath }}{{ $storeVolume = "hostPath" }}
{{- end }}
{{- /* backup.hostPath by default, and in the presets. */}}
{{- $defaultHostPaths := list $.defaults.backup.hostPath "/var/backups/upkeep" "/data/etcd-upkeep" }}

{{- /* There is no guard without compaction and defragmentation, because a run could not free space. */}}
{{- $hasGuard := all $values.guard.enabled (or $values.compaction.enabled $values.defrag.enabled) }}
{{- /* An upgrade has no first Job, because it must not defragment in the middle of the day. */}}
{{- $hasFirstJob := all $values.runOnInstall .Release.IsInstall (not $values.suspend) }}

{{- /* An affinity between pods does not choose nodes. */}}
{{- $hasNodeSelection := any $values.nodeSelector $values.affinity.nodeAffinity }}
{{- /* Workers also match a selection that has only preferences, or only asks for an operating system or a CPU architecture. */}}
{{- $required := dig "nodeAffinity" "requiredDuringSchedulingIgnoredDuringExecution" dict $values.affinity | default dict }}
{{- $labels := keys $values.nodeSelector }}
{{- range $required.nodeSelectorTerms }}
{{- range concat (.matchExpressions | default list) (.matchFields | default list) }}{{ $labels = append $labels .key }}{{ end }}
{{- end }}
{{- $allowsAnyNode := without $labels "kubernetes.io/os" "kubernetes.io/arch" "beta.kubernetes.io/os" "beta.kubernetes.io/arch" | empty }}

{{- $names := dict }}
{{- range list "backup" "guard" "drill" "browse" }}
{{- $_ := set $names . (include "etcd-upkeep.objectName" (dict "root" $.root "suffix" (printf "-%s" .) "maxLength" 52)) }}
{{- end }}
{{- $version := ternary (printf ":%s" ($values.image.tag | default .Chart.AppVersion)) (printf "@%s" $values.image.digest) (empty $values.image.digest) }}

{{- $_ := set . "Derived" (dict
  "defaults" $.defaults
  "names" $names
  "labels" (include "etcd-upkeep.labels" . | fromYaml)
  "image" (print (include "etcd-upkeep.resolveImage" (dict "root" . "image" $values.image.repository)) $version)
  "extraEnv" $extraEnv
  "endpoints" $endpoints
  "hasLocalEndpoint" $hasLocalEndpoint
  "hasNodeCertificates" $hasNodeCertificates
  "usesNodeEtcd" (any $hasNodeCertificates (and $values.hostNetwork $hasLocalEndpoint) $values.etcd.dataDir)
  "pushgatewayUrl" $pushgatewayUrl
  "notifyUrl" $notifyUrl
  "storesInDirectory" $storesInDirectory
  "storeVolume" $storeVolume
  "defaultHostPaths" $defaultHostPaths
  "hasCopy" (all $backup.enabled $backup.copy.store)
  "hasGuard" $hasGuard
  "hasFirstJob" $hasFirstJob
  "hasNodeSelection" $hasNodeSelection
  "requiredNodeTerms" ($required.nodeSelectorTerms | default list)
  "allowsAnyNode" $allowsAnyNode
) }}
{{- include "etcd-upkeep.deriveDataDir" . }}
{{- include "etcd-upkeep.deriveStore" (dict "root" . "owner" "store" "values" $backup "prefix" "") }}
{{- include "etcd-upkeep.deriveStore" (dict "root" . "owner" "copy" "values" $backup.copy "prefix" "BACKUP_COPY_") }}
{{- include "etcd-upkeep.deriveSchedules" . }}
{{- include "etcd-upkeep.deriveDeadlines" . }}
{{- include "etcd-upkeep.deriveAgeLimits" . }}
{{- include "etcd-upkeep.deriveVariables" . }}
{{- include "etcd-upkeep.deriveVolumes" . }}
{{- end }}
{{- end }}
