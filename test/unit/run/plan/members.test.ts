import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Environment } from '../../../../src/config/environment.ts';
import type { Quota } from '../../../../src/etcd/types.ts';
import { decideMember } from '../../../../src/run/plan/defragment.ts';
import { getQuota } from '../../../../src/run/plan/quota.ts';
import { toMemberId, fakeMember, loadPolicy } from '../../../support/etcd/cluster-status.ts';
import { MIB } from '../../../support/util/units.ts';

const GIB = 2 ** 10;
const KNOWN: Quota = { kind: 'known', bytes: 2 * GIB * MIB };
const ASSUMED: Quota = { kind: 'assumed', bytes: 2 * GIB * MIB };
const NONE: Quota = { kind: 'none' };

/** Sizes are MiB. */
function judged(size: number, inUse: number, quota: Quota = KNOWN, env: Environment = {}) {
  const sized = fakeMember('a', { status: { dbSize: size * MIB, dbSizeInUse: inUse * MIB } });
  return decideMember(sized, { quotas: { [toMemberId('a')]: quota } }, loadPolicy(env));
}

describe('a member is worth a defragmentation', () => {
  const rows: [name: string, size: number, inUse: number, quota: Quota, env: Environment, worth: boolean][] =
    [
      ['at 45 % of 100 MiB', 100, 55, KNOWN, {}, true],
      ['not just below 45 %', 100, 55.001, KNOWN, {}, false],
      ['not just below 100 MiB', 99.999, 10, KNOWN, {}, false],
      ['not when nothing is free', 200, 200, KNOWN, {}, false],
      [
        'not when more is in use than the file holds, as seen for a moment while it grows',
        200,
        201,
        KNOWN,
        {},
        false,
      ],
      ['not when it is empty', 0, 0, KNOWN, {}, false],
      ['at 80 % of its quota with 32 MiB to reclaim', 0.8 * 2 * GIB, 0.8 * 2 * GIB - 32, KNOWN, {}, true],
      ['not just below 80 % of its quota', 0.8 * 2 * GIB - 0.001, 1_500, KNOWN, {}, false],
      ['not at 80 % of its quota with less than 32 MiB to reclaim', 1_700, 1_668.001, KNOWN, {}, false],
      ['above its quota, as after NOSPACE', 2_100, 2_060, KNOWN, {}, true],
      ['not for the sake of a quota where there is none', 100_000, 60_000, NONE, {}, false],
      ['for its fragmentation where there is no quota', 100_000, 50_000, NONE, {}, true],
      ['not at 80 % of a quota that is only assumed', 1_700, 1_600, ASSUMED, {}, false],
      [
        'at 80 % of QUOTA_BYTES, where its own is not known',
        800,
        760,
        ASSUMED,
        { QUOTA_BYTES: '1000Mi' },
        true,
      ],
      [
        'at 80 % of QUOTA_BYTES, though its own quota is larger',
        800,
        760,
        KNOWN,
        { QUOTA_BYTES: '1000Mi' },
        true,
      ],
      ['at 80 % of QUOTA_BYTES, though it has no quota', 800, 760, NONE, { QUOTA_BYTES: '1000Mi' }, true],
      [
        'not below 80 % of QUOTA_BYTES, though its own is smaller',
        1_700,
        1_600,
        KNOWN,
        { QUOTA_BYTES: '4Gi' },
        false,
      ],
      ['at a lower DEFRAG_MIN_FRAGMENTATION', 100, 79, KNOWN, { DEFRAG_MIN_FRAGMENTATION: '0.2' }, true],
      [
        'not at a higher DEFRAG_MIN_FRAGMENTATION',
        100,
        50,
        KNOWN,
        { DEFRAG_MIN_FRAGMENTATION: '0.6' },
        false,
      ],
      ['at a lower DEFRAG_MIN_DB_SIZE', 2, 1, KNOWN, { DEFRAG_MIN_DB_SIZE: '1Mi' }, true],
      ['at a lower DEFRAG_QUOTA_USAGE', 1_100, 1_000, KNOWN, { DEFRAG_QUOTA_USAGE: '0.5' }, true],
      ['at a lower DEFRAG_MIN_RECLAIM', 1_700, 1_699, KNOWN, { DEFRAG_MIN_RECLAIM: '1Mi' }, true],
    ];
  for (const [name, size, inUse, quota, env, worth] of rows) {
    test(`a member is worth a defragmentation: ${name}`, () => {
      const decision = judged(size, inUse, quota, env);
      assert.equal(decision.do ? 'worth it' : decision.status, worth ? 'worth it' : 'skipped');
    });
  }
});

describe('the reason for a defragmentation gives the figure and its threshold', () => {
  const rows: [name: string, decision: ReturnType<typeof judged>, reason: RegExp][] = [
    [
      'of a fragmented member',
      judged(120, 60),
      /50 % fragmented .*45 %, DEFRAG_MIN_FRAGMENTATION.* 60\.0 MiB/,
    ],
    [
      'of a nearly full member',
      judged(1_945.6, 1_845.6),
      /95 % of the quota .*80 %, DEFRAG_QUOTA_USAGE.* 100\.0 MiB/,
    ],
    [
      'of a member that is neither',
      judged(120, 100),
      /^not needed: 16\.6 % fragmented .*DEFRAG_MIN_FRAGMENTATION\)$/,
    ],
    [
      'of a small member',
      judged(50, 10, ASSUMED),
      /^not needed: .*50\.0 MiB .*100\.0 MiB, DEFRAG_MIN_DB_SIZE\)$/,
    ],
    [
      'of a nearly full member without free pages',
      judged(2_000, 1_990),
      /^not needed: 0\.5 % fragmented .*; only 10\.0 MiB .*32\.0 MiB, DEFRAG_MIN_RECLAIM\)$/,
    ],
    ['of an empty member without a quota', judged(0, 0, NONE), /^not needed: 0 % fragmented/],
  ];
  for (const [name, decision, reason] of rows) {
    test(`the reason for the defragmentation ${name}`, () => assert.match(decision.reason, reason));
  }

  test('a figure just below its threshold is not rounded up to it', () => {
    assert.match(judged(1_000, 550.1).reason, /44\.9 % .*45 %/);
  });
});

describe('a member that is full, with NOSPACE on', () => {
  const alarms = [{ memberId: toMemberId('b'), type: 'NOSPACE' as const }];
  /** A member with a quota of 1000 MiB that reports all of its size as in use. */
  const full = (size: number, quota: Quota) => {
    const sized = fakeMember('a', { status: { dbSize: size * MIB, dbSizeInUse: size * MIB } });
    return decideMember(sized, { quotas: { [toMemberId('a')]: quota }, alarms }, loadPolicy());
  };
  const quota: Quota = { kind: 'known', bytes: 1_000 * MIB };

  test('at NOSPACE a member at 90 % of its quota is defragmented, whatever size in use it reports', () => {
    const decision = full(900, quota);
    assert.equal(decision.do, true);
    assert.match(decision.reason, /^NOSPACE is active, 90 % of the quota/);
  });

  test('at NOSPACE a member below 90 % of its quota is not defragmented: there is room to disarm', () => {
    assert.equal(full(899.9, quota).do, false);
  });

  test('at NOSPACE a member with an assumed quota is defragmented: its room is unknown', () => {
    const decision = full(500, ASSUMED);
    assert.equal(decision.do, true);
    assert.match(decision.reason, /^NOSPACE is active/);
  });

  test('at NOSPACE a member without a quota is not defragmented', () =>
    assert.equal(full(5_000, NONE).do, false));

  test('without NOSPACE only the sizes of a member decide its defragmentation', () => {
    const corrupt = [{ memberId: toMemberId('b'), type: 'CORRUPT' as const }];
    const sized = fakeMember('a', { status: { dbSize: 950 * MIB, dbSizeInUse: 950 * MIB } });
    for (const other of [corrupt, []]) {
      const decision = decideMember(
        sized,
        { quotas: { [toMemberId('a')]: quota }, alarms: other },
        loadPolicy(),
      );
      assert.equal(decision.do, false);
      assert.doesNotMatch(decision.reason, /NOSPACE/);
    }
  });
});

/** 100 of 200 MiB are in use, so a second copy needs 115 MiB. */
const onDiskOf = (memberId: string, freeMib: number, dbSizeInUse = 100 * MIB) => {
  const disk = { memberId, folder: '/var/lib/etcd/member/snap', device: 1, free: freeMib * MIB };
  const sized = fakeMember('a', { status: { dbSize: 200 * MIB, dbSizeInUse } });
  return decideMember(sized, { quotas: {}, disk }, loadPolicy());
};

describe('the free space of a disk', () => {
  test('a defragmentation is refused if the free disk space is below the live data plus 15 %', () => {
    assert.equal(onDiskOf(toMemberId('a'), 115.001).do, true);
    const decision = onDiskOf(toMemberId('a'), 114.9);
    assert.equal(decision.do ? 'do' : decision.status, 'refused');
    assert.match(decision.reason, /^its disk has 114\.9 MiB free, and a defragmentation needs 115\.0 MiB/);
  });

  test('the free disk space of one member does not affect other members', () =>
    assert.equal(onDiskOf(toMemberId('b'), 0).do, true));

  test('free disk space is ignored for a member that is not worth a defragmentation', () => {
    const decision = onDiskOf(toMemberId('a'), 0, 199 * MIB);
    assert.equal(decision.do ? 'do' : decision.status, 'skipped');
  });
});

test('a learner is not defragmented: etcd refuses it', () => {
  const learner = fakeMember('d', { learner: true, status: { dbSize: 900 * MIB, dbSizeInUse: MIB } });
  const decision = decideMember(learner, { quotas: {} }, loadPolicy());
  assert.deepEqual(decision, {
    do: false,
    status: 'skipped',
    reason: 'it is a learner: etcd refuses to defragment it',
  });
});

const refused = (problem?: string) =>
  decideMember(fakeMember('b', { status: null, ...(problem && { problem }) }), { quotas: {} }, loadPolicy());

test('the defragmentation of a member that did not respond is refused, with the reason if there is one', () => {
  assert.deepEqual(refused('it is gone'), { do: false, status: 'refused', reason: 'it is gone' });
  assert.deepEqual(refused(), { do: false, status: 'refused', reason: 'it did not respond' });
});

test("the quota is QUOTA_BYTES, else the one that the member reports, else etcd's default", () => {
  const quotas = { [toMemberId('a')]: NONE };
  assert.deepEqual(getQuota(fakeMember('a'), { quotas }, { quotaBytes: 5 }), { kind: 'known', bytes: 5 });
  assert.deepEqual(getQuota(fakeMember('a'), { quotas }, { quotaBytes: undefined }), NONE);
  assert.deepEqual(getQuota(fakeMember('b'), { quotas }, { quotaBytes: undefined }), {
    kind: 'assumed',
    bytes: 2 ** 31,
  });
});
