# A parent chart for a cluster with two etcds, such as kOps. See docs/gitops.md.
apiVersion: v2
name: platform
version: 1.0.0
dependencies:
  - name: etcd-upkeep
    alias: etcd-main
    version: 0.6.3
    repository: oci://localhost/etcd-upkeep/charts
  - name: etcd-upkeep
    alias: etcd-events
    version: 0.6.3
    repository: oci://localhost/etcd-upkeep/charts
