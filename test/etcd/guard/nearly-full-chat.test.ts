import assert from 'node:assert/strict';
import { test } from 'node:test';
import { splitAdvice } from '../../../src/run/summary.ts';
import { LARGE } from '../../support/etcd/aged-data.ts';
import { deleteAll } from '../../support/etcd/fill.ts';
import { floodUntilFull, raiseQuota, startNearlyFull } from '../../support/etcd/nearly-full.ts';
import { runJson } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { getReport } from '../../support/run/report.ts';
import { startWebhook } from '../../support/run/webhook.ts';
import { assertMentions } from '../../support/util/mentions.ts';

test('a run that leaves etcd nearly full posts the advice of its warning', async (t) => {
  await using full = await startNearlyFull(LARGE, 0.915);
  await using hook = await startWebhook();
  async function start(command: string, extra = {}) {
    const result = await runJob({ ...full.env, ...hook.env, ...extra }, { args: [command] });
    const { warnings, warningCodes } = getReport(result);
    const [, advice] = splitAdvice(warnings[warningCodes.indexOf('quota-nearly-full')] ?? '');
    const [message, ...others] = hook.take();
    assert.deepEqual(others, []);
    const [, , nextStep, codes] = message?.text.split('\n') ?? [];
    return { code: result.code, advice, message, nextStep, codes };
  }

  await t.test('with default values, and with the long advice on settings', async () => {
    for (const extra of [{}, { COMPACTION_SHORTEN_WHEN_FULL: 'false', DEFRAG_ENABLED: 'false' }]) {
      await full.cluster.etcdctl('put', '/registry/leases/last', 'x');
      const { code, advice, nextStep, codes } = await start('run', extra);
      assert.deepEqual([code, nextStep], [0, `Next step: ${advice}`]);
      assertMentions(codes, 'help quota-nearly-full');
    }
  });

  await t.test('after the advice on a failed copy, but not after an error that comes first', async () => {
    const copy = await start('run', { BACKUP_COPY_STORE: '/dev/null/copies' });
    assert.ok(copy.nextStep?.endsWith(`. ${copy.advice}`), copy.nextStep);
    const failed = await start('run', { BACKUP_STORE: '/dev/null/backups' });
    assert.equal(failed.code, 4);
    assert.ok(failed.advice && failed.nextStep && !failed.nextStep.includes(failed.advice));
  });

  await t.test('a dry run and a backup post nothing', async () => {
    assert.equal((await start('run', { DRY_RUN: 'true' })).message, undefined);
    assert.equal((await start('backup')).message, undefined);
  });

  await t.test('a rescue at NOSPACE posts it too', async () => {
    await floodUntilFull(full.cluster);
    const { code, advice, nextStep, codes } = await start('guard');
    assert.deepEqual([code, nextStep], [0, `Next step: ${advice}`]);
    assertMentions(codes, 'help quota-nearly-full');
  });

  await t.test('after the advised deletion, a run posts nothing', async () => {
    await deleteAll(full.cluster, '/registry/configmaps/0/');
    const { code, message } = await start('run', { COMPACTION_RETENTION: '0' });
    assert.deepEqual([code, message], [0, undefined]);
  });
});

test('below 90 %, a run only warns, and status advises usage and the quota, which ends the warning', async () => {
  await using full = await startNearlyFull(LARGE, 0.86, 0, { size: 1 });
  await using hook = await startWebhook();
  assert.deepEqual((await full.run(hook.env)).warningCodes, ['quota-nearly-full']);
  assert.deepEqual(hook.take(), []);

  const { verdict } = await runJson(['status'], full.env);
  assertMentions(verdict.reason, 'etcd-upkeep usage', '--quota-backend-bytes');
  assert.doesNotMatch(verdict.reason, /\brun\b/);
  assert.equal((await runJson(['usage'], full.env)).resources[0].resource, 'configmaps');
  await raiseQuota(full.cluster, 2);
  assert.equal((await runJson(['status'], full.env)).verdict.needsAction, false);
});

test('with one member, the guard does not say that a run would not help, and a run frees the space', async () => {
  await using full = await startNearlyFull(LARGE, 0.4, 0.88, { size: 1 });
  await using hook = await startWebhook();
  const { lines } = await runJob({ ...full.env, ...hook.env }, { args: ['guard'] });
  assert.ok(lines.some(({ msg }) => msg === 'a database is nearly full, and the guard starts no run'));
  assertMentions(hook.take()[0]?.text, 'the guard starts no run');
  await full.run();
  assert.ok((await full.readUsage()) < 0.45);
});
