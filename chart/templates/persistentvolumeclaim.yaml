{{- include "etcd-upkeep.normalizeValues" . }}
{{- $persistence := .Values.backup.persistence }}
{{- if and (eq .Derived.storeVolume "claim") (not $persistence.existingClaim) }}
{{- $name := include "etcd-upkeep.claimName" . }}
{{- /*
A PVC cannot shrink, or change its access modes or its class. The API server would refuse that in the middle of an upgrade, so it
is refused here, before anything changes. Only helm install and upgrade know what the cluster has: lookup returns nothing for helm
template, a client-side dry run and Argo CD, and a rollback renders nothing. lookup needs no additional permission, because Helm
reads every object that it creates or changes.
*/}}
{{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace $name }}
{{- $problems := list }}
{{- $phase := dig "status" "phase" "" . }}
{{- $size := .spec.resources.requests.storage }}
{{- $bytes := include "etcd-upkeep.toBytes" $size | float64 }}
{{- $requestedBytes := include "etcd-upkeep.toBytes" $persistence.size | float64 }}
{{- if lt $requestedBytes $bytes }}
{{- $problems = append $problems (printf "Its size is %s and cannot shrink to %s: set backup.persistence.size to %s or more." $size $persistence.size $size) }}
{{- else if and (gt $requestedBytes $bytes) (ne $phase "Bound") }}
{{- $problems = append $problems (printf "Its size is %s and cannot grow to %s before it is bound to a volume: set backup.persistence.size to %s until then." $size $persistence.size $size) }}
{{- end }}
{{- if ne (toJson .spec.accessModes) (toJson $persistence.accessModes) }}
{{- $modes := join "," .spec.accessModes }}
{{- $problems = append $problems (printf "Its access modes are %s and cannot change: set backup.persistence.accessModes to {%s}." $modes $modes) }}
{{- end }}
{{- $class := default "" .spec.storageClassName }}
{{- $requestedClass := ternary "" $persistence.storageClass (eq $persistence.storageClass "-") }}
{{- /* If Kubernetes chose the class, and not the creator of the PVC, it can stay while the values specify none. */}}
{{- $hasExplicitClass := false }}
{{- range .metadata.managedFields }}
{{- $fields := dig "fieldsV1" "f:spec" dict . }}
{{- if and (hasKey $fields "f:accessModes") (hasKey $fields "f:storageClassName") }}{{ $hasExplicitClass = true }}{{ end }}
{{- end }}
{{- if and (ne $class $requestedClass) (or $persistence.storageClass $hasExplicitClass) }}
{{- $problems = append $problems (printf "Its class is %q and cannot change: set backup.persistence.storageClass to %q." $class (default "-" $class)) }}
{{- end }}
{{- if $problems }}
{{- $alternative := "create another PVC, and set backup.persistence.existingClaim to its name." }}
{{- if eq $phase "Pending" }}
{{- $alternative = printf "recreate it, because it is not bound to a volume yet and has no data: kubectl -n %s delete pvc %s" .metadata.namespace $name }}
{{- end }}
{{- fail (printf "\n\nThe PersistentVolumeClaim %s exists, and does not match the values. Nothing was changed.\n- %s\nOr %s" $name (join "\n- " $problems) $alternative) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- /* By default, backups are kept when the release is uninstalled. */}}
  {{- $annotations := merge (deepCopy $persistence.annotations) (dict "helm.sh/resource-policy" "keep") }}
  {{- if eq (get $annotations "helm.sh/resource-policy") "keep" }}
  {{- /* Argo CD has its own options for that. They share an annotation with those in the values. */}}
  {{- $key := "argocd.argoproj.io/sync-options" }}
  {{- $options := dig $key (get .Values.commonAnnotations $key) $annotations | toString }}
  {{- range list "Prune=" "Delete=" }}
  {{- if not (contains . $options) }}{{ $options = printf "%s,%sfalse" $options . | trimPrefix "," }}{{ end }}
  {{- end }}
  {{- $_ := set $annotations $key $options }}
  {{- end }}
  {{- include "etcd-upkeep.metadata" (dict "root" . "name" $name "annotations" $annotations) | nindent 2 }}
spec:
  accessModes:
    {{- toYaml $persistence.accessModes | nindent 4 }}
  {{- if eq $persistence.storageClass "-" }}
  storageClassName: ""
  {{- else if $persistence.storageClass }}
  storageClassName: {{ $persistence.storageClass | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ include "etcd-upkeep.formatValue" $persistence.size | quote }}
{{- end }}
