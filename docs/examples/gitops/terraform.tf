# A Terraform release for a kubeadm cluster, with backups in S3. See docs/gitops.md.
resource "helm_release" "etcd_upkeep" {
  name       = "etcd-upkeep"
  namespace  = "kube-system"
  repository = "oci://localhost/etcd-upkeep/charts"
  chart      = "etcd-upkeep"
  version    = "0.6.3"

  # If the chart creates a PVC, add wait = false. Otherwise Terraform can time out after 300 seconds.

  values = [<<-YAML
    backup:
      store: s3://etcd-backups/kubernetes
      s3:
        existingSecret: etcd-backups
        region: eu-central-1
  YAML
  ]

  # Before version 3 of the Helm provider, use one set block for each value.
  set = [
    # Without the type, Helm could convert a name that consists of digits to a number.
    { name = "clusterName", value = "0042", type = "string" },
    { name = "backup.keepLast", value = "14" },
  ]
}
