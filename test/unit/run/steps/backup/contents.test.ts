import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { pino } from 'pino';
import type { Manifest } from '../../../../../src/backup/manifest.ts';
import { WrongSnapshot } from '../../../../../src/backup/verify.ts';
import { computeCrc } from '../../../../../src/bolt/hash.ts';
import type { Structure } from '../../../../../src/bolt/structure.ts';
import { getUsageRevision } from '../../../../../src/bolt/usage/counter.ts';
import type { HashAgreement, HashKV } from '../../../../../src/etcd/types.ts';
import { createKeysChecker } from '../../../../../src/run/steps/backup/check.ts';
import { fakeCluster, toMemberId, fakeMember, loadPolicy } from '../../../../support/etcd/cluster-status.ts';

/** The hash that a member without any revision reports. */
const REPORTED: HashKV = { hash: computeCrc(Buffer.from('key')), revision: 1, compactRevision: -1 };

const STRUCTURE: Structure = {
  meta: { pageSize: 4096, pages: 4, root: 2, littleEndian: true },
  keys: 2,
  revision: 1,
  compactRevision: -1,
  consistentIndex: 1,
  leases: { count: 0, bytes: 0 },
  memberIds: [],
  leaves: new Uint32Array(),
};

const agreed = (hash: HashKV): HashAgreement => ({ kind: 'agreed', byMember: { [toMemberId('a')]: hash } });

/** Checks the keys of a backup that has no revision. */
function checkKeys(
  hashes: HashAgreement,
  structure: Partial<Structure> = {},
  warn: (warning: string) => void = () => undefined,
): Pick<Manifest, 'usage' | 'hashKV'> {
  const a = fakeMember('a');
  const task = {
    cluster: fakeCluster([a], { hashes }),
    config: loadPolicy(),
    member: a,
    log: pino({ level: 'silent' }),
    recorder: { warn },
  };
  return createKeysChecker(task, { revision: 1 }, { ...STRUCTURE, ...structure }).finish();
}

const findHash = (hashes: HashAgreement, structure?: Partial<Structure>): HashKV | undefined =>
  checkKeys(hashes, structure).hashKV;

describe('the hash of a backup', () => {
  test("the manifest has the backup's hash if the members report the same", () => {
    assert.deepEqual(findHash(agreed(REPORTED)), REPORTED);
  });

  test('a backup fails with advice if the members report another hash', () => {
    assert.throws(
      () => findHash(agreed({ ...REPORTED, hash: 5 })),
      (error) => {
        assert.ok(error instanceof WrongSnapshot);
        assert.match(
          error.message,
          /is \d+ instead of 5\): its checksum is valid, .*remove it from the cluster/,
        );
        return true;
      },
    );
  });

  test("the manifest has the backup's hash if no hashes were requested from the members", () => {
    assert.deepEqual(findHash({ kind: 'not-checked', message: 'one member' }), REPORTED);
  });

  test('the manifest has no hash if its revision was compacted meanwhile, or no key exists', () => {
    assert.equal(findHash(agreed(REPORTED), { revision: 9, compactRevision: 8 }), undefined);
    assert.equal(findHash(agreed(REPORTED), { compactRevision: 1 }), undefined);
    assert.equal(findHash(agreed(REPORTED), { compactingTo: 1 }), undefined);
  });
});

test('a hash and a usage count that exceed the memory limit are skipped with a warning each, and the backup succeeds', () => {
  const warnings: string[] = [];
  const meta = { ...STRUCTURE.meta, pages: 2 ** 25 + 1 };
  assert.deepEqual(
    checkKeys(agreed({ ...REPORTED, hash: 5 }), { meta }, (warning) => warnings.push(warning)),
    {},
  );
  assert.equal(warnings.length, 2);
  assert.match(warnings[0] ?? '', /^the backup's own hash was not computed: .* memory limit/);
  assert.match(warnings[1] ?? '', /^database usage was not computed: .* memory limit/);
});

test("usage is counted at the backup's revision, or at that of a later compaction during the backup", () => {
  assert.equal(getUsageRevision(STRUCTURE, 5), 5);
  assert.equal(getUsageRevision({ ...STRUCTURE, compactRevision: 5 }, 5), 5);
  assert.equal(getUsageRevision({ ...STRUCTURE, compactRevision: 8 }, 5), 8);
  assert.equal(getUsageRevision({ ...STRUCTURE, compactRevision: 4, compactingTo: 8 }, 5), 8);
});
