import assert from 'node:assert/strict';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { createAgeKey } from '../support/backups/age.ts';
import { connectEtcd } from '../support/etcd/client.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { deleteAll, fill, fillRevisions } from '../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, QUOTA } from '../support/etcd/full-cluster.ts';
import { assertCommandEnded, runJson, runCommand } from '../support/process/run-command.ts';
import { getReport } from '../support/run/report.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

// A suspected loss of data together with the other features. test/core has the plain case.

const SECRETS = '/registry/secrets/default/';

async function startSite(options: Parameters<typeof startCluster>[0] = {}, valueBytes = 100) {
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
  const run = async (command: string, more: Record<string, string> = {}) =>
    getReport(assertCommandEnded(await runCommand([command], { ...env, ...more }), 0));
  return { cluster, path, env, run, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

/** Writes 1,000 keys with one lease. @returns a function that lets them expire */
async function putLeased(cluster: Cluster, prefix: string): Promise<() => Promise<string>> {
  const id = String((await cluster.etcdctl('lease', 'grant', '3600')).split(' ')[1]);
  const lease = BigInt(`0x${id}`).toString();
  const client = await connectEtcd(cluster, await cluster.leader());
  const put = (key: string) => client.kv.put({ key: Buffer.from(key), value: Buffer.from('x'), lease });
  await Promise.all(Array.from({ length: 1000 }, (_, index) => put(`${prefix}${index}`))).finally(() =>
    client.close(),
  );
  return () => cluster.etcdctl('lease', 'revoke', id);
}

describe('a suspected loss of data', { concurrency: 2 }, () => {
  for (const checkStructure of ['true', 'false'])
    test(`keys with a lease neither raise nor hide it, with BACKUP_CHECK_STRUCTURE=${checkStructure}`, async () => {
      await using site = await startSite();
      const { cluster } = site;
      const run = () => site.run('run', { BACKUP_CHECK_STRUCTURE: checkStructure });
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

  test('an encrypted hourly backup finds it and notifies once, and the next run keeps the history', async () => {
    await using site = await startSite();
    await using webhook = await startWebhook();
    const more = { ...webhook.env, BACKUP_AGE_RECIPIENTS: (await createAgeKey(site.path, 'key')).recipient };
    const good = await site.run('backup', more);
    await deleteAll(site.cluster, SECRETS);
    for (const messages of [1, 0]) {
      const { suspectedLosses } = await site.run('backup', more);
      assert.partialDeepStrictEqual(suspectedLosses, [{ backup: good.backup?.name }]);
      assert.equal(webhook.take().length, messages);
    }
    assert.equal((await site.run('run', more)).steps.compact.status, 'skipped');
    assert.equal(webhook.take().length, 1);
    await site.run('backup', more);
    assert.equal((await site.run('run', more)).steps.compact.status, 'done');
  });

  test('a dry run predicts it and holds nothing, and BACKUP_LOSS_THRESHOLD=0 ignores it', async () => {
    await using site = await startSite();
    const good = await site.run('run');
    await deleteAll(site.cluster, SECRETS);
    const dry = await site.run('run', { DRY_RUN: 'true' });
    assert.partialDeepStrictEqual(dry.suspectedLosses, [{ backup: good.backup?.name }]);
    assert.ok(!dry.steps.prune.reason.includes(String(good.backup?.name)), dry.steps.prune.reason);
    assert.equal((await readdir(join(site.env.BACKUP_STORE, 'prod'))).length, 2);
    const off = await site.run('run', { BACKUP_LOSS_THRESHOLD: '0' });
    assert.deepEqual([off.suspectedLosses, off.backups, off.steps.compact.status], [[], 1, 'done']);
  });

  test('a run compacts in spite of it if the quota is at risk', async () => {
    await using site = await startSite({ quotaBytes: QUOTA }, 12_000);
    await site.run('backup');
    await deleteAll(site.cluster, SECRETS);
    const { suspectedLosses, steps } = await site.run('run', { DEFRAG_QUOTA_USAGE: '0.4' });
    assert.deepEqual([suspectedLosses?.length, steps.compact.status], [1, 'done']);
  });

  test('the guard finds it and frees space, and its own deletions are no loss', async () => {
    await using site = await startSite({ quotaBytes: QUOTA });
    const { cluster } = site;
    const guard = { ...QUOTA_RULE_ONLY, GUARD_EXPENDABLE: 'reports.example.com' };
    const stores = { BACKUP_COPY_STORE: join(site.path, 'second'), BACKUP_KEEP_LAST: '3' };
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
    await site.run('backup', stores);
    assert.equal((await site.run('guard', guard)).deleted?.length, 1);
    const good = await site.run('run', strict);
    assert.deepEqual(good.suspectedLosses, []);

    await deleteAll(cluster, '/registry/');
    await fillUp('/registry/configmaps/default/', 5);
    const rescue = await site.run('guard', guard);
    assert.partialDeepStrictEqual(rescue.suspectedLosses, [{ backup: good.backup?.name }]);
    assert.equal(rescue.steps.disarm.status, 'done');
  });

  test("a node without an earlier backup finds it in the second store, and holds another node's backup", async () => {
    await using site = await startSite();
    const on = (node: string) => ({
      BACKUP_STORE: join(site.path, node),
      BACKUP_COPY_STORE: join(site.path, 'second'),
    });
    const name = String((await site.run('run', on('a'))).backup?.name);
    await deleteAll(site.cluster, SECRETS);
    const found = await site.run('run', on('b'));
    assert.partialDeepStrictEqual(found.suspectedLosses, [{ backup: name, isCopy: true }]);
    assert.equal(found.steps.compact.status, 'skipped');
    const { stderr } = await runCommand(['verify', 'latest'], { ...site.env, ...on('b') });
    assert.ok(stderr.includes(name), stderr);
    const diff = await runJson(['diff', name, 'latest', '--store', 'copy'], { ...site.env, ...on('b') });
    assert.equal(diff.deleted.length, 600);
    assert.partialDeepStrictEqual((await site.run('run', on('a'))).suspectedLosses, [
      { backup: name, isCopy: false },
    ]);
  });

  test('three wiped members with the old ID raise it, even after they have passed the old revision', async () => {
    await using site = await startSite({ size: 3 });
    const { cluster } = site;
    const good = await site.run('run');
    for (const member of cluster.members) await member.kill();
    for (const member of cluster.members) await rm(member.dataDir, { recursive: true });
    await Promise.all(cluster.members.map((member) => member.start()));
    await fillRevisions(cluster, 1000);
    const wiped = await site.run('run');
    assert.equal(wiped.clusterId, good.clusterId);
    assert.partialDeepStrictEqual(wiped.suspectedLosses, [{ backup: good.backup?.name }]);
    assert.equal(
      (await runJson(['diff', String(good.backup?.name), 'latest'], site.env)).deleted.length,
      600,
    );
  });
});
