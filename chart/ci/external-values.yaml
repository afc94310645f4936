# An etcd outside the cluster: certificates from a Secret, backups on a PVC, non-root, no host network.
clusterName: production
etcd:
  endpoints:
    - https://etcd-0.example.com:2379
    - https://etcd-1.example.com:2379
    - https://etcd-2.example.com:2379
  members: 3
  tls:
    existingSecret: etcd-client
backup:
  keepLast: 14
  keepWeekly: 8
  persistence:
    enabled: true
    size: 50Gi
hostNetwork: false
priorityClassName: ""
networkPolicy:
  enabled: true
  etcd:
    to:
      - ipBlock:
          cidr: 192.0.2.0/24
