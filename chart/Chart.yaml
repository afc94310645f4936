apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.6
appVersion: 0.5.6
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
      description: The chart value `ttlSecondsAfterFinished` deletes finished Jobs, so that a future failure does not keep `KubeJobFailed` firing. It is unset by default.
    - kind: changed
      description: If etcd's data directory changes while `restore` waits for your `yes`, the command exits with 5, and changes nothing.
    - kind: changed
      description: "`restore` has better advice after a refused `--from-member` or `--join`, and for a join that waits at NOSPACE."
    - kind: changed
      description: If an S3 server refuses a listing, the error points out a path in the endpoint.
    - kind: fixed
      description: A successful run could raise etcd's stock alert `etcdHighNumberOfFailedGRPCRequests`.
    - kind: fixed
      description: "`check` passed behind a proxy that broke only the requests for backups, by their file extension."
    - kind: fixed
      description: TLS failed for a host name with a final dot.
    - kind: fixed
      description: If more than 50 requests to S3 were aborted together, the next one hung.
    - kind: fixed
      description: A pipe, a device or a huge file instead of a node's settings or a manifest could block a command. They are no longer read.
    - kind: fixed
      description: The warning `quota-unknown` said that no rule uses the assumed quota.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.6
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
