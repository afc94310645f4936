apiVersion: v2
name: etcd-upkeep
description: Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists
type: application
# The chart and the image are released together, with the same version.
version: 0.6.2
appVersion: 0.6.2
# 1.20.0 is not supported. It is the version that `helm template` assumes if Helm 3 was built without the release build flags.
kubeVersion: ">=1.29.0-0 || 1.20.0"
home: https://github.com/no.owner/etcd-upkeep
icon: https://raw.githubusercontent.com/no.owner/etcd-upkeep/main/docs/icon.svg
sources:
  - https://github.com/no.owner/etcd-upkeep
keywords: [etcd, backup, snapshot, compaction, defragmentation, kubeadm, cronjob]
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/category: storage
  artifacthub.io/operator: "false"
  artifacthub.io/prerelease: "false"
  # `npm run docs` copies them from CHANGELOG.md.
  artifacthub.io/changes: |
    - kind: added
      description: The metric `etcd_upkeep_store_limited` and the alert `EtcdUpkeepStoreLimited` show a disk that has no room for all backups.
    - kind: added
      description: A check of the guard also stays after a rescue, and if etcd grows fast enough to be full before the next check.
    - kind: changed
      description: A nearly full disk of kubelet or etcd stops the store from growing. Each verified backup then replaces at most one older backup, starting with those that the most frequent rule keeps.
    - kind: changed
      description: "`status` needs an action, and `check` warns, if backups are on and there is none."
    - kind: changed
      description: With `backup.schedule`, a backup is overdue by that schedule.
    - kind: changed
      description: A step that has nothing to do is skipped with a warning, also during an upgrade of etcd, or if a member joins.
    - kind: changed
      description: After a rescue, the chat is notified again at 80, 90 and 97 % of the quota. After three equal rescues in one day, further ones are posted less often.
    - kind: changed
      description: Chat messages point to `etcd-upkeep help CODE`. Advice names `kubectl set env`, and the largest resource and namespace.
    - kind: changed
      description: The installation guide builds the chart's default image name, and pins an imported image.
    - kind: changed
      description: The drill and Compose use etcd 3.7.5.
    - kind: changed
      description: "`fleet` is faster, and takes more memory."
    - kind: fixed
      description: On a nearly full disk, a write loop, one large backup, hourly backups or failing runs could delete weeks of backups.
    - kind: fixed
      description: A member that differed and was ahead was backed up as verified, and the manual advised replacing the good members.
    - kind: fixed
      description: "`restore --join` refused such a member because of its higher revision."
    - kind: fixed
      description: Mixed minor versions of etcd, or an enabled downgrade, kept a rescue from ending NOSPACE.
    - kind: fixed
      description: A check of the guard left during a flood, and one with little time left started no run.
    - kind: fixed
      description: "`status` and `check` counted backups on nodes that had been deleted."
    - kind: fixed
      description: "`fleet`, `drill` and `fetch` sent to the heartbeat and the other sinks of the service or the node script."
    - kind: fixed
      description: On a disk at its reserve, a run deleted the temporary file of a running `copy`.
    - kind: security
      description: "`--identity` sends the age key through `kubectl exec` into the pod's memory, so it never reaches etcd."
    - kind: security
      description: Compose, `docker-run.sh` and the fleet's workflow never pull an image below `localhost/`.
  artifacthub.io/images: |
    - name: etcd-upkeep
      image: localhost/etcd-upkeep/etcd-upkeep:0.6.2
      platforms:
        - linux/amd64
        - linux/arm64
    - name: etcd
      image: quay.io/coreos/etcd:v3.7.5
  artifacthub.io/links: |
    - name: Restore
      url: https://github.com/no.owner/etcd-upkeep/blob/main/docs/restore.md
    - name: Changes
      url: https://github.com/no.owner/etcd-upkeep/blob/main/CHANGELOG.md
    - name: Troubleshooting
      url: https://github.com/no.owner/etcd-upkeep/blob/main/docs/troubleshooting.md
