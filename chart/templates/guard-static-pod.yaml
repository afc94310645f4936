{{- include "etcd-upkeep.normalizeValues" . }}
{{- if or .Values.guard.staticPod.enabled .Values.nodeScript.enabled }}
{{- $name := .Derived.names.guard }}
{{- $directory := printf "/etc/%s" $name }}
{{- $pod := include "etcd-upkeep.runPod" (dict "root" . "component" "") | fromYaml }}
{{- $container := first $pod.containers }}
{{- /*
place.sh copies variables to the node if they are from Secrets, ConfigMaps or extraEnv, which can contain a password. The other
literals are in settings.json. The guard has no variables of the second store.
*/}}
{{- $env := dict }}
{{- $variables := list }}
{{- $guardVariables := list }}
{{- range $container.env }}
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
{{- range $volume := $pod.volumes }}
{{- if .hostPath }}{{ $_ := set $sources .name .hostPath.path }}{{ end }}
{{- range (.secret | default .configMap | default dict).items }}
{{- $_ := set $sources $volume.name (printf "/etc/etcd-upkeep-node/%s" $volume.name) }}
{{- $files = dict "directory" $volume.name "name" .path "key" .key "secret" (dig "secret" "secretName" "" $volume) "configMap" (dig "configMap" "name" "" $volume) | append $files }}
{{- end }}
{{- end }}
{{- $mounts := dict }}
{{- range $container.volumeMounts }}
{{- if and (hasKey $sources .name) (not .subPathExpr) }}
{{- $_ := set $mounts .mountPath (printf "%s/%s" (get $sources .name) (.subPath | default "") | clean) }}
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
    echo {{ include "etcd-upkeep.image" . | squote }} >"$folder/image"
    echo {{ .Release.Namespace }} >"$folder/namespace"
    sh "$folder/node-script.sh" --install
{{- end }}
