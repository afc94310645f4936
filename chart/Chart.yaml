apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.4
appVersion: 0.5.4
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
      description: If only the WAL is damaged, `restore` proposes the member's database instead of an older backup. With `--yes`, the default is still `latest`.
    - kind: changed
      description: If etcd is not running, `restore` quotes its last fatal line, and says whether its data looks intact.
    - kind: changed
      description: "`restore --undo` does not wait for an etcd whose data is damaged."
    - kind: fixed
      description: After a power cut, `restore` could propose `--from-member` for data on which etcd crashes.
    - kind: fixed
      description: If the first node did not become ready, its etcd kept restarting, and could become a second cluster.
    - kind: fixed
      description: If the old cluster came back during a restore, the first advice discarded its writes. Replacing it now needs `--replace-healthy`.
    - kind: fixed
      description: "`restore` took a healthy etcd for a broken one if its certificate had only DNS names, or only `serverAuth`."
    - kind: fixed
      description: '`restore` accepted an expired CA, and could say "nothing was changed" after it had stopped etcd.'
    - kind: fixed
      description: Argo's Rollouts could hide the loss of other workloads from the loss alarm. As in 0.5.2, replacing many Deployments with Rollouts raises the alarm.
    - kind: fixed
      description: The node script failed if the store was a PVC and the second store was the node's default directory, if the store was a `subPath` of a `hostPath`, or if a second store on a PVC had settings of its own.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.4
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
