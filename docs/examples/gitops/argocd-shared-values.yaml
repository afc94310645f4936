# The values for all clusters of argocd-applicationset.yaml. Commit them to your repository as etcd-upkeep/values.yaml.
backup:
  store: s3://etcd-backups/kubernetes
  keepLast: 0
  keepDaily: 30
  s3:
    existingSecret: etcd-backups # create this Secret in each cluster
    region: eu-central-1
