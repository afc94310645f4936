import type { DataDirectory } from '../../config/etcd.ts';
import { type Diagnostic, withCode } from '../../errors.ts';
import { OWN_PREFIX } from '../../util/etcd-keys.ts';
import type { Connection } from '../client/connection.ts';
import { FIRST_KEY, getPrefixEnd, readLocalRange } from '../client/keys.ts';
import {
  listAlarms,
  readCompactRevision,
  readCompactRevKey,
  isDowngradeEnabled,
  NEW_CLUSTER_ATTEMPTS,
} from '../client/maintenance.ts';
import { ASSUMED_QUOTA, deduplicateAlarms, listMemberAlarms, readQuota } from '../client/status.ts';
import { accessDeniedError, ignoreEtcdError, toEtcdError } from '../errors.ts';
import { LINEAGE_KEY, listPauseWarnings, parseLineageKey, RESTORE_RANGE } from '../restore-keys.ts';
import {
  type Alarm,
  type ClusterStatus,
  type Downgrade,
  formatMember,
  type Member,
  type Membership,
  type Quota,
  getVoters,
} from '../types.ts';
import { getDowngradeTarget } from '../versions.ts';
import { compareQuickly } from './consistency.ts';
import type { ClusterClient } from './discover.ts';
import { findDisk, findGuessedDisk } from './disk.ts';
import { findLeader, readMembers } from './members.ts';
import { readPauses } from './pauses.ts';

/**
 * Reads everything that the plan needs to know. Writes nothing.
 * @param options.dataDir the data directory of one member, if it can be seen from here
 * @throws Failure `configuration` if etcd refuses a permission that the run needs
 */
export async function inspect(
  client: ClusterClient,
  { consistencyCheck, dataDir }: { consistencyCheck: boolean; dataDir: DataDirectory | undefined },
): Promise<ClusterStatus> {
  const began = new Date();
  const members = await readMembers(client);
  const leaderId = findLeader(members);
  const membership = { members, leaderId };
  const { alarms, warnings: alarmWarnings } = await readAlarms(client, membership);
  const warnings = [...client.warnings, ...alarmWarnings];
  const quotas = await readQuotas(client, members);
  const downgrade = await readDowngrade(client, membership, NEW_CLUSTER_ATTEMPTS);
  const compaction = await readCompaction(client, membership, warnings);
  // A member that has just failed a read would only cause another timeout.
  const source =
    compaction.compactRevKey.kind === 'unknown'
      ? undefined
      : client.connections.get(findSource(membership)?.id ?? '');
  const lineage = source && (await readRestoreKeys(client, membership, warnings));
  const pauses = source ? await readPauses(source) : [];
  const hashes = await compareQuickly(client, { ...membership, ...compaction }, consistencyCheck);
  // With a leader, the request for the alarms has added an entry to each member's WAL.
  const local = dataDir?.isGuess
    ? await findGuessedDisk(
        dataDir.path,
        { id: client.id, members },
        leaderId === undefined ? undefined : began,
      )
    : dataDir && (await findDisk(dataDir.path, client, warnings));
  return {
    id: client.id,
    ...membership,
    alarms,
    revision: Math.max(0, ...getVoters({ members }).map((member) => member.status?.revision ?? 0)),
    quotas,
    downgrade,
    ...compaction,
    ...(lineage && { lineage }),
    hashes,
    pauses,
    ...local,
    isDiskUnknown: dataDir?.isGuess === false && local?.disk === undefined,
    warnings,
  };
}

/** Reads the alarms from the cluster's alarm list and each member's Status. If the list cannot be read, there is a warning. */
export async function readAlarms(
  client: ClusterClient,
  { members, leaderId }: Membership,
): Promise<{ alarms: Alarm[]; warnings: Diagnostic[] }> {
  const alarms = listMemberAlarms(members);
  const leader = client.connections.get(leaderId ?? '');
  if (leader === undefined) return { alarms, warnings: [] };
  try {
    return { alarms: deduplicateAlarms([...alarms, ...(await listAlarms(leader))]), warnings: [] };
  } catch (error) {
    const warning = `the alarm list could not be read, so only the alarms in each member's status are known: ${toEtcdError(error).message}`;
    return { alarms, warnings: [withCode('etcd-request-failed', warning)] };
  }
}

async function readQuotas(client: ClusterClient, members: readonly Member[]): Promise<Record<string, Quota>> {
  const quotas = members.map(async ({ id, status }) => {
    const connection = client.connections.get(id);
    return [id, connection && status ? await readQuota(connection, status) : ASSUMED_QUOTA] as const;
  });
  return Object.fromEntries(await Promise.all(quotas));
}

/** Finds the leader, or any other voting member that responds. */
const findSource = ({ members, leaderId }: Membership): Member | undefined =>
  members.find((member) => member.id === leaderId) ?? getVoters({ members }).find((member) => member.status);

/** Reads the lineage, and warns of nodes that wait for --accept. If etcd refuses the read, neither is known. */
async function readRestoreKeys(
  client: ClusterClient,
  membership: Membership,
  warnings: Diagnostic[],
): Promise<ClusterStatus['lineage']> {
  const connection = client.connections.get(findSource(membership)?.id ?? '');
  const range = { key: Buffer.from(RESTORE_RANGE.from), range_end: Buffer.from(RESTORE_RANGE.below) };
  const found = connection && (await readLocalRange(connection, range).catch(ignoreEtcdError));
  const values = new Map(found?.kvs.map(({ key, value }) => [String(key), String(value)]));
  warnings.push(...listPauseWarnings([...values.keys()], membership.members));
  return parseLineageKey(values.get(LINEAGE_KEY), client.id);
}

/** Reads from one member what has been compacted so far. Also warns if that member has no keys. */
async function readCompaction(
  client: ClusterClient,
  membership: Membership,
  warnings: Diagnostic[],
): Promise<Pick<ClusterStatus, 'compactRevKey' | 'compactRevision'>> {
  const source = findSource(membership);
  const connection = source && client.connections.get(source.id);
  if (source === undefined || connection === undefined)
    return { compactRevKey: { kind: 'unknown', message: 'no voting member responded' } };
  // Two independent reads: the result of one is used even if the other fails.
  const key = await readOrReason(connection, readCompactRevKey);
  const expected = typeof key !== 'string' && key.kind === 'known' ? key.value : undefined;
  const revision = await readOrReason(connection, () => readCompactRevision(connection, expected));
  if (typeof revision === 'string')
    warnings.push(
      withCode(
        'etcd-request-failed',
        `the compact revision could not be read at ${formatMember(source)}: ${revision}`,
      ),
    );
  if (typeof key !== 'string' && key.kind === 'absent' && (await hasNoKeys(connection)))
    warnings.push(NO_KEYS_WARNING);
  return {
    compactRevKey:
      typeof key === 'string' ? { kind: 'unknown', message: `${formatMember(source)}: ${key}` } : key,
    ...(typeof revision === 'number' && { compactRevision: revision }),
  };
}

const NO_KEYS_WARNING = withCode(
  'etcd-empty',
  'etcd has no keys, so a backup of it is empty. Check ETCDCTL_ENDPOINTS. If your data is in the v2 API (old Patroni, ' +
    'flannel), no snapshot contains it: migrate to v3, or use ETCDCTL_API=2 etcdctl backup',
);

/** All keys except our own, such as the lock. */
const USER_RANGES = [
  { key: FIRST_KEY, range_end: Buffer.from(OWN_PREFIX) },
  { key: getPrefixEnd(Buffer.from(OWN_PREFIX)), range_end: FIRST_KEY },
];

/** Whether the member is known to have no keys except our own. */
async function hasNoKeys(connection: Connection): Promise<boolean> {
  for (const range of USER_RANGES) {
    const found = await readLocalRange(connection, { ...range, count_only: true }).catch(ignoreEtcdError);
    if (found?.count !== 0) return false;
  }
  return true;
}

/** Returns what was read, or else the reason in words. @throws Failure `configuration` if etcd refuses the permission */
async function readOrReason<T>(
  connection: Connection,
  read: (connection: Connection) => Promise<T>,
): Promise<T | string> {
  try {
    return await read(connection);
  } catch (error) {
    const reason = toEtcdError(error);
    if (reason.code === 'access') throw accessDeniedError(connection.endpoint, reason);
    return reason.message;
  }
}

/**
 * Asks the leader whether a downgrade is enabled, if its version does not report that in its Status. The leader is
 * enough: without one nothing is changed, and different minor versions have the same effect.
 */
export async function readDowngrade(
  client: ClusterClient,
  { members, leaderId }: Membership,
  attempts = 1,
): Promise<Downgrade> {
  const leader = members.find(({ id }) => id === leaderId);
  const version = getDowngradeTarget(leader?.status?.version ?? '');
  const connection = leader && client.connections.get(leader.id);
  if (leader === undefined || version === undefined || connection === undefined) return { kind: 'none' };
  try {
    return { kind: (await isDowngradeEnabled(connection, version, attempts)) ? 'enabled' : 'none' };
  } catch (error) {
    return { kind: 'unknown', message: `${formatMember(leader)}: ${toEtcdError(error).message}` };
  }
}
