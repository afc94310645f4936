{{- include "etcd-upkeep.normalizeValues" . }}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" . "name" (include "etcd-upkeep.fullname" .)) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "etcd-upkeep.selectorLabels" . | nindent 6 }}
    # These pods have their own policies, and policies are additive.
    matchExpressions:
      - { key: app.kubernetes.io/component, operator: NotIn, values: [drill, browse] }
  # Without ingress rules, all inbound traffic is denied. The API server would drop an empty list, and each apply would show a difference.
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "etcd-upkeep.runEgress" . | nindent 4 }}
{{- if .Values.drill.enabled }}
---
{{ include "etcd-upkeep.componentPolicy" (dict "root" . "component" "drill" "rules" (include "etcd-upkeep.drillEgress" .)) }}
{{- end }}
{{- if .Values.browse.enabled }}
---
{{ include "etcd-upkeep.componentPolicy" (dict "root" . "component" "browse" "rules" (include "etcd-upkeep.browseEgress" .)) }}
{{- end }}
{{- end }}
