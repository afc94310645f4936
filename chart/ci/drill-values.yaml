# A drill of encrypted backups on a PVC, for an etcd with password authentication. Non-root, with a network policy.
clusterName: production
etcd:
  endpoints:
    - https://etcd.example.com:2379
  tls:
    existingSecret: etcd-client
  auth:
    existingSecret: etcd-root
backup:
  ageRecipients:
    - age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
  persistence:
    enabled: true
drill:
  enabled: true
  ageIdentity:
    existingSecret: backup-key
hostNetwork: false
priorityClassName: ""
networkPolicy:
  enabled: true
