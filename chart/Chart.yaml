apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.3.0
appVersion: 0.3.0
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
      description: "**Restore:** `restore` diagnoses the cluster, restores a backup, snapshot file or surviving member, joins the other nodes, and can be undone. `BACKUP_FILES` backs up the PKI. The node script runs commands without an API server."
    - kind: added
      description: "**Guard:** `guard` starts a run when the database is nearly full."
    - kind: added
      description: "**Backups:** hourly backups (`backup`), Google Cloud Storage, Azure Blob Storage, a second copy, held backups, `copy`, `release` and `delete`."
    - kind: added
      description: "**Operation:** `kubectl etcd-upkeep`, `check` and `helm test`, `fleet`, chat notifications, a one-line `summary`, and `LOG_FORMAT=text`."
    - kind: added
      description: "**Settings:** a duration for `COMPACTION_RETENTION`, `LOCK_WAIT`, `DEFRAG_MOVE_LEADER=auto` and `QUOTA_PREFER_REPORTED`."
    - kind: added
      description: "**Commands:** etcdctl's connection flags, shell completion, `help variables`, `list -o wide`, and snapshot files for `verify`, `usage` and `diff`."
    - kind: added
      description: "**Installation:** presets for Kubespray, kOps and k0s, systemd units, and third-party notices in the image."
    - kind: changed
      description: In a terminal, a run prints one line per step. `LOG_LEVEL=debug` adds the log.
    - kind: changed
      description: "`OBJECT_PREFIX` needs no leading slash, and applies to existing backups."
    - kind: changed
      description: "`forecast` and `history -o json` have `runs`, which replaces the deprecated `nights`."
    - kind: changed
      description: "`latest` is the newest backup in either store. Rescue backups do not count toward retention."
    - kind: changed
      description: At NOSPACE, only one run works at a time, and it shortens the retention window until there is enough space.
    - kind: changed
      description: By default, the chart starts runs, guard checks and drills in different minutes.
    - kind: fixed
      description: "`restore` could report success on the old data, let old members take over, stop a healthy cluster, keep NOSPACE, or misread a node's settings."
    - kind: fixed
      description: A run could defragment after losing the lock, report work that it had not done, connect to another etcd with the same IDs, or never exit.
    - kind: fixed
      description: Steady writes, a paused machine, a recreated member or an unused password could fail a run. `--wal-dir` skipped the free space check.
    - kind: fixed
      description: Interrupted runs could leave files in S3. The second store inherited the first store's CAs and STS, and large copies between clouds failed.
    - kind: fixed
      description: A dead node blocked later guard checks. The Talos preset could evict other pods.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.3.0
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
