apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.6.3
appVersion: 0.6.3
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
      description: The guard stops a write loop before etcd refuses writes, also on a single member, unless its checks mount a PVC. The file then keeps its size for `guard.minPause`, so `EtcdQuotaUsage` can fire.
    - kind: added
      description: "`status` shows the last rescue of the past day."
    - kind: added
      description: A run posts once which deleted Nodes had backups.
    - kind: added
      description: With encryption on, `check` counts the unencrypted backups.
    - kind: changed
      description: With backups on node disks, `restore` has no default, and `latest` refuses, if another node has or may have a newer backup.
    - kind: changed
      description: "`restore` does not propose a member that the last run has outvoted, nor, on that run's node, any if no majority agreed. `--from-member` takes it, even if it has lost writes."
    - kind: changed
      description: If the members differ and no majority agrees, runs back them up in turns.
    - kind: changed
      description: The guard puts off a defragmentation while fast updates are reusing the free pages.
    - kind: changed
      description: Runs, `status` and `check` call etcd nearly full from the same usage as the guard.
    - kind: changed
      description: "`backup` waits for a slow backup instead of exiting with 6, and lets a waiting run go first."
    - kind: changed
      description: "`etcd_upkeep_store_limited` stays 1 until all backups that the rules keep would fit."
    - kind: changed
      description: The alerts on a failed Job wait while an earlier Job of its CronJob is active, because it may only have waited for that one's lock.
    - kind: changed
      description: Helm's notes keep `NO ALERTS` if there is only a chat.
    - kind: changed
      description: The data loss alarm checks each kube-apiserver's prefix, as with Kamaji, and ignores the end of its Jobs and Pods.
    - kind: changed
      description: "`prune` names the backups that it deletes, `runs` shows a success whose pod is gone, and `history` names its node."
    - kind: changed
      description: The warning `quota-nearly-full` also says what to do about history.
    - kind: changed
      description: Errors are clearer for etcd's HTTP port, unreadable `backup.files`, and S3 servers that require virtual hosts.
    - kind: changed
      description: On CPUs without SHA instructions, a backup takes about 11 % longer.
    - kind: fixed
      description: "`restore --join` could discard the only good data, if the other members had started empty after a restore with `etcdutl`."
    - kind: fixed
      description: Stopping an outvoted member could raise a false data loss alarm.
    - kind: fixed
      description: "`rclone serve s3` was refused as a store."
    - kind: fixed
      description: A single member that does not listen on loopback was not found.
    - kind: fixed
      description: With a bucket, drills and `recover.sh` could not start on a cluster without workers. They still prefer a worker.
    - kind: fixed
      description: "A Job on a dead node stopped all later runs, backups or drills. The CronJobs now have `concurrencyPolicy: Allow`."
    - kind: fixed
      description: A run succeeded if a voting member failed during a night without other work.
    - kind: fixed
      description: A failed deletion on a tight disk, and a ping that healthchecks.io ignores, were not reported.
    - kind: fixed
      description: The guard's time until the quota could be far too long. It now follows the current pace, or is left out.
    - kind: fixed
      description: After a failed backup at NOSPACE, a check exited with 5 instead of 4, and could wait for hours before it tried again.
    - kind: fixed
      description: With a node's clock ahead, every check of a steady, nearly full file took a backup.
    - kind: security
      description: A heartbeat's body could name a namespace. It now has a fixed list of fields.
    - kind: security
      description: "`export` in `/etc/etcd-upkeep.env` silently turned off encryption, a dry run or a retention rule. Runs now refuse such a line."
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: localhost/etcd-upkeep/etcd-upkeep:0.6.3
      platforms:
        - linux/amd64
        - linux/arm64
    - name: etcd
      image: quay.io/coreos/etcd:v3.7.5
  artifacthub.io/links: |
    - name: Restore
      url: https://github.com/no.owner/etcd-upkeep/blob/main/docs/restore.md
    - name: Changes
      url: https://github.com/no.owner/etcd-upkeep/blob/main/CHANGELOG.md
    - name: Troubleshooting
      url: https://github.com/no.owner/etcd-upkeep/blob/main/docs/troubleshooting.md
