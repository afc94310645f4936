apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.12
appVersion: 0.5.12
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
      description: "`check` and runs warn if a reboot erases `backup.hostPath`, as on Harvester, Elemental and Kairos. Helm's notes warn of `/tmp` and similar directories."
    - kind: added
      description: A run warns if all earlier backups are gone from its node's directory.
    - kind: added
      description: Helm's notes warn if an upgrade drops a retention rule, the encryption or the second store, or returns to the default store.
    - kind: fixed
      description: With a node preference that only workers match, runs could start on a worker instead of a small, busy control-plane node.
    - kind: fixed
      description: The chart failed to render or install if `affinity.podAntiAffinity` or another value under `affinity` was empty.
    - kind: fixed
      description: The check of the restore by hand failed with an alias for `etcdctl`, and did not say what to set for another `certificatesDir` or IPv6.
    - kind: fixed
      description: A second restore by hand stopped etcd on a node that had not built the new data.
    - kind: fixed
      description: The help of `guard` and other commands, and the descriptions of several variables, were wrong or omitted exceptions.
    - kind: fixed
      description: Some advice to set `COMPACTION_RETENTION=0` did not say that it removes all history.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.12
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
