import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test, type TestContext } from 'node:test';
import { TRAILER_BYTES } from '../../../src/backup/verify.ts';
import { createSizeReader } from '../../../src/bolt/size.ts';
import { createStructureReader } from '../../../src/bolt/structure.ts';
import { readSingleBackup } from '../../support/backups/stored-backup.ts';
import { createDatabase } from '../../support/bolt/maker.ts';
import {
  between,
  compactAll,
  fillAged,
  GROWING,
  LARGE,
  SHRINKING,
  type Sizes,
} from '../../support/etcd/aged-data.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { compactEveryMember, readRevision } from '../../support/etcd/compaction.ts';
import { commitPuts, connectToLeader, fill } from '../../support/etcd/fill.ts';
import { waitForStableSize } from '../../support/etcd/stable-size.ts';
import { runJob } from '../../support/process/run-job.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { createRandom } from '../../support/util/random.ts';
import { MIB } from '../../support/util/units.ts';

const SEED = Number(process.env.TEST_SEED ?? 1);
const TOLERANCE = 0.03;

const logNormal: Sizes = ({ next }) =>
  2000 * Math.exp(0.8 * Math.sqrt(-2 * Math.log(1 - next())) * Math.cos(2 * Math.PI * next()));

/** Each list is written one after another, into the pages that the earlier ones have freed. */
const MIXES: Record<string, Sizes[]> = {
  '0.2 to 0.9 kB': [between(200, 900)],
  '0.3 to 1.5 kB': [SHRINKING],
  '1,950 bytes': [() => 1950],
  '2,000 bytes': [() => 2000],
  '2 to 3 kB': [GROWING],
  '4.2 kB': [() => 4200],
  'log-normal around 2 kB': [logNormal],
  '10 to 50 kB': [LARGE],
  'medium and small objects in turn': [GROWING, between(50, 400), GROWING, SHRINKING],
  'all sizes in turn': [SHRINKING, LARGE, GROWING, between(50, 400)],
};
const VERSIONS = ['3.6', '3.5', '3.7', '3.4'] as const;

/** Reads a database in chunks that end within pages. `used` is the size of the pages that its tree reaches. */
function measure(file: Buffer) {
  const [reader, structures] = [createSizeReader(), createStructureReader()];
  for (let at = 0; at < file.length; at += 100_000)
    for (const one of [reader, structures]) one.take(file.subarray(at, at + 100_000));
  const [size, check] = [reader.end(), structures.check()];
  assert.ok(size.kind === 'measured' && check.kind === 'intact');
  return { measured: size.bytes, used: check.structure.usedPages * check.structure.meta.pageSize };
}

/** Compares the prediction and the measurement with a real defragmentation, and then again with a second one. */
async function assertPredicted(t: TestContext, cluster: Cluster, maxReplacedBytes = 2 * MIB) {
  for (const state of ['aged', 'defragmented']) {
    const BACKUP_STORE = `${cluster.folder}/${state}`;
    assertRunEnded(await runJob({ ...cluster.env, BACKUP_STORE }, { args: ['backup'] }), 0, 'ok');
    const { inUse = 0, afterDefrag = 0 } = (await readSingleBackup(BACKUP_STORE)).manifest.database ?? {};
    const path = `${cluster.folder}/snapshot.db`;
    await cluster.etcdctl('snapshot', 'save', path);
    const { measured, used } = measure((await readFile(path)).subarray(0, -TRAILER_BYTES));
    // etcd's size in use includes the pages that its last commits have replaced, and one leaf with large values has megabytes.
    // Both figures of the manifest contain those pages, so only their difference is exact.
    const predicted = used + afterDefrag - inUse;
    assert.ok(Math.abs(inUse - used) < maxReplacedBytes, `${inUse} in use, ${used} in the tree`);
    await cluster.etcdctl('defrag');
    const real = await waitForStableSize(cluster);
    for (const [method, size] of Object.entries({ predicted, measured })) {
      const figures = `${state}: ${inUse} in use, ${used} in the tree, ${size} ${method}, ${real} real (${(100 * (size / real - 1)).toFixed(1)} %)`;
      t.diagnostic(figures);
      assert.ok(Math.abs(size / real - 1) <= TOLERANCE, figures);
    }
  }
}

for (const [index, [name, mix]] of Object.entries(MIXES).entries()) {
  const version = VERSIONS[(index + SEED) % VERSIONS.length] ?? '3.6';
  test(`the size after a defragmentation is predicted and measured: ${name}, etcd ${version}, seed ${SEED}`, async (t) => {
    await using cluster = await startCluster({ version });
    for (const [part, sizes] of mix.entries()) {
      const inUse = (10 * MIB * (part + 1)) / mix.length;
      await fillAged(cluster, { sizes, inUse, prefix: `/registry/part${part}/`, seed: SEED + part });
      if (part === mix.length - 1) break;
      await cluster.etcdctl('del', '--prefix', `/registry/part${part}/1/`);
      await compactAll(cluster);
    }
    // History and tombstones are copied too.
    await fill(cluster, { keys: 100, valueBytes: 700, overwrites: 3 });
    await cluster.etcdctl('del', '--prefix', '/registry/part0/2/1');
    await waitForStableSize(cluster);

    await assertPredicted(t, cluster);
  });
}

test(`the prediction holds if updates have scattered the pages of two sizes over the file, seed ${SEED}`, async (t) => {
  await using cluster = await startCluster();
  using connection = await connectToLeader(cluster);
  const random = createRandom(SEED);
  // One of each fits into a page, but their neighbors in revision order have their own size.
  const kinds = [between(2050, 2150), between(1200, 1700)];
  for (let round = 0; round < 400; round += 1) {
    const kind = Math.floor(round / 25) % 2;
    const keys = new Set(Array.from({ length: 60 }, () => `/registry/${kind}/${random.below(2000)}`));
    await commitPuts(
      connection,
      [...keys].map((key) => [key, Buffer.alloc(kinds[kind]?.(random) ?? 0)]),
    );
    if (round % 5 === 0) await compactEveryMember(cluster, await readRevision(cluster));
  }
  await fill(cluster, { keys: 2, valueBytes: 1_000_000 });
  await compactAll(cluster);
  await assertPredicted(t, cluster, 8 * MIB);
});

test('a file with another page size gets no gain from packing, because the host decides the new page size', async () => {
  for (const pageSize of [4096, 16_384]) {
    const { file } = await createDatabase({
      pageSize,
      keys: 3000,
      transactions: 3000,
      operations: 3,
      value: [200, 400],
      compactEvery: 50,
      retain: 1,
    });
    const { measured, used } = measure(file);
    assert.equal(measured < used, pageSize === 4096);
  }
});
