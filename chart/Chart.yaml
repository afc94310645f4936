apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.13
appVersion: 0.5.13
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
    - kind: added
      description: Helm's notes also warn if an upgrade drops `clusterName`, or returns to the default image.
    - kind: fixed
      description: A second store received no backups if its leftovers could not be removed, for example without `s3:ListBucketMultipartUploads`.
    - kind: fixed
      description: A run that ended with `lock-stuck` sent no chat notification.
    - kind: fixed
      description: The warning about a directory that a reboot erases was missing or false if a mount was listed before its parent.
    - kind: fixed
      description: The manual's advice to undo a setting with `{}` kept a `nodeSelector` or `affinity`.
    - kind: fixed
      description: The restore by hand had steps that erased etcd's data if it was inside the container.
    - kind: fixed
      description: The help of `fleet`, `release`, `usage` and two variables promised too much, or named a wrong default.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.13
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
