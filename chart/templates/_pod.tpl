{{/* What all pods have in common: user, placement and images. */}}

{{/* The fields that a static pod can have too. Arguments: root, volumes (those that decide the user). */}}
{{- define "etcd-upkeep.podSettings" -}}
automountServiceAccountToken: false
{{- /* The pods do not use the variables that Kubernetes sets for each Service. */}}
enableServiceLinks: false
securityContext:
  {{- include "etcd-upkeep.podSecurityContext" . | nindent 2 }}
{{- range $name, $value := pick .root.Values "dnsPolicy" "dnsConfig" "hostAliases" }}
{{- if $value }}
{{ dict $name $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields of the pods that are created through the API server. */}}
{{- define "etcd-upkeep.commonPodSpec" -}}
serviceAccountName: {{ include "etcd-upkeep.serviceAccountName" . | quote }}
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
{{ include "etcd-upkeep.podSettings" (dict "root" . "volumes" .Derived.volumes.shared) }}
{{- /* The schema refuses every key that the pods already have: in YAML, the last one would win. */}}
{{- with .Values.extraPodSpec }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/*
The user of the pods: root if the run uses files on the node, which root owns; otherwise 65532. A drill has the same user as
the run, because no other user can read its backups (mode 0600). The values override this, key by key. Arguments: root, volumes.
*/}}
{{- define "etcd-upkeep.podSecurityContext" -}}
{{- $given := .root.Values.podSecurityContext }}
{{- /* The container's settings override the pod's. */}}
{{- $merged := mergeOverwrite (pick $given "runAsUser" "runAsNonRoot") .root.Values.securityContext }}
{{- $default := dict }}
{{- if include "etcd-upkeep.hasHostPath" .volumes }}
{{- $default = dict "runAsUser" 0 "runAsGroup" 0 }}
{{- else if and (hasKey $merged "runAsUser") (eq (int64 $merged.runAsUser) 0) }}
{{- $default = dict "runAsGroup" 0 }}
{{- else if .root.Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- /* OpenShift assigns each namespace its own user and group IDs, and rejects others. */}}
{{- $default = dict "runAsNonRoot" true }}
{{- else }}
{{- $default = dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 }}
{{- end }}
{{- $container := mergeOverwrite dict $default $merged }}
{{- if and $container.runAsNonRoot (hasKey $container "runAsUser") (eq (int64 $container.runAsUser) 0) }}
{{- fail "\n\nrunAsNonRoot is true, but the pod would run as root, so kubelet would not start it. The pod runs as root if podSecurityContext.runAsUser is 0, or if it uses files on the node: certificates (etcd.tls.hostPath), backups (backup.hostPath), backup.files, metrics (metrics.textfile.hostPath) or a hostPath in extraVolumes. Do one of these:\n- remove runAsNonRoot\n- use a Secret (etcd.tls.existingSecret), and a PVC (backup.persistence.enabled) or a bucket, instead of the node's files\n- set podSecurityContext.runAsUser to a user that can read and write these files" }}
{{- end }}
{{- mergeOverwrite $default $given | toYaml }}
{{- end }}

{{/*
The nodes that a pod can run on. A pod needs the control plane for its node's etcd or backups. Values that choose nodes replace
this default. Otherwise only a null could remove it, and wrapper charts and installers lose nulls.
Arguments: root, needsControlPlane, and optionally prefersWorkers, and onePerNode: the labels of pods that must not share a node.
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
{{- if and (eq .root.Derived.storeVolume "claim") (not $affinity.podAffinity) }}
{{- /* A ReadWriteOnce volume is on one node at a time. Not required: a pod on a dead node would block all others. */}}
{{- $selector := dict "matchLabels" (pick .root.Derived.labels "app.kubernetes.io/name" "app.kubernetes.io/instance") }}
{{- $term := dict "weight" 100 "podAffinityTerm" (dict "labelSelector" $selector "topologyKey" "kubernetes.io/hostname") }}
{{- $_ := set $affinity "podAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $term)) }}
{{- end }}
{{- with .onePerNode }}
{{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" .) }}
{{- $terms := append (dig "podAntiAffinity" $key list $affinity) $term }}
{{- $_ := mergeOverwrite $affinity (dict "podAntiAffinity" (dict $key $terms)) }}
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
  {{- mergeOverwrite (dict "kubernetes.io/os" "linux") $values.nodeSelector | toYaml | nindent 2 }}
{{- with $tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/*
The fields of every container. Arguments: root, resources, and optionally image (if that is not etcd-upkeep) and securityContext.
containerd pulls a missing localhost/NAME from whatever listens on the node's ports 443 and 80, such as an ingress controller, and
does not verify TLS. With a port, the name is that of a registry that someone has chosen.
*/}}
{{- define "etcd-upkeep.containerFields" -}}
{{- $image := .root.Derived.image }}
{{- if .image }}{{ $image = include "etcd-upkeep.resolveImage" . }}{{ end }}
{{- $isLocal := hasPrefix "localhost/" $image -}}
image: {{ $image | quote }}
{{- if or $isLocal (not .image) }}
imagePullPolicy: {{ .root.Values.image.pullPolicy | default (ternary "Never" "IfNotPresent" $isLocal) }}
{{- end }}
securityContext:
  {{- .securityContext | default .root.Values.securityContext | toYaml | nindent 2 }}
resources:
  {{- toYaml .resources | nindent 2 }}
# If the process dies without a report, Kubernetes shows the end of its log instead.
terminationMessagePolicy: FallbackToLogsOnError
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
