apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.11
appVersion: 0.5.11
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
      description: Helm's notes warn of tolerations that let Kubernetes schedule a run on a node that is down.
    - kind: changed
      description: The restore by hand checks its result with `etcdctl`, and has the remedy for a backup that was taken at NOSPACE.
    - kind: fixed
      description: With a lower `GUARD_QUOTA_USAGE`, an early run delayed the run at `DEFRAG_QUOTA_USAGE`, so a write loop could cause NOSPACE.
    - kind: fixed
      description: The chart's preference for the control plane made node preferences with small weights ineffective.
    - kind: fixed
      description: The chart failed to render if `affinity.nodeAffinity` was an empty string or list.
    - kind: fixed
      description: The restore by hand restored nothing if `etcd.yaml` mounted another `hostPath` at `--data-dir`.
    - kind: fixed
      description: If etcd's certificate had the same subject as its CA, the error said that the CA had not signed it.
    - kind: fixed
      description: The advice to set `COMPACTION_RETENTION=0` after a write loop did not say that it removes the history of all keys.
    - kind: fixed
      description: The query that verifies the monitoring setup passed although Prometheus had replaced the `cluster` label.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.11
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
