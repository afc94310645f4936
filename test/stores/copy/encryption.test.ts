import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseEnvironmentFile } from '../../../src/util/systemd-syntax.ts';
import { createAgeKey } from '../../support/backups/age.ts';
import { CLUSTER_NAME, createDatedStore, listBackups } from '../../support/backups/dated-store.ts';
import { read } from '../../support/docs/pages.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { assertCommandEnded, runCommand } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { assertCheck } from '../../support/run/check.ts';
import { getReport } from '../../support/run/report.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import { share } from '../fixtures.ts';

// Runs whose recipients differ from those of the stored backups.

const cluster = share(await startCluster());
await cluster.etcdctl('put', 'key', 'value');
const ENCRYPTED = { BACKUP_AGE_RECIPIENTS: (await createAgeKey(cluster.folder, 'key')).recipient };

type Env = Record<string, string>;

const buildEnv = (store: Scratch, more: Env = {}): Env => ({
  ...cluster.env,
  ...BACKUP_ONLY,
  CLUSTER_NAME,
  BACKUP_STORE: store.path,
  ...more,
});

const run = async (store: Scratch, more: Env = {}, ...args: string[]) =>
  getReport(assertCommandEnded(await runJob(buildEnv(store, more), { args }), 0));

test('check, a dry run and one run warn if the recipients are gone, and the advice leaves only encrypted backups', async () => {
  await using store = await scratchFolder('store');
  const keepAll = { BACKUP_KEEP_LAST: '0', BACKUP_LOSS_THRESHOLD: '0' };
  await run(store, ENCRYPTED);
  await assertCheck(buildEnv(store, ENCRYPTED), 0);
  await assertCheck(buildEnv(store, keepAll), 0, 'warning store encryption: config-suspicious');
  assert.deepEqual((await run(store, { DRY_RUN: 'true' })).warningCodes, ['config-suspicious']);
  const { backup, warnings, warningCodes } = await run(store, keepAll, 'backup');
  assert.deepEqual(warningCodes, ['config-suspicious']);
  assertMentions(warnings[0], 'BACKUP_AGE_RECIPIENTS', 'backup.ageRecipients');
  await assertCheck(buildEnv(store), 0);
  assert.deepEqual((await run(store, { DRY_RUN: 'true' })).warnings, []);

  assert.deepEqual((await run(store, ENCRYPTED)).warnings, []);
  await assertCheck(buildEnv(store, ENCRYPTED), 0, 'warning store encryption: config-suspicious');
  assertCommandEnded(await runCommand(['delete', backup?.name ?? '', '--yes'], buildEnv(store)), 0);
  await assertCheck(buildEnv(store, ENCRYPTED), 0);
  assert.deepEqual(
    (await listBackups(store)).map((name) => name.endsWith('.age')),
    [true, true],
  );
});

test('after one run without recipients, the advice leaves no unencrypted copy, and none returns', async () => {
  const { store } = await createDatedStore(cluster, 2, 1);
  await using copies = await scratchFolder('copies');
  const env = { ...ENCRYPTED, BACKUP_COPY_STORE: copies.path };
  const listUnencrypted = async () => (await listBackups(copies)).filter((name) => !name.endsWith('.age'));
  await run(store, env);
  assertMentions((await run(store, { ...env, BACKUP_AGE_RECIPIENTS: '' })).warnings[0], 'second store');
  await run(store, env);
  const copied = await listUnencrypted();
  assert.equal(copied.length, 3);
  for (const name of copied)
    assertCommandEnded(
      await runCommand(['delete', name, '--store', 'copy', '--yes'], buildEnv(store, env)),
      0,
    );
  await run(store, env);
  assert.deepEqual(await listUnencrypted(), []);
});

test('a run warns once if only the second store, or only another node, has the encrypted backup', async () => {
  await using first = await scratchFolder('store');
  await using copies = await scratchFolder('copies');
  const copy = { BACKUP_COPY_STORE: copies.path };
  await run(copies, { ...ENCRYPTED, CLUSTER_NAME });
  const checked = await assertCheck(buildEnv(first, copy), 0, 'warning copy encryption: config-suspicious');
  assertMentions(checked, 'set BACKUP_AGE_RECIPIENTS');
  assert.deepEqual((await run(first, copy)).warningCodes, ['config-suspicious']);
  assert.deepEqual((await run(first, copy)).warnings, []);

  await using one = await scratchFolder('node');
  await using other = await scratchFolder('node');
  await run(one, { ...ENCRYPTED, CLUSTER_NAME: 'nodes', NODE_NAME: 'one' });
  const onOther = { CLUSTER_NAME: 'nodes', NODE_NAME: 'other' };
  assert.deepEqual((await run(other, onOther)).warningCodes, ['config-suspicious']);
  assert.deepEqual((await run(other, onOther)).warnings, []);
});

test('with recipients, a run leaves unencrypted backups behind, and copy still copies them', async () => {
  const { store } = await createDatedStore(cluster, 3, 2, 1);
  await using copies = await scratchFolder('copies');
  const held = (await run(store, { BACKUP_HOLD: 'upgrade' })).backup?.name ?? '';
  const env = { ...ENCRYPTED, BACKUP_COPY_STORE: copies.path };
  const { backup, copy, warnings } = await run(store, env);
  assert.partialDeepStrictEqual(copy, { status: 'done', copied: 1, missing: 0, unencrypted: 4, backups: 1 });
  assert.deepEqual([await listBackups(copies), warnings], [[backup?.name], []]);

  assertCommandEnded(await runCommand(['copy'], buildEnv(store, env)), 0);
  const next = await run(store, env);
  assert.deepEqual([next.copy?.unencrypted, next.copy?.backups], [undefined, 6]);
  const last = await run(store, { ...env, BACKUP_COPY_KEEP_LAST: '1' });
  assert.deepEqual((await listBackups(copies)).toSorted(), [held, last.backup?.name ?? ''].toSorted());
});

test('backups that stay behind displace no encrypted backup in the second store, in a dry run or a run', async () => {
  await using store = await scratchFolder('store');
  await using copies = await scratchFolder('copies');
  const env = { ...ENCRYPTED, BACKUP_COPY_STORE: copies.path, BACKUP_COPY_KEEP_LAST: '3' };
  const copied = (await run(store, env)).backup?.name ?? '';
  const missing = (await run(store, ENCRYPTED)).backup?.name ?? '';
  for (let count = 0; count < 2; count += 1) await run(store);
  const { reason } = (await run(store, { ...env, DRY_RUN: 'true' })).steps.prune;
  assertMentions(reason, 'BACKUP_COPY_KEEP_LAST=3');
  assert.ok(!reason.includes(copied));
  const own = (await run(store, env)).backup?.name ?? '';
  assert.deepEqual((await listBackups(copies)).toSorted(), [copied, missing, own].toSorted());
});

test("a run with the k3s example deletes nothing from the chart's store, and encrypts with its recipients", async () => {
  const { store, earlier } = await createDatedStore(
    cluster,
    ...Array.from({ length: 12 }, (_, day) => 12 - day),
  );
  const example = read('docs/examples/k3s.env').replace(
    '#BACKUP_AGE_RECIPIENTS=age1...',
    `BACKUP_AGE_RECIPIENTS=${ENCRYPTED.BACKUP_AGE_RECIPIENTS}`,
  );
  const settings = parseEnvironmentFile(example).filter(([name]) => !/^(ETCDCTL_|CLUSTER_NAME)/.test(name));
  const { backup, warnings } = await run(store, Object.fromEntries(settings));
  assert.deepEqual([await listBackups(store), warnings], [[...earlier, backup?.name], []]);
  assert.match(backup?.name ?? '', /\.age$/);
});
