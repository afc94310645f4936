# A first run on installation, with a PVC that waits for its first pod.
runOnInstall: true
clusterName: production
etcd:
  endpoints: [https://10.0.0.1:2379]
  tls:
    existingSecret: etcd-client
backup:
  persistence:
    enabled: true
hostNetwork: false
