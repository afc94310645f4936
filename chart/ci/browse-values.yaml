# A drill with an API server, and browse, for a cluster that encrypts its Secrets. Non-root, backups in a bucket, with a
# Pushgateway and a network policy.
clusterName: production
etcd:
  endpoints:
    - https://etcd.example.com:2379
  tls:
    existingSecret: etcd-client
  auth:
    existingSecret: etcd-root
backup:
  store: s3://etcd-backups/kubernetes
  s3:
    existingSecret: etcd-backups
    endpoint: https://s3.example.com:9000
  ageRecipients:
    - age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
drill:
  enabled: true
  ageIdentity:
    existingSecret: backup-key
  kubernetes:
    enabled: true
    image: registry.k8s.io/kube-apiserver:v1.37.4
    encryptionConfig:
      existingSecret: encryption-config
    serviceClusterIPRange: 10.96.0.0/16,fd00:10:96::/108
    extraArgs:
      - --runtime-config=api/all=true
browse:
  enabled: true
  ttl: 30m
metrics:
  pushgatewayUrl: http://pushgateway.monitoring:9091
hostNetwork: false
priorityClassName: ""
networkPolicy:
  enabled: true
