import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterStatus } from '../../../../src/etcd/types.ts';
import { createPlan } from '../../../../src/run/plan/plan.ts';
import { predictRun } from '../../../../src/run/plan/predict.ts';
import {
  fakeCluster,
  toMemberId,
  fakeMember,
  loadPolicy,
  fakeThreeMembers,
  removeLeader,
} from '../../../support/etcd/cluster-status.ts';
import { MIB } from '../../../support/util/units.ts';

const predict = (cluster: ClusterStatus, env: Record<string, string> = {}) =>
  predictRun(cluster, createPlan(cluster, loadPolicy(env)), loadPolicy(env));

const fragmented = (name: string) => fakeMember(name, { status: { dbSizeInUse: 100 * MIB } });
const NO_COMPACTION = { COMPACTION_ENABLED: 'false' };
const reasonOf = (cluster: ClusterStatus, env = {}): string =>
  predict(cluster, { ...NO_COMPACTION, ...env }).steps.defragment.reason;

test('a leader transfer or a pause is announced only if that member is defragmented', () => {
  assert.equal(reasonOf(fakeThreeMembers()), 'no member reaches a threshold');
  assert.equal(reasonOf(fakeThreeMembers([fragmented('b')])), 'b');
  assert.equal(
    reasonOf(fakeThreeMembers([fragmented('a')]), { DEFRAG_MOVE_LEADER: 'true' }),
    'a; the leadership moves',
  );
  assert.equal(reasonOf(fakeThreeMembers([fragmented('a')]), { DEFRAG_MOVE_LEADER: 'false' }), 'a');
  assert.match(reasonOf(fakeCluster([fragmented('a')])), /is unavailable during defragmentation$/);
});

test('a defragmentation is conditional after a compaction, or while the sizes may be stale', () => {
  const compacting = predict(fakeThreeMembers(), { COMPACTION_RETENTION: '1000' });
  assert.equal(compacting.steps.defragment.conditional, true);
  const stale = predict(fakeThreeMembers([], { compactRevision: 50_000 }), NO_COMPACTION);
  assert.equal(stale.steps.defragment.conditional, true);
});

test('a disk without room refuses the defragmentation, unless the compaction may make it fit', () => {
  const disk = { memberId: toMemberId('b'), folder: '/data', device: 1, free: MIB };
  const cluster = fakeThreeMembers([fragmented('b')], { disk });
  assert.partialDeepStrictEqual(predict(cluster, NO_COMPACTION).steps.defragment, { status: 'refused' });
  assert.equal(predict(cluster, { COMPACTION_RETENTION: '1000' }).steps.defragment.conditional, true);
});

test('at NOSPACE, a history that is shorter than the window is still compacted', () => {
  const full = fakeMember('a', { status: { dbSizeInUse: 500 * MIB } });
  const alarms = [{ type: 'NOSPACE', memberId: full.id }] as const;
  const cluster = fakeCluster([full], { alarms, revision: 50, compactRevision: 0 });
  const { compact, disarm } = predict(cluster, { QUOTA_BYTES: '500Mi' }).steps;
  assert.deepEqual([compact.do, disarm.conditional], [true, true]);
  const stuck = predict(cluster, { QUOTA_BYTES: '500Mi', ...NO_COMPACTION });
  assert.partialDeepStrictEqual(stuck.steps.disarm, { status: 'refused' });
});

test('without a leader, no lock is announced', () => {
  assert.equal(predict(removeLeader(fakeThreeMembers())).lock.do, false);
});
