# Azure Blob Storage with Workload Identity on AKS, for an etcd that runs in the cluster.
clusterName: tenants
hostNetwork: false
etcd:
  endpoints:
    - https://etcd.tenants:2379
  tls:
    existingSecret: etcd-client
backup:
  store: azblob://etcd-backups/kubernetes
  azure:
    account: acmebackups
serviceAccount:
  annotations:
    azure.workload.identity/client-id: 11111111-2222-3333-4444-555555555555
podLabels:
  azure.workload.identity/use: "true"
drill:
  enabled: true
networkPolicy:
  enabled: true
