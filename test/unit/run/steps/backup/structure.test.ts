import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { pino } from 'pino';
import { WrongSnapshot } from '../../../../../src/backup/verify.ts';
import { createContentsChecker } from '../../../../../src/run/steps/backup/check.ts';
import { toBorrowedChunk } from '../../../../../src/util/streams.ts';
import { buildBoltFile, META } from '../../../../support/bolt/file.ts';
import { fakeCluster, fakeMember, loadPolicy } from '../../../../support/etcd/cluster-status.ts';
import { MIB } from '../../../../support/util/units.ts';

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
  const a = fakeMember('a');
  const warnings: string[] = [];
  const task = {
    cluster: fakeCluster([a]),
    config: loadPolicy(),
    member: a,
    log: pino({ level: 'silent' }),
    recorder: { warn: (warning: string) => void warnings.push(warning) },
  };
  const contents = createContentsChecker(task, { revision: 1 });
  contents.onStreamed(toBorrowedChunk(createHead(bytes)));
  const rest = Buffer.alloc(MIB);
  for (let at = MIB; at < streamedBytes; at += MIB) contents.onStreamed(toBorrowedChunk(rest));
  contents.checkStructure();
  contents.onReadBack(toBorrowedChunk(rest));
  return { found: contents.checkKeys(), warnings };
}

describe('a database with too many pages to check', () => {
  test('a database that is too large for the structure check is backed up with a warning', () => {
    const { found, warnings } = checkDatabase(HUGE, HUGE);
    assert.deepEqual(found, {});
    assert.match(
      warnings.join(),
      /^the structure of the database was not checked, .*128 MiB.*checksums match$/,
    );
  });

  test('a database that is too large for the structure check is refused if it is truncated', () => {
    assert.throws(() => checkDatabase(HUGE, HUGE - MIB), WrongSnapshot);
  });
});
