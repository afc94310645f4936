{{/* Sets .Derived.dataDir to the directory of the node that is mounted at /etcd-data. It is empty if there is none. */}}
{{- define "etcd-upkeep.deriveDataDir" }}
{{- $etcd := .Values.etcd }}
{{- $path := $etcd.dataDir }}
{{- /* A pod with the node's certificates has a hostPath anyway, so the default changes neither its user nor its Pod Security level. */}}
{{- if and (not $path) .Derived.hasNodeCertificates (not (include "etcd-upkeep.hasOwnDataMount" .)) }}
{{- $path = $etcd.tls.hostPath.cert | default $etcd.tls.hostPath.cacert | clean | include "etcd-upkeep.findDefaultDataDir" }}
{{- end }}
{{- $_ := set .Derived "dataDir" (ternary $path "" $etcd.mountDataDir) }}
{{- end }}

{{/*
The data directory of the distribution that has a certificate at this path. The path also identifies it in an edited copy of a preset.
Empty for other distributions, where a missing directory could be on a read-only file system and keep the pod from starting.
kOps has none, because its path contains the ID of a volume.
*/}}
{{- define "etcd-upkeep.findDefaultDataDir" -}}
{{- range list
  (dict "of" "kubeadm" "certificate" "^/etc/kubernetes/(pki|ssl)/.*" "data" "/var/lib/etcd")
  (dict "of" "Kubespray" "certificate" "^/etc/ssl/etcd/ssl/.*" "data" "/var/lib/etcd")
  (dict "of" "k3s and RKE2" "certificate" "^(.+)/server/tls/etcd/.*" "data" "${1}/server/db/etcd")
  (dict "of" "k0s" "certificate" "^(.*/k0s)/pki/.*" "data" "${1}/etcd")
  (dict "of" "minikube" "certificate" "^/var/lib/minikube/certs/.*" "data" "/var/lib/minikube/etcd")
}}
{{- if regexMatch .certificate $ }}{{ regexReplaceAll .certificate $ .data }}{{ break }}{{ end }}
{{- end }}
{{- end }}

{{/* Not empty if the values already set the variable, or use the volume's name or its path in the pod. */}}
{{- define "etcd-upkeep.hasOwnDataMount" -}}
{{- if hasKey .Derived.extraEnv "ETCD_DATA_DIR" }}yes{{ end }}
{{- range .Values.extraVolumes }}{{ if eq .name "etcd-data" }}yes{{ end }}{{ end }}
{{- $paths := trimPrefix "file://" .Values.backup.store | append .Values.backup.files }}
{{- range .Values.extraVolumeMounts }}{{ $paths = append $paths .mountPath }}{{ end }}
{{- range $paths }}{{ if printf "/%s" . | clean | regexMatch "^/etcd-data(/|$)" }}yes{{ end }}{{ end }}
{{- end }}
