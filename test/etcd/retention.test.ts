import assert from 'node:assert/strict';
import { readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { toManifestName, parseBackupName } from '../../src/backup/catalog.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import {
  getBackupName,
  listBackups,
  CLUSTER_NAME,
  copyBackdated,
  runWithStore,
  createDatedStore,
} from '../support/backups/dated-store.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runProgram } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { shiftClock } from '../support/process/fake-clock.ts';
import { DAY_MS } from '../support/util/units.ts';
import { setAlarm } from '../support/etcd/alarm.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { waitUntil } from '../support/util/wait.ts';

describe('retention', () => {
  let cluster: Cluster;

  before(async () => {
    cluster = await startCluster();
    await fill(cluster, { keys: 5, valueBytes: 100, overwrites: 3 });
  });

  after(() => cluster[Symbol.asyncDispose]());

  test('retention keeps a backup if any rule keeps it', async () => {
    const { store, earlier } = await createDatedStore(cluster, 60, 3, 2, 1);
    await using _ = store;
    const result = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1', BACKUP_KEEP_DAILY: '3' });
    assertSteps(assertRunEnded(result, 0, 'nothing-needed'), { prune: 'done' });
    assert.deepEqual(await listBackups(store), [...earlier.slice(2), getBackupName(result)]);
  });

  test('a clock that is a day ahead deletes no backup that a correct clock would keep', async () => {
    const { store, earlier } = await createDatedStore(cluster, 3, 2, 1);
    await using _ = store;
    const keep = { BACKUP_KEEP_LAST: '3' };
    const ahead = await runWithStore(cluster, store, { ...keep, ...(await shiftClock(1)) });
    assertRunEnded(ahead, 0, 'nothing-needed');
    const future = getBackupName(ahead);
    assert.ok((parseBackupName(future)?.at.getTime() ?? 0) - Date.now() > DAY_MS / 2, future);
    assert.deepEqual(await listBackups(store), [...earlier.slice(1), future]);

    const right = await runWithStore(cluster, store, keep);
    assertRunEnded(right, 0, 'nothing-needed');
    assert.deepEqual(await listBackups(store), [...earlier.slice(1), getBackupName(right), future]);
    const line = right.lines.find(hasMessage('backup is dated in the future, kept and not counted'));
    assert.equal(line?.backupName, future);
  });

  test('backups with an unusable manifest, another cluster ID or a future date are reported and kept', async () => {
    const { store, earlier } = await createDatedStore(cluster, 4, 3, 2, -2);
    await using _ = store;
    const [own = '', foreign = '', , ahead = ''] = earlier;
    const path = join(store.path, CLUSTER_NAME, toManifestName(foreign));
    const manifest = JSON.parse(await readFile(path, 'utf8'));
    await writeFile(path, JSON.stringify({ ...manifest, cluster: { ...manifest.cluster, id: 'abcdef' } }));
    // It must not end the forecast either.
    await truncate(join(store.path, CLUSTER_NAME, toManifestName(own)), 2 ** 20 + 1);
    const result = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1' });
    const report = assertRunEnded(result, 0, 'nothing-needed');
    assert.deepEqual(await listBackups(store), [own, foreign, getBackupName(result), ahead]);
    assert.deepEqual(new Set(report.warningCodes), new Set(['store-file-unexpected', 'cluster-ambiguous']));
    assertMentions(report.warnings.join(), own, foreign, 'abcdef', ahead);
    assert.equal(report.forecast?.kind, 'unknown');
    const left = result.lines.filter(({ msg }) => msg === 'backup left out of the forecast');
    assert.deepEqual(
      left.map((line) => line.backupName),
      [own],
    );
  });

  test('a backup that cannot be deleted is reported, exit 5, and the compaction still runs', async () => {
    const { store, earlier } = await createDatedStore(cluster, 3, 2);
    await using _ = store;
    const [stuck = '', other = ''] = earlier;
    const path = join(store.path, CLUSTER_NAME, stuck);
    await using _immutable = await makeImmutable(path);
    const result = await runWithStore(cluster, store, {
      BACKUP_KEEP_LAST: '1',
      COMPACTION_ENABLED: 'true',
      COMPACTION_RETENTION: '1',
    });
    const report = assertRunEnded(result, 5, 'partial');
    assertSteps(report, { backup: 'done', prune: ['failed', 'store-access-denied'], compact: 'done' });
    assertMentions(report.steps.prune.reason, stuck);
    const left = await listBackups(store);
    assert.deepEqual(left, [stuck, getBackupName(result)], `${other} could be deleted, and was`);
    await assert.rejects(
      cluster.etcdctl('get', 'x', `--rev=${Number(report.compaction?.target) - 1}`),
      /required revision has been compacted/,
    );
  });

  test('a CORRUPT alarm on the only member: it is backed up without a lock, and no backup is deleted', async () => {
    const { store, earlier } = await createDatedStore(cluster, 3, 2, 1);
    await using _ = store;
    await setAlarm(cluster, 'CORRUPT');
    const result = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1', COMPACTION_ENABLED: 'true' });
    const report = assertRunEnded(result, 5, 'partial', 'members-differ');
    assertSteps(report, { lock: 'skipped', backup: 'done', prune: 'refused', compact: 'refused' });
    assertMentions(report.steps.backup.reason, 'CORRUPT');
    assert.deepEqual(await listBackups(store), [...earlier, getBackupName(result)]);
  });
});

test('old backups are deleted with one member down, and none while there is no leader', async () => {
  await using cluster = await startCluster({ size: 3 });
  await using store = await scratchFolder('store');
  const first = getBackupName(await runWithStore(cluster, store));
  const old = await copyBackdated(store, first, 3);
  assert.deepEqual(await listBackups(store), [old, first]);

  await cluster.member(2).kill();
  await cluster.leader();
  const oneDown = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1', COMPACTION_ENABLED: 'true' });
  assertSteps(assertRunEnded(oneDown, 5, 'partial'), { backup: 'done', prune: 'done', compact: 'refused' });
  assert.deepEqual(await listBackups(store), [getBackupName(oneDown)]);

  await cluster.member(1).kill();
  await waitUntil(
    'the last member has no leader',
    async () => (await cluster.member(0).status()).leaderId === '0',
  );
  const twoDown = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1' });
  const report = assertRunEnded(twoDown, 5, 'partial', 'cluster-no-leader');
  assertSteps(report, { backup: 'done', prune: ['refused', 'cluster-unhealthy'] });
  assert.deepEqual(await listBackups(store), [getBackupName(oneDown), getBackupName(twoDown)]);
});

/** As an administrator may protect a file; nobody, not even root, can delete it then. */
async function makeImmutable(path: string): Promise<AsyncDisposable> {
  try {
    await runProgram('chattr', ['+i', path]);
  } catch (error) {
    const message =
      'the test of a backup that cannot be deleted needs chattr, root and a file system that knows it';
    throw new Error(message, { cause: error });
  }
  return {
    [Symbol.asyncDispose]: async () => {
      await runProgram('chattr', ['-i', path]);
    },
  };
}
