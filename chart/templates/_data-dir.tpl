{{/* Sets .Derived.dataDir to the directory of the node that is mounted at /etcd-data. It is empty if there is none. */}}
{{- define "etcd-upkeep.deriveDataDir" }}
{{- /* The values may already set the variable, or use the volume's name or its path in the pod. */}}
{{- $isTaken := hasKey .Derived.extraEnv "ETCD_DATA_DIR" }}
{{- range .Values.extraVolumes }}{{ $isTaken = or $isTaken (eq .name "etcd-data") }}{{ end }}
{{- $paths := trimPrefix "file://" .Values.backup.store | append .Values.backup.files }}
{{- range .Values.extraVolumeMounts }}{{ $paths = append $paths .mountPath }}{{ end }}
{{- range $paths }}{{ $isTaken = or $isTaken (printf "/%s" . | clean | regexMatch "^/etcd-data(/|$)") }}{{ end }}
{{- $etcd := .Values.etcd }}
{{- $path := $etcd.dataDir }}
{{- /* A pod with the node's certificates has a hostPath anyway, so the default changes neither its user nor its Pod Security level. */}}
{{- if and (not $path) .Derived.hasNodeCertificates (not $isTaken) }}
{{- /*
The data directory of the distribution that the path of the certificate belongs to. That path is also in an edited copy of a preset.
Empty for other distributions and for an external etcd, because a pod cannot start if a missing directory cannot be created.
kOps has none, because its path contains the ID of a volume.
*/}}
{{- $certificate := $etcd.tls.hostPath.cert | default $etcd.tls.hostPath.cacert | clean }}
{{- $directories := dict
  "^/etc/kubernetes/(pki|ssl)/etcd/.*" "/var/lib/etcd"
  "^(.+)/server/tls/etcd/.*" "${1}/server/db/etcd"
  "^(.*/k0s)/pki/.*" "${1}/etcd"
  "^/var/lib/minikube/certs/.*" "/var/lib/minikube/etcd"
}}
{{- /* A node also has the API server's certificate, and Kubespray's, if etcd runs on other hosts. */}}
{{- if .Derived.hasLocalEndpoint }}
{{- $_ := set $directories "^/etc/(kubernetes/(pki|ssl)|ssl/etcd/ssl)/[^/]+$" "/var/lib/etcd" }}
{{- end }}
{{- range $pattern, $directory := $directories }}
{{- if regexMatch $pattern $certificate }}{{ $path = regexReplaceAll $pattern $certificate $directory }}{{ end }}
{{- end }}
{{- end }}
{{- $_ := set .Derived "dataDir" (ternary $path "" $etcd.mountDataDir) }}
{{- end }}
