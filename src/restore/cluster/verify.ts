import { join } from 'node:path';
import { formatWarning } from '../../errors.ts';
import { type AdminClient, LONG_CALL_TIMEOUT_MS, type MemberState } from '../../etcd/admin.ts';
import { AUTH_DISABLED_WARNING, toEtcdError } from '../../etcd/errors.ts';
import { RAISE_QUOTA } from '../../etcd/types.ts';
import { pause, poll } from '../../util/async.ts';
import { readMemberData } from '../data/member-data.ts';
import { DATA } from '../data/swap.ts';
import { readWal, type WalIdentity } from '../data/wal.ts';
import { findLockHolder } from '../host/processes.ts';
import type { Journal } from '../journal.ts';
import type { Target } from '../target.ts';
import { withClient } from './client.ts';
import { RESTORE_KEY } from './old-cluster.ts';
import { listVoters } from '../plan/members.ts';
import { compareAlarms, compareState, listStaleAlarms, verifyError } from '../plan/phases.ts';

/** The attempts to verify. A member that has just joined or defragmented can cause an election. */
const ATTEMPTS = 4;

/**
 * Proves that etcd runs on the restored data: it checks the IDs, the revision, the members, the alarms and one write.
 * @throws Failure `step` with what differs
 */
export async function verifyMember(target: Target, journal: Journal): Promise<void> {
  const { node, member, data, note, signal } = target;
  const directory = join(data, DATA);
  if (!(await isInUse(target, join(directory, 'snap/db'))))
    throw verifyError(
      `etcd responds, but it does not use ${node.toHostPath(directory)}. Compare its --data-dir with that directory`,
    );
  const expected = await readWal(directory);
  const verify = async (client: AdminClient): Promise<void> => {
    const state = await client.readState();
    compareState(target.member, journal, expected, state);
    if (client.isPasswordUnused) note(formatWarning(AUTH_DISABLED_WARNING));
    const members = listVoters(state.members)
      .map(({ name }) => name)
      .toSorted()
      .join(', ');
    const verified = `verified: revision ${state.revision}, voting members ${members}`;
    if (journal.method === 'join') {
      const stale = listStaleAlarms(state);
      for (const alarm of stale) await client.disarm(alarm);
      const remaining = state.alarms.find((alarm) => !stale.includes(alarm));
      // A full cluster cannot be defragmented until all its members are back.
      if (journal.isRejoin && remaining?.type === 'NOSPACE' && remaining.memberId !== state.memberId)
        return note(
          `${verified}. The cluster still has NOSPACE, and refuses writes. To reclaim space: etcd-upkeep run`,
        );
      if (remaining === undefined) await testWrite(client);
    } else await clearInheritedAlarms(target, client, state);
    compareAlarms((await client.readState()).alarms);
    note(`${verified}, no alarm, one write`);
  };
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await withClient(target, member.clientUrls, verify, LONG_CALL_TIMEOUT_MS);
    } catch (error) {
      signal.throwIfAborted();
      const { code, message } = toEtcdError(error);
      if (code === 'no-space')
        throw verifyError(
          `etcd refuses writes, because the data fills its quota even after a defragmentation: ${RAISE_QUOTA}`,
        );
      if (code !== 'access' && attempt < ATTEMPTS) await pause(1000, signal);
      else if (code === 'access' || code === 'unreachable')
        return verifyFiles(target, journal, expected, message);
      else throw verifyError(`a request to etcd failed: ${message}`);
    }
  }
}

/** Without a password or a client certificate, everything but the write can be checked in the files that etcd holds open. */
async function verifyFiles(
  target: Target,
  journal: Journal,
  expected: WalIdentity,
  reason: string,
): Promise<void> {
  const { data, problem } = await readMemberData(join(target.data, DATA));
  if (data === undefined)
    throw verifyError(`etcd refused a request (${reason}), and its data cannot be read (${problem})`);
  compareState(target.member, journal, expected, data);
  compareAlarms(data.alarms);
  target.note(
    `verified in etcd's files: revision ${data.revision}, no alarm. A write could not be tested (${reason}): that needs ETCDCTL_USER and ETCDCTL_PASSWORD, or ETCDCTL_CERT and ETCDCTL_KEY`,
  );
}

/**
 * A snapshot carries the alarms of its cluster, and the size of its file. A restored etcd compacts all history, so a
 * defragmentation frees that space.
 */
async function clearInheritedAlarms(target: Target, client: AdminClient, state: MemberState): Promise<void> {
  const clear = async ({ alarms, revision }: MemberState): Promise<void> => {
    for (const alarm of alarms.filter(({ type }) => type === 'CORRUPT')) await client.disarm(alarm);
    if (alarms.length > 0)
      target.note(
        `clearing the alarm ${[...new Set(alarms.map(({ type }) => type))].join(' and ')} that the backup carried`,
      );
    const full = alarms.filter(({ type }) => type === 'NOSPACE');
    if (full.length > 0) {
      await client.compactAndDefragment(revision);
      for (const alarm of full) await client.disarm(alarm);
    }
    await testWrite(client);
  };
  await clear(state).catch(async (error: unknown) => {
    // A file above the quota raises the alarm only with the first write.
    if (toEtcdError(error).code !== 'no-space' || state.alarms.length > 0) throw error;
    await clear(await client.readState());
  });
}

async function testWrite(client: AdminClient): Promise<void> {
  await client.put(RESTORE_KEY, '');
  await client.delete(RESTORE_KEY);
}

/** Asks for a while, because a defragmentation unlocks and replaces the database. k3s runs one at every start. */
export async function isInUse(
  { node, signal }: Pick<Target, 'node' | 'signal'>,
  database: string,
): Promise<boolean> {
  for await (const _ of poll({ timeoutMs: 5000, pauseMs: 100, signal }))
    if ((await findLockHolder(node, database)) !== undefined) return true;
  return false;
}
