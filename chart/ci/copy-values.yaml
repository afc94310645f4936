# Backups on a PVC, with a second copy at another provider. The Secret has the key under AZURE_STORAGE_KEY.
clusterName: production
backup:
  persistence:
    enabled: true
  copy:
    store: azblob://etcd-copies/production
    keepDaily: 30
    keepMonthly: 12
    azure:
      account: acmecopies
      existingSecret: etcd-copies
