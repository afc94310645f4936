apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.5
appVersion: 0.5.5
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
      description: If etcd becomes healthy while `restore` waits for your `yes`, the command exits with 5, and changes nothing.
    - kind: changed
      description: The plan of `restore --join` shows the revision and time of the data that it sets aside.
    - kind: changed
      description: "`restore` has better advice at NOSPACE, if peers reject each other, if a node has a new address, and if etcd still trusts another CA."
    - kind: fixed
      description: "`restore` could call the database of a running etcd damaged, and then offered only a backup."
    - kind: fixed
      description: "`restore --from-member` could apply writes of a deposed leader that Raft had discarded."
    - kind: fixed
      description: With two trusted CAs of one name, or through a proxy, a stalled TLS handshake kept a command from ending. So did a `journalctl` that hung.
    - kind: fixed
      description: If you repeated `restore` after a lost connection, and etcd was slow to stop, both commands ended.
    - kind: fixed
      description: After an undone restore and another restore, `latest` failed with `cluster-ambiguous`.
    - kind: fixed
      description: "`restore` exited with 1 instead of 129 if its terminal was closed."
    - kind: fixed
      description: The prompt of `restore --undo` could misjudge the old data.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.5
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
