import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterStatus } from '../../../../src/etcd/types.ts';
import {
  fakeCluster,
  fakeDownMember,
  fakeHashMismatch,
  fakeLaggingMember,
  fakeMember,
  fakeThreeMembers,
  fakeUnstartedMember,
  removeLeader,
  toMemberId,
} from '../../../support/etcd/cluster-status.ts';
import { assertDecisions, NO_BACKUP, plan, raiseAlarms } from './decisions.ts';

const [three, lagging, down] = [fakeThreeMembers, fakeLaggingMember, fakeDownMember];
const ahead = (name: string) => fakeMember(name, { status: { raftAppliedIndex: 70_001 } });
const learner = fakeMember('d', { learner: true });
const corrupt = (...names: string[]) => raiseAlarms('CORRUPT', ...names);
const majority = (...names: string[]) => ({ hashes: fakeHashMismatch(...names) });

/** The members that serve the snapshot, in order: an interrupted snapshot falls back to the next one. */
const SOURCES: Record<string, [order: string, ClusterStatus]> = {
  'the leader is ahead': ['bca', three([ahead('a')])],
  'a follower is ahead': ['cba', three([ahead('c')])],
  'both followers lag': ['abc', three([lagging('b'), lagging('c')])],
  'an unhealthy follower is ahead': ['cab', three([lagging('b', 80_000)])],
  'there is one member': ['a', fakeCluster([fakeMember('a')])],
  'the other member is a learner': ['a', fakeCluster([fakeMember('a'), learner])],
  'a follower is down': ['ba', three([down('c')])],
  'both followers are down': ['a', three([down('b'), down('c')])],
  'only a lagging member is left': ['c', removeLeader(three([down('a'), down('b'), lagging('c')]))],
  'all lag, a follower least': ['bca', three([lagging('a', 5), lagging('b', 9), lagging('c', 7)])],
  'all lag, the leader least': ['acb', three([lagging('a', 9), lagging('b', 2), lagging('c', 7)])],
  'all lag equally': ['bca', three(['a', 'b', 'c'].map((name) => lagging(name)))],
  'one follower is corrupt': ['ca', three([], corrupt('b'))],
  'both followers are corrupt': ['a', three([], corrupt('b', 'c'))],
  'all but a lagging member are corrupt': ['c', three([lagging('c')], corrupt('a', 'b'))],
  'all are corrupt': ['b', three([], corrupt('a', 'b', 'c'))],
  'only a corrupt member responds': ['b', three([down('a'), down('c')], corrupt('b'))],
  'CORRUPT names no member': ['bca', three([], { alarms: [{ memberId: '0', type: 'CORRUPT' }] })],
  'a follower differs': ['ca', three([], majority('a', 'c'))],
  'of the majority, only the leader responds': ['a', three([down('c')], majority('a', 'c'))],
  'the majority lags': ['c', three([lagging('c')], majority('c'))],
  'the majority is corrupt': ['b', three([], { ...majority('a', 'c'), ...corrupt('a', 'c') })],
  'there is no majority': ['bca', three([], majority())],
  'there is no majority, and the last backups are from b and c': [
    'acb',
    three([], { ...majority(), lastSources: ['b', 'c'].map(toMemberId) }),
  ],
  'there is no majority, and a lagging member has had no turn': [
    'abc',
    three([lagging('c')], { ...majority(), lastSources: ['b', 'a'].map(toMemberId) }),
  ],
  'the cluster is full': ['bca', three([], raiseAlarms('NOSPACE', 'b'))],
};

test('the snapshot comes from the most trustworthy member, and the reason has the doubts about it', (t) => {
  const reasons: Record<string, string> = {};
  for (const [name, [order, cluster]] of Object.entries(SOURCES)) {
    const { steps, sources } = plan(cluster);
    assert.deepEqual(
      [steps.backup.do, sources.map(({ member }) => member.name).join('')],
      [true, order],
      name,
    );
    reasons[name] = steps.backup.reason;
  }
  t.assert.snapshot(reasons);
  const doubts = plan(three([lagging('c')])).sources.map((source) => source.doubts.length);
  assert.deepEqual(doubts, [0, 0, 1]);
});

test('there is no backup if it is disabled, or if no voting member responds', (t) => {
  const { steps, sources } = plan(three(), NO_BACKUP);
  assert.deepEqual([sources, steps.compact.do], [[], true]);
  const gone = removeLeader(fakeCluster([down('a'), fakeUnstartedMember('f00d'), learner]));
  assertDecisions(t, {
    disabled: [steps.backup, 'skipped step-disabled'],
    'no voting member': [plan(gone).steps.backup, 'refused etcd-unreachable'],
  });
});

const prune = (cluster: ClusterStatus, env = {}) => plan(cluster, env).steps.prune;

test('old backups are pruned, unless an older one may be the only good one', (t) => {
  const refused = 'refused cluster-unhealthy';
  const monthly = { BACKUP_KEEP_LAST: '0', BACKUP_KEEP_DAILY: '1', BACKUP_KEEP_MONTHLY: '12' };
  assertDecisions(t, {
    'default rules': [prune(three()), 'do'],
    'other rules': [prune(three(), monthly), 'do'],
    'a member is down': [prune(three([down('b')])), 'do'],
    'an upgrade': [prune(three([fakeMember('b', { status: { version: '3.5.30' } })])), 'do'],
    NOSPACE: [prune(three([], raiseAlarms('NOSPACE', 'b'))), 'do'],
    'no backup': [prune(three(), NO_BACKUP), 'skipped step-disabled'],
    'every rule is 0': [prune(three([], corrupt('a')), { BACKUP_KEEP_LAST: '0' }), 'skipped step-disabled'],
    CORRUPT: [prune(three([], corrupt('b'))), refused],
    'different hashes': [prune(three([], majority('a', 'b'))), refused],
    'no leader': [prune(removeLeader(three())), refused],
    'all doubts': [prune(removeLeader(three([], { ...corrupt('b', 'c'), ...majority() }))), refused],
  });
});
