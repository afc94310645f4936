import assert from 'node:assert/strict';
import { readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatBackupName, toManifestName, parseBackupName } from '../../src/backup/catalog.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { callGateway } from '../support/etcd/gateway.ts';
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

describe('retention', () => {
  let cluster: Cluster;

  before(async () => {
    cluster = await startCluster();
    await fill(cluster, { keys: 50, valueBytes: 16_384, overwrites: 3 });
  });

  after(() => cluster[Symbol.asyncDispose]());

  test('retention keeps every backup if every rule is 0', async () => {
    const { store, earlier } = await createDatedStore(cluster, 900, 40, 1);
    await using _ = store;
    const env = { BACKUP_KEEP_LAST: '0', BACKUP_KEEP_DAILY: '0' };
    const result = await runWithStore(cluster, store, env);
    assertSteps(assertRunEnded(result, 0, 'nothing-needed'), { prune: 'skipped' });
    assert.deepEqual(await listBackups(store), [...earlier, getBackupName(result)]);
  });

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
    const shift = (parseBackupName(future)?.at.getTime() ?? 0) - Date.now();
    assert.ok(Math.abs(shift - DAY_MS) < 60_000, `${future} is dated a day ahead`);
    assert.deepEqual(await listBackups(store), [...earlier.slice(1), future]);

    const right = await runWithStore(cluster, store, keep);
    assertRunEnded(right, 0, 'nothing-needed');
    assert.deepEqual(await listBackups(store), [...earlier.slice(1), getBackupName(right), future]);
    const told = right.lines.find(({ msg }) => msg === 'backup is dated in the future, kept and not counted');
    assert.equal(told?.backupName, future);
  });

  test('a clock that is a day behind deletes nothing newer, and not its own backup', async () => {
    const { store, earlier } = await createDatedStore(cluster, 4, 3, 0.5, 0.25);
    await using _ = store;
    const behind = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1', ...(await shiftClock(-1)) });
    assertSteps(assertRunEnded(behind, 0, 'nothing-needed'), { prune: 'done' });
    assert.deepEqual(await listBackups(store), [getBackupName(behind), ...earlier.slice(2)]);
  });

  test('files that only begin like a manifest displace no backup, and are reported', async () => {
    const { store, earlier } = await createDatedStore(cluster, 10, 9, 8);
    await using _ = store;
    const folder = join(store.path, CLUSTER_NAME);
    const [first = ''] = earlier;
    const { cluster: whose, format } = JSON.parse(
      await readFile(join(folder, toManifestName(first)), 'utf8'),
    );
    const planted: string[] = [];
    for (let days = 1; days <= 7; days += 1) {
      const at = new Date(Date.now() - days * DAY_MS);
      const name = formatBackupName({ at, revision: days, compression: 'none' });
      const stored = { size: 1, sha256: '0'.repeat(64) };
      await writeFile(join(folder, name), 'x');
      await writeFile(
        join(folder, toManifestName(name)),
        JSON.stringify({ format, name, cluster: whose, stored }),
      );
      planted.push(name);
    }
    const result = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '3' });
    const report = assertRunEnded(result, 0, 'nothing-needed');
    assertSteps(report, { prune: ['done', /1 backup deleted, 3 kept/] });
    const left = await listBackups(store);
    assert.deepEqual(left, [...earlier.slice(1), ...planted.toReversed(), getBackupName(result)].toSorted());
    const told = report.warnings.join('\n');
    assert.match(told, /ignored 7 files in .*prod that look like backups: /);
    assert.match(told, /its manifest cannot be used: "member" is not an object.*; and 2 more$/m);
  });

  test('backups with another cluster ID or a future date are reported and kept', async () => {
    const { store, earlier } = await createDatedStore(cluster, 4, 3, 2, -2);
    await using _ = store;
    const [own = '', foreign = '', recent = '', ahead = ''] = earlier;
    const path = join(store.path, CLUSTER_NAME, toManifestName(foreign));
    const manifest = JSON.parse(await readFile(path, 'utf8'));
    await writeFile(path, JSON.stringify({ ...manifest, cluster: { ...manifest.cluster, id: 'abcdef' } }));
    // It must not end the forecast either.
    await truncate(join(store.path, CLUSTER_NAME, toManifestName(own)), 2 ** 20 + 1);
    const result = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1' });
    const report = assertRunEnded(result, 0, 'nothing-needed');
    assert.deepEqual(await listBackups(store), [own, foreign, getBackupName(result), ahead]);
    assert.ok(report.steps.prune.reason.startsWith('1 backup deleted'), recent);
    const told = report.warnings.join('\n');
    assert.match(told, new RegExp(`another cluster in .* \\(ID abcdef, for example ${foreign}\\)`));
    assert.match(told, new RegExp(`kept 1 backup in .* dated in the future: ${ahead}$`, 'm'));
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
    assertSteps(report, { backup: 'done', prune: 'failed', compact: 'done' });
    assert.match(report.steps.prune.reason, /the store will fill.*could not remove .*not permitted/);
    assert.ok(report.steps.prune.reason.includes(stuck));
    const left = await listBackups(store);
    assert.deepEqual(left, [stuck, getBackupName(result)], `${other} could be deleted, and was`);
    await assert.rejects(
      cluster.etcdctl('get', 'x', `--rev=${Number(report.compaction?.target) - 1}`),
      /required revision has been compacted/,
    );
  });

  test('no backup is deleted while a CORRUPT alarm is on', async () => {
    const { store, earlier } = await createDatedStore(cluster, 3, 2, 1);
    await using _ = store;
    const { memberId } = await cluster.member(0).status();
    await using _alarm = await raiseCorrupt(cluster, memberId);
    const result = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1', COMPACTION_ENABLED: 'true' });
    const report = assertRunEnded(result, 5, 'partial');
    assertSteps(report, { backup: 'done', prune: 'refused', compact: 'refused' });
    assert.match(report.steps.prune.reason, /CORRUPT alarm.*an older one may be the only good one/);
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
  await waitForNoLeader(cluster);
  const twoDown = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1' });
  const report = assertRunEnded(twoDown, 5, 'partial');
  assertSteps(report, { backup: 'done', prune: 'refused' });
  assert.match(report.steps.prune.reason, /no leader.*an older one may be the only good one/);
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

/** Raises a CORRUPT alarm with the request that normally only members send. */
async function raiseCorrupt(cluster: Cluster, memberId: string): Promise<AsyncDisposable> {
  const member = cluster.member(0);
  const ask = (action: 'ACTIVATE' | 'DEACTIVATE') => {
    const body = { action, memberID: BigInt(`0x${memberId}`).toString(), alarm: 'CORRUPT' };
    return callGateway(member.clientUrl, cluster.access, 'maintenance/alarm', { body });
  };
  await ask('ACTIVATE');
  return {
    [Symbol.asyncDispose]: async () => {
      await ask('DEACTIVATE');
    },
  };
}

async function waitForNoLeader(cluster: Cluster): Promise<void> {
  const deadline = Date.now() + 30_000;
  while ((await cluster.member(0).status()).leaderId !== '0') {
    assert.ok(Date.now() < deadline, 'a member that is alone still sees a leader');
    await sleep(50);
  }
}
