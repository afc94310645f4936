apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.1
appVersion: 0.5.1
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
      description: The loss alarm counts only lasting keys, not Pods, Jobs and the like, and names the resources that fell.
    - kind: changed
      description: Helm's notes are shorter. They say first if backups are unencrypted, nothing reports a failed run, or the pause has no limit.
    - kind: changed
      description: "`recover.sh` is downloaded from the version's tag."
    - kind: changed
      description: "`backup`, and a run with nothing to compact or defragment, transfer the database once while kube-apiserver compacts. Other runs transfer it once per member, and a rescue once."
    - kind: changed
      description: The Jobs' default deadlines include the comparison, so they are `backup.timeout` longer.
    - kind: changed
      description: If the members cannot be compared, the warning's code is `members-not-compared`.
    - kind: changed
      description: The guard's checks have the requests of a run, and a system priority only with `guard.requests`. So a LimitRange admits them again, and a rescue finishes on a busy node.
    - kind: changed
      description: A summary mentions warnings only if there are some.
    - kind: fixed
      description: After a restore by hand and a wipe, the alarm and `restore` passed over the newest backup. A clone's alarm also appeared in the original cluster. `latest` now works again after the next restore.
    - kind: fixed
      description: The README and SECURITY.md state the exceptions to their guarantees, and the installation guide lists what the chart installs.
    - kind: fixed
      description: Commands in a shell ignored the S3 endpoint, and other variables that libraries read, in `/etc/etcd-upkeep.env`. A restore on k3s then could not read its bucket.
    - kind: fixed
      description: After a dry run, the node script inherited `DRY_RUN`, so the command for a full database succeeded without a repair.
    - kind: fixed
      description: Helm's note about `keepDaily` could undo the advice for `store-full`.
    - kind: fixed
      description: A member whose snapshot shows a damaged database is reported with exit code 5. HashKV or a defragmentation could crash it.
    - kind: fixed
      description: "`status` no longer believes the hashes of old compactions, and no longer keeps a rescue from defragmenting."
    - kind: fixed
      description: Runs, `check` and the guard wait for a network that comes late. So do requests to sinks and for AWS credentials.
    - kind: fixed
      description: Backups work on `rclone mount`, and unencrypted ones in FIPS mode.
    - kind: fixed
      description: The default schedule avoids the hour that daylight saving time skips.
    - kind: fixed
      description: The plugin names a sidecar that keeps a Job running, and points to the repair at NOSPACE.
    - kind: fixed
      description: A wrong signature on an S3 write also names `gs://` and the checksum setting.
    - kind: fixed
      description: An empty `BACKUP_COPY_STORE` turns the copy off, even if other `BACKUP_COPY_` variables are set.
    - kind: fixed
      description: While a node has not joined a restored cluster, runs, `status` and the guard use the restored cluster, and warn with `restore-not-joined`.
    - kind: fixed
      description: A backup of a replaced cluster no longer blocks `latest` and retention for good, and `delete` accepts it.
    - kind: fixed
      description: If history fills etcd, the guard names the keys that are being written. At NOSPACE, a run no longer advises deleting objects if kept history is enough.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.1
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
