import { readFile, stat } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Member } from '../../support/etcd/member.ts';
import { FAIL_POINT_MESSAGE, enableFailPoint, disableFailPoint } from '../../support/etcd/fail-point.ts';
import { type Fault, MISSED } from '../fault.ts';
import { listRunningMembers } from '../testbed.ts';

/** Fail points in etcd's own code (`gofail:` in its source) at which a member crashes. */
const POINTS = {
  'member dies before the copy of a defragmentation': ['defragBeforeCopy'],
  'member dies before the rename of a defragmentation': ['defragBeforeRename'],
  'member dies in a compaction': [
    'compactBeforeCommitScheduledCompact',
    'compactAfterCommitScheduledCompact',
    'compactBeforeCommitBatch',
    'compactAfterCommitBatch',
    'compactBeforeSetFinishedCompact',
    'compactAfterSetFinishedCompact',
  ],
  'member dies while it writes': ['beforeCommit', 'afterCommit', 'walBeforeSync', 'walAfterSync'],
} as const;

const POLL_MS = 20;
/** Two faults must not start one member at once. */
const waitedFor = new Set<Member>();

/** Defines a fault that crashes a member at a fail point, and restarts it after a while, as a kubelet does. */
const defineCrashFault = (points: readonly string[], waits: boolean): Fault => ({
  fits: ({ failPoints }) => failPoints,
  waits,
  async begin({ testbed }, random) {
    const members = listRunningMembers(testbed).filter((member) => !waitedFor.has(member));
    if (members.length === 0) return () => MISSED;
    const member = random.pick(members);
    waitedFor.add(member);
    const point = random.pick(points);
    const awayMs = random.pick([0, 500, 2_000, 7_000]);
    const { pid } = member;
    const { size } = await stat(member.logFile);
    await enableFailPoint(member, point);
    const end = new AbortController();

    /** Returns whether the member died at the fail point, and not from another fault. */
    async function restart(): Promise<boolean> {
      while (member.pid === pid && !end.signal.aborted) await sleep(POLL_MS);
      const log = await readFile(member.logFile);
      if (!log.includes(FAIL_POINT_MESSAGE, size)) return false;
      while (member.pid === pid) await sleep(POLL_MS); // it logs its death just before it exits
      await sleep(awayMs, undefined, { signal: end.signal }).catch(() => undefined); // the run has ended
      await member.start({ wait: false });
      return true;
    }

    const restarted = restart();
    return async () => {
      end.abort();
      const hasDied = await restarted;
      waitedFor.delete(member);
      if (hasDied) return undefined;
      await disableFailPoint(member, point).catch(() => undefined); // it is not running, or dies just now
      return MISSED;
    };
  },
});

export const FAIL_POINT_FAULTS: Record<string, Fault> = Object.fromEntries(
  Object.entries(POINTS).map(([name, points]) => [
    name,
    defineCrashFault(points, name !== 'member dies while it writes'),
  ]),
);
