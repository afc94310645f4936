apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.14
appVersion: 0.5.14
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
      description: A backup predicts the size after a defragmentation (`database.afterDefrag` in its manifest). Near the quota, a run also shrinks a file without free pages.
    - kind: added
      description: The summary names a file that is larger after its defragmentation.
    - kind: added
      description: "`image.tag` accepts `TAG@sha256:...`, as Renovate writes it."
    - kind: fixed
      description: A defragmentation could grow a nearly full file beyond its quota, and cause NOSPACE. A run now skips it, and warns with `quota-nearly-full`.
    - kind: fixed
      description: The check of etcd's disk, and the advice on free disk space, allowed too little for a file that grows.
    - kind: fixed
      description: "`SignatureDoesNotMatch` blamed the secret key even if a proxy had changed the Host header."
    - kind: fixed
      description: The manual's advice to undo `backup.keepLast` turned the daily and weekly rules off. Several other statements promised too much.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.14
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
