# A private network: its own CAs, a Secret with only a password, and hostnames that are not in DNS.
clusterName: production
etcd:
  endpoints:
    - https://etcd-0.internal:2379
  tls:
    hostPath:
      cert: ""
      key: ""
    ca:
      existingConfigMap: internal-ca
      key: bundle.pem
  auth:
    username: root
    existingSecret: etcd
    secretKeys:
      password: etcd-root-password
backup:
  store: s3://etcd-backups/kubernetes
  s3:
    existingSecret: etcd-backups
    endpoint: https://s3.internal
    ca:
      existingSecret: s3-tls
drill:
  enabled: true
hostAliases:
  - ip: 10.0.0.1
    hostnames: [etcd-0.internal]
  - ip: 10.0.0.2
    hostnames: [s3.internal]
dnsConfig:
  options:
    - name: ndots
      value: "2"
extraPodSpec:
  schedulerName: volcano
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          app.kubernetes.io/name: etcd-upkeep
