apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.5.0
appVersion: 0.5.0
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
      description: With backups on node disks, every run and `restore` names the last good backup and its node. The plugin lists all nodes, and runs a command where its backup is.
    - kind: added
      description: "`release --loss-only` ends an alarm, and keeps your own hold."
    - kind: added
      description: "`list` prints the commands of an alarm on their own lines. A restore on the wrong node says so in its prompt."
    - kind: added
      description: "`recover.sh` takes options, finds the node, warns of a backup from after a loss, and says why its pod does not start."
    - kind: added
      description: "`status`, `check` and a dry run predict the pause of a defragmentation, and `defrag.maxPause` limits it."
    - kind: added
      description: Runs warn before a store becomes too small, and lower retention rules now free a full one.
    - kind: added
      description: Post-quantum age keys, IPv6 clusters with the default values, and recipes for kind and minikube.
    - kind: added
      description: The plan of a restore lists everything that it stops and writes. A node that joins an accepted restore needs no `--accept`.
    - kind: added
      description: The plugin explains error codes, and Jobs without a pod. The node script warns if the node has a newer image.
    - kind: added
      description: The manual has a page of terms, sample output, and every error code.
    - kind: fixed
      description: The last good backup could be deleted, or the wrong one proposed, with node disks, after a restore, or after a manual `copy`.
    - kind: fixed
      description: A read-only second store stopped compaction for good after a loss, and a rarely used node raised false alarms.
    - kind: fixed
      description: "`status`, `check` and backups made writes fail if etcd's file was not in the page cache."
    - kind: fixed
      description: A restore on RKE2 stopped all workloads, and could erase etcd's disk and pod volumes.
    - kind: fixed
      description: k3s and RKE2 now restore with `data-dir`, with a unit that is not enabled, and after a key rotation.
    - kind: fixed
      description: A restore deleted your files in a directory named `restore` beside etcd's data. It now asks you to move them. It also refuses a bind mount as etcd's data before it stops anything, and ends if k3s does not stop.
    - kind: fixed
      description: A restore shows why a unit exits, and prints a line at least every 15 seconds. A superfluous flag, as in `restore --into DIR --start`, is a warning again.
    - kind: fixed
      description: Guard pods that could not start piled up, and evicted applications.
    - kind: fixed
      description: A store that hung kept the run and its lock alive beyond `backup.timeout`. A second store that hung could block the first.
    - kind: fixed
      description: Following Helm's notes could stop all runs. The control-plane toleration now stays if you set `tolerations` and select nodes.
    - kind: fixed
      description: A restore exited with 13 if its input ended between two prompts.
    - kind: fixed
      description: The advice for a damaged database told you to remove the only member.
    - kind: fixed
      description: An expired lease caused a needless leader transfer, and a member that grew during a run was reported with too little reclaimed space.
    - kind: fixed
      description: Chat messages could contain unintended links, the guard misreported an expired certificate, and the Azure tenant `adfs` did not work.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: ghcr.io/etcd-upkeep/etcd-upkeep:0.5.0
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
