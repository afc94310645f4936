apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.7
appVersion: 0.5.7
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
      description: With recipients, a run copies no unencrypted backup to the second store. The report counts them in `copy.unencrypted`.
    - kind: changed
      description: Runs and `check` warn if the previous backup was encrypted and no recipients are set, and if `QUOTA_BYTES` differs from a reported quota.
    - kind: changed
      description: The plan of `restore` warns if an encryption key of ConfigMaps or another resource is missing.
    - kind: fixed
      description: "`restore` reported success before the API server was ready, even if it never became ready."
    - kind: fixed
      description: "`restore` refused the backup of an upgraded member on the cluster's older version of etcd."
    - kind: fixed
      description: The advice for `store-full` also lowered the rules of the second store, and a run with the k3s example deleted the chart's backups.
    - kind: fixed
      description: The advice on quotas, certificates and encryption keys left out `kubeadm upgrade` or the other nodes.
    - kind: fixed
      description: The node script ignored a refused file of the release's settings without a message.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.7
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
