import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { toReleaseName } from '../../../src/backup/catalog.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { getBackupName, listBackups, CLUSTER_NAME, runWithStore } from '../../support/backups/dated-store.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { assertCommandEnded, runJson, runCommand } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';

let cluster: Cluster;

before(async () => {
  cluster = await startCluster();
});
after(() => cluster[Symbol.asyncDispose]());

test('a manual run with BACKUP_HOLD keeps its backup until it is released', async () => {
  await using store = await scratchFolder('store');
  const env = { BACKUP_STORE: `file://${store.path}` };
  const keep = { BACKUP_KEEP_LAST: '1' };
  const run = async (more: Record<string, string> = {}) => {
    const result = await runWithStore(cluster, store, { ...keep, ...more });
    return { name: getBackupName(result), report: assertRunEnded(result, 0, 'nothing-needed') };
  };

  const first = await run();
  const held = await run({ BACKUP_HOLD: 'before 1.37' });
  assertSteps(held.report, { prune: ['skipped', /^0 backups deleted, 2 kept \(1 held\)$/] });
  const third = await run();
  assertSteps(third.report, { prune: ['done', /^1 backup deleted, 2 kept \(1 held\)$/] });
  assert.equal(third.report.backups, 2);
  assert.deepEqual(await listBackups(store), [held.name, third.name]);
  assert.ok(!(await listBackups(store)).includes(first.name));
  const { backups } = await runJson(['list'], env);
  assert.deepEqual(
    backups.map((backup: { held?: string }) => backup.held),
    [undefined, 'before 1.37'],
  );

  assertCommandEnded(await runCommand(['release', held.name], env), 0);
  assert.ok((await listFiles(store.path)).includes(`${CLUSTER_NAME}/${toReleaseName(held.name)}`));
  const fourth = await run();
  assertSteps(fourth.report, { prune: ['done', /^2 backups deleted, 1 kept$/] });
  assert.deepEqual(fourth.report.warnings, third.report.warnings);
  assert.deepEqual(await listFiles(store.path), [
    `${CLUSTER_NAME}/${fourth.name}`,
    `${CLUSTER_NAME}/${fourth.name}.json`,
  ]);
});

test('a schedule that holds every backup gets a warning', async () => {
  await using store = await scratchFolder('store');
  const hold = { BACKUP_KEEP_LAST: '1', BACKUP_HOLD: 'always' };
  const warnings: string[][] = [];
  for (let run = 0; run < 3; run += 1) {
    const report = assertRunEnded(await runWithStore(cluster, store, hold), 0, 'nothing-needed');
    warnings.push(report.warnings.filter((warning: string) => warning.startsWith('BACKUP_HOLD')));
  }
  assert.deepEqual(warnings.slice(0, 2), [[], []]);
  assert.match(warnings[2]?.join() ?? '', /holds this backup and 2 earlier ones/);
  assert.equal((await listBackups(store)).length, 3);
});
