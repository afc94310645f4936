import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Report } from '../../src/run/report.ts';
import { compactAll, GROWING, SHRINKING } from '../support/etcd/aged-data.ts';
import { deleteAll } from '../support/etcd/fill.ts';
import { startNearlyFull } from '../support/etcd/nearly-full.ts';
import { runJson } from '../support/process/run-command.ts';
import { assertSteps } from '../support/run/assertions.ts';
import { assertMentions } from '../support/util/mentions.ts';

// test/etcd/guard/growth.long.test.ts has the neighbors of these cases.

const listDefragmented = ({ members }: Report) => members.map(({ defragmented }) => defragmented);
const ZERO = {
  DEFRAG_MIN_FRAGMENTATION: '0',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_QUOTA_USAGE: '0',
  DEFRAG_MIN_RECLAIM: '0',
};

test('no run grows a file to its quota, the guard does not repeat that run, and a deletion ends the warning', async () => {
  await using full = await startNearlyFull(GROWING, 0.88, 0.91);
  const { cluster } = full;
  const before = await full.readUsage();

  const rescue = (await full.check()).report ?? assert.fail('without a backup, the free pages start a run');
  for (const report of [rescue, await full.run(), await full.run(ZERO)]) {
    assertSteps(report, { backup: 'done', defragment: ['skipped', 'quota-nearly-full'] });
    assert.deepEqual(report.warningCodes, ['quota-nearly-full']);
    assertMentions(report.warnings[0], 'etcdctl defrag', '--quota-backend-bytes');
    assert.deepEqual(new Set(report.members.map(({ code }) => code)), new Set(['quota-nearly-full']));
  }
  const repeated = await full.check();
  assert.equal(repeated.report, undefined);
  assertMentions(repeated.stdout, 'a run would not help');
  assert.ok((await full.readUsage()) < before + 0.01);

  await deleteAll(cluster, '/registry/configmaps/0/');
  await compactAll(cluster);
  const freed = (await full.check()).report ?? assert.fail('no run');
  assert.deepEqual(
    [listDefragmented(freed), freed.warningCodes.includes('quota-nearly-full')],
    [[true, true, true], false],
  );
  assert.ok((await full.readUsage()) < 0.75);
});

test('a run shrinks loosely packed files without free pages, even if its source is already defragmented', async () => {
  await using full = await startNearlyFull(SHRINKING, 0.9);
  const { steps } = await runJson(['status'], full.env);
  assert.partialDeepStrictEqual(steps.defragment, { would: 'do', conditional: true });

  const source = (await full.run({ DEFRAG_ENABLED: 'false' })).backup?.member.name;
  await full.cluster.members.find(({ name }) => name === source)?.etcdctl('defrag');
  // Otherwise the next backup can come from a member that is not defragmented.
  const other = (await full.cluster.followers()).find(({ name }) => name !== source);
  await other?.etcdctl('defrag');

  const report = await full.run();
  assert.deepEqual(
    listDefragmented(report),
    report.members.map(({ role }) => role === 'leader'),
  );
  assert.ok((await full.readUsage()) < 0.75);
  const second = await full.run({ DEFRAG_QUOTA_USAGE: '0.5', GUARD_QUOTA_USAGE: '0.8' });
  assert.deepEqual([listDefragmented(second), second.warningCodes], [[false, false, false], []]);
});
