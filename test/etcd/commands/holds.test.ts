import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { toReleaseName } from '../../../src/backup/catalog.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { getBackupName, listBackups, CLUSTER_NAME, runWithStore } from '../../support/backups/dated-store.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { runJson } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { createStore, pluck, run } from './helpers.ts';

const cluster = await startCluster();
after(() => cluster[Symbol.asyncDispose]());

test('a manual run with BACKUP_HOLD keeps its backup until it is released', async (t) => {
  await using store = await createStore();
  const { env } = store;
  const backUp = async (more: Record<string, string> = {}) => {
    const result = await runWithStore(cluster, store, { BACKUP_KEEP_LAST: '1', ...more });
    return { name: getBackupName(result), report: assertRunEnded(result, 0, 'nothing-needed') };
  };

  await backUp();
  const held = await backUp({ BACKUP_HOLD: 'before 1.37' });
  assertSteps(held.report, { prune: ['skipped', 'step-not-needed'] });
  const third = await backUp();
  assertSteps(third.report, { prune: 'done' });
  assert.deepEqual([held.report.backups, third.report.backups], [2, 2]);
  assert.deepEqual(await listBackups(store), [held.name, third.name]);
  const { backups } = await runJson(['list'], env);
  assert.deepEqual(pluck(backups, 'held'), [undefined, 'before 1.37']);

  await run(['release', held.name], env);
  assert.ok((await listFiles(store.path)).includes(`${CLUSTER_NAME}/${toReleaseName(held.name)}`));
  const fourth = await backUp();
  t.assert.snapshot(
    [held, third, fourth].map(({ report }) =>
      report.steps.prune.reason.replaceAll(/\w+-\d+\.db\.zst/g, 'NAME'),
    ),
  );
  assertMentions(fourth.report.steps.prune.reason, held.name, third.name);
  assert.deepEqual(fourth.report.warnings, third.report.warnings);
  assert.deepEqual(await listFiles(store.folder), [fourth.name, `${fourth.name}.json`]);
});

test('a schedule that holds every backup gets a warning', async () => {
  await using store = await scratchFolder('store');
  const hold = { BACKUP_KEEP_LAST: '1', BACKUP_HOLD: 'always' };
  for (const isWarned of [false, false, true]) {
    const { warnings, warningCodes } = assertRunEnded(
      await runWithStore(cluster, store, hold),
      0,
      'nothing-needed',
    );
    const index = warnings.findIndex((warning) => warning.includes('BACKUP_HOLD'));
    assert.equal(warningCodes[index], isWarned ? 'config-suspicious' : undefined);
  }
  assert.equal((await listBackups(store)).length, 3);
});
