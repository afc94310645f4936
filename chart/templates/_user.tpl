{{/*
The user of the pods: root if the run uses files of the node, which belong to root; otherwise 65532. A drill has the same user as
the run, because no other can read its backups (mode 0600). The given values win, key by key.
*/}}
{{- define "etcd-upkeep.podSecurityContext" -}}
{{- $given := .Values.podSecurityContext }}
{{- /* The container's settings win over those of the pod. */}}
{{- $asGiven := include "etcd-upkeep.overlay" (list $given .Values.securityContext) | fromYaml }}
{{- $default := dict }}
{{- if include "etcd-upkeep.ofTheNode" (include "etcd-upkeep.volumes" .) }}
{{- $default = dict "runAsUser" 0 "runAsGroup" 0 }}
{{- else if and (hasKey $asGiven "runAsUser") (eq (int64 $asGiven.runAsUser) 0) }}
{{- $default = dict "runAsGroup" 0 }}
{{- else if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- /* OpenShift gives each namespace users and groups of its own, and refuses others. */}}
{{- $default = dict "runAsNonRoot" true }}
{{- else }}
{{- $default = dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 }}
{{- end }}
{{- $pod := include "etcd-upkeep.overlay" (list $default $given) | fromYaml }}
{{- $container := include "etcd-upkeep.overlay" (list $pod .Values.securityContext) | fromYaml }}
{{- if and $container.runAsNonRoot (hasKey $container "runAsUser") (eq (int64 $container.runAsUser) 0) }}
{{- fail "\n\nrunAsNonRoot is true, but the pod would run as root, so kubelet would not start it. The pod is root if podSecurityContext.runAsUser is 0, or if it uses files of the node: certificates (etcd.tls.hostPath), backups (backup.hostPath), backup.files, metrics (metrics.textfile.hostPath) or a hostPath in extraVolumes. Do one of these:\n- remove runAsNonRoot\n- use a Secret (etcd.tls.existingSecret), and a claim (backup.persistence.enabled) or a bucket, instead of the node's files\n- set podSecurityContext.runAsUser to a user that can read and write these files" }}
{{- end }}
{{- toYaml $pod }}
{{- end }}
