apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.15
appVersion: 0.5.15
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
      description: A run disarms NOSPACE below 98 % of the quota, instead of 90 %. It does not defragment a member that has room if the file would grow.
    - kind: changed
      description: If the size after a defragmentation can change a decision, a run measures it after the compaction, in one more snapshot. That also works with backups off.
    - kind: changed
      description: The guard starts a run if the newest backup predicts a much smaller file, even without free pages.
    - kind: changed
      description: Every run that leaves a file at 90 % of its quota warns with `quota-nearly-full`.
    - kind: fixed
      description: A run could cause NOSPACE, or skip a useful defragmentation, after its own compaction.
    - kind: fixed
      description: "`GUARD_EXPENDABLE` deleted too few objects, or objects that a defragmentation made room for."
    - kind: fixed
      description: Runs and `check` called a file below 80 % of its quota nearly full.
    - kind: fixed
      description: The summary counted a client's writes as growth by a defragmentation.
    - kind: fixed
      description: The manual's steps for a full database lacked a minimum for the quota, and warned too late of an unencrypted backup.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.15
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
