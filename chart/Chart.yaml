apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.2.0
appVersion: 0.2.0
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
      description: The `etcd-upkeep` command in the npm package, `ETCD_DATA_DIR`, and failure pings for Uptime Kuma, Cronitor and Dead Man's Snitch.
    - kind: fixed
      description: Backups failed above 48.8 GiB in S3, with object lock and `AWS_REQUEST_CHECKSUM_CALCULATION=WHEN_REQUIRED`, and on shares without hard links.
    - kind: fixed
      description: Several manual runs on one day deleted the backups of earlier days.
    - kind: fixed
      description: "`EtcdAlarm` could keep firing after NOSPACE was disarmed."
    - kind: fixed
      description: Files saved on Windows, and CA files with only an intermediate CA, were refused. OpenSearch and Elasticsearch rejected some log lines.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.2.0
      platforms:
        - linux/amd64
        - linux/arm64
    - name: etcd
      image: quay.io/coreos/etcd:v3.6.16
  artifacthub.io/links: |
    - name: Restore
      url: https://github.com/etcd-upkeep/etcd-upkeep/blob/main/docs/restore.md
    - name: Changes
      url: https://github.com/etcd-upkeep/etcd-upkeep/blob/main/CHANGELOG.md
    - name: Troubleshooting
      url: https://github.com/etcd-upkeep/etcd-upkeep/blob/main/docs/troubleshooting.md
