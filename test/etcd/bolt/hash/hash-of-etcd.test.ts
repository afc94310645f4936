import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { TRAILER_BYTES } from '../../../../src/backup/verify.ts';
import { loadConfig } from '../../../../src/config/config.ts';
import { Connection } from '../../../../src/etcd/client/connection.ts';
import { readHashKV } from '../../../../src/etcd/client/maintenance.ts';
import { toEtcdError } from '../../../../src/etcd/errors.ts';
import type { HashKV } from '../../../../src/etcd/types.ts';
import { appendChecksum } from '../../../support/bolt/file.ts';
import { type WalkedDatabase, walkDatabase } from '../../../support/bolt/walk.ts';
import { type Cluster, startCluster } from '../../../support/etcd/cluster.ts';
import { computeHashKv, streamHashKv } from '../../../support/bolt/file-hash.ts';
import { compact, deleteEverything, writeHistory } from '../../../support/etcd/history.ts';
import { createRandom } from '../../../support/util/random.ts';
import { plainEnv, runProgram } from '../../../support/process/run-program.ts';
import { etcdutl } from '../../../support/tools/tools.ts';

const TIMEOUT_MS = 60_000;
const SNAPSHOT = 'snapshot.db';
/** Not a multiple of the page size, so that leaves span two chunks. */
const CHUNK_BYTES = 5000;

function connect(cluster: Cluster): Connection & Disposable {
  const settings = loadConfig({ ETCDCTL_ENDPOINTS: cluster.endpoints }).etcd;
  const connection = new Connection(cluster.member(0).clientUrl, settings, new AbortController().signal);
  return Object.assign(connection, { [Symbol.dispose]: () => connection.close() });
}

const write = (connection: Connection, seed: number, writes: number, compactions = false) =>
  writeHistory(connection, createRandom(seed).next, { writes, compactions });

interface Snapshot extends WalkedDatabase {
  file: Buffer;
}

async function saveSnapshot(cluster: Cluster): Promise<Snapshot> {
  const path = join(cluster.folder, SNAPSHOT);
  await cluster.etcdctl('snapshot', 'save', path);
  const file = (await readFile(path)).subarray(0, -TRAILER_BYTES);
  return { file, ...walkDatabase(file) };
}

/** The member's hash. Undefined at the compact revision, where it reports an older hash or an error. */
async function readMemberHash(
  connection: Connection,
  revision: number,
  compactRevision: number,
): Promise<HashKV | undefined> {
  try {
    const reported = await readHashKV(connection, revision, TIMEOUT_MS);
    if (reported.compactRevision === compactRevision) return reported;
  } catch (error) {
    assert.equal(toEtcdError(error).code, 'compacted'); // etcd 3.4 at its compact revision
  }
  assert.equal(revision, compactRevision);
  return undefined;
}

/** Compares the hashes at some of the revisions that the member still has, including the first and the last. */
async function compare(connection: Connection, database: Snapshot, maxRevisions = 40): Promise<number> {
  const { scheduledCompactRevision: compactRevision, revision: last, leaves } = database;
  const random = createRandom(last).next;
  const first = Math.max(1, compactRevision);
  const step = Math.max(1, Math.floor((last - first) / maxRevisions));
  let compared = 0;
  for (let revision = last; revision >= first; revision -= revision === first + 1 ? 1 : step) {
    const reported = await readMemberHash(connection, revision, compactRevision);
    const ranks = [...leaves.keys()].toSorted(() => random() - 0.5);
    const at = { revision, compactRevision };
    const computed = computeHashKv(database, at, ranks);
    if (revision === last)
      assert.deepEqual(streamHashKv(database.file, at, CHUNK_BYTES), computed, 'as it streams by');
    if (reported === undefined || (computed.kind === 'not-computed' && computed.why === 'no-keys')) continue;
    assert.deepEqual(computed, { kind: 'computed', ...reported }, `at revision ${revision}`);
    compared += 1;
  }
  return compared;
}

for (const version of ['3.4', '3.5', '3.6', '3.7'] as const) {
  test(`the HashKV computed from a snapshot equals that of etcd ${version}`, async () => {
    await using cluster = await startCluster({ version });
    using connection = connect(cluster);
    assert.equal(await compare(connection, await saveSnapshot(cluster)), 1, 'before anything was written');

    await write(connection, 1, 40);
    await deleteEverything(connection);
    const uncompacted = await saveSnapshot(cluster);
    assert.equal(uncompacted.finishedCompactRevision, -1);
    assert.ok((await compare(connection, uncompacted)) >= 20, 'before the first compaction');

    for (let seed = 2; seed <= 4; seed += 1) {
      await write(connection, seed, 200, true);
      const database = await saveSnapshot(cluster);
      assert.ok(database.leaves.length > 1);
      assert.ok((await compare(connection, database)) > 0, `seed ${seed}`);
    }

    const { deletedAt } = await write(connection, 5, 60);
    assert.ok(deletedAt > 0);
    await compact(connection, deletedAt);
    await write(connection, 6, 30);
    assert.ok((await compare(connection, await saveSnapshot(cluster))) >= 20, 'compacted at a deletion');

    await compact(connection, await deleteEverything(connection));
    const empty = await saveSnapshot(cluster);
    const at = { revision: empty.revision, compactRevision: empty.finishedCompactRevision };
    assert.deepEqual(computeHashKv(empty, at), { kind: 'not-computed', why: 'no-keys' });
  });
}

test('the computed HashKV stays the same while a compaction is in progress', async () => {
  const slow = ['--compaction-batch-limit=150', '--compaction-sleep-interval=1500ms'];
  await using cluster = await startCluster({ extraArgs: slow });
  using connection = connect(cluster);
  const { revision } = await write(connection, 7, 300);
  await compact(connection, revision - 30, false);
  const early = await saveSnapshot(cluster);
  assert.notEqual(early.scheduledCompactRevision, early.finishedCompactRevision);
  assert.ok((await compare(connection, early)) >= 20);
  await compact(connection, revision - 30);
  const late = await saveSnapshot(cluster);
  assert.equal(late.scheduledCompactRevision, late.finishedCompactRevision);
  assert.ok(late.entries < early.entries);
  const at = { revision, compactRevision: revision - 30 };
  assert.deepEqual(computeHashKv(early, at), computeHashKv(late, at));
});

test('the computed HashKV equals that of a member that was restored with a higher revision', async () => {
  await using cluster = await startCluster();
  using connection = connect(cluster);
  await write(connection, 8, 200, true);
  await saveSnapshot(cluster);
  const folder = join(cluster.folder, 'restored');
  const higher = ['--bump-revision', '1000', '--mark-compacted', '--data-dir', folder];
  const args = ['snapshot', 'restore', join(cluster.folder, SNAPSHOT), ...higher];
  await runProgram(await etcdutl(), args, { env: plainEnv() });
  const restored = join(cluster.folder, 'restored.db');
  await writeFile(restored, appendChecksum(await readFile(join(folder, 'member/snap/db'))));
  await using again = await startCluster({ snapshot: restored });
  using other = connect(again);
  await write(other, 9, 40);
  const database = await saveSnapshot(again);
  assert.ok(database.scheduledCompactRevision > 1000);
  assert.ok((await compare(other, database)) >= 20);
});

test('etcd reports an older compact revision for a HashKV at the revision of its compaction', async () => {
  await using cluster = await startCluster();
  using connection = connect(cluster);
  const { revision } = await write(connection, 10, 20);
  await compact(connection, revision - 5);
  await compact(connection, revision);
  const reported = await readHashKV(connection, revision, TIMEOUT_MS);
  assert.deepEqual(reported, { ...reported, revision, compactRevision: revision - 5 });
});
