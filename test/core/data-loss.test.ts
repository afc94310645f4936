import assert from 'node:assert/strict';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { deleteAll, fill } from '../support/etcd/fill.ts';
import { assertCommandEnded, runJson, runCommand } from '../support/process/run-command.ts';
import { getReport } from '../support/run/report.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitForNextSecond } from '../support/util/wait.ts';

const SECRETS = '/registry/secrets/default/';

test('after a mass deletion and after a wipe, both stores keep the last good backup until it is released', async () => {
  await using cluster = await startCluster();
  await using folder = await scratchFolder('stores');
  await using webhook = await startWebhook();
  const textfile = join(folder.path, 'metrics.prom');
  const env = {
    ...cluster.env,
    ...webhook.env,
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: join(folder.path, 'first'),
    BACKUP_COPY_STORE: join(folder.path, 'second'),
    BACKUP_KEEP_LAST: '1',
    COMPACTION_RETENTION: '0',
    METRICS_TEXTFILE: textfile,
  };
  const run = async () => getReport(assertCommandEnded(await runCommand(['run'], env), 0));
  const listHeld = async (...store: string[]): Promise<string[]> =>
    (await runJson(['list', ...store], env)).backups.flatMap((one: { name: string; held?: string }) =>
      one.held ? one.name : [],
    );
  await fill(cluster, { prefix: SECRETS, keys: 600, valueBytes: 100 });
  const good = await run();
  const name = String(good.backup?.name);
  assert.deepEqual(good.suspectedLosses, []);
  const manifestPath = join(env.BACKUP_STORE, 'prod', `${name}.json`);
  const manifest = await readFile(manifestPath, 'utf8');

  await deleteAll(cluster, SECRETS);
  const found = await run();
  assert.partialDeepStrictEqual(found.suspectedLosses, [{ backup: name, isCopy: false }]);
  assert.partialDeepStrictEqual(found.steps.compact, { status: 'skipped', code: 'data-loss-suspected' });
  const history = await cluster.etcdctl(
    'get',
    '--prefix',
    SECRETS,
    '--keys-only',
    `--rev=${good.backup?.revision}`,
  );
  assert.equal(history.match(/secrets/g)?.length, 600);
  assert.ok(found.summary.includes(`etcd-upkeep diff ${name} latest`), found.summary);
  assert.ok(webhook.take()[0]?.text.includes(`etcd-upkeep diff ${name} latest`));
  assert.match(await readFile(textfile, 'utf8'), /^etcd_upkeep_suspected_losses\{.*\} 1$/m);
  assert.equal((await runJson(['diff', name, 'latest'], env)).deleted.length, 600);

  await fill(cluster, { prefix: SECRETS, keys: 200, valueBytes: 100 });
  const later = await run();
  assert.equal(later.steps.compact.status, 'done');
  assert.equal(later.suspectedLosses?.length, 1);

  const member = cluster.member(0);
  await member.kill();
  await rm(member.dataDir, { recursive: true });
  await Promise.all([member.start(), waitForNextSecond()]);
  const wiped = await run();
  assert.equal(wiped.clusterId, good.clusterId);
  const both = [String(later.backup?.name), name];
  assert.deepEqual([await listHeld(), await listHeld('--store', 'copy')], [both, both]);
  assert.equal((await runJson(['diff', String(both[0]), 'latest'], env)).deleted.length, 200);
  const fleet = await runJson(['fleet'], env);
  assert.deepEqual(
    fleet.clusters[0].suspectedLosses,
    both.map((backup) => ({ backup })),
  );
  assert.equal(await readFile(manifestPath, 'utf8'), manifest);

  assertCommandEnded(await runCommand(['release', ...both], env), 0);
  webhook.take();
  const last = await run();
  assert.deepEqual([last.suspectedLosses, last.backups, last.copy?.backups], [[], 1, 1]);
  assert.deepEqual(webhook.take(), []);
  assert.match(await readFile(textfile, 'utf8'), /^etcd_upkeep_suspected_losses\{.*\} 0$/m);
});
