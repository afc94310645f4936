# Settings that a platform applies to all its charts: a mirror with its pull secrets, labels, annotations, a queue for Jobs, and
# extra objects.
global:
  imageRegistry: registry.example.com:5000/mirror
  imagePullSecrets:
    - mirror
  storageClass: of another chart
commonLabels:
  team: storage
commonAnnotations:
  example.com/owner: storage
cronJobLabels:
  tier: batch
cronJobAnnotations:
  argocd.argoproj.io/sync-wave: "2"
jobLabels:
  kueue.x-k8s.io/queue-name: batch
jobAnnotations:
  example.com/why: upkeep
podLabels:
  team: etcd
podAnnotations:
  example.com/scrape: "false"
drill:
  enabled: true
prometheusRule:
  enabled: true
dashboard:
  enabled: true
extraObjects:
  - apiVersion: v1
    kind: ConfigMap
    metadata:
      name: '{{ include "etcd-upkeep.fullname" . }}-extra'
    data:
      store: "{{ .Values.backup.store }}"
  - |
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata:
      name: {{ include "etcd-upkeep.fullname" . }}-extra
      labels:
        {{- include "etcd-upkeep.labels" . | nindent 4 }}
    rules:
      - apiGroups: [batch]
        resources: [jobs]
        resourceNames: [{{ include "etcd-upkeep.fullname" . | quote }}]
        verbs: [get]
