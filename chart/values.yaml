# The defaults are for a kubeadm control plane, in kube-system. docs/configuration.md explains the environment variables
# that these values set. README.md shows a short form of each description.

# A parent chart can set these for all its subcharts.
global:
  # -- Registry for all images. With `mirror/hub`, `quay.io/coreos/etcd` becomes `mirror/hub/coreos/etcd`.
  imageRegistry: ""
  # -- Additional pull Secrets
  imagePullSecrets: []

# -- Chart name in object names
nameOverride: ""
# -- Base name of all objects
fullnameOverride: ""
# -- Confirm an upgrade that drops values. The chart refuses one that drops retention rules, the encryption, a store or `clusterName`,
# and prints the number to set here. That number is valid for one upgrade, and can stay in your values.
confirmDroppedValues: ""

image:
  # -- Image without tag or digest. It runs as root with etcd's certificates, so use only a registry that you trust.
  repository: localhost/etcd-upkeep/etcd-upkeep
  # -- Image tag, or `TAG@sha256:...`. Defaults to the chart's `appVersion`.
  tag: ""
  # -- Overrides the tag. Format: `sha256:...`.
  digest: ""
  # -- Pull policy. One of `Always`, `IfNotPresent` and `Never`. If empty, it is `Never` for an image below `localhost/`, which a node
  # would pull from whatever listens on its ports 443 and 80. For other images it is `IfNotPresent`.
  pullPolicy: ""
# -- Pull Secret names. Example: `[registry]`.
imagePullSecrets: []

# -- Labels for all objects. They also apply to Jobs and pods.
commonLabels: {}
# -- Annotations for all objects. They also apply to Jobs and pods.
commonAnnotations: {}
# -- CronJob labels
cronJobLabels: {}
# -- CronJob annotations
cronJobAnnotations: {}
# -- Job labels. Example: `kueue.x-k8s.io/queue-name`.
jobLabels: {}
# -- Job annotations
jobAnnotations: {}

# If the schedule of the run, the drill or the guard is empty, the chart picks minutes that the other schedules do not use. It never
# changes a schedule that you set, but Helm's install notes warn if two start at the same time.
# A Job starts even if an earlier one is unfinished. Jobs that cannot start pile up until their deadline.
# -- Cron schedule of the runs. If empty, once a day at a fixed time between 01:00 and 04:59.
schedule: ""
# -- Time zone of all schedules. Example: `Europe/Berlin`. Daylight saving time skips an hour and repeats one. The default
# schedule avoids the skipped hour, and yours should too.
timeZone: Etc/UTC
# -- Suspend all CronJobs. You can still start Jobs manually.
suspend: false
# -- Start a run on installation. That run also binds the PVC. The next upgrade deletes its Job.
runOnInstall: false
# -- How late a Job of any CronJob may start. If empty, the guard's limit is 7200, and the others have none. The last missed run, backup and drill then start as soon as
# they can: when the cluster comes up or `suspend` ends, and if a new schedule was due since the last Job. With a limit, Kubernetes skips them without an Event.
startingDeadlineSeconds:
# -- Deadline of a run's Job. It includes all retries. If empty, the chart adds up the timeouts.
activeDeadlineSeconds:
# -- Retries of a failed run. Exit codes 2, 5 and 6 are not retried. Evictions do not count.
backoffLimit: 3
# -- Successful Jobs to keep
successfulJobsHistoryLimit: 3
# -- Failed Jobs to keep. The alerts on failed Jobs need at least 1.
failedJobsHistoryLimit: 3
# -- TTL of finished runs, backups and drills. If empty, only the history limits delete their Jobs. See
# docs/monitoring.md for what is lost with a Job.
ttlSecondsAfterFinished:
# -- Time for a run to stop
terminationGracePeriodSeconds: 60

# -- Cluster name in the store. Required with a bucket. Defaults to the cluster ID, which two kubeadm clusters can share.
clusterName: ""
# -- Only show what a run would do. No backups are taken.
dryRun: false
# -- Log level. One of `trace`, `debug`, `info`, `warn`, `error`, `fatal` and `silent`.
logLevel: info
# -- `json` (if empty) or `text`
logFormat: ""
# -- TTL of the lock. If a run is killed, its lock expires after this time.
lockTtl: 60s
# -- Time to wait for another run. After that, the run exits with 6.
lockWait: 30m
# -- Compare the members' data first. The check runs before anything is changed.
consistencyCheck: true
# -- Disarm NOSPACE after freeing space
alarmDisarm: true
# -- Count objects by resource
objectCounts: true
# -- kube-apiserver's `--etcd-prefix`
objectPrefix: /registry/

etcd:
  # -- Client URLs of the members. One that responds is enough. Without a data directory (see `dataDir`), list them all.
  endpoints:
    - https://127.0.0.1:2379
  # -- Also use advertised URLs
  discoverMembers: true
  # -- How long to keep trying to connect to the members
  dialTimeout: 5s
  # -- Timeout of short requests
  commandTimeout: 10s
  # -- Overrides the reported quota. Example: `8Gi`. If empty, a run uses the quota that each member reports. Change it
  # together with etcd's quota.
  quotaBytes: ""
  # -- Make `quotaBytes` a fallback. It then applies only to members that do not report their quota.
  preferReportedQuota: false
  # -- Maximum member count. The chart uses it to calculate `activeDeadlineSeconds`.
  members: 5
  # -- etcd's data directory on the node. If empty, that of the distribution. A run checks its free space, and finds the other
  # members there if its own is down. The chart recognizes kubeadm, Kubespray, k3s, RKE2, k0s and minikube by `tls.hostPath`, and
  # mounts no default otherwise. A run ignores a default without this cluster's data. If a path that you set has none, it does not defragment.
  dataDir: ""
  # -- Mount that directory. The mount is read-only, but the directory contains every Secret of the cluster.
  mountDataDir: true
  tls:
    # -- Use TLS certificates
    enabled: true
    # Files on the node. The chart mounts only these files, because their directory also contains the CA's private key.
    hostPath:
      # -- CA file on the node
      cacert: /etc/kubernetes/pki/etcd/ca.crt
      # -- Client certificate. To connect without one, set `cert` and `key` to `""`.
      cert: /etc/kubernetes/pki/etcd/healthcheck-client.crt
      # -- Client key
      key: /etc/kubernetes/pki/etcd/healthcheck-client.key
    # -- Secret with the TLS files. It replaces the files on the node.
    existingSecret: ""
    # -- Keys in that Secret. To connect without a client certificate, set `cert` and `key` to `""`.
    secretKeys:
      cacert: ca.crt
      cert: tls.crt
      key: tls.key
    ca:
      # -- Separate Secret with the CA. If you have only a CA, also set `cert` and `key` in `hostPath` to `""`.
      existingSecret: ""
      # -- ConfigMap with the CA
      existingConfigMap: ""
      # -- Key of the CA
      key: ca.crt
  auth:
    # -- Secret with etcd credentials. The user needs the root role.
    existingSecret: ""
    # -- Username, if not in the Secret
    username: ""
    # -- Keys in that Secret
    secretKeys:
      username: username
      password: password

backup:
  # -- Take backups. `false` also requires `skipConfirmed: true`, unless compaction and defragmentation are disabled.
  enabled: true
  # -- Allow maintenance without a backup. Maintenance means compaction and defragmentation.
  skipConfirmed: false
  # -- Cron schedule of extra backups. Example: `@hourly`. These Jobs do not compact or defragment. With the default retention,
  # the store needs space for 24 more backups. If empty, only runs take backups.
  schedule: ""
  heartbeat:
    # -- Secret with a heartbeat URL for extra backups. The URL must differ from the one in `heartbeat`.
    existingSecret: ""
    # -- Key of the URL
    secretKey: url
  # -- URL of the store. One of `file:///directory`, `s3://bucket/prefix`, `gs://bucket/prefix` and `azblob://container/prefix`.
  # A directory is a path inside the pod. To choose the directory on the node, set `hostPath` instead. See docs/stores.md.
  store: file:///backups
  # -- Node directory for `file://`. Each node has only the backups of its own runs. To use another volume, such as NFS, set
  # this to `""` and mount the volume at `/backups` with `extraVolumes` and `extraVolumeMounts`. The pod needs write access to
  # it.
  hostPath: /var/backups/etcd-upkeep
  persistence:
    # -- Use a PVC instead of `hostPath`. Runs can then start only in the volume's zone. Helm and Argo CD do not delete the PVC,
    # and a new release with the same name reuses it.
    enabled: false
    # -- Existing PVC to use. If empty, the chart creates one.
    existingClaim: ""
    # -- Storage class. If empty, the cluster's default class is used. `-` means no class. Requires `enabled`.
    storageClass: ""
    # -- PVC access modes. With `ReadWriteMany`, also for an `existingClaim`, the guard's checks can stay.
    accessModes:
      - ReadWriteOnce
    # -- PVC size. A PVC cannot shrink.
    size: 20Gi
    # -- PVC annotations
    annotations: {}
  s3:
    # -- Secret with the access key. If empty, the identity of the pod or the node is used.
    existingSecret: ""
    # -- Keys in that Secret
    secretKeys:
      accessKeyId: AWS_ACCESS_KEY_ID
      secretAccessKey: AWS_SECRET_ACCESS_KEY
    # -- AWS region. Sets `AWS_REGION`.
    region: ""
    # -- URL of a server other than AWS. Sets `AWS_ENDPOINT_URL_S3`.
    endpoint: ""
    ca:
      # -- Secret with the server's CA
      existingSecret: ""
      # -- ConfigMap with that CA
      existingConfigMap: ""
      # -- Key of the CA
      key: ca.crt
  gcs:
    # -- Secret with a credentials file. If empty, the identity of the pod or the node is used.
    existingSecret: ""
    # -- Key of the file
    secretKey: credentials.json
  azure:
    # -- Storage account. Not needed with a connection string.
    account: ""
    # -- Custom service URL. Sets `AZURE_STORAGE_SERVICE_ENDPOINT`. Defaults to `https://ACCOUNT.blob.core.windows.net`.
    endpoint: ""
    # -- Client ID. Sets `AZURE_CLIENT_ID`, for a client secret or to select one of the node's managed identities.
    clientId: ""
    # -- Tenant ID. Sets `AZURE_TENANT_ID`.
    tenantId: ""
    # -- Secret with a credential. If empty, the identity of the pod (Workload Identity) or the node is used.
    existingSecret: ""
    # -- Type of the credential. One of `AZURE_STORAGE_KEY`, `AZURE_STORAGE_SAS_TOKEN`, `AZURE_STORAGE_CONNECTION_STRING` and
    # `AZURE_CLIENT_SECRET`.
    variable: AZURE_STORAGE_KEY
    # -- Key of the credential. Defaults to the value of `variable`.
    secretKey: ""
  # -- `zstd` or `none`
  compression: zstd
  # -- Check the database structure. The check also measures what uses the space, so `false` turns off `lossApplications`
  # and `guard.expendable` too, and a defragmentation can then grow a file beyond its quota.
  checkStructure: true
  # -- Suspect a loss of data if more than this fraction of the lasting keys or applications is gone. The previous backup is then held. 0 turns the check off.
  # Lasting keys exclude short-lived objects such as Events and Pods. See docs/data-loss.md.
  lossThreshold: 0.5
  # -- Also suspect a loss of data if many applications are gone, although most lasting keys remain. Turn it off if you delete applications routinely.
  lossApplications: true
  # -- kubelet's eviction threshold, as the free fraction of its disk. Near it, each backup on that disk replaces an older one. 0 reserves nothing for kubelet.
  evictionThreshold: 0.15
  # -- age public keys for encryption. Either all are post-quantum (`age1pq1...`), or all are classic (`age1...`).
  ageRecipients: []
  # -- Node paths to store with each backup. Requires `ageRecipients`. On kubeadm, list `/etc/kubernetes/pki` and the directory of
  # the encryption configuration. The pod then runs as root, and cannot read backups that user 65532 has written to a PVC. If a run
  # fails for that reason, its error names the fix.
  files: []
  # A backup is kept if any rule selects it (docs/backups.md). 0 disables a rule. Helm's install notes show the result.
  #   nothing set       7 last, 7 daily, 4 weekly
  #   keepHourly: 24    7 last, 24 hourly, 7 daily, 4 weekly
  #   keepMonthly: 12   7 last, 7 daily, 4 weekly, 12 monthly
  #   keepLast: 14      14 last
  #   keepDaily: 30     7 last, 30 daily
  #   keepLast: 0       every backup, because no rule is left
  # With `backup.schedule`, the latest backups span only hours. If you set `keepLast` or `keepWeekly`, also set `keepDaily`.
  # -- Latest backups to keep. If empty, 7, or 0 if `keepHourly` is set together with `keepDaily` or `keepWeekly`.
  keepLast: ""
  # -- Hourly backups to keep. If empty, 0, or 24 with `backup.schedule`, in addition to the other rules.
  keepHourly: ""
  # -- Daily backups to keep. If empty, 7, or 0 if `keepLast` or `keepWeekly` is set.
  keepDaily: ""
  # -- Weekly backups to keep. If empty, 4, or 0 if `keepLast` or `keepDaily` is set.
  keepWeekly: ""
  # -- Monthly backups to keep. If empty, 0.
  keepMonthly: ""
  # -- Backup timeout. It includes the verification, and the measurement before a defragmentation. The snapshots for the comparison of
  # members, which come before the backup, can take as long again.
  timeout: 30m
  # The second copy. At its end, each run copies its verified backup to this store.
  copy:
    # -- URL of a second store. The format is that of `backup.store`. Mount a directory with `extraVolumeMounts`.
    store: ""
    # -- Latest copies to keep. If all five rules are empty, the first store's rules apply. If you set one, none of the first
    # store's rules apply.
    keepLast: ""
    # -- Hourly copies to keep
    keepHourly: ""
    # -- Daily copies to keep
    keepDaily: ""
    # -- Weekly copies to keep
    keepWeekly: ""
    # -- Monthly copies to keep
    keepMonthly: ""
    # -- Timeout of a run's copies. Defaults to `backup.timeout`.
    timeout: ""
    # -- S3 settings. Empty keys inherit from `backup.s3`. If the first store is not on AWS but this one is, set `endpoint` to
    # the AWS endpoint.
    # @default -- like `backup.s3`
    s3:
      existingSecret: ""
      secretKeys:
        accessKeyId: AWS_ACCESS_KEY_ID
        secretAccessKey: AWS_SECRET_ACCESS_KEY
      region: ""
      endpoint: ""
      ca:
        existingSecret: ""
        existingConfigMap: ""
        key: ca.crt
    # -- Google Cloud settings. Empty keys inherit from `backup.gcs`.
    # @default -- like `backup.gcs`
    gcs:
      existingSecret: ""
      secretKey: credentials.json
    # -- Azure settings. If all keys are empty, the account and credentials of `backup.azure` are used. Otherwise, set every key
    # that you need.
    # @default -- like `backup.azure`
    azure:
      account: ""
      endpoint: ""
      clientId: ""
      tenantId: ""
      existingSecret: ""
      variable: AZURE_STORAGE_KEY
      secretKey: ""

compaction:
  # -- Remove old revisions
  enabled: true
  # -- Revisions or duration to keep. Example: `72h`. With `72h` and daily runs, runs compact nothing for the first three days,
  # and then keep three to four days. A run keeps at least as much as kube-apiserver does, unless NOSPACE is active (see
  # `shortenWhenFull`).
  retention: 10000
  # -- Keep less if etcd is nearly full. Requires backups. See docs/configuration.md.
  shortenWhenFull: true
  # -- Timeout per member
  timeout: 10m

defrag:
  # -- Defragment members in turn. This returns unused space to the disk.
  enabled: true
  # -- Fragmentation threshold. A number from 0 to 1. The file must also reach `minDbSize`.
  minFragmentation: 0.45
  # -- Minimum file size for that rule
  minDbSize: 100Mi
  # -- Quota usage from which a file is nearly full. A number from 0 to 1, where 0 means always. A run then defragments it regardless
  # of `maxPause`, and can keep less history than `compaction.retention`. See docs/configuration.md.
  quotaUsage: 0.8
  # -- Minimum reclaimable space for that rule
  minReclaim: 32Mi
  # -- Transfer leadership before the leader is defragmented. With `auto`, only if a renewed lease is at risk.
  moveLeader: auto
  # -- Include single-member clusters. Such a cluster is unavailable during defragmentation.
  singleMember: true
  # -- Skip the defragmentation if a member would not respond for longer than this (for example `7s`), unless its file has reached
  # `quotaUsage`. If empty, there is no limit.
  maxPause: ""
  # -- Pause between members. The cluster must be healthy for this long.
  wait: 10s
  # -- Timeout per member. A slower member ends the run, which waits up to three times as long for its response.
  timeout: 10m
  # -- Allow versions that can lose data. Those are etcd before 3.4.4, and 3.5.0 to 3.5.5.
  allowKnownBadVersions: false

guard:
  # -- Start a run if etcd is nearly full. A second CronJob checks the quota usage. Within 24 hours of a defragmentation, it usually
  # only compacts or warns. Requires `compaction` or `defrag`. Without `defrag`, it starts a run only at or just before NOSPACE.
  enabled: true
  # -- Cron schedule of the checks. If empty, every ten minutes. If etcd is nearly full or is filling up, a check stays until the next one is due, unless it mounts a ReadWriteOnce PVC.
  # As a rough estimate, Kubernetes writes 120 kB to etcd for each
  # check, depending on its version and your values. Compaction removes nearly all of it. Each check mounts the PVC, if there is
  # one. If that is slow or costs money, check less often.
  schedule: ""
  # -- Quota usage that starts a run. A number from 0 to 1, where 0 means any. Defaults to `defrag.quotaUsage`. With 0.5, the
  # guard can compact and defragment when the file fills 50 % of the quota. It still respects `compaction.retention` and
  # `defrag.maxPause`, until the file reaches `defrag.quotaUsage` or NOSPACE is near. Runs and `status` warn from this usage too.
  quotaUsage: ""
  # -- Usual pause between the guard's runs. The guard can start a run sooner, for example if etcd is almost full. For the
  # exceptions, see "The guard" in docs/operations.md.
  minPause: 30m
  # -- Resources that the guard may delete. If etcd is full, the guard deletes their oldest objects. Example: `[events]`.
  # Requires `backup.checkStructure` and `compaction.shortenWhenFull`.
  expendable: []
  # -- Successful checks to keep. Each one takes up space in etcd.
  successfulJobsHistoryLimit: 1
  # -- Failed checks to keep
  failedJobsHistoryLimit: 1
  # -- TTL of finished checks. An alert on a failed check resolves when its Job is deleted.
  ttlSecondsAfterFinished: 1800
  # -- Resource requests of a check. If empty, a check has the requests of a run, but no system priority, so that it preempts
  # no pod. If set, a check has `priorityClassName`, and the default CPU and memory requests are 0. See docs/operations.md.
  requests: {}
  staticPod:
    # -- Provide the guard as a static pod. The chart creates a ConfigMap with the manifest. It also ends NOSPACE that begins while
    # no check is running. See docs/operations.md.
    enabled: false
    # -- Interval of its checks
    every: 30s

nodeScript:
  # -- Provide the node script. The chart creates a ConfigMap whose `place.sh` installs the `etcd-upkeep` command on a node.
  # `guard.staticPod.enabled` includes this. See docs/node-script.md.
  enabled: false

drill:
  # -- Run restore drills. A drill restores the latest backup into a temporary etcd, and compares the result with the backup.
  # See docs/drill.md.
  enabled: false
  # -- Cron schedule of the drills. If empty, once a week between 05:00 and 08:59.
  schedule: ""
  # -- etcd image. It needs `etcd`, `etcdctl` and `etcdutl` in your etcd's version or newer. `registry.k8s.io/etcd` has no
  # `etcdutl`.
  image: quay.io/coreos/etcd:v3.7.5
  # -- Disk space limit. Set it to three times the database size. A drill that needs more is evicted.
  sizeLimit: 20Gi
  # -- Deadline per attempt
  activeDeadlineSeconds: 3600
  # -- ID of the cluster to restore. Needed if two clusters share a name. `list` shows the IDs. Use `--set-string`.
  clusterId: ""
  ageIdentity:
    # -- Secret with an age identity. It decrypts the backups. Use a separate key pair for drills.
    existingSecret: ""
    # -- Key of the file
    secretKey: identity.txt
  # -- Container resources. They apply to each container except `kube-apiserver`.
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 4Gi
  kubernetes:
    # -- Also test with a kube-apiserver. The drill reads every object through it.
    enabled: false
    # -- kube-apiserver image. Defaults to the official image in this cluster's version. Set it if etcd belongs to another
    # cluster.
    image: ""
    encryptionConfig:
      # -- Secret with the EncryptionConfiguration. KMS providers are skipped.
      existingSecret: ""
      # -- Key of the file
      secretKey: encryption-provider-config.yaml
    # -- Service CIDR. The cluster's `--service-cluster-ip-range`. On k3s and RKE2, it is `10.43.0.0/16`.
    serviceClusterIPRange: 10.96.0.0/12
    # -- Startup timeout
    startupTimeout: 2m
    # -- Additional flags. Example: `[--runtime-config=api/all=true]`.
    extraArgs: []
    # -- kube-apiserver resources. A larger database needs more memory.
    resources:
      requests:
        cpu: 100m
        memory: 512Mi
      limits:
        memory: 4Gi

browse:
  # -- Let kubectl read a backup. The pod has access to every Secret in the backup, and uses the `drill` values. See
  # docs/recover-one-object.md.
  enabled: false
  # -- Session length. The maximum is 24h.
  ttl: 1h

# Also set `clusterName`. Otherwise a run that cannot reach etcd cannot send its metrics.
metrics:
  # -- Pushgateway URL. Example: `http://pushgateway.monitoring.svc:9091`.
  pushgatewayUrl: ""
  textfile:
    # -- Write metrics for node_exporter. The file is on the node of the run. With `hostPath`, the pod runs as root, and cannot read
    # backups that user 65532 has written to a PVC. If a run fails for that reason, its error names the fix.
    enabled: false
    # -- Textfile directory. node_exporter's `--collector.textfile.directory`. If empty, mount your own volume at `/textfile`.
    hostPath: /var/lib/node_exporter/textfile_collector
heartbeat:
  # -- Secret with a heartbeat URL
  existingSecret: ""
  # -- Key of the URL
  secretKey: url
notify:
  # -- Secret with a chat webhook URL. Runs, backups, the guard and drills post to it. See docs/monitoring.md.
  existingSecret: ""
  # -- Key of the URL
  secretKey: url
  # -- `problem` or `always`. Sets `NOTIFY_ON`. `always` also reports successes.
  when: problem

prometheusRule:
  # -- Create a PrometheusRule. It requires the Prometheus Operator. See docs/monitoring.md. Even if this is `false`,
  # `runs.noSuccessHours` and `backup.noSuccessMinutes` decide when `status`, `check` and `fleet` report a backup as overdue.
  enabled: false
  # -- Labels for the rule selector. Prometheus ignores a PrometheusRule that does not match. Example:
  # `release: kube-prometheus-stack`.
  labels: {}
  # -- Its annotations
  annotations: {}
  # -- Its namespace. The namespace must exist. Defaults to the release's namespace.
  namespace: ""
  # -- Labels for all alerts
  additionalRuleLabels: {}
  # -- Runbook that alerts link to
  runbookUrl: https://github.com/no.owner/etcd-upkeep/blob/main/docs/monitoring.md
  runs:
    # -- Alerts on run metrics. If you do not configure `metrics`, set this to `false`.
    enabled: true
    # -- Cover all clusters. By default, the alerts cover only `clusterName`, if it is set.
    allClusters: false
    # -- Hours without a successful run before the alerts fire. If you leave this at 26 and runs are more than a day apart, the chart
    # uses the longest gap plus two hours, for example 170 for weekly runs. Any other number is used as it is.
    # After this time, `status`, `check` and `fleet` report the backup as overdue, even without a PrometheusRule.
    noSuccessHours: 26
    # -- Minimum backup size ratio. A fraction from 0 to 1. With 0.5, the alert fires if a backup is less than half as large as the
    # database was at the previous run, or if etcd has fewer than half as many objects as a day earlier.
    shrunkTo: 0.5
    # -- Warning period for certificate expiry. The alert fires this many days before the client certificate expires.
    certificateDays: 14
    # -- Thresholds for a slow run. The alert fires if a run takes `factor` times as long as usual, and at least `seconds`
    # longer.
    slow:
      factor: 3
      seconds: 300
  etcd:
    # -- Alerts on etcd's metrics
    enabled: true
    # -- Regex for the `job` label. It selects the Prometheus jobs that scrape etcd.
    job: .*etcd.*
    # -- Quota usage by severity. Each is a fraction from 0 to 1.
    quota:
      info: 0.65
      warning: 0.75
      critical: 0.85
    # -- Fragmentation thresholds. The alert fires if more than `ratio` (0 to 1) of the file is unused, and the file is larger
    # than `minBytes`. If you leave these defaults, and `defrag.minFragmentation` or `defrag.minDbSize` is higher, the alert uses
    # the higher value.
    fragmentation:
      ratio: 0.6
      minBytes: 524288000
    # -- Compaction thresholds. The alert fires after `hours` without a compaction, if there are more than `minRevisions` old
    # revisions, and more than `compaction.retention`. With rare runs or a long retention, the chart makes the alert wait longer,
    # unless you change `hours` or the alert's `for`. docs/monitoring.md has examples.
    compaction:
      hours: 26
      minRevisions: 100000
    # -- Longest defragmentation. The alert fires if one takes longer.
    defragMinutes: 10
  jobs:
    # -- Alerts on Jobs. They require kube-state-metrics.
    enabled: true
  guard:
    # -- Time without a check. If empty, 50, or a value derived from your `guard.schedule`. See docs/examples/alert-values.yaml.
    noCheckMinutes: ""
  backup:
    # -- Time without an extra backup. If empty, it is derived from the longest gap in `backup.schedule`: 135 for hourly
    # backups. After this time, but at least an hour, `status`, `check` and `fleet` report the backup as overdue, even without a PrometheusRule.
    noSuccessMinutes: ""
  # -- Settings per alert. Each alert has `enabled`, `severity`, `for`, `labels` and `annotations`. See docs/monitoring.md.
  # @default -- see `values.yaml`
  alerts:
    EtcdUpkeepNoSuccess:
      enabled: true
      severity: critical
      for: 15m
      labels: {}
      annotations: {}
    # `runs.noSuccessHours` replaces its `for`.
    EtcdUpkeepNotSeen:
      enabled: true
      severity: critical
      labels: {}
      annotations: {}
    EtcdUpkeepRunFailed:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepRunPartial:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepDataLoss:
      enabled: true
      severity: critical
      for: ""
      labels: {}
      annotations: {}
    EtcdUpkeepNearlyFull:
      enabled: true
      severity: critical
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepBackupShrank:
      enabled: true
      severity: warning
      for: ""
      labels: {}
      annotations: {}
    EtcdUpkeepRunSlow:
      enabled: true
      severity: info
      for: ""
      labels: {}
      annotations: {}
    EtcdUpkeepCopyFailed:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepStoreLimited:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepCertificateExpiring:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepBackupNoSuccess:
      enabled: true
      severity: critical
      for: 15m
      labels: {}
      annotations: {}
    # `backup.noSuccessMinutes` replaces its `for`.
    EtcdUpkeepBackupNotSeen:
      enabled: true
      severity: critical
      labels: {}
      annotations: {}
    EtcdUpkeepBackupFailed:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepBackupCopyFailed:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepGuardCannotCheck:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    # `guard.noCheckMinutes` replaces its `for`.
    EtcdUpkeepGuardNotSeen:
      enabled: true
      severity: warning
      labels: {}
      annotations: {}
    EtcdQuotaUsage:
      enabled: true
      severities:
        info: info
        warning: warning
        critical: critical
      for: 10m
      labels: {}
      annotations: {}
    EtcdFragmentation:
      enabled: true
      severity: warning
      for: 1h
      labels: {}
      annotations: {}
    EtcdAlarm:
      enabled: true
      severity: critical
      for: ""
      labels: {}
      annotations: {}
    EtcdNotCompacted:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    # `etcd.defragMinutes` replaces its `for`.
    EtcdDefragmentationLong:
      enabled: true
      severity: warning
      labels: {}
      annotations: {}
    EtcdUpkeepJobNoSuccess:
      enabled: true
      severity: critical
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepJobFailed:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepBackupJobNoSuccess:
      enabled: true
      severity: critical
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepBackupJobFailed:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    EtcdUpkeepGuardJobNoSuccess:
      enabled: true
      severity: warning
      for: ""
      labels: {}
      annotations: {}
    EtcdUpkeepDrillFailed:
      enabled: true
      severity: warning
      for: 15m
      labels: {}
      annotations: {}
    # `runs.noSuccessHours` replaces its `for`.
    EtcdUpkeepDryRun:
      enabled: true
      severity: warning
      labels: {}
      annotations: {}
  # -- Additional Prometheus rules
  extraRules: []

dashboard:
  # -- Create a Grafana dashboard. It is a ConfigMap for the sidecar of Grafana's chart.
  enabled: false
  # -- Labels for the sidecar
  labels:
    grafana_dashboard: "1"
  # -- ConfigMap annotations. Example: `grafana_folder: etcd`.
  annotations: {}
  # -- ConfigMap namespace. It must exist, and the sidecar must watch it. Defaults to the release's namespace.
  namespace: ""

# -- Additional environment variables. Format: `[{name: ..., value: ...}]`. They override the chart's variables.
extraEnv: []
# -- Additional volumes
extraVolumes: []
# -- Additional volume mounts
extraVolumeMounts: []

# -- Use the host network. kubeadm's etcd requires it, because the default endpoint is 127.0.0.1.
hostNetwork: true
# -- Pod DNS policy. If empty, pods on the host network use the cluster's DNS only if a URL has a `.svc` host. See
# docs/install.md.
dnsPolicy: ""
# -- Pod DNS settings
dnsConfig: {}
# -- `/etc/hosts` entries. Format: `[{ip: ..., hostnames: [...]}]`.
hostAliases: []
# -- Additional pod spec fields. Example: `runtimeClassName`.
extraPodSpec: {}
# -- Node selector that replaces the default of control-plane nodes. Select only nodes that have etcd's certificates. If it has
# only `kubernetes.io/arch` or `kubernetes.io/os`, pods with `hostNetwork` that use the node's etcd, certificates or `backup.files` still prefer
# the control plane, but can run elsewhere.
nodeSelector: {}
# -- Pod tolerations. With `hostNetwork`, the chart adds a toleration for the control-plane taint, unless one of yours
# covers it. Use `{key: TAINT, operator: Exists}` for each taint. Always set `key`: a toleration without one matches every taint.
# A run can then be scheduled on a node that is down, and takes no backup.
tolerations: []
# -- Pod affinity rules. With `hostNetwork`, pods run on control-plane nodes, unless you select nodes here or in `nodeSelector`.
# If `nodeAffinity` has only preferences, the control plane is no longer required. Pods that use the node's etcd, certificates or `backup.files`
# then prefer it, with four times the sum of your weights, and at most 100. A weight cannot guarantee a node: a worker can still win, and a run
# cannot start there without the certificates. To require the control plane, add the required term that Helm's notes print.
# With a PVC, pods prefer a node that already runs one of them, unless you set `podAffinity`. An empty value means no rule.
affinity: {}
# -- Pod priority class. With the default, a run can preempt other pods on a full node. If empty, no class is set. Drill and
# browse pods never have one. The guard's checks have a system class only with `guard.requests`.
priorityClassName: system-cluster-critical
# -- Pod security context. Pods run as root if they use files on the node, and otherwise as user 65532. OpenShift assigns its
# own user.
podSecurityContext:
  # Without this, kubelet makes every backup group-writable each time a pod starts.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# -- Container security context
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities:
    drop:
      - ALL
# -- Resources of a run. For a database of more than 8 GiB, raise the memory limit to 512Mi. A CPU limit only slows the run down.
resources:
  requests:
    cpu: 100m
    memory: 192Mi
  limits:
    memory: 384Mi
# -- Pod annotations
podAnnotations: {}
# -- Pod labels
podLabels: {}

serviceAccount:
  # -- Create a service account. It has no permissions, and its token is not mounted.
  create: true
  # -- Its name. Defaults to the name of the CronJob, or to `default` if `create` is false.
  name: ""
  # -- Its annotations. Use them for a cloud provider's workload identity.
  annotations: {}

# The chart opens the ports of the URLs in the other values and in `extraEnv`. Use `ports` for additional ports, such as those
# of URLs in Secrets. Use `to` to restrict the destination, for example `[{ipBlock: {cidr: ...}}]`. An empty `to` allows any.
networkPolicy:
  # -- Restrict the pods' traffic. Not supported with `hostNetwork`.
  enabled: false
  # -- Egress to etcd. Add the ports of discovered members.
  etcd:
    ports:
      - 2379
    to: []
  # -- Egress to the store. The default port is that of its endpoint, or 443.
  store:
    ports: []
    to: []
  # -- Egress to the second store. The default port is that of its endpoint, or 443.
  copy:
    ports: []
    to: []
  # -- Egress for cloud credentials. Defaults to port 443, or to the addresses and ports of the cloud's metadata server. EC2
  # needs port 80.
  credentials:
    ports: []
    to: []
  # -- Egress to proxies. The default ports are those of their URLs, or 3128.
  proxy:
    ports: []
    to: []
  # -- Egress to the Pushgateway
  pushgateway:
    ports:
      - 9091
    to: []
  # -- Egress to heartbeat monitors
  heartbeat:
    ports:
      - 443
    to: []
  # -- Egress to the chat webhook
  notify:
    ports:
      - 443
    to: []
  # -- Egress to DNS. On OpenShift, port 53 also allows 5353.
  dns:
    ports:
      - 53
    to: []
  # -- Additional egress rules. Format: `[{ports: [{port: 8443}], to: [...]}]`.
  extraEgress: []

# -- Additional objects. Each is a map or a string, and can contain templates. Use a string if a template generates more than
# one value. chart/ci/shared-values.yaml in the repository has an example of each.
extraObjects: []
