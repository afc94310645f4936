import assert from 'node:assert/strict';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { createAgeKey } from '../support/backups/age.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { deleteAll, fill, fillRevisions } from '../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, QUOTA } from '../support/etcd/full-cluster.ts';
import { assertCommandEnded, runJson, runCommand } from '../support/process/run-command.ts';
import { getReport } from '../support/run/report.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import { grantLease } from '../support/run/lock.ts';
import { waitForNextSecond } from '../support/util/wait.ts';

// A suspected loss of data together with the other features. test/core has the plain case.

const SECRETS = '/registry/secrets/default/';

async function startTestbed(options: Parameters<typeof startCluster>[0] = {}, valueBytes = 100) {
  const stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster(options));
  const { path } = stack.use(await scratchFolder('stores'));
  await fill(cluster, { prefix: SECRETS, keys: 600, valueBytes });
  const env = {
    ...cluster.env,
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: join(path, 'first'),
    BACKUP_KEEP_LAST: '1',
    COMPACTION_RETENTION: '0',
    DEFRAG_WAIT: '0s',
  };
  const run = async (command: string, more: Record<string, string> = {}) => {
    await waitForNextSecond();
    return getReport(assertCommandEnded(await runCommand([command], { ...env, ...more }), 0));
  };
  return { cluster, path, env, run, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

/** Writes 768 keys with one lease. @returns a function that lets them expire */
async function putLeased(cluster: Cluster, prefix: string): Promise<() => Promise<string>> {
  const id = await grantLease(cluster, 3600);
  const lease = BigInt(`0x${id}`).toString();
  for (let batch = 0; batch < 6; batch += 1) {
    const success = Array.from({ length: 128 }, (_, index) => ({
      request_put: { key: btoa(`${prefix}${batch}-${index}`), value: btoa('x'), lease },
    }));
    await callGateway(cluster.member(0).clientUrl, {}, 'kv/txn', { body: { success } });
  }
  return () => cluster.etcdctl('lease', 'revoke', id);
}

describe('a suspected loss of data', () => {
  for (const checkStructure of ['true', 'false'])
    test(`keys with a lease neither raise nor hide it, with BACKUP_CHECK_STRUCTURE=${checkStructure}`, async () => {
      await using testbed = await startTestbed();
      const { cluster } = testbed;
      const run = () => testbed.run('run', { BACKUP_CHECK_STRUCTURE: checkStructure });
      const expire = [
        await putLeased(cluster, '/registry/events/default/'),
        await putLeased(cluster, '/sessions/'),
      ];
      await run();
      for (const one of expire) await one();
      const good = await run();
      assert.deepEqual(good.suspectedLosses, []);
      await deleteAll(cluster, SECRETS);
      await putLeased(cluster, '/sessions/');
      assert.partialDeepStrictEqual((await run()).suspectedLosses, [{ backup: good.backup?.name }]);
    });

  test('Pods and Jobs neither raise nor hide it, also in a dry run and on another node', async () => {
    await using testbed = await startTestbed();
    const { cluster } = testbed;
    const on = (node: string) => ({ NODE_NAME: node, BACKUP_STORE: join(testbed.path, node) });
    const create = (resource: string, keys: number) =>
      fill(cluster, { prefix: `/registry/${resource}/ci/`, keys, valueBytes: 10 });
    for (const resource of ['pods', 'jobs']) await create(resource, 600);
    await create('clusterroles', 100);
    await testbed.run('backup', on('a'));
    for (const resource of ['pods', 'jobs']) await deleteAll(cluster, `/registry/${resource}/`);
    assert.deepEqual((await testbed.run('run', { ...on('b'), DRY_RUN: 'true' })).suspectedLosses, []);
    const good = await testbed.run('backup', on('b'));
    assert.deepEqual(good.suspectedLosses, []);

    await deleteAll(cluster, SECRETS);
    await create('pods', 450);
    for (const DRY_RUN of ['true', 'false']) {
      const [loss] = (await testbed.run('run', { ...on('a'), DRY_RUN })).suspectedLosses ?? [];
      assert.equal(loss?.backup, good.backup?.name);
      assert.deepEqual(loss?.reason?.match(/700|secrets|pods|clusterroles/g), ['700', 'secrets']);
    }
  });

  test('an encrypted hourly backup finds it and notifies once, and the next run keeps the history', async () => {
    await using testbed = await startTestbed();
    await using webhook = await startWebhook();
    const more = {
      ...webhook.env,
      BACKUP_AGE_RECIPIENTS: (await createAgeKey(testbed.path, 'key')).recipient,
    };
    const good = await testbed.run('backup', more);
    await deleteAll(testbed.cluster, SECRETS);
    for (const messages of [1, 0]) {
      const { suspectedLosses } = await testbed.run('backup', more);
      assert.partialDeepStrictEqual(suspectedLosses, [{ backup: good.backup?.name }]);
      assert.equal(webhook.take().length, messages);
    }
    assert.equal((await testbed.run('run', more)).steps.compact.status, 'skipped');
    assert.equal(webhook.take().length, 1);
    await testbed.run('backup', more);
    assert.equal((await testbed.run('run', more)).steps.compact.status, 'done');
  });

  test('a dry run predicts it and holds nothing, and BACKUP_LOSS_THRESHOLD=0 ignores it', async () => {
    await using testbed = await startTestbed();
    const good = await testbed.run('run');
    await deleteAll(testbed.cluster, SECRETS);
    const dry = await testbed.run('run', { DRY_RUN: 'true' });
    assert.partialDeepStrictEqual(dry.suspectedLosses, [{ backup: good.backup?.name }]);
    assert.ok(!dry.steps.prune.reason.includes(String(good.backup?.name)), dry.steps.prune.reason);
    assert.equal((await readdir(join(testbed.env.BACKUP_STORE, 'prod'))).length, 2);
    const off = await testbed.run('run', { BACKUP_LOSS_THRESHOLD: '0' });
    assert.deepEqual([off.suspectedLosses, off.backups, off.steps.compact.status], [[], 1, 'done']);
  });

  test('a run compacts in spite of it if the quota is at risk', async () => {
    await using testbed = await startTestbed({ quotaBytes: QUOTA }, 12_000);
    await testbed.run('backup');
    await deleteAll(testbed.cluster, SECRETS);
    const { suspectedLosses, steps } = await testbed.run('run', { DEFRAG_QUOTA_USAGE: '0.4' });
    assert.deepEqual([suspectedLosses?.length, steps.compact.status], [1, 'done']);
  });

  test('the guard finds it and frees space, and its own deletions are no loss', async () => {
    await using testbed = await startTestbed({ quotaBytes: QUOTA });
    const { cluster } = testbed;
    const guard = { ...QUOTA_RULE_ONLY, GUARD_EXPENDABLE: 'reports.example.com' };
    const stores = { BACKUP_COPY_STORE: join(testbed.path, 'second'), BACKUP_KEEP_LAST: '3' };
    const fillUp = async (prefix: string, overwrites: number) => {
      const filling = async () => {
        for (let round = 0; ; round += 1)
          await fill(cluster, {
            prefix: `${prefix}${overwrites > 0 ? 0 : round}-`,
            keys: 100,
            valueBytes: 4000,
            overwrites,
          });
      };
      await assert.rejects(filling(), /database space exceeded/);
    };
    const strict = { ...stores, BACKUP_LOSS_THRESHOLD: '0.02' };
    await fillUp('/registry/example.com/reports/default/', 0);
    await testbed.run('backup', stores);
    assert.equal((await testbed.run('guard', guard)).deleted?.length, 1);
    const good = await testbed.run('run', strict);
    assert.deepEqual(good.suspectedLosses, []);

    await deleteAll(cluster, '/registry/');
    await fillUp('/registry/configmaps/default/', 5);
    const rescue = await testbed.run('guard', guard);
    assert.partialDeepStrictEqual(rescue.suspectedLosses, [{ backup: good.backup?.name }]);
    assert.equal(rescue.steps.disarm.status, 'done');
  });

  test("a node without an earlier backup finds it in the second store, and holds another node's backup", async () => {
    await using testbed = await startTestbed();
    const on = (node: string) => ({
      BACKUP_STORE: join(testbed.path, node),
      BACKUP_COPY_STORE: join(testbed.path, 'second'),
    });
    const name = String((await testbed.run('run', on('a'))).backup?.name);
    await deleteAll(testbed.cluster, SECRETS);
    const found = await testbed.run('run', on('b'));
    assert.partialDeepStrictEqual(found.suspectedLosses, [{ backup: name, isCopy: true }]);
    assert.equal(found.steps.compact.status, 'skipped');
    const { stderr } = await runCommand(['verify', 'latest'], { ...testbed.env, ...on('b') });
    assert.ok(stderr.includes(name), stderr);
    const diff = await runJson(['diff', name, 'latest', '--store', 'copy'], { ...testbed.env, ...on('b') });
    assert.equal(diff.deleted.length, 600);
    assert.partialDeepStrictEqual((await testbed.run('run', on('a'))).suspectedLosses, [
      { backup: name, isCopy: false },
    ]);
  });

  test('a wiped member with the old ID raises it, even after it has passed the old revision', async () => {
    await using testbed = await startTestbed();
    const { cluster } = testbed;
    const good = await testbed.run('run');
    await cluster.member(0).kill();
    await rm(cluster.member(0).dataDir, { recursive: true });
    await cluster.member(0).start();
    await fillRevisions(cluster, 1000);
    const wiped = await testbed.run('run');
    assert.equal(wiped.clusterId, good.clusterId);
    assert.partialDeepStrictEqual(wiped.suspectedLosses, [{ backup: good.backup?.name }]);
    assert.equal(
      (await runJson(['diff', String(good.backup?.name), 'latest'], testbed.env)).deleted.length,
      600,
    );
  });
});
