import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { pino } from 'pino';
import { Comparison } from '../../../src/etcd/cluster/consistency.ts';
import type { HashAgreement, HashKV, ClusterStatus } from '../../../src/etcd/types.ts';
import { createContentsChecker, createKeysChecker } from '../../../src/run/steps/backup/check.ts';
import {
  chooseHashRevisions,
  compareHashes,
  compareWithMembers,
  type FileRevisions,
} from '../../../src/run/steps/backup/compare.ts';
import { WrongSnapshot } from '../../../src/backup/verify.ts';
import { computeCrc } from '../../../src/bolt/hash.ts';
import type { Structure } from '../../../src/bolt/structure.ts';
import { getUsageRevision } from '../../../src/bolt/usage/counter.ts';
import { toBorrowedChunk } from '../../../src/util/streams.ts';
import type { Code } from '../../../src/codes.ts';
import {
  toMemberId,
  fakeMember,
  fakeThreeMembers,
  fakeCluster,
  loadPolicy,
} from '../../support/etcd/cluster-status.ts';
import { buildBoltFile, META } from '../../support/bolt/file.ts';
import { MIB } from '../../support/util/units.ts';

const REPORTED: HashKV = { hash: 7, revision: 100, compactRevision: 50 };
const OTHER: HashKV = { ...REPORTED, hash: 8 };
const FILE: FileRevisions = { revision: 120, compactRevision: 50 };
const BACKUP_REVISION = 110;

const a = fakeMember('a');
const byMember = { [toMemberId('a')]: REPORTED, [toMemberId('b')]: REPORTED, [toMemberId('c')]: REPORTED };
const agreed: HashAgreement = { kind: 'agreed', method: 'hashkv', byMember };
const mismatch = (...majority: string[]): HashAgreement => ({
  kind: 'mismatch',
  method: 'hashkv',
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

  test("a backup's hash differs only if the members' hashes are comparable with it", (t) => {
    const withFile = (changes: Partial<FileRevisions>) =>
      compare(agreed, OTHER, { file: { ...FILE, ...changes } });
    const different = { 'all members': compare(agreed, OTHER), 'the majority': compare(differing, OTHER) };
    const incomparable = {
      'no hash was requested': compare({ kind: 'not-checked', method: 'none', message: 'disabled' }, OTHER),
      'the members could not be compared': compare(
        { kind: 'not-comparable', method: 'none', message: 'a lag' },
        OTHER,
      ),
      'no member responded': compare({ kind: 'agreed', method: 'hashkv', byMember: {} }, OTHER),
      'no majority': compare(mismatch(), OTHER),
      'a source outside of the majority': compare(differing, OTHER, { source: fakeMember('c') }),
      'the hash of the last compaction': withFile({ revision: 100, compactRevision: 100 }),
      'a compaction in between': withFile({ compactRevision: 60 }),
      'an earlier revision': withFile({ revision: 99 }),
    };
    for (const [name, { kind }] of Object.entries(different)) assert.equal(kind, 'differs', name);
    for (const [name, { kind }] of Object.entries(incomparable)) assert.equal(kind, 'not-comparable', name);
    t.assert.snapshot({ ...different, ...incomparable });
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
    assert.deepEqual(
      chooseRevisions({ kind: 'not-checked', method: 'none', message: 'one member' }, { file }),
      own,
    );
  });

  test("no hash is computed if the backup's own revision was compacted", () => {
    assert.equal(chooseRevisions(agreed, { file: { revision: 120, compactRevision: 115 } }), undefined);
  });
});

/** The hash that a member without any revision reports. */
const EMPTY_HASH: HashKV = { hash: computeCrc(Buffer.from('key')), revision: 1, compactRevision: -1 };

const STRUCTURE: Structure = {
  meta: { pageSize: 4096, pages: 4, root: 2, littleEndian: true },
  keys: 2,
  revision: 1,
  compactRevision: -1,
  consistentIndex: 1,
  leases: { count: 0, bytes: 0 },
  memberCount: 0,
  memberIds: [],
  leaves: new Uint32Array(),
  leafPages: 0,
  usedPages: 4,
};

const reporting = (hash: HashKV): HashAgreement => ({
  kind: 'agreed',
  method: 'hashkv',
  byMember: { [toMemberId('a')]: hash },
});

/** A backup task of one member, and the codes of its warnings. */
function createTask(changes: Partial<ClusterStatus> = {}) {
  const warnings: Code[] = [];
  const recorder = { warn: (code: Code) => void warnings.push(code) };
  const log = pino({ level: 'silent' });
  // Its comparison is finished, so it needs no client.
  const comparison = new Comparison(Object(), fakeCluster([a], changes));
  return {
    task: { comparison, config: loadPolicy(), member: a, log, recorder },
    warnings,
  };
}

/** Checks the keys of a backup that has no revision. */
function checkKeys(hashes: HashAgreement, structure: Partial<Structure> = {}) {
  const { task, warnings } = createTask({ hashes });
  return { ...createKeysChecker(task, { revision: 1 }, { ...STRUCTURE, ...structure }).finish(), warnings };
}

const findHash = (hashes: HashAgreement, structure?: Partial<Structure>): HashKV | undefined =>
  checkKeys(hashes, structure).hashKV;

describe('the hash of a backup', () => {
  test("the manifest has the backup's hash if the members report the same", () => {
    assert.deepEqual(findHash(reporting(EMPTY_HASH)), EMPTY_HASH);
  });

  test('a backup fails if the members report another hash, and its member counts as damaged', async () => {
    const hashes = reporting({ ...EMPTY_HASH, hash: 5 });
    const { task } = createTask({ hashes });
    await assert.rejects(compareWithMembers(task, checkKeys(hashes), 1), { errorCode: 'database-damaged' });
    assert.deepEqual(Object.keys(task.comparison.cluster.damaged ?? {}), [a.id]);
  });

  test("the manifest has the backup's hash if no hashes were requested from the members", () => {
    assert.deepEqual(findHash({ kind: 'not-checked', method: 'none', message: 'one member' }), EMPTY_HASH);
  });

  test('the manifest has no hash if its revision was compacted meanwhile, or no key exists', () => {
    assert.equal(findHash(reporting(EMPTY_HASH), { revision: 9, compactRevision: 8 }), undefined);
    assert.equal(findHash(reporting(EMPTY_HASH), { compactRevision: 1 }), undefined);
    assert.equal(findHash(reporting(EMPTY_HASH), { compactingTo: 1 }), undefined);
  });
});

test('a hash and a usage count that exceed the memory limit are skipped with a warning each, and the backup succeeds', () => {
  const meta = { ...STRUCTURE.meta, pages: 2 ** 25 + 1 };
  const warnings = ['analysis-skipped', 'analysis-skipped'];
  const found = checkKeys(reporting({ ...EMPTY_HASH, hash: 5 }), { meta });
  assert.deepEqual([found.hashKV, found.usage, found.warnings], [undefined, undefined, warnings]);
});

test("usage is counted at the backup's revision, or at that of a later compaction during the backup", () => {
  assert.equal(getUsageRevision(STRUCTURE, 5), 5);
  assert.equal(getUsageRevision({ ...STRUCTURE, compactRevision: 5 }, 5), 5);
  assert.equal(getUsageRevision({ ...STRUCTURE, compactRevision: 8 }, 5), 8);
  assert.equal(getUsageRevision({ ...STRUCTURE, compactRevision: 4, compactingTo: 8 }, 5), 8);
});

const PAGE_BYTES = 512;
const HUGE = 2 * 2 ** 30;

/** Creates the first MiB of a database whose meta page claims this size. */
function createHead(bytes: number): Buffer {
  const pages = BigInt(bytes / PAGE_BYTES);
  const file = buildBoltFile({
    pages: 3,
    pageBytes: PAGE_BYTES,
    change: (meta) => void meta.writeBigUInt64LE(pages, META.pages),
  });
  return Buffer.concat([file, Buffer.alloc(MIB - file.length)]);
}

/** Streams such a database through the checker, and returns the result and the warnings. */
function checkDatabase(bytes: number, streamedBytes: number) {
  const { task, warnings } = createTask();
  const contents = createContentsChecker(task, { revision: 1 });
  contents.onStreamed(toBorrowedChunk(createHead(bytes)));
  const rest = Buffer.alloc(MIB);
  for (let at = MIB; at < streamedBytes; at += MIB) contents.onStreamed(toBorrowedChunk(rest));
  contents.checkStructure();
  contents.onReadBack(toBorrowedChunk(rest));
  return { found: contents.getKeyFacts(), warnings };
}

describe('a database with too many pages to check', () => {
  test('a database that is too large for the structure check is backed up with a warning', () => {
    const { found, warnings } = checkDatabase(HUGE, HUGE);
    assert.deepEqual(found, { digest: { kind: 'unknown' } });
    assert.deepEqual(warnings, ['analysis-skipped']);
  });

  test('a database that is too large for the structure check is refused if it is truncated', () => {
    assert.throws(() => checkDatabase(HUGE, HUGE - MIB), WrongSnapshot);
  });
});
