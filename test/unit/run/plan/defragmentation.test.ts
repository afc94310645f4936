import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { isDefragmented } from '../../../../src/run/plan/defragment.ts';
import { createPlan } from '../../../../src/run/plan/plan.ts';
import {
  fakeCluster,
  fakeMember,
  loadPolicy,
  fakeThreeMembers,
} from '../../../support/etcd/cluster-status.ts';

const RISK = { DEFRAG_ALLOW_KNOWN_BAD_VERSIONS: 'true' };

const versioned = (name: string, version: string, learner = false) =>
  fakeMember(name, { learner, status: { version } });
const allOf = (version: string) => fakeCluster(['a', 'b', 'c'].map((name) => versioned(name, version)));

describe('no member is defragmented', () => {
  test('no member is defragmented while minor versions differ, and the versions are named', () => {
    const { steps, warnings } = createPlan(fakeThreeMembers([versioned('b', '3.5.9')]), loadPolicy());
    const { defragment } = steps;
    assert.equal(defragment.do ? 'do' : defragment.status, 'refused');
    assert.match(
      defragment.reason,
      /different minor versions \(3\.6 at a \(61\), c \(63\); 3\.5 at b \(62\)\)/,
    );
    assert.deepEqual(warnings, [], 'no warning of what defragmenting 3.5.9 could do: it is not done');
  });

  test('no member is defragmented while a learner has another minor version', () => {
    const { defragment } = createPlan(fakeThreeMembers([versioned('d', '3.7.0', true)]), loadPolicy()).steps;
    assert.match(defragment.reason, /different minor versions .*3\.7 at d/);
  });

  test('no member is defragmented while one runs a pre-release of the next minor version', () => {
    assert.match(
      createPlan(fakeThreeMembers([versioned('c', '3.7.0-rc.1')]), loadPolicy()).steps.defragment.reason,
      /3\.7 at c/,
    );
  });

  test('no member is defragmented while a downgrade is enabled, even if only one member reports it', () => {
    const told = fakeMember('b', { status: { downgradeTo: '3.5.0' } });
    const { defragment } = createPlan(fakeThreeMembers([told]), loadPolicy()).steps;
    assert.equal(defragment.do ? 'do' : defragment.status, 'refused');
    assert.match(defragment.reason, /^a downgrade to 3\.5\.0 is enabled at b \(62\): finish it, or/);
  });

  test('no member is defragmented while one runs a known bad version, and the member and the bug are named', () => {
    const { defragment } = createPlan(
      fakeCluster([versioned('a', '3.5.30'), versioned('b', '3.5.3')]),
      loadPolicy(),
    ).steps;
    assert.equal(defragment.do ? 'do' : defragment.status, 'refused');
    assert.match(
      defragment.reason,
      /^b \(62\): etcd 3\.5\.3 can .*etcd#14733.*DEFRAG_ALLOW_KNOWN_BAD_VERSIONS=true$/,
    );
  });

  test('accepting the risk of bad versions does not allow defragmenting mixed versions', () => {
    const view = fakeCluster([versioned('a', '3.4.3'), versioned('b', '3.5.3')]);
    assert.match(createPlan(view, loadPolicy(RISK)).steps.defragment.reason, /different minor versions/);
  });

  test('no member is defragmented if defragmentation is disabled', () => {
    const { steps, warnings } = createPlan(allOf('3.5.3'), loadPolicy({ DEFRAG_ENABLED: 'false' }));
    const { defragment } = steps;
    assert.deepEqual(defragment, { do: false, status: 'skipped', reason: 'DEFRAG_ENABLED is false' });
    assert.deepEqual(warnings, []);
  });
});

describe('every member may be defragmented', () => {
  test('defragmentation is allowed if only the patch versions differ', () => {
    const view = fakeThreeMembers([versioned('b', '3.6.9')]);
    assert.equal(createPlan(view, loadPolicy()).steps.defragment.do, true);
  });

  test('defragmentation is allowed if only a learner runs a bad version: a learner is never defragmented', () => {
    const view = fakeCluster([versioned('a', '3.5.30'), versioned('d', '3.5.3', true)]);
    assert.equal(createPlan(view, loadPolicy()).steps.defragment.do, true);
  });

  test('defragmentation is allowed if a learner does not respond and so reports no version', () => {
    assert.equal(
      createPlan(fakeThreeMembers([fakeMember('d', { learner: true, status: null })]), loadPolicy()).steps
        .defragment.do,
      true,
    );
  });

  test('defragmentation is allowed if the risk of a bad version is accepted, and the report names the members and the bug', () => {
    const { steps, warnings } = createPlan(allOf('3.5.3'), loadPolicy(RISK));
    const { defragment } = steps;
    assert.equal(defragment.do, true);
    assert.equal(warnings.length, 4);
    assert.match(warnings[0] ?? '', /^a \(61\): .*etcd#14733.*; DEFRAG_ALLOW_KNOWN_BAD/);
    assert.match(warnings[3] ?? '', /^etcd 3\.5\.3 .*etcd#20650/);
  });
});

test('a version with a known weakness is warned of once, however many members run it', () => {
  const { steps, warnings } = createPlan(allOf('3.6.4'), loadPolicy());
  const { defragment } = steps;
  assert.equal(defragment.do, true);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0] ?? '', /^etcd 3\.6\.4 .*etcd#20650; fixed in 3\.6\.5/);
});

test('Debian 12 with its etcd 3.4.23 is defragmented with a warning', () => {
  const { steps, warnings } = createPlan(allOf('3.4.23'), loadPolicy());
  const { defragment } = steps;
  assert.equal(defragment.do, true);
  assert.match(warnings.join(), /etcd#20650; fixed in 3\.4\.38/);
});

describe('a cluster with one voting member', () => {
  const NEVER = { DEFRAG_SINGLE_MEMBER: 'false' };

  test('a single voting member is defragmented, and the reason says that it will not respond meanwhile', () => {
    const { defragment } = createPlan(fakeCluster([fakeMember('a')]), loadPolicy()).steps;
    assert.equal(defragment.do, true);
    assert.match(defragment.reason, /the only voting member is unavailable during defragmentation$/i);
  });

  test('a single voting member is not defragmented with DEFRAG_SINGLE_MEMBER=false', () => {
    const { defragment } = createPlan(fakeCluster([fakeMember('a')]), loadPolicy(NEVER)).steps;
    assert.equal(defragment.do ? 'do' : defragment.status, 'skipped');
    assert.match(defragment.reason, /^DEFRAG_SINGLE_MEMBER is false/);
  });

  test('a voting member with a learner counts as a single member: the learner serves no clients', () => {
    const view = fakeCluster([fakeMember('a'), fakeMember('d', { learner: true })]);
    assert.equal(createPlan(view, loadPolicy(NEVER)).steps.defragment.do, false);
  });

  test('DEFRAG_SINGLE_MEMBER has no effect on a cluster of two voting members', () => {
    assert.equal(
      createPlan(fakeCluster([fakeMember('a'), fakeMember('b')]), loadPolicy(NEVER)).steps.defragment.do,
      true,
    );
  });
});

test('a file that lost only uncommitted pages, because its member was killed, was not defragmented', () => {
  const { status } = fakeMember('a');
  assert.ok(status);
  const sizes = (dbSize = 0, dbSizeInUse = dbSize) => ({ ...status, dbSize, dbSizeInUse });
  assert.equal(isDefragmented(sizes(200_704, 180_224), sizes(184_320, 159_744)), false);
  assert.equal(isDefragmented(sizes(208_896, 180_224), sizes(155_648)), true);
  assert.equal(isDefragmented(sizes(100_663_296), sizes(5_242_880, 5_000_000)), true, 'under NOSPACE');
});
