// The codes of all failures, problems, warnings, and steps that were not done. There is one code per remedy. A released code
// keeps its name and its meaning. `help CODE` prints a row, and `npm run docs` writes the table into docs/codes.md.

/** Both are Markdown, with links relative to docs/. */
type Row = readonly [cause: string, remedy: string];

const FULL = '[repair the full database](operations.md#a-full-database)';
const REPLACE = '(troubleshooting.md#replace-a-member)';
const LOGS = '(troubleshooting.md#member-logs)';
const LONG_DEFRAGMENTATION = '(operations.md#a-long-defragmentation)';

// biome-ignore format: a table has one row per line
export const CODE_GROUPS = {
  connection: {
    'config-invalid': ['A variable is invalid or missing.', 'Correct the variables that the message names, and test with `check`.'],
    'etcd-unreachable': ['No endpoint of etcd responds.', 'Check that etcd is running and that the pod has `hostNetwork`.'],
    'etcd-ca-untrusted': ["No CA in `ETCDCTL_CACERT` signed etcd's certificate, or that certificate has the same subject as its CA.", "Use etcd's own CA (kubeadm: `pki/etcd/ca.crt`). If etcd's certificate has that CA's subject, [reissue the certificate or trust it directly](troubleshooting.md#an-untrusted-certificate)."],
    'etcd-server-cert-invalid': ["etcd's certificate is expired, not for servers, or for another name.", 'Use an endpoint that is in the certificate, or renew it. An etcd with `--auto-tls` can need [real certificates](troubleshooting.md#an-untrusted-certificate).'],
    'etcd-client-cert-rejected': ['The client certificate is missing, expired, or from a CA that etcd does not trust.', "Use a valid client certificate from etcd's CA."],
    'etcd-endpoint-unusable': ['An endpoint is a proxy, a learner, a member of another cluster, or has the wrong scheme or port.', "Check the scheme and the port, and use [the voting members' own URLs](configuration.md#a-proxy-in-front-of-etcd). During a restore, [join the remaining nodes](restore.md#join-the-other-nodes) first."],
    'etcd-access-denied': ['etcd refuses the user, the password or a permission.', 'Check the password, and give the user the root role.'],
    'etcd-token-rejected': ['Users are changing, or a load balancer chose a lagging member.', "Retry with the members' own endpoints."],
    'etcd-is-kine': ['The server is kine, which keeps the data in an SQL database.', 'Back up the SQL database with its own tools.'],
    'etcd-request-failed': ['etcd failed or refused a request.', `Retry. If it repeats, [read the member's log]${LOGS}.`],
    'cluster-ambiguous': ['Several clusters use the store, or share a name in it.', 'Set `CLUSTER_NAME`. [Duplicate names](backups.md#duplicate-cluster-names) also need `CLUSTER_ID`.'],
  },
  backup: {
    'store-credentials-missing': ['The credentials for the store cannot be read.', "Check the [pod's identity](stores.md#chart-values) and `networkPolicy.credentials`."],
    'store-access-denied': ['The store refuses the credentials or a permission, or is read-only.', "For a bucket, check the keys in its Secret, and the policies. For a volume, follow the message, or see [File permissions](troubleshooting.md#file-permissions). A proxy must keep the Host header, and must not cache."],
    'store-unreachable': ['The store does not respond.', 'Check its URL, its CA, `HTTPS_PROXY`, `NO_PROXY` and `networkPolicy`. For a share, check its server and mount.'],
    'store-not-found': ['The bucket does not exist, or the path or the server is not a store.', 'Correct the URL or path, create the bucket, or mount the volume.'],
    'store-full': ['The store has too little free space for the next backup, or for all that the rules keep.', '[Free up space](stores.md#a-full-directory), or [keep fewer backups](stores.md#keep-fewer-backups).'],
    'store-damages-data': ['A file reads back differently from what was written.', "Check the store's disk, server and proxies."],
    'store-file-unexpected': ['A file in the store is incomplete, has another cluster ID, is dated in the future, or has changed.', '[After a restore](backups.md#after-a-restore), backups with another ID are usually your own: `delete` them when you no longer need them. For any other file, check its origin and the clocks, then move it away. If root owns it, set `podSecurityContext.fsGroupChangePolicy: Always` once.'],
    'store-failed': ['The store failed or refused a request.', 'Follow the message, and test with `check`.'],
    'backup-timeout': ['The backup, the pruning or the copy took too long.', 'Test with `check` that the store responds. If it does, raise `BACKUP_TIMEOUT` or `BACKUP_COPY_TIMEOUT`.'],
    'snapshot-damaged': ['The snapshot broke off, or arrived damaged.', "Retry. If it repeats, check the member's disk and the network."],
    'database-damaged': ["The member's database is damaged, or differs from the other members'.", 'Do not restart the member. See [Damaged database](backups.md#damaged-database).'],
  },
  urgent: {
    'etcd-nospace': ['etcd has raised NOSPACE, and refuses writes.', `Start a run. If writes still fail, ${FULL}.`],
    'etcd-still-full': ['Compaction and defragmentation cannot free enough space.', 'Change the setting that the message names. If it names none, [delete objects](troubleshooting.md#nospace-what-to-delete-first), or [raise the quota](operations.md#raise-the-quota). Then start a run.'],
    'cluster-no-leader': ['Too many members are down, or an election is in progress.', `[Start the members]${LOGS}, or [restore](restore.md) if they are lost.`],
    'members-differ': ['There is a CORRUPT alarm, or the members do not have the same data.', `Keep all backups. If the message names a member to replace, [replace it]${REPLACE}.`],
    'member-unreachable': ['A member does not respond.', `[Recover it]${LOGS} before a second one fails.`],
    'member-lagging': ['A member does not keep up with the leader.', `[Check its log]${LOGS}, its disk and its network.`],
    'learner-full': ['A full learner keeps NOSPACE active, and etcd cannot defragment it.', 'Promote or remove the learner.'],
    'etcd-disk-full': ["A member's disk has no room for a defragmentation.", '[Free disk space](troubleshooting.md#not-enough-disk-space).'],
    'defrag-unresponsive': ['A member has not responded since its defragmentation started.', `Do not touch other members. [Wait for this one]${LONG_DEFRAGMENTATION}.`],
    'lock-stuck': ['The key of the lock has no lease, so it never expires.', `If no run is in progress, run [etcdctl]${LOGS} \`del etcd-upkeep/lock\`. Until then, runs take no backup, and the guard does not act.`],
  },
  deferrable: {
    'cluster-unhealthy': ['The step was refused because the cluster has a problem.', 'Fix the problems that the run or `status` names.'],
    'cluster-changed': ['The membership, a version or the data changed during the run, or a member list is outdated.', 'Retry. If it repeats, compare `etcdctl member list` on each member.'],
    'member-not-started': ['A member was added and never started.', 'Start it, or run `etcdctl member remove`.'],
    'member-address-unusable': ['The URL that a member advertises cannot be used from here, as on kOps and k0s.', 'Use a [preset](install.md#presets), or add its URL to the endpoints.'],
    'member-of-other-cluster': ['A member lost its data and started a new cluster.', `[Replace it]${REPLACE}.`],
    'etcd-version-unsafe': ['This version of etcd is too old, or can lose data in a defragmentation.', 'Upgrade etcd. Backups still work. `DEFRAG_ENABLED=false` skips the defragmentation, so the file never shrinks.'],
    'etcd-upgrade-unfinished': ['The members run different minor versions, or a downgrade is enabled.', 'Finish or cancel the upgrade or downgrade. Until then, runs defragment only at NOSPACE.'],
    'etcd-disk-unknown': ['The free space of `ETCD_DATA_DIR` cannot be read.', "Set `etcd.dataDir` to etcd's [data directory](install.md#the-data-directory) on the node, or unset it."],
    'defrag-failed': ['A defragmentation failed, or its result is unknown.', `Check whether [kubelet killed etcd]${LONG_DEFRAGMENTATION}, and [for a leftover file](troubleshooting.md#not-enough-disk-space).`],
    'member-slow': ['A compaction or defragmentation took too long.', 'Check the disk, or raise `COMPACTION_TIMEOUT` or `DEFRAG_TIMEOUT`.'],
    'member-busy': ['Another program is reading a snapshot, or the leadership did not move.', 'Retry, or change the schedule.'],
    'compact-key-unreadable': ["kube-apiserver's `compact_rev_key` cannot be read.", 'Retry. If it repeats, find out what else writes this key.'],
    'lock-held': ['Another run or restore is in progress, or has taken over the lock.', 'None, unless it repeats.'],
  },
  warning: {
    'data-loss-suspected': ['Most lasting keys or applications are gone, or the history went backwards.', 'See [Suspected data loss](data-loss.md).'],
    'restore-not-accepted': ["A restored node's controllers are stopped until the restore is accepted.", 'Run `restore --accept` there.'],
    'restore-not-joined': ['A node still runs the cluster that a restore has replaced. The restored cluster is used instead.', 'Run `restore --join` there.'],
    'loss-check-failed': ['The backup could not be compared with the previous one. No backup is deleted meanwhile.', 'If it repeats, test the store with `check`.'],
    'copy-failed': ['A backup was not copied to the second store, or an old copy was not deleted.', 'Test the second store with `check`. The next run retries.'],
    'config-suspicious': ['A setting is allowed, but is probably a mistake.', 'Change the setting as the message says.'],
    'certificate-expiring': ['A certificate expires within 14 days, or is not valid now.', 'Renew it, or correct the clock. With kubeadm, [renew all certificates](operations.md#renew-certificates).'],
    'store-misplaced': ['Backups are in a place where they are not found or can be lost.', 'Follow the message. See [directories that a reboot erases](stores.md#directories-that-a-reboot-erases), and [lost backups](backups.md#lost-backups).'],
    'backups-lost': ['The store has lost its backups, or a Node that had some was deleted.', '[Find the cause](stores.md#backups-that-are-gone). If the store has no new backup yet, start a run.'],
    'backup-files-missing': ['Some `BACKUP_FILES` were not stored.', 'Check the paths and their permissions.'],
    'etcd-auth-disabled': ['A password is set, but authentication is not enabled.', 'Remove the password, or run `etcdctl auth enable`.'],
    'etcd-empty': ['etcd or its backup has no keys.', 'Check the endpoints. Snapshots do not include v2 data.'],
    'object-prefix-wrong': ['There are no objects under `OBJECT_PREFIX`.', 'Set `objectPrefix`, for example to `/kubernetes.io/` on OpenShift.'],
    'analysis-skipped': ['An analysis failed, timed out, or needs over 128 MiB of memory.', 'Checksums still verify the backup. Without [the measurement](configuration.md#the-size-after-a-defragmentation), a file can grow beyond its quota, so check `status`.'],
    'members-not-compared': ["The members' data could not be compared. A run continues, and also compacts and defragments.", "Check the network and the members' disks, and repeat the command. If it repeats, see [If the comparison fails](consistency.md#if-the-comparison-fails)."],
    'defrag-pause-too-long': ['A member would pause, or has paused, for longer than `DEFRAG_MAX_PAUSE`.', 'Raise the limit for a run at a quiet time. See [Limit the pause](pauses.md#limit-the-pause).'],
    'retention-adjusted': ['The compaction keeps more or less history than `COMPACTION_RETENTION`.', 'If the key `etcd-upkeep/timeline` could not be read or written, fix the cause in the message: [a duration](configuration.md#time-based-retention) compacts nothing new without that key. Otherwise none: see [Nearly full databases](configuration.md#nearly-full-databases).'],
    'quota-unknown': ['A member does not report its quota.', 'Set `etcd.quotaBytes`.'],
    'quota-nearly-full': ['A database is close to its quota.', 'Follow the complete warning in the log. Do not run `etcdctl defrag`, which [can grow the file](configuration.md#the-size-after-a-defragmentation). See [Prevention](operations.md#prevention).'],
    'objects-deleted': ['The guard deleted `GUARD_EXPENDABLE` objects to end NOSPACE.', 'None. The rescue backup has them.'],
    'lock-unavailable': ['The cluster takes no writes, so the run has no lock.', 'Do not start another run meanwhile.'],
    'sink-failed': ['Metrics, a heartbeat or a notification were not delivered.', 'Check the URL or path, [its CA](monitoring.md#a-private-ca), `clusterName`, `networkPolicy` and [DNS](install.md#services-on-the-host-network).'],
  },
  skipped: {
    'step-disabled': ['A setting or the command turns this step off.', 'None, unless the setting is a mistake.'],
    'step-not-needed': ['There is nothing to do.', 'None.'],
    'step-not-reached': ['The run ended before this step.', 'Fix the error that ended it.'],
    'dry-run': ['A real run would do this step.', 'None.'],
    'not-tested': ['`check` lacks something that this test needs.', 'Fix the failed tests, if any, and repeat the check.'],
  },
  command: {
    'internal-error': ['etcd-upkeep has a bug.', 'Report it, with the log.'],
    'runtime-warning': ['Node or a library printed a warning.', 'Follow its message, or report it.'],
    interrupted: ['A signal ended the command.', "Find out what sent it, for example the Job's deadline, and start again."],
    'argument-invalid': ['The command line is invalid.', "See the command's `--help`."],
    'not-confirmed': ['The command needs a confirmation, and got none.', 'Answer the prompt in a terminal, or add `--yes`.'],
    'file-unusable': ['A local file or directory cannot be read or written, or is in the way.', 'Correct the path or its permissions.'],
    'disk-full': ['The local disk has too little free space.', 'Free space, or use another directory.'],
    'backup-not-found': ['The store has no such backup.', 'Check the store and `CLUSTER_NAME`. `list` shows the names. If there is no backup yet, [start a run](operations.md#start-a-run).'],
    'backup-stale': ['The newest backup is overdue.', 'Find out why runs fail or [do not start](troubleshooting.md#the-run-does-not-start). If they are meant to be this rare, [raise the limit](backups.md#overdue-backups).'],
    'backup-damaged': ['A backup or its manifest is incomplete, damaged or of another cluster.', 'Use `--store copy` or an older backup, and take a new one.'],
    'backup-archived': ['The backup is in an offline storage tier.', 'Rehydrate it with the command in the message.'],
    'backup-key-missing': ['The backup is encrypted, and no identity decrypts it.', 'Set `BACKUP_AGE_IDENTITY_FILE` to the matching key file. With the kubectl plugin or `recover.sh`, add `--identity FILE`.'],
    'backup-protected': ['The backup is held, is the newest one, or is locked by the store.', 'Release it, take a newer one, or wait until the lock ends.'],
    'backup-too-large': ['The backup has too many keys for this command.', 'Restore it into a scratch etcd, and inspect it there.'],
    'backups-incomparable': ['The two backups do not share a history.', 'Compare two backups of one cluster. If another tool restored it, use two from the same side of that restore.'],
    'drill-mismatch': ['The restored etcd or its API server does not serve what the backup holds.', 'See [Drill failures](drill.md#drill-failures).'],
    'drill-not-ready': ['The temporary etcd or API server did not start, or stopped.', 'Read its log, and use an image of the same or a newer version.'],
  },
  restore: {
    'restore-cluster-healthy': ['A restore would discard the data of a healthy etcd.', 'If etcd is full, [start a run](operations.md#a-full-database). If its data is wrong, [replace the cluster](restore.md#replace-a-healthy-cluster) or [one member](troubleshooting.md#replace-a-member).'],
    'restore-join-instead': ['The other members have a quorum, or could not be asked.', 'Run `restore --join` on the broken node. If they could not be asked, first [check their certificates](troubleshooting.md#peers-reject-each-other).'],
    'restore-other-cluster': ['The backup is of another cluster.', 'Use another backup, or add `--another-cluster`.'],
    'restore-newer-data': ['Another member has newer data, another node has or may have a newer backup, or the running cluster is behind a member or a backup.', 'Restore from the newest data, or name the source, as the message says.'],
    'restore-version-mismatch': ["This node's etcd does not match the version of the data or the cluster.", 'Use the version of etcd that the message names.'],
    'restore-keys-missing': ['This node lacks the PKI or the encryption key of the backup.', 'Copy the files here, or use a backup with `BACKUP_FILES`.'],
    'restore-unfinished': ['An earlier restore or undo on this node is not finished.', 'Finish it with `restore`, or go back with `restore --undo`.'],
    'restore-nothing-to-do': ['There is no restore to continue, to undo or to join.', 'Run `restore` for a diagnosis.'],
    'restore-no-etcd': ['No etcd is set up on this machine.', 'Run it on a control-plane node, or see [Restore](restore.md).'],
    'restore-layout-unsupported': ["This node's etcd is set up in a way that the restore cannot change safely.", 'Use `--into DIR`, and swap the data manually.'],
    'restore-node-misconfigured': ["A manifest, unit, mount or TLS setting on this node would break the restore's next steps.", 'Correct it as the message says, and repeat the command.'],
    'restore-needs-root': ["Only root can restore a node's etcd.", 'Use sudo, or run the image with `--user 0`.'],
    'restore-needs-etcdutl': ['etcdutl is missing or too old.', 'Install it, or use the image.'],
    'restore-step-failed': ['A step of the restore failed. The old data is kept.', 'Fix the cause and repeat the command, or run `restore --undo`.'],
    'restore-not-ready': ['etcd or the API server did not become ready, or no cluster was found to join. If it is only a warning, the command has continued without a ready API server.', 'Read its log, and fix the cause. Repeat the command only if it has failed, or [finish without the API server](restore.md#if-the-api-server-does-not-become-ready).'],
    'restore-not-verified': ['The restored etcd does not match the backup.', 'Run `restore --undo`, and use another backup.'],
    'restore-second-cluster': ['Other nodes run a writable cluster, so starting etcd here would make two.', 'To keep that cluster, run `restore --undo` here. To replace it, follow the message.'],
  },
} as const satisfies Record<string, Record<string, Row>>;

type Groups = typeof CODE_GROUPS;
export type Code = { [Group in keyof Groups]: keyof Groups[Group] }[keyof Groups];

const ROWS = new Map<string, Row>(Object.values(CODE_GROUPS).flatMap((group) => Object.entries<Row>(group)));

export const isCode = (text: string): text is Code => ROWS.has(text);

export const CODES = [...ROWS.keys()].filter(isCode);

const LINK = /\[([^\]]+)\]\(([^)]+)\)/g;
const toPlainText = (markdown: string): string => markdown.replaceAll(LINK, '$1').replaceAll('`', '');

/** A code's row as plain text, and the pages of the manual that it links to. */
export function explainCode(code: Code): { cause: string; remedy: string; pages: string[] } {
  const [cause = '', remedy = ''] = ROWS.get(code) ?? [];
  const pages = [...remedy.matchAll(LINK)].flatMap(([, , page]) => page ?? []);
  return { cause: toPlainText(cause), remedy: toPlainText(remedy), pages };
}
