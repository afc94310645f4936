apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.2
appVersion: 0.5.2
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
      description: The loss alarm also counts applications, and ignores the reports of Kyverno and Trivy, and CiliumIdentities.
    - kind: changed
      description: The guard samples new keys and history, and advises deleting objects or stopping a client only if the cause is clear.
    - kind: changed
      description: A rescue that leaves etcd above the guard's threshold warns with `quota-nearly-full`.
    - kind: changed
      description: A backup under S3 Object Lock or a legal hold stays listed until the lock ends, and `delete` refuses it. The manual shows how to recover deleted backups.
    - kind: fixed
      description: The guard crashed on large values, blamed kubelet for live data, and started runs that could free nothing.
    - kind: fixed
      description: At NOSPACE, deleting expendable objects could time out if there were hundreds of thousands. It now logs its progress.
    - kind: fixed
      description: The last backup from before a wipe could be deleted after two further restores. After a restore by hand and a wipe, a later loss could hide its alarm.
    - kind: fixed
      description: "`restore` works on a rebooted node without `crictl`, and stops no other static pod whose name starts with `etcd-`. It does not propose to join a cluster that is behind the backups, and names all old data."
    - kind: fixed
      description: On a kubeadm node that had lost its data, `restore` overlooked a running member with newer data than the backups.
    - kind: fixed
      description: The prompt of `restore --undo` says if the old data cannot be used. A waiting `--join` no longer prints a line for each write to another cluster.
    - kind: fixed
      description: The node script takes a rotated S3 key from a newer guard check.
    - kind: fixed
      description: "`recover.sh` keeps the field managers, so a recovered application can be upgraded."
    - kind: fixed
      description: An S3 user or a heartbeat path with an ordinary name no longer damages commands and paths in the output.
    - kind: fixed
      description: If the store accepted nothing for a minute, the member was blamed and the backup repeated.
    - kind: fixed
      description: A verified backup was discarded if another member stalled until `backup.timeout`. It is now published, with `members-not-compared`.
    - kind: fixed
      description: MinIO's bucket quota is reported as `store-full`. A denied upload also names `serverSideEncryption`, and the permission for Object Lock.
    - kind: fixed
      description: With one member, the warning about `activeDeadlineSeconds` no longer counts the comparison.
    - kind: fixed
      description: The reported number of backups omitted those that are left to later runs.
    - kind: fixed
      description: "`list` says that an empty store is normal before its first run."
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.2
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
