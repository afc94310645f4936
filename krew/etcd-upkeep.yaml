# The krew manifest. krew/package.sh builds the archive, and fills in its checksum.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: etcd-upkeep
spec:
  version: v0.6.3
  homepage: https://github.com/no.owner/etcd-upkeep
  shortDescription: Run etcd backups and maintenance, and read backups
  description: |
    Starts a backup, compaction and defragmentation of etcd, and follows its log.
    Also lists, verifies, compares and deletes backups. Each command runs in a
    Job with the settings of an installed etcd-upkeep release.
  caveats: |
    Install the Helm chart etcd-upkeep in the cluster first.
  platforms:
    - selector:
        matchExpressions:
          - { key: os, operator: In, values: [darwin, linux] }
      uri: https://github.com/no.owner/etcd-upkeep/releases/download/v0.6.3/kubectl-etcd_upkeep.tar.gz
      sha256: "0000000000000000000000000000000000000000000000000000000000000000"
      bin: kubectl-etcd_upkeep
