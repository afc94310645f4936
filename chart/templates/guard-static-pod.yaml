{{- /*
The guard as a static pod, which kubelet starts without the API server. Such a pod cannot use a Secret, ConfigMap, PVC or service
account. Its certificates are therefore files on the node, and its backups go to a node directory or a bucket. Settings
from Secrets and ConfigMaps are in its own directory on the node.
Arguments: root, directory, variables (those that it reads from a file).
*/}}
{{- define "etcd-upkeep.staticPod" -}}
{{- with .root }}
{{- $tls := dict "enabled" .Values.etcd.tls.enabled "hostPath" .Values.etcd.tls.hostPath "ca" dict }}
{{- $hasClientCertificate := all $tls.enabled $tls.hostPath.cert }}
{{- $hostPath := ternary (.Values.backup.hostPath | default "/var/backups/etcd-upkeep") "" .Derived.storesInDirectory }}
{{- $volumes := print
  (include "etcd-upkeep.certificateVolumes" $tls)
  (include "etcd-upkeep.nodeVolumes" .)
  (include "etcd-upkeep.storeVolumes" (dict "root" . "kind" (ternary "hostPath" "none" .Derived.storesInDirectory) "hostPath" $hostPath))
  | fromYamlArray
}}
{{- $env := include "etcd-upkeep.guardEnv" (dict "root" . "overrides" (dict
  "ETCDCTL_CACERT" (ternary "/pki/ca.crt" "" $tls.enabled)
  "ETCDCTL_CERT" (ternary "/pki/client.crt" "" $hasClientCertificate)
  "ETCDCTL_KEY" (ternary "/pki/client.key" "" $hasClientCertificate)
  "NODE_BACKUP_DIR" (include "etcd-upkeep.locateStoreOnNode" (dict "root" . "hostPath" $hostPath))
  "ETCD_UPKEEP_NODE_SUBPATHS" ""
  "ACTIVE_DEADLINE_SECONDS" ""
)) | fromYamlArray }}
{{- /* A rescue needs its bucket. It must not depend on the cluster's DNS only for the sake of metrics or notifications. */}}
{{- $essential := list }}
{{- $isBucket := regexMatch "^(s3|gs|azblob)://" .Values.backup.store }}
{{- range $env }}
{{- if not (and $isBucket (regexMatch "^(METRICS|HEARTBEAT|NOTIFY)_" .name)) }}{{ $essential = append $essential . }}{{ end }}
{{- end }}
{{- $mounted := $volumes }}
{{- with $.variables }}
{{- $mounted = append $mounted (dict "name" "settings" "mount" (dict "mountPath" $.directory "readOnly" true) "hostPath" (dict "path" $.directory "type" "Directory")) }}
{{- /* Node ignores NODE_EXTRA_CA_CERTS in --env-file. */}}
{{- range . }}{{ if or .valueFrom (ne .name "NODE_EXTRA_CA_CERTS") }}{{ $env = without $env . }}{{ end }}{{ end }}
{{- end -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Derived.names.guard | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "etcd-upkeep.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: guard
  annotations:
    # place.sh writes the time here, so that the pod restarts and reads its settings.
    etcd-upkeep/placed: never
spec:
  restartPolicy: Always
  terminationGracePeriodSeconds: {{ int64 .Values.terminationGracePeriodSeconds }}
  hostNetwork: true
  {{- if and (not .Values.dnsPolicy) (include "etcd-upkeep.needsClusterDns" (dict "root" . "env" $essential)) }}
  dnsPolicy: ClusterFirstWithHostNet
  {{- end }}
  {{- include "etcd-upkeep.podSettings" (dict "root" . "volumes" $volumes) | nindent 2 }}
  {{- with .Values.priorityClassName }}
  priorityClassName: {{ . | quote }}
  {{- end }}
  containers:
    - name: etcd-upkeep
      {{- include "etcd-upkeep.containerFields" (dict "root" . "resources" .Values.resources) | nindent 6 }}
      {{- if $.variables }}
      # The image's entrypoint, with the variables from a file.
      command: [node, --disable-sigusr1, {{ printf "--env-file=%s/env" $.directory | quote }}, lib/main.js]
      {{- end }}
      args: [guard, --every, {{ .Values.guard.staticPod.every | quote }}]
      env:
        {{- toYaml $env | nindent 8 }}
      {{- include "etcd-upkeep.volumeMounts" $mounted | nindent 6 }}
  {{- /* place.sh copies the files for a bucket from their Secrets and ConfigMaps. */}}
  volumes:
    {{- range $mounted }}
    {{- if or .secret .configMap }}
    - name: {{ .name }}
      hostPath: { path: {{ printf "%s/%s" $.directory .name | quote }}, type: Directory }
    {{- else }}
    - {{ omit . "mount" | toYaml | indent 6 | trim }}
    {{- end }}
    {{- else }} []
    {{- end }}
{{- end }}
{{- end }}

{{- include "etcd-upkeep.normalizeValues" . }}
{{- if or .Values.guard.staticPod.enabled .Values.nodeScript.enabled }}
{{- $name := .Derived.names.guard }}
{{- $directory := printf "/etc/%s" $name }}
{{- /*
place.sh copies variables to the node if they are from Secrets, ConfigMaps or extraEnv, which can contain a password. The other
literals are in settings.json. The guard has no variables of the second store.
*/}}
{{- $env := dict }}
{{- $variables := list }}
{{- $guardVariables := list }}
{{- range include "etcd-upkeep.runEnv" . | fromYamlArray }}
{{- $from := .valueFrom | default dict }}
{{- if or $from.secretKeyRef $from.configMapKeyRef (and (not $from) (hasKey $.Derived.extraEnv .name)) }}
{{- $variables = append $variables . }}
{{- if not (hasPrefix "BACKUP_COPY_" .name) }}{{ $guardVariables = append $guardVariables . }}{{ end }}
{{- else if not $from }}{{ $_ := set $env .name .value }}
{{- end }}
{{- end }}
{{- /* place.sh also copies the files from Secrets and ConfigMaps. `mounts` maps the pod's paths to the node's. */}}
{{- $sources := dict }}
{{- $files := list }}
{{- range $volume := .Derived.volumes.withCopy }}
{{- if .hostPath }}{{ $_ := set $sources .name .hostPath.path }}{{ end }}
{{- range (.secret | default .configMap | default dict).items }}
{{- $_ := set $sources $volume.name (printf "/etc/etcd-upkeep-node/%s" $volume.name) }}
{{- $files = dict "directory" $volume.name "name" .path "key" .key "secret" (dig "secret" "secretName" "" $volume) "configMap" (dig "configMap" "name" "" $volume) | append $files }}
{{- end }}
{{- end }}
{{- $mounts := dict }}
{{- range .Derived.volumes.withCopy }}
{{- $source := and .mount (get $sources (.name | default .mount.name)) }}
{{- if and $source (not .mount.subPathExpr) }}
{{- $_ := set $mounts .mount.mountPath (printf "%s/%s" $source (.mount.subPath | default "") | clean) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "component" "guard" "name" $name) | nindent 2 }}
data:
  {{- if .Values.guard.staticPod.enabled }}
  pod.yaml: |
    {{- include "etcd-upkeep.staticPod" (dict "root" . "directory" $directory "variables" $guardVariables) | nindent 4 }}
  {{- end }}
  node-script.sh: {{ .Files.Get "files/node-script.sh" | quote }}
  settings.json: {{ dict "env" $env "mounts" $mounts | toJson | quote }}
  place.sh: |
    # Prepares this control-plane node. Run it as root. Run it again after you upgrade the chart or change a Secret.
    set -eu
    umask 077
    export KUBECONFIG="${KUBECONFIG:-/etc/kubernetes/admin.conf}" KUBERC=off
    get() { kubectl --namespace {{ .Release.Namespace }} get "$@"; }
    {{- if .Values.guard.staticPod.enabled }}

    # The guard as a static pod. To remove it: rm /etc/kubernetes/manifests/{{ $name }}.yaml
    {{- if or $guardVariables .Derived.store.files }}
    {{- include "etcd-upkeep.writeNodeDirectory" (dict "root" . "path" $directory "variables" $guardVariables "files" .Derived.store.files) | nindent 4 }}
    {{- end }}
    manifests="${MANIFESTS:-/etc/kubernetes/manifests}"
    pod={{ include "etcd-upkeep.readKeyInShell" (dict "secret" "" "configMap" $name "key" "pod.yaml") }}
    # kubelet ignores a file whose name starts with a dot, so it never reads a half-written one.
    printf '%s\n' "$pod" | sed "s/placed: never/placed: '$(date +%s)'/" >"$manifests/.{{ $name }}.yaml"
    mv "$manifests/.{{ $name }}.yaml" "$manifests/{{ $name }}.yaml"
    echo "installed $manifests/{{ $name }}.yaml: kubelet starts the guard as a static pod"
    {{- end }}

    # The etcd-upkeep command, with the settings of this release.
    {{- range list "node-script.sh" "settings.json" }}
    {{- $files = dict "directory" "." "name" . "key" . "secret" "" "configMap" $name | append $files }}
    {{- end }}
    {{- include "etcd-upkeep.writeNodeDirectory" (dict "root" . "path" "/etc/etcd-upkeep-node" "variables" $variables "files" $files) | nindent 4 }}
    echo {{ .Derived.image | squote }} >"$folder/image"
    echo {{ .Release.Namespace }} >"$folder/namespace"
    sh "$folder/node-script.sh" --install
{{- end }}
