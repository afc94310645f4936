{{- include "etcd-upkeep.normalizeValues" . }}
{{- $persistence := .Values.backup.persistence }}
{{- if and (eq (include "etcd-upkeep.storeVolumeKind" .) "claim") (not $persistence.existingClaim) }}
{{- include "etcd-upkeep.checkClaim" . }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- /* By default, backups are kept when the release is uninstalled. */}}
  {{- $annotations := merge (deepCopy $persistence.annotations) (dict "helm.sh/resource-policy" "keep") }}
  {{- include "etcd-upkeep.metadata" (dict "root" . "name" (include "etcd-upkeep.claimName" .) "annotations" $annotations) | nindent 2 }}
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
