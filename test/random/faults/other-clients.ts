import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fill } from '../../support/etcd/fill.ts';
import type { Random } from '../../support/util/random.ts';
import { LOCK_KEY } from '../../support/run/lock.ts';
import { MIB } from '../../support/util/units.ts';
import type { Fault } from '../fault.ts';
import { callMember, type ForeignChange, listRunningMembers, type Testbed } from '../testbed.ts';

export const BALLAST = '/registry/ballast/';
/** How long a member may continue an operation after its client has gone. */
const STILL_GOING_ON_MS = 20_000;
const base64 = (text: string): string => Buffer.from(text).toString('base64');

/** Makes a change as another client, and records when. */
export async function changeAsOtherClient(
  testbed: Testbed,
  change: Omit<ForeignChange, 'begin' | 'end'>,
  work: () => Promise<unknown>,
): Promise<void> {
  const noted = { ...change, begin: Date.now(), end: Number.POSITIVE_INFINITY };
  testbed.foreign.push(noted);
  try {
    await work();
    noted.end = Date.now();
  } catch {
    noted.end = Date.now() + STILL_GOING_ON_MS;
  }
}

async function compactAsOther(testbed: Testbed, random: Random, window: number): Promise<void> {
  const member = random.pick(listRunningMembers(testbed));
  const revision = (await member.status()).revision - window;
  if (revision <= 0) return;
  const body = { revision: String(revision), physical: random.next() < 0.5 };
  await changeAsOtherClient(testbed, { kind: 'compaction', revision }, () =>
    callMember(testbed, member, 'kv/compaction', body),
  );
}

export const OTHER_CLIENT_FAULTS: Record<string, Fault> = {
  'lock deleted': {
    begin: async ({ testbed }, random) => {
      await callMember(testbed, random.pick(listRunningMembers(testbed)), 'kv/deleterange', {
        key: base64(LOCK_KEY),
      });
    },
  },
  'lock stolen': {
    async begin({ testbed }, random) {
      const member = random.pick(listRunningMembers(testbed));
      const { ID } = await callMember(testbed, member, 'lease/grant', { TTL: String(2 + random.below(4)) });
      await callMember(testbed, member, 'kv/put', {
        key: base64(LOCK_KEY),
        value: base64('a thief'),
        lease: ID,
      });
    },
  },
  'another compacts': {
    begin: ({ testbed }, random) => compactAsOther(testbed, random, random.below(80)),
  },
  'another defragments': {
    async begin({ testbed }, random) {
      const member = random.pick(listRunningMembers(testbed));
      await changeAsOtherClient(testbed, { kind: 'defragmentation', member: member.name }, () =>
        callMember(testbed, member, 'maintenance/defragment'),
      );
    },
  },
  'another takes a snapshot': {
    async begin({ testbed }, random) {
      const file = join(testbed.cluster.folder, 'other.db');
      await random.pick(listRunningMembers(testbed)).etcdctl('snapshot', 'save', file);
      await rm(file, { force: true });
    },
  },
  'database full': {
    fits: ({ quotaBytes }) => quotaBytes < 32 * MIB,
    async begin({ testbed }, random) {
      // Live data, or mostly history that a run can free.
      const keys = random.pick([2, 16]);
      const ballast = { prefix: BALLAST, keys, valueBytes: MIB, overwrites: Math.ceil(32 / keys) };
      await fill(testbed.cluster, ballast).catch(() => undefined); // it is full
    },
  },
};
