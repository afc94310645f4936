apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.3
appVersion: 0.5.3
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
      description: "`backup.lossApplications: false` (`BACKUP_LOSS_APPLICATIONS`) turns off only the loss alarm's rule for applications."
    - kind: added
      description: Commands warn of lines in `/etc/etcd-upkeep.env` that systemd ignores, such as `export NAME=VALUE`.
    - kind: changed
      description: Argo's Rollouts count as workloads. CertificateSigningRequests and Calico's IPAMHandles are not lasting keys.
    - kind: changed
      description: If only applications are missing, and the held backup is over a week older than the newest, `restore` has no default.
    - kind: fixed
      description: During a flood of keys, the guard and dry runs slowed down etcd's writes. With over 200 namespaces, the guard could miss the one with most of the keys.
    - kind: fixed
      description: False loss alarms could displace the last good backup, and prevent every compaction. A backup now stays for three days after the limit has ended its hold.
    - kind: fixed
      description: After `restore --undo`, `restore` could propose `--join` on a healthy member.
    - kind: fixed
      description: With backups on a PVC, the node script could restore an old backup from the node's disk, or write a new one to the mount point of a pod that had just ended. On a node where only the guard had run, it missed a custom `backup.hostPath`.
    - kind: fixed
      description: "`recover.sh` binds a recovered PVC to its retained volume, warns of PVCs that are still missing, and names `replace` if it cannot reset an object."
    - kind: fixed
      description: The manual's steps for PVCs, expired certificates and a copied PKI were wrong.
    - kind: fixed
      description: Errors explain NFS's `root_squash`, a share that has disappeared (`store-unreachable`), and an exceeded disk quota (`store-full`).
    - kind: fixed
      description: An S3 server's date in another format failed the request, even in an unused header.
    - kind: fixed
      description: On OpenShift, the NetworkPolicy blocked DNS.
    - kind: fixed
      description: If the first store refused to delete an ended hold, every other run copied that backup again.
    - kind: fixed
      description: "`copy.backups` omitted the copies that are left to later runs."
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.3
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
