import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { HashAgreement, HashKV } from '../../../../../src/etcd/types.ts';
import {
  compareHashes,
  type FileRevisions,
  chooseHashRevisions,
} from '../../../../../src/run/steps/backup/check.ts';
import { toMemberId, fakeMember, fakeThreeMembers } from '../../../../support/etcd/cluster-status.ts';

const REPORTED: HashKV = { hash: 7, revision: 100, compactRevision: 50 };
const OTHER: HashKV = { ...REPORTED, hash: 8 };
const FILE: FileRevisions = { revision: 120, compactRevision: 50 };
const BACKUP_REVISION = 110;

const a = fakeMember('a');
const byMember = { [toMemberId('a')]: REPORTED, [toMemberId('b')]: REPORTED, [toMemberId('c')]: REPORTED };
const agreed: HashAgreement = { kind: 'agreed', byMember };
const mismatch = (...majority: string[]): HashAgreement => ({
  kind: 'mismatch',
  byMember: { ...byMember, [toMemberId('c')]: OTHER },
  majority: majority.map(toMemberId),
  message: 'they differ',
});
/** Member `c` differs from the majority. */
const differing = mismatch('a', 'b');

const compare = (hashes: HashAgreement, computed: HashKV | undefined, { source = a, file = FILE } = {}) =>
  compareHashes(fakeThreeMembers([], { hashes }), source, file, computed);
const chooseRevisions = (hashes: HashAgreement, { source = a, file = FILE } = {}) =>
  chooseHashRevisions(fakeThreeMembers([], { hashes }), source, file, BACKUP_REVISION);

describe("a backup's hash and those of the members", () => {
  test("a backup's hash that equals the members' is the same", () => {
    assert.deepEqual(compare(agreed, REPORTED), { kind: 'same' });
    assert.deepEqual(compare(differing, REPORTED), { kind: 'same' });
    assert.deepEqual(compare(agreed, REPORTED, { file: { revision: 100, compactRevision: -1 } }), {
      kind: 'same',
    });
  });

  test("a backup's hash that differs is reported with the member and both hashes", () => {
    const found = compare(agreed, OTHER);
    assert.ok(found.kind === 'differs');
    assert.match(found.message, /^the snapshot of a \(.*\) has different data than the members reported/);
    assert.match(found.message, /at revision 100 is 8 instead of 7/);
    const outvoted = compare(differing, OTHER);
    assert.ok(outvoted.kind === 'differs');
    assert.match(outvoted.message, /the majority of the members reported/);
  });

  const rows: [
    name: string,
    hashes: HashAgreement,
    why: RegExp,
    options?: Parameters<typeof chooseRevisions>[1],
  ][] = [
    ['no hash was requested', { kind: 'not-checked', message: 'nobody was asked' }, /^nobody was asked$/],
    ['the members could not be compared', { kind: 'not-comparable', message: 'a lag' }, /^a lag$/],
    ['no member responded', { kind: 'agreed', byMember: {} }, /no member returned/],
    [
      'the members returned the hash of their last compaction',
      agreed,
      /^nothing was written since the compaction to revision 100$/,
      { file: { revision: 100, compactRevision: 100 } },
    ],
    ['no majority agrees', mismatch(), /no majority/],
    [
      'the backup is from a member outside the majority',
      differing,
      /^c .* does not belong to the majority/,
      { source: fakeMember('c') },
    ],
    [
      'a compaction came between them',
      agreed,
      /compacted \(to revision 60\)/,
      { file: { ...FILE, compactRevision: 60 } },
    ],
    [
      'the backup ends at an earlier revision',
      agreed,
      /ends before revision 100/,
      { file: { ...FILE, revision: 99 } },
    ],
  ];
  for (const [name, hashes, why, options] of rows)
    test(`a backup's hash is not comparable with the members' if ${name}`, () => {
      const found = compare(hashes, OTHER, options);
      assert.ok(found.kind === 'not-comparable');
      assert.match(found.message, why);
    });

  test("a backup's hash is not comparable if it was not computed, or computed at other revisions", () => {
    for (const computed of [undefined, { ...OTHER, revision: 99 }, { ...OTHER, compactRevision: 49 }])
      assert.equal(compare(agreed, computed).kind, 'not-comparable');
  });
});

describe('chooseHashRevisions', () => {
  test("a backup's hash is computed at the revisions of the members' hashes", () => {
    assert.deepEqual(chooseRevisions(agreed), { revision: 100, compactRevision: 50 });
    assert.deepEqual(chooseRevisions(differing), { revision: 100, compactRevision: 50 });
  });

  test("without comparable hashes, a backup's hash is computed at its own revisions", () => {
    const file = { revision: 120, compactRevision: 60 };
    const own = { revision: BACKUP_REVISION, compactRevision: 60 };
    assert.deepEqual(chooseRevisions(agreed, { file }), own);
    assert.deepEqual(chooseRevisions({ kind: 'not-checked', message: 'one member' }, { file }), own);
  });

  test("no hash is computed if the backup's own revision was compacted", () => {
    assert.equal(chooseRevisions(agreed, { file: { revision: 120, compactRevision: 115 } }), undefined);
  });
});
