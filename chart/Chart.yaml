apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.6.0
appVersion: 0.6.0
# 1.20.0 is not supported. It is the version that `helm template` assumes if Helm 3 was built without the release build flags.
kubeVersion: ">=1.29.0-0 || 1.20.0"
home: https://github.com/no.owner/etcd-upkeep
icon: https://raw.githubusercontent.com/no.owner/etcd-upkeep/main/docs/icon.svg
sources:
  - https://github.com/no.owner/etcd-upkeep
keywords: [etcd, backup, snapshot, compaction, defragmentation, kubeadm, cronjob]
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/category: storage
  artifacthub.io/operator: "false"
  artifacthub.io/prerelease: "false"
  # `npm run docs` copies them from CHANGELOG.md.
  artifacthub.io/changes: |
    - kind: added
      description: "`status` ends with the age of the newest backup, and says whether anything needs doing."
    - kind: added
      description: If the local member is down, a run finds the others in its data directory, and backs up one of them.
    - kind: added
      description: A run warns if a bucket or a volume has lost all its backups.
    - kind: added
      description: Runs and the guard's checks send `etcd_upkeep_quota_usage_ratio`.
    - kind: changed
      description: The chart mounts etcd's data directory by default. If that disk is short, a run defragments no member, except at NOSPACE.
    - kind: changed
      description: A backup leaves room for etcd's WAL, and crosses none of kubelet's default eviction thresholds, except at NOSPACE.
    - kind: changed
      description: The chart refuses an upgrade that drops retention rules, the encryption, a store or `clusterName`.
    - kind: changed
      description: A missed run starts when the cluster comes up.
    - kind: changed
      description: The chart asks Argo CD to keep its PVC.
    - kind: changed
      description: With backups on node disks, a failed backup and a warning about space name the node and its directory.
    - kind: changed
      description: If NOSPACE begins during a run and etcd stays nearly full, the run is repeated once.
    - kind: changed
      description: A run ends NOSPACE sooner. Between members, it waits until all have applied a new entry, instead of two seconds.
    - kind: changed
      description: Compactions, `fleet`, `list` and backups without the structure check are faster.
    - kind: changed
      description: The chat is notified when a file passes 80, 90 and 97 % of its quota, and of each NOSPACE.
    - kind: changed
      description: The guard's warning says `a run would not help` only if live data or kept history fills etcd.
    - kind: changed
      description: "`etcd_upkeep_guard_quota_exhaustion_seconds` is absent if the time is unknown."
    - kind: removed
      description: The alias `nights` of `runs`, in `history -o json` and in the forecast.
    - kind: removed
      description: "`restore NAME --ticket`, which ignored the name."
    - kind: removed
      description: The adaptations of the chart, the kubectl plugin and the node script to releases before 0.5.4.
    - kind: fixed
      description: After a defragmentation, the guard let a burst of writes reach NOSPACE. It now backs up and compacts, without a pause.
    - kind: fixed
      description: "`EtcdUpkeepNearlyFull` resolved during an outage, and kept firing after the quota was raised."
    - kind: fixed
      description: The forecast missed a surge of two days, and the guard took history that kube-apiserver compacts for growth.
    - kind: fixed
      description: The amount to delete at NOSPACE left out the history that returns.
    - kind: fixed
      description: A backup to a slow disk could stall etcd's writes, and cause a leader election.
    - kind: fixed
      description: A run refused a backup that would have fitted after compression, or because of a killed run's temporary file.
    - kind: fixed
      description: Free space could be overestimated on FUSE and virtiofs.
    - kind: fixed
      description: If `restore --join` did not know the restored node, it advised a second restore.
    - kind: security
      description: The default image is below `localhost/` until the project has a registry, because anyone could have registered its name.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: localhost/etcd-upkeep/etcd-upkeep:0.6.0
      platforms:
        - linux/amd64
        - linux/arm64
    - name: etcd
      image: quay.io/coreos/etcd:v3.7.3
  artifacthub.io/links: |
    - name: Restore
      url: https://github.com/no.owner/etcd-upkeep/blob/main/docs/restore.md
    - name: Changes
      url: https://github.com/no.owner/etcd-upkeep/blob/main/CHANGELOG.md
    - name: Troubleshooting
      url: https://github.com/no.owner/etcd-upkeep/blob/main/docs/troubleshooting.md
