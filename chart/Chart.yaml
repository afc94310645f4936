apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.4.0
appVersion: 0.4.0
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
      description: If etcd loses its data, you are alerted, and the last good backup is kept until you release it.
    - kind: added
      description: You can restore k3s and RKE2 (untested) with `restore`. For k0s, kOps and StatefulSets, it prints the steps.
    - kind: added
      description: You can look up every error and warning with `help CODE`, and route the alerts on failed runs by that code.
    - kind: added
      description: You can test chat notifications with `check --notify`, and send them to Feishu, Lark, DingTalk and WeCom.
    - kind: added
      description: You are warned of a forgotten `restore --accept`, and of a drill that ends without a result.
    - kind: added
      description: "`kubectl etcd-upkeep drill` tests a restore on demand."
    - kind: added
      description: "`diff` shows what a restore discarded."
    - kind: added
      description: "`MARK_STDERR` tells standard error from standard output in a pod's log."
    - kind: changed
      description: Runs transfer leadership less often, because a transfer can make writes fail.
    - kind: changed
      description: "A full etcd accepts writes sooner: a run pauses at most 2 seconds between members, and waits for k3s servers that restart."
    - kind: changed
      description: Google's and Microsoft's own libraries request the tokens for their clouds. `fleet` takes about twice as long on S3.
    - kind: changed
      description: A release is published under the repository's owner. Verifying its signature needs cosign 3.
    - kind: fixed
      description: "`restore --from-member` refused former learners of etcd 3.5.1 to 3.5.19, omitted `BACKUP_FILES`, and could make `--join` hang."
    - kind: fixed
      description: "`restore` accepted a backup of the Events etcd, or one that was too new for a systemd unit."
    - kind: fixed
      description: After a restore, runs and the guard waited for the lock that the backup contained.
    - kind: fixed
      description: The guard paused for minutes at NOSPACE if etcd restarted just as a run began.
    - kind: fixed
      description: The guard deleted expendable objects even if that could not end NOSPACE, and did not report its compaction.
    - kind: fixed
      description: A short S3 outage could fail a backup, and `fleet` could report an unread cluster as `missing`.
    - kind: fixed
      description: Notifications were lost after status 429, and without a warning if a chat service refused them with status 200.
    - kind: fixed
      description: A second backup in the same second could fail, and a waiting run could lose a warning.
    - kind: fixed
      description: The default drill failed on backups of etcd 3.7.
    - kind: fixed
      description: The chart could not render the static pod with a bucket, a Secret and no TLS.
    - kind: fixed
      description: "`/var/restore/env` was misread with `export`, spaces, quotes, comments or `NAME: VALUE`."
    - kind: fixed
      description: The image did not build from a checkout on Windows.
    - kind: fixed
      description: The flag defaults of a kuberc affected the kubectl plugin, `place.sh` and `recover.sh`.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.4.0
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
