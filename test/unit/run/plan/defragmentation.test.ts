import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Manifest } from '../../../../src/backup/manifest.ts';
import { predictSize } from '../../../../src/backup/prediction.ts';
import type { Environment } from '../../../../src/config/environment.ts';
import type { ClusterStatus, Member, Quota } from '../../../../src/etcd/types.ts';
import { decideMember, isDefragmented, listUndecided } from '../../../../src/run/plan/defragment.ts';
import { getQuota } from '../../../../src/run/plan/quota.ts';
import { listCodes, listMessages } from '../../../../src/errors.ts';
import {
  fakeCluster,
  fakeDownMember,
  fakeMember,
  fakeThreeMembers,
  loadPolicy,
  toMemberId,
} from '../../../support/etcd/cluster-status.ts';
import { MIB } from '../../../support/util/units.ts';
import { assertDecisions, plan, raiseAlarms } from './decisions.ts';

const RISK = { DEFRAG_ALLOW_KNOWN_BAD_VERSIONS: 'true' };
const NOT_NEEDED = 'skipped step-not-needed';

/** A cluster with one member for each version. */
const running = (...versions: string[]) =>
  fakeCluster(versions.map((version, index) => fakeMember('abc'.charAt(index), { status: { version } })));
const withLearner = (version: string, learnerVersion?: string) => {
  const status = learnerVersion === undefined ? null : { version: learnerVersion };
  return fakeCluster([...running(version).members, fakeMember('d', { learner: true, status })]);
};
/** Every member is worth a defragmentation, unless `env` says otherwise. */
function defragment(cluster: ClusterStatus, env = {}) {
  const { steps, members } = plan(cluster, {
    DEFRAG_MIN_FRAGMENTATION: '0',
    DEFRAG_MIN_DB_SIZE: '0',
    ...env,
  });
  return steps.defragment.do && members[0]?.decision.do === false ? members[0].decision : steps.defragment;
}

test('a cluster is defragmented only if its versions are safe and no upgrade is in progress', (t) => {
  const [upgrading, disabled] = ['refused etcd-upgrade-unfinished', 'skipped step-disabled'] as const;
  const notSingle = { DEFRAG_SINGLE_MEMBER: 'false' };
  const downgrading = fakeThreeMembers([fakeMember('b', { status: { downgradeTo: '3.5.0' } })]);
  assertDecisions(t, {
    'two patch versions': [defragment(running('3.6.16', '3.6.9')), 'do'],
    'two minor versions': [defragment(running('3.6.16', '3.5.9', '3.6.16')), upgrading],
    'two minor versions without work': [
      defragment(running('3.6.16', '3.5.9'), { DEFRAG_MIN_FRAGMENTATION: '0.99' }),
      NOT_NEEDED,
    ],
    'two minor versions at NOSPACE': [
      defragment({ ...running('3.6.16', '3.5.9'), alarms: [{ type: 'NOSPACE', memberId: toMemberId('a') }] }),
      'do',
    ],
    'a downgrade of 3.5': [defragment({ ...running('3.5.30'), downgrade: { kind: 'enabled' } }), upgrading],
    'an unknown downgrade status': [
      defragment({ ...running('3.5.30'), downgrade: { kind: 'unknown', message: 'timeout' } }),
      upgrading,
    ],
    'a pre-release of the next minor version': [defragment(running('3.6.16', '3.7.0-rc.1')), upgrading],
    'a learner of another minor version': [defragment(withLearner('3.6.16', '3.7.0')), upgrading],
    'a downgrade at one member': [defragment(downgrading), upgrading],
    'a bad version': [defragment(running('3.5.30', '3.5.3')), 'refused etcd-version-unsafe'],
    'an accepted bad version': [defragment(running('3.5.3', '3.5.3'), RISK), 'do'],
    'two accepted minor versions': [defragment(running('3.4.3', '3.5.3'), RISK), upgrading],
    'a learner of a bad version': [defragment(withLearner('3.5.30', '3.5.3')), 'do'],
    'a learner that is down': [defragment(withLearner('3.6.16')), 'do'],
    disabled: [defragment(running('3.5.3'), { DEFRAG_ENABLED: 'false' }), disabled],
    'one member': [defragment(running('3.6.16')), 'do'],
    'one member, not allowed': [defragment(running('3.6.16'), notSingle), disabled],
    'one member and a learner, not allowed': [
      defragment(withLearner('3.6.16', '3.6.16'), notSingle),
      disabled,
    ],
    'two members': [defragment(running('3.6.16', '3.6.16'), notSingle), 'do'],
  });
});

test('a risky version causes one warning, a bad one another for each member, but only if it is defragmented', (t) => {
  const warnings = [
    plan(running('3.6.16', '3.6.9')),
    plan(running('3.5.3'), { DEFRAG_ENABLED: 'false' }),
    plan(running('3.6.4', '3.6.4')),
    plan(running('3.4.23')),
    plan(withLearner('3.4.23', '3.4.23')),
    plan(running('3.4.23', '3.4.23')),
    plan(running('3.5.3', '3.5.3'), RISK),
  ].map((planned) => planned.defragRisks);
  assert.deepEqual(
    warnings.map(({ length }) => length),
    [0, 0, 1, 0, 0, 1, 3],
  );
  assert.deepEqual(new Set(listCodes(warnings.flat())), new Set(['etcd-version-unsafe']));
  t.assert.snapshot(listMessages(warnings.flat()));
});

const KNOWN: Quota = { kind: 'known', bytes: 2048 * MIB };
const ASSUMED: Quota = { kind: 'assumed', bytes: 2048 * MIB };
const NONE: Quota = { kind: 'none' };

/** Decides about a member with these sizes in MiB. */
function decide(size: number, inUse: number, quota = KNOWN, env: Environment = {}, cluster = {}) {
  const member = fakeMember('a', { status: { dbSize: size * MIB, dbSizeInUse: inUse * MIB } });
  return decideMember(member, { alarms: [], quotas: { [member.id]: quota }, ...cluster }, loadPolicy(env));
}

test('a member is defragmented from a threshold on, and the reason has the figure and the threshold', (t) => {
  const small = { QUOTA_BYTES: '1000Mi' };
  assertDecisions(t, {
    'at 45 % of 100 MiB': [decide(100, 55), 'do'],
    'just below 45 %': [decide(100, 55.001), NOT_NEEDED],
    'just below 100 MiB': [decide(99.999, 10), NOT_NEEDED],
    'nothing is free': [decide(200, 200), NOT_NEEDED],
    'more is in use than the growing file holds': [decide(200, 201), NOT_NEEDED],
    empty: [decide(0, 0), NOT_NEEDED],
    'at 80 % of the quota with 32 MiB to reclaim': [decide(0.8 * 2048, 0.8 * 2048 - 32), 'do'],
    'just below 80 % of the quota': [decide(0.8 * 2048 - 0.001, 1_500), NOT_NEEDED],
    'just below 32 MiB to reclaim': [decide(1_700, 1_668.001), NOT_NEEDED],
    'above the quota': [decide(2_100, 2_060), 'do'],
    'large without a quota': [decide(100_000, 60_000, NONE), NOT_NEEDED],
    'fragmented without a quota': [decide(100_000, 50_000, NONE), 'do'],
    'at 80 % of an assumed quota': [decide(1_700, 1_600, ASSUMED), NOT_NEEDED],
    'QUOTA_BYTES replaces an assumed quota': [decide(800, 760, ASSUMED, small), 'do'],
    'QUOTA_BYTES replaces a larger quota': [decide(800, 760, KNOWN, small), 'do'],
    'QUOTA_BYTES replaces no quota': [decide(800, 760, NONE, small), 'do'],
    'QUOTA_BYTES replaces a smaller quota': [decide(1_700, 1_600, KNOWN, { QUOTA_BYTES: '4Gi' }), NOT_NEEDED],
    'a lower fragmentation': [decide(100, 79, KNOWN, { DEFRAG_MIN_FRAGMENTATION: '0.2' }), 'do'],
    'a higher fragmentation': [decide(100, 50, KNOWN, { DEFRAG_MIN_FRAGMENTATION: '0.6' }), NOT_NEEDED],
    'a lower size': [decide(2, 1, KNOWN, { DEFRAG_MIN_DB_SIZE: '1Mi' }), 'do'],
    'a lower quota usage': [decide(1_100, 1_000, KNOWN, { DEFRAG_QUOTA_USAGE: '0.5' }), 'do'],
    'less to reclaim': [decide(1_700, 1_699, KNOWN, { DEFRAG_MIN_RECLAIM: '1Mi' }), 'do'],
  });
});

const QUOTA: Quota = { kind: 'known', bytes: 1_000 * MIB };
const ALWAYS = { DEFRAG_MIN_FRAGMENTATION: '0', DEFRAG_MIN_DB_SIZE: '0' };

/** Decides with a measurement. The sizes are in MiB. */
function decideMeasured(
  [size, inUse, expected]: [number, number, number],
  { quota = QUOTA, env = {}, cluster = {} } = {},
) {
  const member = fakeMember('a', { status: { dbSize: size * MIB, dbSizeInUse: inUse * MIB } });
  return decideMember(
    member,
    { alarms: [], quotas: { [member.id]: quota }, ...cluster },
    loadPolicy(env),
    expected * MIB,
  );
}

const onDisk = (free: number, cluster = {}) => ({
  cluster: {
    disk: { memberId: toMemberId('a'), folder: '/data', device: 1, free: free * MIB },
    ...cluster,
  },
});

test('the expected size decides the quota rule and the disk check, and no rule grows a file to its quota', (t) => {
  const full = 'skipped quota-nearly-full';
  const always = { env: ALWAYS };
  const nospace = raiseAlarms('NOSPACE', 'a');
  assertDecisions(t, {
    'it would grow beyond the quota': [decideMeasured([910, 870, 1_040]), full],
    'it would grow below the quota': [decideMeasured([820, 780, 910]), full],
    'it would grow, and has no free pages': [decideMeasured([850, 850, 990]), full],
    'it would grow, below DEFRAG_QUOTA_USAGE': [decideMeasured([790, 750, 880]), NOT_NEEDED],
    'it would grow, far below the quota': [
      decideMeasured([300, 260, 310], { env: { DEFRAG_QUOTA_USAGE: '0' } }),
      NOT_NEEDED,
    ],
    'a small error after a defragmentation': [decideMeasured([900, 900, 903]), NOT_NEEDED],
    'it returns 32 MiB of the free pages': [decideMeasured([900, 750, 868]), 'do'],
    'it returns less': [decideMeasured([900, 750, 869]), NOT_NEEDED],
    '5 % beyond the free pages': [decideMeasured([900, 900, 855]), 'do'],
    'less than 5 % beyond the free pages': [decideMeasured([900, 900, 856]), NOT_NEEDED],
    'enough free pages, and a little beyond': [decideMeasured([900, 868, 860]), 'do'],
    'thresholds of 0, to 98 %': [decideMeasured([950, 800, 980], always), 'do'],
    'thresholds of 0, above 98 %': [decideMeasured([950, 800, 981], always), full],
    'it stays near the quota, but does not grow': [decideMeasured([995, 900, 990], always), 'do'],
    'it would grow, just below 80 %': [
      decideMeasured([799, 750, 880], { env: { DEFRAG_QUOTA_USAGE: '0' } }),
      NOT_NEEDED,
    ],
    'thresholds of 0, far below the quota': [decideMeasured([400, 400, 480], always), 'do'],
    'thresholds of 0, to the quota': [decideMeasured([850, 850, 990], always), full],
    'to an assumed quota': [decideMeasured([1_800, 1_800, 2_100], { ...always, quota: ASSUMED }), NOT_NEEDED],
    'above an assumed quota': [decideMeasured([3_000, 3_000, 3_500], { ...always, quota: ASSUMED }), 'do'],
    'without a quota': [decideMeasured([1_800, 1_800, 2_100], { ...always, quota: NONE }), 'do'],
    'the fragmentation rule ignores a gain': [decideMeasured([500, 500, 200]), NOT_NEEDED],
    'at NOSPACE': [decideMeasured([1_000, 900, 1_050], onDisk(1_036, nospace)), 'do'],
    'disk space for the expected size': [decideMeasured([900, 600, 700], onDisk(806)), 'do'],
    'disk space for the size in use': [
      decideMeasured([900, 600, 700], onDisk(804)),
      'refused etcd-disk-full',
    ],
    'disk space for a smaller file': [decideMeasured([900, 600, 400], onDisk(689)), 'refused etcd-disk-full'],
    'no disk space, and it would grow': [decideMeasured([910, 870, 1_040], onDisk(0)), full],
  });
});

test("a backup's prediction follows the size in use of its member", () => {
  const { id, name } = fakeMember('a');
  const predict = (inUse: number, database: Manifest['database']) =>
    predictSize(
      { member: { id, name }, ...(database && { database }) },
      { members: [fakeMember('b'), fakeMember('a', { status: { dbSizeInUse: inUse } })] },
    );
  const database = { inUse: 800, afterDefrag: 900 };
  assert.deepEqual(
    [850, 760, 600, 100].map((inUse) => predict(inUse, database)),
    [950, 860, 700, 125],
  );
  assert.equal(predict(100, { inUse: 800, afterDefrag: 500 }), 0);
  assert.equal(predict(800, { inUse: 800, afterDefrag: 1200 }), 1200);
  assert.equal(predict(800, { inUse: 800 }), undefined);
  assert.equal(predict(800, undefined), undefined);
});

const depends = (size: number, inUse: number, env = {}, changes = {}) => {
  const member = fakeMember('a', { status: { dbSize: size * MIB, dbSizeInUse: inUse * MIB } });
  const cluster = { ...fakeCluster([member]), quotas: { [member.id]: QUOTA }, ...changes };
  return listUndecided(cluster, loadPolicy(env)).length > 0;
};

test('a decision depends on the measurement only near the quota, or if the disk is nearly full', () => {
  assert.deepEqual([depends(900, 900), depends(900, 600), depends(790, 790, ALWAYS)], [true, true, true]);
  assert.deepEqual([depends(700, 700), depends(900, 570), depends(400, 400, ALWAYS)], [false, false, false]);
  assert.equal(depends(900, 900, { BACKUP_CHECK_STRUCTURE: 'false' }), false);
  assert.equal(depends(900, 900, { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' }), true);
  const nospace = raiseAlarms('NOSPACE', 'a');
  assert.deepEqual([depends(979, 950, {}, nospace), depends(980, 950, {}, nospace)], [true, false]);
  const onDisks = [114, 150, 173].map((free) => depends(200, 100, {}, onDisk(free).cluster));
  assert.deepEqual(onDisks, [false, true, false]);
});

test('at NOSPACE a member without known room is defragmented, and no other risks its room', (t) => {
  const quota: Quota = { kind: 'known', bytes: 1_000 * MIB };
  const nospace = raiseAlarms('NOSPACE', 'b');
  const measured = (sizes: [number, number, number]) => decideMeasured(sizes, { cluster: nospace });
  assertDecisions(t, {
    'at 98 % of the quota': [decide(980, 980, quota, {}, nospace), 'do'],
    'below 98 %, not measured': [decide(979.9, 800, quota, {}, nospace), 'skipped quota-nearly-full'],
    'below 98 %, with room for the worst result': [decide(950, 600, quota, {}, nospace), 'do'],
    'below 98 %, and it would grow': [measured([950, 900, 970]), 'skipped quota-nearly-full'],
    'below 98 %, and it would shrink': [measured([950, 950, 600]), 'do'],
    'already defragmented': [measured([950, 950, 949]), NOT_NEEDED],
    'it gets below 90 %, whatever the thresholds': [measured([920, 800, 895]), 'do'],
    'it stays above 90 %': [measured([930, 800, 905]), NOT_NEEDED],
    'it frees a quarter of the quota': [measured([700, 700, 450]), 'do'],
    'with an assumed quota': [decide(500, 500, ASSUMED, {}, nospace), 'do'],
    'without a quota': [decide(5_000, 5_000, NONE, {}, nospace), NOT_NEEDED],
    'with another alarm': [decide(950, 950, quota, {}, raiseAlarms('CORRUPT', 'b')), NOT_NEEDED],
  });
});

function decideOnDisk(owner: string, freeMib: number, inUse = 100) {
  const disk = { memberId: toMemberId(owner), folder: '/data', device: 1, free: freeMib * MIB };
  return decide(200, inUse, KNOWN, {}, { disk });
}
const decideOn = (member: Member) => decideMember(member, { alarms: [], quotas: {} }, loadPolicy());

test('a member must vote, respond, and have free disk space for its live data plus 15 %', (t) =>
  assertDecisions(t, {
    'enough space': [decideOnDisk('a', 115.001), 'do'],
    'too little space': [decideOnDisk('a', 114.9), 'refused etcd-disk-full'],
    "another member's disk is full": [decideOnDisk('b', 0), 'refused etcd-disk-full'],
    'a full disk and nothing to reclaim': [decideOnDisk('a', 0, 199), NOT_NEEDED],
    learner: [
      decideOn(fakeMember('d', { learner: true, status: { dbSizeInUse: 1 } })),
      'skipped step-disabled',
    ],
    down: [decideOn(fakeDownMember('b')), 'refused member-unreachable'],
    'down without a reason': [decideOn(fakeMember('b', { status: null })), 'refused member-unreachable'],
  }));

test("the quota is QUOTA_BYTES, else the one that the member reports, else etcd's default", () => {
  const quotas = { [toMemberId('a')]: NONE };
  assert.deepEqual(getQuota(fakeMember('a'), { quotas }, { quotaBytes: 5 }), { kind: 'known', bytes: 5 });
  assert.deepEqual(getQuota(fakeMember('a'), { quotas }, { quotaBytes: undefined }), NONE);
  assert.deepEqual(getQuota(fakeMember('b'), { quotas }, { quotaBytes: undefined }), ASSUMED);
});

test('a file that lost only uncommitted pages, because its member was killed, was not defragmented', () => {
  const { status } = fakeMember('a');
  assert.ok(status);
  const sizes = (dbSize = 0, dbSizeInUse = dbSize) => ({ ...status, dbSize, dbSizeInUse });
  assert.equal(isDefragmented(sizes(200_704, 180_224), sizes(184_320, 159_744)), false);
  assert.equal(isDefragmented(sizes(208_896, 180_224), sizes(155_648)), true);
  assert.equal(isDefragmented(sizes(100_663_296), sizes(5_242_880, 5_000_000)), true, 'under NOSPACE');
});
