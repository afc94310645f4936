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
    []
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
