apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.10
appVersion: 0.5.10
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
      description: Helm's notes warn if backups do not go to the share or directory that `backup.store` names, and about several values that have no effect without another value. `check` names the store's directory on the node.
    - kind: fixed
      description: A run cut the retention window to 1,000 revisions if the file was near the quota, even if most of the file was free pages.
    - kind: fixed
      description: A lower `GUARD_QUOTA_USAGE` also cut the window earlier, overrode `DEFRAG_MAX_PAUSE`, and compacted in the run that found a suspected loss.
    - kind: fixed
      description: With a long `GUARD_MIN_PAUSE`, `guard --every` reacted late when the file passed 90 % of the quota.
    - kind: fixed
      description: The warning `etcd is still nearly full` did not name the setting that keeps the history.
    - kind: fixed
      description: With a `nodeSelector` for only the CPU architecture or operating system, or a `nodeAffinity` with only preferences, runs were scheduled on workers. They now prefer the control plane if they have `hostNetwork`, and use the node's etcd, certificates or `backup.files`.
    - kind: fixed
      description: A toleration for the control-plane key with a `value` replaced the chart's toleration, although kubeadm's taint has no value.
    - kind: fixed
      description: With a daily `backup.schedule`, the notes announced deletions that do not happen.
    - kind: fixed
      description: Helm's error for a duration without a unit did not ask for one.
    - kind: fixed
      description: With `metrics.textfile`, `EtcdUpkeepBackupShrank` fired for a day after a node was rebooted or removed.
    - kind: fixed
      description: If the first store was empty, `verify latest`, `usage`, `diff` and `drill` did not search the second store.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.10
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
