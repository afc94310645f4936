// The restore procedures of other systems, for a snapshot file. docs/restore-distributions.md summarizes them.

/**
 * k0s' manual (backup.md) and pkg/backup: `k0s restore` needs only these two files in its archive, and leaves the PKI alone.
 * pkg/component/controller/etcd.go: without data and a token, a controller starts a new cluster.
 */
export const describeK0s = (file: string): string =>
  `On every controller:

  k0s stop
  mv /var/lib/k0s/etcd "/var/lib/k0s/etcd-before-restore-$(date +%s)"

On a new machine, run k0s install controller instead, and copy /var/lib/k0s/pki from an old controller.

On this controller, pack the snapshot with k0s' configuration file (an empty file if you use the defaults), and restore it:

  cd "$(mktemp -d)" && cp '${file}' etcd-snapshot.db && cp /etc/k0s/k0s.yaml k0s.yaml &&
    tar -czf backup.tar.gz etcd-snapshot.db k0s.yaml && k0s restore backup.tar.gz && k0s start

If the snapshot has an alarm, disarm it now. etcdctl needs etcd/ca.crt and apiserver-etcd-client.* in /var/lib/k0s/pki.

Every other controller needs a new token, or it can start a second, empty cluster. Join them one at a time:

  k0s token create --role=controller --expiry=1h >token        # on this controller
  k0s install controller --force --token-file TOKEN_FILE FLAGS # on the other one, with its previous flags
  k0s start

The revision goes back, so restart k0s on every worker, and every operator. Remove the snapshot and the temporary directory.
`;

/**
 * kOps' manual, operations/etcd_backup_restore_encryption.md. etcd-manager's pkg/backup/vfs.go has the layout, and
 * pkg/etcd/restore.go copies each key into a new cluster.
 */
export const describeKops = (file: string): string =>
  `kOps supports only the backups of its etcd-manager, so prefer those. etcd-manager can also read this snapshot in its own
layout. STORE is the cluster's backups/etcd/main in kOps' state store (backups/etcd/events for the Events etcd).

  gzip -c '${file}' >etcd.backup.gz

Upload that file to STORE/upkeep/, with a copy of _etcd_backup.meta from a backup in STORE of the same etcd version.
Check both files: the next step discards the current data before it reads them.

  etcd-manager-ctl --backup-store=STORE restore-backup upkeep

Restart the etcd-manager containers on every control-plane node, and follow /var/log/etcd.log. They form one new cluster, and
copy the keys without their leases, revisions and alarms. Then delete the keys that can no longer expire, and replace the nodes:

  etcdctl del etcd-upkeep/lock
  etcdctl del --prefix /registry/masterleases/
  kops rolling-update cluster --force --yes

Remove the snapshot, etcd.backup.gz and STORE/upkeep/, which etcd-manager never deletes.
`;

/** etcd's op-guide/recovery.md: members that restore one snapshot with the same list and token form one cluster. */
export const describeStatefulSet =
  (namespace: string, name: string) =>
  (file: string): string =>
    `etcd runs in the StatefulSet ${name} of the namespace ${namespace}. Suspend any operator that manages it, check that its
persistentVolumeClaimRetentionPolicy keeps the PVCs, and stop it:

  kubectl --namespace ${namespace} scale statefulset ${name} --replicas=0

For each PVC, start a pod that mounts it as etcd's user, and has etcdutl and a copy of ${file}. Set these variables:

  FILE, DATA      the absolute paths of that copy and of etcd's data directory
  NAME, PEER_URL  the member's --name and --initial-advertise-peer-urls
  MEMBERS         NAME=PEER_URL of all members, separated by commas
  NOW             the output of date +%s000

FILE's content, MEMBERS and NOW must be the same for all members, or they do not form one cluster. In each pod, run:

  cd "\${DATA:?}" && etcdutl snapshot restore "$FILE" --data-dir restored --name "$NAME" \\
    --initial-advertise-peer-urls "$PEER_URL" --initial-cluster "$MEMBERS" \\
    --initial-cluster-token "$NOW" --bump-revision "$NOW" --mark-compacted &&
    mkdir -p member && mv member "member-$NOW" && mv restored/member .

When that has succeeded for every PVC, delete the pods and the snapshot, and scale back to the previous number of replicas.
`;
