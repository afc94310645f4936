# Chart values for kubeadm, with encrypted backups in S3. Copy this file, and replace the examples with your own values.
# docs/install.md has the steps, and chart/README.md lists all values.

# Also the prefix of this cluster's backups in the bucket. Choose it now, and do not change it later.
clusterName: production
# Keep this line: it overrides the `--set dryRun=true` of the first installation, which Helm remembers.
dryRun: false

image:
  repository: localhost/etcd-upkeep/etcd-upkeep # with a registry: registry.example.com/etcd-upkeep
  tag: 0.6.3
# If your registry requires a password, create this Secret and uncomment the last line:
#   kubectl -n kube-system create secret docker-registry registry \
#     --docker-server=HOST --docker-username=USER --docker-password=PASSWORD
# imagePullSecrets: [registry]

# Set this if etcd's data is not in /var/lib/etcd. A run checks its free space, and finds the members there.
# etcd:
#   dataDir: /mnt/etcd

# By default, a defragmentation pauses a member for as long as it takes. Writes fail after 7 seconds (docs/pauses.md).
# defrag:
#   maxPause: 7s

backup:
  # Most S3 servers other than AWS need s3://my-bucket/etcd?forcePathStyle=true
  store: s3://my-bucket/etcd
  s3:
    existingSecret: etcd-backups
    region: eu-central-1
    # endpoint: https://s3.example.com # for a server other than AWS
  ageRecipients:
    - age1... # the public key that age-keygen printed
  # Stores the PKI with each backup, for the loss of all nodes. The age key then also opens the cluster's CA keys.
  # With encryption at rest, add the directory of the API server's encryption configuration.
  # files: [/etc/kubernetes/pki]
  # Adds a backup every hour, without maintenance.
  # schedule: "@hourly"
  # Copies each backup to a second store (docs/backups.md#second-copy). Create its Secret like the first one.
  # copy:
  #   store: s3://my-other-bucket/etcd
  #   s3:
  #     existingSecret: etcd-backup-copies
  #     region: eu-west-1
  #     # endpoint: https://s3.eu-west-1.amazonaws.com # if the first store has an endpoint, set this one too

# Provides place.sh, which installs the node script for restores (docs/node-script.md).
# nodeScript:
#   enabled: true

# By default, the daily run starts between 01:00 and 05:00 UTC. To choose the time:
# schedule: "30 22 * * *"
