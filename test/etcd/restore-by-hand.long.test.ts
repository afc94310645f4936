import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { listRestorableBackups } from '../../src/restore/backups.ts';
import type { Report } from '../../src/run/report.ts';
import { LOCK_KEY } from '../../src/util/etcd-keys.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { deleteAll, fill } from '../support/etcd/fill.ts';
import { restoreInto } from '../support/etcd/restore-data.ts';
import { assertCommandEnded, runCommand } from '../support/process/run-command.ts';
import { getReport } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitForNextSecond } from '../support/util/wait.ts';
import { createContext } from './restore/command-context.ts';

// A restore with etcdutl changes the cluster ID, and records no lineage.

const SECRETS = '/registry/secrets/default/';

async function startTestbed(CLUSTER_NAME = 'prod', hasCopy = false) {
  const stack = new AsyncDisposableStack();
  const production = stack.use(await startCluster());
  const { path } = stack.use(await scratchFolder('stores'));
  await fill(production, { prefix: SECRETS, keys: 600, valueBytes: 100 });
  const stores = {
    CLUSTER_NAME,
    BACKUP_STORE: join(path, 'first'),
    ...(hasCopy && { BACKUP_COPY_STORE: join(path, 'second') }),
  };
  const call = async (args: string[], env = {}) =>
    assertCommandEnded(await runCommand(args, { ...stores, ...env }), 0);
  let restores = 0;

  return {
    production,
    call,
    run: async (cluster = production) => {
      await waitForNextSecond();
      const report = getReport(await call(['run'], cluster.env));
      const lost = report.suspectedLosses?.map(({ backup }) => backup);
      return { ...report, name: String(report.backup?.name), lost };
    },
    /** @returns the warnings of `fetch` */
    async restoreByHand({ backup, cluster: from }: Report, cluster = production) {
      const token = `restore-${(restores += 1)}`;
      const file = join(path, `${token}.db`);
      const { stderr } = await call(['fetch', String(backup?.name), file], { CLUSTER_NAME: from });
      await replaceData(cluster, () => {
        const { name, dataDir, peerUrl, version } = cluster.member(0);
        return restoreInto(file, version, {
          name,
          dataDir,
          peerUrl,
          token,
          initialCluster: `${name}=${peerUrl}`,
        });
      });
      return stderr;
    },
    /** Runs the commands of each alarm exactly as the report has them. @returns the output of each `diff` */
    async follow({ suspectedLosses = [] }: Report): Promise<string[]> {
      const diffs = [];
      for (const { command } of suspectedLosses.flatMap(({ nextSteps }) => nextSteps)) {
        const args = command?.split(' ').slice(1);
        const result = args && (await call(args));
        if (result && args[0] === 'diff') diffs.push(result.stdout);
      }
      return diffs;
    },
    findProposed: async ({ clusterId }: Report) =>
      (await listRestorableBackups(createContext(stores), clusterId)).find(({ isProposed }) => isProposed)
        ?.name,
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

async function replaceData(cluster: Cluster, build?: () => Promise<void>): Promise<void> {
  const member = cluster.member(0);
  await member.kill();
  await rm(member.dataDir, { recursive: true });
  await build?.();
  await member.start();
  member.id = (await member.status()).memberId;
  // A backup contains the lock of its run, which would take a minute to expire.
  await member.etcdctl('del', LOCK_KEY);
}

describe('after a restore by hand', { concurrency: 2 }, () => {
  for (const name of ['prod', ''])
    test(`an etcd that starts empty names the last backup of the restored cluster, with CLUSTER_NAME=${name}`, async () => {
      await using testbed = await startTestbed(name);
      const { production, run } = testbed;
      const old = await run();
      await testbed.restoreByHand(old);
      await run();
      await fill(production, { prefix: `${SECRETS}new-`, keys: 77, valueBytes: 100 });
      const good = await run();
      assert.deepEqual(good.lost, []);

      await replaceData(production);
      const wiped = await run();
      assert.equal(wiped.clusterId, old.clusterId);
      assert.partialDeepStrictEqual(wiped.suspectedLosses, [
        { backup: good.name, otherId: good.clusterId },
        { backup: old.name, newer: good.name },
      ]);
      if (name) assert.equal(await testbed.findProposed(wiped), good.name);
      const [diff] = await testbed.follow(await run());
      assert.match(String(diff), /677/);
      assert.deepEqual((await run()).lost, []);
    });

  test('a second one recovers from the wipe, and then latest and delete work again', async () => {
    await using testbed = await startTestbed();
    const { production, run, call } = testbed;
    const old = await run();
    await testbed.restoreByHand(old);
    const good = await run();
    await replaceData(production);
    const wiped = await run();
    const { stdout } = await call(['fleet', '-o', 'json']);
    const [, advised = ''] = /CLUSTER_NAME=prod etcd-upkeep (\w+)/.exec(stdout) ?? assert.fail(stdout);
    assert.match((await call([advised])).stderr, /data-loss-suspected/);

    assert.doesNotMatch(await testbed.restoreByHand(good), /data-loss-suspected/);
    const restored = await run();
    assert.ok(!restored.warningCodes.includes('cluster-ambiguous'), 'held backups must not be moved');
    assert.doesNotMatch((await call(['fleet', '-o', 'json'])).stdout, /cluster-ambiguous/);
    assert.match((await call(['list', '-o', 'wide'])).stdout, new RegExp(`^${good.name} .* hold\\b`, 'm'));
    await testbed.follow(restored);
    const { name, lost } = await run();
    assert.deepEqual([lost, (await call(['verify', 'latest'])).stdout.includes(name)], [[], true]);
    await call(['delete', '--yes', old.name, good.name, wiped.name]);
    assert.deepEqual((await run()).warnings, []);
  });

  test("production gets no alarm of staging, which has its name and stores, and restore proposes each cluster's own backup", async () => {
    await using testbed = await startTestbed('prod', true);
    await using staging = await startCluster();
    const { run } = testbed;
    await testbed.restoreByHand(await run(), staging);
    const good = await run(staging);
    assert.deepEqual([good.lost, (await run()).lost], [[], []]);

    await deleteAll(staging, SECRETS);
    const found = await run(staging);
    const own = await run();
    assert.deepEqual([found.lost, own.lost, own.steps.compact.code], [[good.name], [], 'step-not-needed']);
    const later = await run(staging);
    assert.deepEqual(
      [await testbed.findProposed(own), await testbed.findProposed(later)],
      [own.name, good.name],
    );

    const last = await run();
    const { stderr } = await testbed.call(['list']);
    assert.ok(stderr.trim().split('data-loss-suspected')[1]?.includes(String(later.clusterId)), stderr);
    const [, advised = ''] = /^ +etcd-upkeep (diff .*)$/m.exec(stderr) ?? [];
    assert.match((await testbed.call(advised.split(' '))).stdout, /600/);
    assert.match(String((await testbed.follow(later))[0]), /600/);
    assert.deepEqual([last.lost, (await run(staging)).lost], [[], []]);

    // The comparison now reads no backup of staging, but `latest` still finds them.
    await run();
    await deleteAll(testbed.production, SECRETS);
    assert.match(String((await testbed.follow(await run()))[0]), /600/);
  });
});
