apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.6.1
appVersion: 0.6.1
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
      description: While etcd is nearly full, the guard's check stays until the next one is due. It stops bursts, and ends NOSPACE without the static pod.
    - kind: added
      description: "`status` and `check` report backups that are overdue, lost or unusable, and an open loss alarm."
    - kind: added
      description: The chat is notified if a store has lost all its backups, or has no room for all that the rules keep.
    - kind: added
      description: "`backup.evictionThreshold` sets kubelet's threshold. The presets of k3s and RKE2 set 5 %."
    - kind: added
      description: The chart's runs wait up to two minutes for an absent voting member.
    - kind: changed
      description: On a nearly full disk of kubelet or etcd, a backup replaces the oldest ones, instead of failing.
    - kind: changed
      description: A run checks the disk of a data directory that belongs to another user, and `check` says why it cannot use a directory.
    - kind: changed
      description: Under the 24-hour rule, a check that stays and `guard --every` compact only after they have seen the file grow.
    - kind: changed
      description: If NOSPACE begins during a run, the run repeats its steps under the same lock, and writes one report.
    - kind: changed
      description: "`fleet` calls an overdue cluster `stale` without `--max-age`. It reads one manifest per cluster."
    - kind: changed
      description: The chart refuses an upgrade in which one retention rule turns off another that reaches further back.
    - kind: changed
      description: The image has Node 26, and the npm package requires it.
    - kind: fixed
      description: After a compaction, a member that had lost writes was not reported, and could be backed up as verified.
    - kind: fixed
      description: If HashKV failed or was slow, a run could ignore a member that differed, and prune.
    - kind: fixed
      description: "`restore` called a database intact that had lost pages, and a run could back it up."
    - kind: fixed
      description: kubelet's threshold could stop a rescue, and every later backup.
    - kind: fixed
      description: Two rescue backups could fill a store, and stop every later backup.
    - kind: fixed
      description: A run could delete the temporary file of a running `copy`.
    - kind: fixed
      description: At NOSPACE, a run risked the other members' disks even if it could not end the outage.
    - kind: fixed
      description: If the repeated steps failed, the report lost the first backup, and claimed that NOSPACE was disarmed.
    - kind: fixed
      description: A run kept waiting for `DEFRAG_WAIT` after NOSPACE had begun.
    - kind: fixed
      description: The amount to delete at NOSPACE included the history of an earlier flood.
    - kind: fixed
      description: With node disks, `status` missed the backups of the other nodes.
    - kind: security
      description: By default, the chart and the node script do not pull an image below `localhost/`.
    - kind: security
      description: No message or link leads to a GitHub name that anyone could register. The loss alarm advised running a script from there.
    - kind: security
      description: The installation guide checks the age key without copying it into the cluster.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: localhost/etcd-upkeep/etcd-upkeep:0.6.1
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
