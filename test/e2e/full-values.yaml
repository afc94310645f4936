# Every feature that can be combined. The emergency procedures are tested with this release. full-release.ts fills in ${...}.
clusterName: shop
# The tests start the Jobs.
suspend: true
lockTtl: 15s
etcd:
  dataDir: /var/lib/etcd
backup:
  schedule: "@hourly"
  store: s3://backups/etcd?forcePathStyle=true
  s3:
    existingSecret: first-store
    endpoint: ${FIRST_STORE}
    region: us-east-1
    ca:
      existingSecret: first-store
  ageRecipients:
    - ${RECIPIENT}
  files:
    - /etc/kubernetes/pki
  heartbeat:
    existingSecret: sinks
    secretKey: backup-heartbeat
  copy:
    store: s3://backups/copies?forcePathStyle=true
    keepLast: 10
    s3:
      existingSecret: second-store
      endpoint: ${SECOND_STORE}
      ca:
        existingSecret: second-store
compaction:
  retention: 72h
defrag:
  wait: 1s
  maxPause: 30s
guard:
  enabled: true
  expendable:
    - events
nodeScript:
  enabled: true
drill:
  enabled: true
  ageIdentity:
    existingSecret: drill-key
metrics:
  pushgatewayUrl: ${PUSHGATEWAY}
  textfile:
    enabled: true
heartbeat:
  existingSecret: sinks
  secretKey: heartbeat
notify:
  existingSecret: sinks
  secretKey: webhook
