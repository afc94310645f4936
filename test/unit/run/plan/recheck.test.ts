import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { ClusterStatus } from '../../../../src/etcd/types.ts';
import { recheckStep } from '../../../../src/run/plan/plan.ts';
import type { ChangingStep } from '../../../../src/run/plan/steps.ts';
import {
  toMemberId,
  fakeMember,
  loadPolicy,
  fakeThreeMembers,
  removeLeader,
} from '../../../support/etcd/cluster-status.ts';

const CHANGING: readonly ChangingStep[] = ['compact', 'defragment', 'disarm'];

const judged = (step: ChangingStep, now: ClusterStatus, planned = fakeThreeMembers()) =>
  recheckStep(step, planned, now, loadPolicy());

/** The reason why the recheck refuses the step permanently. */
function refusal(step: ChangingStep, now: ClusterStatus, planned?: ClusterStatus): string {
  const verdict = judged(step, now, planned);
  assert.equal(verdict.kind, 'never', JSON.stringify(verdict));
  return verdict.kind === 'never' ? verdict.reason : '';
}

for (const step of CHANGING) {
  describe(`the recheck before ${step}`, () => {
    test(`the recheck before ${step} passes if only sizes or the leader have changed`, () => {
      const grown = fakeMember('b', { status: { dbSize: 9e9, revision: 60_000 } });
      assert.deepEqual(judged(step, fakeThreeMembers()), { kind: 'go' });
      assert.deepEqual(judged(step, fakeThreeMembers([grown], { leaderId: toMemberId('c') })), {
        kind: 'go',
      });
    });

    test(`the recheck before ${step} refuses and names an added or removed member or learner`, () => {
      assert.match(
        refusal(step, fakeThreeMembers([fakeMember('d')])),
        /^the cluster changed during this run: d \(64\) was added/,
      );
      assert.match(
        refusal(step, fakeThreeMembers([fakeMember('d', { learner: true })])),
        /d \(64\) was added as a learner/,
      );
      assert.match(
        refusal(step, fakeThreeMembers(), fakeThreeMembers([fakeMember('d')])),
        /d \(64\) was removed/,
      );
    });

    test(`the recheck before ${step} refuses a promoted learner and a newly started member`, () => {
      const learner = fakeThreeMembers([fakeMember('d', { learner: true })]);
      assert.match(
        refusal(step, fakeThreeMembers([fakeMember('d')]), learner),
        /d \(64\) became a voting member/,
      );
      const waiting = fakeThreeMembers([{ id: toMemberId('d'), name: '', learner: true, clientUrls: [] }]);
      assert.match(refusal(step, learner, waiting), /d \(64\) was started/);
    });

    test(`the recheck before ${step} refuses at a CORRUPT alarm, which only an operator disarms`, () => {
      const corrupt = fakeThreeMembers([], { alarms: [{ memberId: toMemberId('b'), type: 'CORRUPT' }] });
      assert.match(refusal(step, corrupt), /^the cluster is unhealthy: CORRUPT alarm on b/);
    });

    test(`the recheck before ${step} treats an unhealthy cluster as temporary, as during an election`, () => {
      for (const now of [
        removeLeader(fakeThreeMembers()),
        fakeThreeMembers([fakeMember('b', { problem: 'it lags' })]),
      ]) {
        const verdict = judged(step, now);
        assert.equal(verdict.kind, 'not-now');
        assert.match('reason' in verdict ? verdict.reason : '', /^the cluster is unhealthy: /);
      }
    });
  });
}

describe('an upgrade', () => {
  const upgraded = fakeThreeMembers([fakeMember('b', { status: { version: '3.6.17' } })]);
  const mixed = fakeThreeMembers([fakeMember('b', { status: { version: '3.7.3' } })]);

  test('an upgrade during the run stops the defragmentation, even a patch upgrade', () => {
    assert.match(
      refusal('defragment', upgraded),
      /b \(62\) came back with etcd 3\.6\.17 instead of 3\.6\.16/,
    );
    assert.match(refusal('defragment', mixed), /b \(62\) came back with etcd 3\.7\.3 instead of 3\.6\.16/);
  });

  test('an upgrade during the run stops neither compaction nor disarming', () => {
    assert.deepEqual(judged('compact', mixed), { kind: 'go' });
    assert.deepEqual(judged('disarm', mixed), { kind: 'go' });
  });
});

test('an enabled or unknown downgrade of etcd 3.5 stops the defragmentation, but not the compaction', () => {
  const enabled = fakeThreeMembers([], { downgrade: { kind: 'enabled' } });
  assert.match(refusal('defragment', enabled), /^a downgrade is enabled/);
  const unknown = fakeThreeMembers([], { downgrade: { kind: 'unknown', message: 'a (61): no answer' } });
  assert.match(refusal('defragment', unknown), /could not be read \(a \(61\): no answer\)$/);
  for (const now of [enabled, unknown])
    assert.deepEqual(recheckStep('compact', fakeThreeMembers(), now, loadPolicy()), { kind: 'go' });
});

test('an enabled downgrade stops the defragmentation, but not the compaction', () => {
  const now = fakeThreeMembers([fakeMember('c', { status: { downgradeTo: '3.5.0' } })]);
  assert.match(refusal('defragment', now), /^a downgrade to 3\.5\.0 is enabled at c \(63\)/);
  assert.deepEqual(judged('compact', now), { kind: 'go' });
});
