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
    {{- include "etcd-upkeep.egressRules" (dict "root" . "component" "run") | nindent 4 }}
{{- range $component := list "drill" "browse" }}
{{- if (index $.Values $component).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "etcd-upkeep.metadata" (dict "root" $ "component" $component "name" (get $.Derived.names $component)) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "etcd-upkeep.selectorLabels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
  policyTypes: [Ingress, Egress]
  {{- with include "etcd-upkeep.egressRules" (dict "root" $ "component" $component) }}
  egress:
    {{- . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
