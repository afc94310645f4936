apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.8
appVersion: 0.5.8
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
      description: If the API server does not become ready, `restore --accept` finishes the restore or the join with a warning.
    - kind: changed
      description: A run warns of an etcd version's defragmentation bugs only if it defragments. `status`, `check` and a dry run still warn.
    - kind: changed
      description: The refusal to defragment a known bad version also offers `DEFRAG_ENABLED=false`.
    - kind: fixed
      description: A restore, a join or an undo exited with 3 if `--etcd-servers` listed a member without a quorum, or if the etcd of `--etcd-servers-overrides` had none.
    - kind: fixed
      description: If a compaction, a defragmentation or a deletion stopped halfway, the summary or the warnings omitted what it had changed.
    - kind: fixed
      description: The report omitted backups that were deleted to make room, and the summary quoted a NOSPACE alarm that the run had disarmed.
    - kind: fixed
      description: Runs warned needlessly about a leader's snapshot on a single member, about `COMPACTION_RETENTION=0`, and if kube-apiserver kept more than the default window.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.8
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
