{{/*
The nodes that a pod can run on. Takes the root, whether the pod has to be on the control plane (for its node's etcd or
backups), and whether it can run there. Values that choose nodes replace this default. Otherwise only a null could remove it, and
wrapper charts and installers lose nulls.
*/}}
{{- define "etcd-upkeep.placement" -}}
{{- $values := (index . 0).Values }}
{{- $controlPlane := "node-role.kubernetes.io/control-plane" }}
{{- $affinity := $values.affinity }}
{{- $tolerations := $values.tolerations }}
{{- $pinned := and (index . 1) (not (include "etcd-upkeep.nodesChosen" (index . 0))) }}
{{- if $pinned }}
{{- /* Exists: the label's value is "" on kubeadm, "true" on k3s and RKE2. */}}
{{- $term := dict "matchExpressions" (list (dict "key" $controlPlane "operator" "Exists")) }}
{{- $required := dict "nodeSelectorTerms" (list $term) }}
{{- $node := dict "requiredDuringSchedulingIgnoredDuringExecution" $required }}
{{- $affinity = include "etcd-upkeep.overlay" (list $affinity (dict "nodeAffinity" $node)) | fromYaml }}
{{- end }}
{{- if and (eq (include "etcd-upkeep.storeVolume" (index . 0)) "claim") (not $affinity.podAffinity) }}
{{- /* A ReadWriteOnce volume is on one node at a time. Not required: a pod on a dead node would hold back all others. */}}
{{- $selector := dict "matchLabels" (include "etcd-upkeep.selectorLabels" (index . 0) | fromYaml) }}
{{- $term := dict "weight" 100 "podAffinityTerm" (dict "labelSelector" $selector "topologyKey" "kubernetes.io/hostname") }}
{{- $pods := dict "preferredDuringSchedulingIgnoredDuringExecution" (list $term) }}
{{- $affinity = include "etcd-upkeep.overlay" (list $affinity (dict "podAffinity" $pods)) | fromYaml }}
{{- end }}
{{- /* If the chart chooses the nodes, other tolerations must not keep the pod away from them. */}}
{{- $tolerated := false }}
{{- range $tolerations }}{{ $tolerated = or $tolerated (has (default "" .key) (list "" $controlPlane)) }}{{ end }}
{{- if and (index . 2) (or (not $tolerations) (and $pinned (not $tolerated))) }}
{{- $own := dict "key" $controlPlane "operator" "Exists" "effect" "NoSchedule" }}
{{- $tolerations = append $tolerations $own }}
{{- end -}}
nodeSelector:
  {{- /* There are images only for Linux. */}}
  {{- include "etcd-upkeep.overlay" (list (dict "kubernetes.io/os" "linux") $values.nodeSelector) | nindent 2 }}
{{- with $tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Not empty if the values choose nodes. An affinity between pods does not. */}}
{{- define "etcd-upkeep.nodesChosen" -}}
{{- if or .Values.nodeSelector .Values.affinity.nodeAffinity }}yes{{ end }}
{{- end }}
