# A Flux HelmRelease for an etcd outside the cluster, with backups on a PVC. See docs/gitops.md.
apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata:
  name: etcd-upkeep
  namespace: etcd-upkeep
spec:
  interval: 1h
  url: oci://localhost/etcd-upkeep/charts/etcd-upkeep
  layerSelector:
    mediaType: application/vnd.cncf.helm.chart.content.v1.tar+gzip
    operation: copy
  ref:
    tag: 0.6.3
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: etcd-upkeep
  namespace: etcd-upkeep
spec:
  interval: 1h
  chartRef:
    kind: OCIRepository
    name: etcd-upkeep
  install:
    # The PVC can stay Pending until a pod uses it, and Flux would time out after five minutes.
    # If you upgrade before the first run, also set upgrade.disableWait.
    disableWait: true
  driftDetection:
    mode: enabled
  values:
    clusterName: production
    etcd:
      endpoints:
        - https://etcd-0.example.com:2379
      members: 3
      tls:
        existingSecret: etcd-client # with ca.crt, tls.crt and tls.key
    backup:
      persistence:
        enabled: true
        size: 50Gi
    hostNetwork: false
    priorityClassName: "" # some providers allow the system classes only in kube-system
    networkPolicy:
      enabled: true
