import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { ALLOW_ANY_MEMBER_CHANGE } from '../support/etcd/flags.ts';
import { fill } from '../support/etcd/fill.ts';
import {
  type ProxiedCluster,
  startProxiedCluster,
  beforeFirst,
  countCalls,
} from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { getReport } from '../support/run/report.ts';
import { runJob } from '../support/process/run-job.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { assertMentions } from '../support/util/mentions.ts';
import type { Code } from '../../src/codes.ts';

// test/unit/run/plan has the rule for each kind of change. These tests show that a run sees the changes of a real cluster.

const HISTORY = { keys: 20, valueBytes: 1000, overwrites: 15 };

interface Change {
  options?: ClusterOptions;
  /** The change is made before the first call of this method reaches a member. */
  at: string;
  change: (proxied: ProxiedCluster, calledName: string) => unknown;
  /** The step that must be refused. */
  step: 'compact' | 'defragment';
  code: Code;
  /** What its reason must name. */
  name?: string;
}

const BETWEEN_MEMBERS = { options: { size: 3 }, at: 'Maintenance/Defragment', step: 'defragment' } as const;
const DOWNGRADE = {
  at: 'Maintenance/Snapshot',
  step: 'defragment',
  code: 'etcd-upgrade-unfinished',
} as const;

const CHANGES: Record<string, Change> = {
  'a member is added but never started between two defragmentations': {
    ...BETWEEN_MEMBERS,
    change: ({ cluster }) => cluster.addMember({ start: false }),
    code: 'cluster-changed',
  },
  'a CORRUPT alarm is raised between two defragmentations': {
    ...BETWEEN_MEMBERS,
    change: ({ cluster }) => setAlarm(cluster, 'CORRUPT'),
    code: 'members-differ',
    name: 'CORRUPT',
  },
  'a member comes back with another minor version between two defragmentations': {
    ...BETWEEN_MEMBERS,
    options: { size: 3, version: '3.5' },
    async change({ cluster }, name) {
      const other = (await cluster.followers()).find((member) => member.name !== name);
      await cluster.restart(other ?? assert.fail(), '3.6');
    },
    code: 'cluster-changed',
    name: '3.6.',
  },
  'a learner is added during the backup': {
    at: 'Maintenance/Snapshot',
    change: ({ cluster }) => cluster.addMember({ learner: true }),
    step: 'compact',
    code: 'cluster-changed',
    name: 'm1',
  },
  'the member list can no longer be read': {
    at: 'Maintenance/Snapshot',
    change: ({ before }) => before('Cluster/MemberList', () => ({ code: 2, message: 'nobody knows' })),
    step: 'compact',
    code: 'etcd-request-failed',
    name: 'nobody knows',
  },
  'a downgrade is enabled': {
    ...DOWNGRADE,
    change: ({ cluster }) => cluster.etcdctl('downgrade', 'enable', '3.5'),
    name: '3.5',
  },
  'a downgrade of etcd 3.5, whose members do not report it, is enabled': {
    ...DOWNGRADE,
    options: { version: '3.5', auth: { user: 'root', password: 'a secret' } },
    // etcd 3.5 applies the downgrade immediately and never responds.
    change: ({ cluster }) => cluster.etcdctl('downgrade', 'enable', '3.4').catch(String),
  },
  'the downgrade status of etcd 3.5 can no longer be read': {
    ...DOWNGRADE,
    options: { version: '3.5' },
    change: ({ before }) => before('Maintenance/Downgrade', () => ({ code: 12, message: 'nobody knows' })),
    name: 'nobody knows',
  },
};

describe('a change of the cluster ends the run before its next change', { concurrency: 3 }, () => {
  for (const [what, { options, at, change, step, code, name = '' }] of Object.entries(CHANGES)) {
    test(`the step ${step} is refused if ${what}`, async () => {
      await using proxied = await startProxiedCluster({ ...options, extraArgs: [ALLOW_ANY_MEMBER_CHANGE] });
      await fill(proxied.cluster, HISTORY);
      beforeFirst(proxied, at, (calledName) => change(proxied, calledName));
      const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
      assertSteps(report, { backup: 'done', [step]: ['refused', code] });
      assertMentions(report.steps[step].reason, name);
      assert.equal(countCalls(proxied, 'KV/Compact') > 0, step === 'defragment');
      assert.equal(countCalls(proxied, 'Maintenance/Defragment'), at === 'Maintenance/Defragment' ? 1 : 0);
    });
  }

  test('NOSPACE is not disarmed if a member is added after the last defragmentation', async () => {
    await using proxied = await startProxiedCluster({ extraArgs: [ALLOW_ANY_MEMBER_CHANGE] });
    const { cluster } = proxied;
    await setAlarm(cluster, 'NOSPACE');
    proxied.before('Maintenance/Alarm', async () => {
      // This is the last read before the disarm request, after the run has decided to disarm.
      if (countCalls(proxied, 'Maintenance/Defragment') > 0 && cluster.members.length === 1)
        await cluster.addMember({ learner: true });
    });
    const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
    assertSteps(report, { disarm: ['refused', 'cluster-changed'] });
    assert.match(await cluster.etcdctl('alarm', 'list'), /alarm:NOSPACE/);
  });
});

/** Stops a follower that does not serve the snapshot. */
async function stopOther({ cluster }: ProxiedCluster, calledName: string): Promise<void> {
  const other = (await cluster.followers()).find(({ name }) => name !== calledName);
  await (other ?? assert.fail()).stop();
}

describe('a night without work', { concurrency: 3 }, () => {
  const CASES: Record<string, [Change['change'], exitCode: number, Code]> = {
    'a member joins': [({ cluster }) => cluster.addMember(), 0, 'cluster-changed'],
    'a learner joins': [({ cluster }) => cluster.addMember({ learner: true }), 0, 'cluster-changed'],
    'a member is added but not started': [
      ({ cluster }) => cluster.addMember({ start: false }),
      0,
      'cluster-changed',
    ],
    'a follower dies': [stopOther, 5, 'member-unreachable'],
    'a follower dies, and a learner joins': [
      async (proxied, name) => {
        await proxied.cluster.addMember({ learner: true });
        await stopOther(proxied, name);
      },
      5,
      'cluster-changed',
    ],
    'a CORRUPT alarm is raised': [({ cluster }) => setAlarm(cluster, 'CORRUPT'), 5, 'members-differ'],
  };
  for (const [what, [change, exitCode, code]] of Object.entries(CASES))
    test(`ends with ${exitCode} if ${what} during the backup`, async () => {
      await using proxied = await startProxiedCluster({ size: 3, extraArgs: [ALLOW_ANY_MEMBER_CHANGE] });
      await fill(proxied.cluster, HISTORY);
      await proxied.cluster.etcdctl('compact', '12');
      beforeFirst(proxied, 'Maintenance/Snapshot', (calledName) => change(proxied, calledName));
      const report = getReport(
        await runJob(proxied.env({ COMPACTION_RETENTION: '10', DEFRAG_MIN_DB_SIZE: '100Mi' })),
      );
      assert.deepEqual([report.exitCode, report.errorCode ?? report.warningCodes.at(-1)], [exitCode, code]);
      assert.equal(countCalls(proxied, 'KV/Compact') + countCalls(proxied, 'Maintenance/Defragment'), 0);
    });
});
