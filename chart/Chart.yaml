apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.9
appVersion: 0.5.9
# 1.20.0 is not supported. It is the version that `helm template` assumes if Helm 3 was built without the release build flags.
kubeVersion: ">=1.29.0-0 || 1.20.0"
home: https://github.com/etcd-upkeep/etcd-upkeep
icon: https://raw.githubusercontent.com/etcd-upkeep/etcd-upkeep/main/docs/icon.svg
sources:
  - https://github.com/etcd-upkeep/etcd-upkeep
keywords: [etcd, backup, snapshot, compaction, defragmentation, kubeadm, cronjob]
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/category: storage
  artifacthub.io/operator: "false"
  artifacthub.io/prerelease: "false"
  # `npm run docs` copies them from CHANGELOG.md.
  artifacthub.io/changes: |
    - kind: changed
      description: If `COMPACTION_RETENTION` is a duration, runs and backups record the time in the key `etcd-upkeep/timeline`. The window no longer depends on the store, and works with backups off.
    - kind: fixed
      description: With a duration such as `30d` or `7d`, runs compacted rarely or never.
    - kind: fixed
      description: The alerts on missing runs and `EtcdNotCompacted` fired with a weekly schedule or a large window, and `EtcdFragmentation` with raised `defrag` thresholds.
    - kind: fixed
      description: "`EtcdUpkeepBackupShrank` fired after a defragmentation if runs were more frequent than daily."
    - kind: fixed
      description: With backups off, the guard started no run to free history.
    - kind: fixed
      description: Advice, alert descriptions and the install notes ignored steps that are off. The notes also ignored a store in `extraEnv`.
    - kind: fixed
      description: With wildcard DNS, the error of an S3 server did not name `forcePathStyle=true`.
    - kind: fixed
      description: A restore did not wait for the API server if a member had started without a quorum, and a repeated `restore` did not probe it.
    - kind: fixed
      description: With long node names, the summary of a stopped defragmentation lost its cause.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.9
      platforms:
        - linux/amd64
        - linux/arm64
    - name: etcd
      image: quay.io/coreos/etcd:v3.7.3
  artifacthub.io/links: |
    - name: Restore
      url: https://github.com/etcd-upkeep/etcd-upkeep/blob/main/docs/restore.md
    - name: Changes
      url: https://github.com/etcd-upkeep/etcd-upkeep/blob/main/CHANGELOG.md
    - name: Troubleshooting
      url: https://github.com/etcd-upkeep/etcd-upkeep/blob/main/docs/troubleshooting.md
