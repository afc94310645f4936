{{/* What all pods have in common: user, placement, images and mounted files. */}}

{{- define "etcd-upkeep.commonPodSpec" -}}
serviceAccountName: {{ include "etcd-upkeep.serviceAccountName" . | quote }}
automountServiceAccountToken: false
{{- /* The pods do not use the variables that Kubernetes sets for each Service. */}}
enableServiceLinks: false
{{- with .Values.dnsPolicy }}
dnsPolicy: {{ . | quote }}
{{- end }}
{{- $secrets := list }}
{{- range concat .Values.imagePullSecrets .Values.global.imagePullSecrets }}
{{- /* An entry is a name or a reference. */}}
{{- if kindIs "map" . }}{{ $secrets = append $secrets .name }}{{ else }}{{ $secrets = append $secrets . }}{{ end }}
{{- end }}
{{- with $secrets | compact | uniq }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
securityContext:
  {{- include "etcd-upkeep.podSecurityContext" . | nindent 2 }}
{{- with .Values.hostAliases }}
hostAliases:
  {{- toYaml . | nindent 2 }}
{{- include "etcd-upkeep.checkUnique" (dict "items" . "field" "ip" "message" "hostAliases has the address %s twice, which Kubernetes rejects when Helm 4, Flux or Argo CD applies it. Put all its hostnames into one entry.") }}
{{- end }}
{{- with .Values.dnsConfig }}
dnsConfig:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- /* The schema refuses every key that the pods already have: in YAML, the last one would win. */}}
{{- with .Values.extraPodSpec }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/*
The user of the pods: root if the run uses files on the node, which root owns; otherwise 65532. A drill has the same user as
the run, because no other user can read its backups (mode 0600). The values override this, key by key.
*/}}
{{- define "etcd-upkeep.podSecurityContext" -}}
{{- $given := .Values.podSecurityContext }}
{{- /* The container's settings override the pod's. */}}
{{- $merged := include "etcd-upkeep.mergeMaps" (list $given .Values.securityContext) | fromYaml }}
{{- $default := dict }}
{{- if include "etcd-upkeep.hasHostPath" (include "etcd-upkeep.runVolumes" . | fromYamlArray) }}
{{- $default = dict "runAsUser" 0 "runAsGroup" 0 }}
{{- else if and (hasKey $merged "runAsUser") (eq (int64 $merged.runAsUser) 0) }}
{{- $default = dict "runAsGroup" 0 }}
{{- else if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- /* OpenShift assigns each namespace its own user and group IDs, and rejects others. */}}
{{- $default = dict "runAsNonRoot" true }}
{{- else }}
{{- $default = dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 }}
{{- end }}
{{- $container := include "etcd-upkeep.mergeMaps" (list $default $merged) | fromYaml }}
{{- if and $container.runAsNonRoot (hasKey $container "runAsUser") (eq (int64 $container.runAsUser) 0) }}
{{- fail "\n\nrunAsNonRoot is true, but the pod would run as root, so kubelet would not start it. The pod runs as root if podSecurityContext.runAsUser is 0, or if it uses files on the node: certificates (etcd.tls.hostPath), backups (backup.hostPath), backup.files, metrics (metrics.textfile.hostPath) or a hostPath in extraVolumes. Do one of these:\n- remove runAsNonRoot\n- use a Secret (etcd.tls.existingSecret), and a PVC (backup.persistence.enabled) or a bucket, instead of the node's files\n- set podSecurityContext.runAsUser to a user that can read and write these files" }}
{{- end }}
{{- include "etcd-upkeep.mergeMaps" (list $default $given) }}
{{- end }}

{{/*
Not empty if one of these volumes is a file or directory on the node. etcd's data directory does not count: it must not
change the pod's user, who could then not read older backups on a PVC.
*/}}
{{- define "etcd-upkeep.hasHostPath" -}}
{{- range . }}{{ if and .hostPath (ne .name "etcd-data") }}yes{{ end }}{{ end }}
{{- end }}

{{/*
The nodes that a pod can run on. A pod needs the control plane for its node's etcd or backups. Values that choose nodes replace
this default. Otherwise only a null could remove it, and wrapper charts and installers lose nulls.
Arguments: root, needsControlPlane, prefersWorkers.
*/}}
{{- define "etcd-upkeep.placement" -}}
{{- $values := .root.Values }}
{{- $controlPlane := "node-role.kubernetes.io/control-plane" }}
{{- $affinity := deepCopy $values.affinity }}
{{- $tolerations := $values.tolerations }}
{{- /* Exists: the label's value is "" on kubeadm, "true" on k3s and RKE2. */}}
{{- $term := dict "matchExpressions" (list (dict "key" $controlPlane "operator" "Exists")) }}
{{- if and .needsControlPlane (not .root.Derived.hasNodeSelection) }}
{{- $required := dict "nodeSelectorTerms" (list $term) }}
{{- $_ := set $affinity "nodeAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" $required) }}
{{- else if and .needsControlPlane .root.Derived.allowsAnyNode (or .root.Derived.usesNodeEtcd $values.backup.files) }}
{{- /* Not required: someone whose nodes lack the label may rely on such a selection. Runs that work on any node do not move. */}}
{{- $key := "preferredDuringSchedulingIgnoredDuringExecution" }}
{{- $preferred := dig "nodeAffinity" $key list $affinity | default list }}
{{- /* The scheduler scales the weights to the best node's sum. Ours must beat the others, but leave them a share that counts. */}}
{{- $sum := 0 }}
{{- range $preferred }}{{ $sum = add $sum .weight }}{{ end }}
{{- $preferred = append $preferred (dict "weight" (mul 4 $sum | default 100 | min 100) "preference" $term) }}
{{- $_ := set $affinity "nodeAffinity" (set ($affinity.nodeAffinity | default dict) $key $preferred) }}
{{- else if .prefersWorkers }}
{{- $worker := dict "matchExpressions" (list (dict "key" $controlPlane "operator" "DoesNotExist")) }}
{{- $preferred := list (dict "weight" 100 "preference" $worker) }}
{{- $_ := set $affinity "nodeAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $preferred) }}
{{- end }}
{{- if and (eq (include "etcd-upkeep.storeVolumeKind" .root) "claim") (not $affinity.podAffinity) }}
{{- /* A ReadWriteOnce volume is on one node at a time. Not required: a pod on a dead node would block all others. */}}
{{- $selector := dict "matchLabels" (include "etcd-upkeep.selectorLabels" .root | fromYaml) }}
{{- $term := dict "weight" 100 "podAffinityTerm" (dict "labelSelector" $selector "topologyKey" "kubernetes.io/hostname") }}
{{- $_ := set $affinity "podAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $term)) }}
{{- end }}
{{- /* Tolerations of other taints must not keep the pod away from the control plane. kubeadm's taint has no value. */}}
{{- $tolerated := false }}
{{- range $tolerations }}
{{- if and (has (default "" .key) (list "" $controlPlane)) (not .value) (has (default "" .effect) (list "" "NoSchedule")) }}{{ $tolerated = true }}{{ end }}
{{- end }}
{{- if and $values.hostNetwork (not $tolerated) }}
{{- $own := dict "key" $controlPlane "operator" "Exists" "effect" "NoSchedule" }}
{{- $tolerations = append $tolerations $own }}
{{- end -}}
nodeSelector:
  {{- /* The images are Linux-only. */}}
  {{- include "etcd-upkeep.mergeMaps" (list (dict "kubernetes.io/os" "linux") $values.nodeSelector) | nindent 2 }}
{{- with $tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "etcd-upkeep.image" -}}
{{- $image := .Values.image }}
{{- $version := printf ":%s" ($image.tag | default .Chart.AppVersion) }}
{{- if $image.digest }}{{ $version = printf "@%s" $image.digest }}{{ end }}
{{- include "etcd-upkeep.resolveImage" (dict "root" . "image" $image.repository) }}{{ $version }}
{{- end }}

{{/*
The image and pull policy of a container. Arguments: root, and image if that is not etcd-upkeep.
containerd pulls a missing localhost/NAME from whatever listens on the node's ports 443 and 80, such as an ingress controller, and
does not verify TLS. With a port, the name is that of a registry that someone has chosen.
*/}}
{{- define "etcd-upkeep.imageFields" -}}
{{- $image := include "etcd-upkeep.image" .root }}
{{- if .image }}{{ $image = include "etcd-upkeep.resolveImage" . }}{{ end }}
{{- $isLocal := hasPrefix "localhost/" $image -}}
image: {{ $image | quote }}
{{- if or $isLocal (not .image) }}
imagePullPolicy: {{ .root.Values.image.pullPolicy | default (ternary "Never" "IfNotPresent" $isLocal) }}
{{- end }}
{{- end }}

{{/*
Moves an image to global.imageRegistry, if that is set. As for container runtimes, the part before the first slash is a registry
if it has a dot or a port, or is localhost. Otherwise it belongs to the image's name.
Arguments: root, image.
*/}}
{{- define "etcd-upkeep.resolveImage" -}}
{{- $image := .image }}
{{- with .root.Values.global.imageRegistry }}
{{- $image = regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $image "" | printf "%s/%s" (trimSuffix "/" .) }}
{{- end }}
{{- $image }}
{{- end }}

{{/*
Mounts files from Secrets and ConfigMaps, each in its own directory, so that kubelet updates them. Takes a list of
{directory, name, secret, configMap, key, isUnmounted}, where either secret or configMap is set. Returns entries for splitVolumes.
*/}}
{{- define "etcd-upkeep.fileVolumes" }}
{{- range . }}
- name: {{ .directory }}
  {{- if not .isUnmounted }}
  mount: { mountPath: /{{ .directory }}, readOnly: true }
  {{- end }}
  {{- if .secret }}
  secret:
    secretName: {{ .secret | quote }}
  {{- else }}
  configMap:
    name: {{ .configMap | quote }}
  {{- end }}
    # The pod's user must be able to read it.
    defaultMode: 0444
    items:
      - key: {{ .key | quote }}
        path: {{ .name }}
{{- end }}
{{- end }}

{{/*
Splits a YAML list into the `volumes` of a pod and the `mounts` of its container, as JSON. An entry is a volume, a `mount`, or a
volume with its `mount`. Fails with an explanation if Kubernetes would refuse the result.
Arguments: entries, podName.
*/}}
{{- define "etcd-upkeep.splitVolumes" -}}
{{- $volumes := list }}
{{- $mounts := list }}
{{- $names := list }}
{{- range fromYamlArray .entries }}
{{- if .mount }}{{ $mounts = append $mounts (merge .mount (pick . "name")) }}{{ end }}
{{- if omit . "mount" }}{{ $volumes = append $volumes (omit . "mount") }}{{ $names = append $names .name }}{{ end }}
{{- end }}
{{- include "etcd-upkeep.checkUnique" (dict "items" $volumes "field" "name" "message" "Two volumes are named %s, which Kubernetes rejects. Rename the one in extraVolumes.") }}
{{- $alternatives := dict
  "backups" "; or, if it is for the backups, set backup.hostPath to \"\" and backup.persistence.enabled to false"
  "textfile" "; or, if it is node_exporter's directory, set metrics.textfile.hostPath to \"\""
}}
{{- $volumeByPath := dict }}
{{- range $mounts }}
{{- if not (has .name $names) }}
{{- fail (printf "\n\nextraVolumeMounts mounts the volume %s, but the pod of %s does not have it. Add it to extraVolumes, with a unique name." .name $.podName) }}
{{- end }}
{{- $name := .name }}
{{- $path := printf "/%s" .mountPath | clean }}
{{- with get $volumeByPath $path }}
{{- fail (printf "\n\n%s is mounted twice, from the volumes %s and %s, which Kubernetes rejects. Change the mountPath in extraVolumeMounts%s." $path . $name (get $alternatives .)) }}
{{- end }}
{{- $_ := set $volumeByPath $path .name }}
{{- end }}
{{- toJson (dict "volumes" $volumes "mounts" $mounts) }}
{{- end }}
