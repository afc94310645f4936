import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadConfig } from '../../src/config/config.ts';
import { discover } from '../../src/etcd/cluster/discover.ts';
import { inspect } from '../../src/etcd/cluster/inspect.ts';
import { repeat, writeConstantly } from '../support/etcd/busy.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { COMPACT_REV_KEY } from '../support/etcd/compaction.ts';
import { fill, fillRevisions } from '../support/etcd/fill.ts';
import { ALLOW_ANY_MEMBER_CHANGE } from '../support/etcd/flags.ts';
import { loseWrites } from '../support/etcd/lost-data.ts';
import { startApiServer } from '../support/kubernetes/apiserver.ts';
import { assertAvoided, maintain } from '../support/run/diverged.ts';
import { waitUntil } from '../support/util/wait.ts';

// A false `members-differ` stops all maintenance, so healthy clusters are compared many times while they change.

const ROUNDS = 200;

async function compactNow(cluster: Cluster): Promise<void> {
  const leader = await cluster.leader();
  await leader.etcdctl('compact', String((await leader.status()).revision));
}

/** Inspects the cluster as every command does. @returns how often each result came */
async function compareOften(cluster: Cluster, isDone: (round: number) => boolean) {
  const config = loadConfig({ ...maintain(cluster), ETCDCTL_DIAL_TIMEOUT: '1s' });
  const results: Record<string, number> = {};
  for (let round = 0; !isDone(round); round += 1) {
    using client = await discover(config.etcd, new AbortController().signal);
    const { hashes } = await inspect(client, { consistencyCheck: true, dataDir: undefined });
    const result = hashes.kind === 'mismatch' ? `mismatch by ${hashes.method}` : hashes.kind;
    results[result] = (results[result] ?? 0) + 1;
  }
  return results;
}

const pickFollower = async (cluster: Cluster) => (await cluster.followers())[0] ?? assert.fail();

const DISTURBANCES: Record<string, (cluster: Cluster) => Promise<unknown>> = {
  compactions: compactNow,
  async 'a member that lags'(cluster) {
    const member = await pickFollower(cluster);
    await member.pause();
    member.resume();
    await sleep(300);
  },
  async 'a member that is killed, and returns with a snapshot'(cluster) {
    const member = await pickFollower(cluster);
    await member.kill();
    // The leader keeps 5,000 entries for a follower.
    await fillRevisions(cluster, 6000).catch(() => undefined);
    await member.start();
    await compactNow(cluster);
  },
  async 'a member that restarts'(cluster) {
    await cluster.restart(await pickFollower(cluster));
  },
  async 'members and learners that join'(cluster) {
    const { version } = cluster.member(0);
    for (const learner of [true, false]) {
      const member = await cluster.addMember({ learner, version });
      await sleep(1000);
      const remove = () => cluster.member(0).etcdctl('member', 'remove', member.id).catch(String);
      await waitUntil('the member is removed', async () => /not found/.test(await remove()));
      await member.kill();
      cluster.members.pop();
      await rm(member.dataDir, { recursive: true }); // the next member gets this name
    }
  },
};

const OPTIONS = { size: 3, extraArgs: [ALLOW_ANY_MEMBER_CHANGE, '--snapshot-count=1000'] };

for (const version of ['3.4', '3.5', '3.6', '3.7'] as const)
  describe(`etcd ${version}`, { concurrency: 1 }, () => {
    test('a busy cluster shows a member that has lost 20 writes, before and after a compaction', async (t) => {
      await using cluster = await startCluster({ size: 3, version });
      await fillRevisions(cluster, 1); // etcd 3.4 stores its index only with a key
      const odd = await pickFollower(cluster);
      await loseWrites(odd, () => fillRevisions(cluster, 20));
      await compactNow(cluster);
      await assertAvoided(cluster, 'members-differ', odd.id);
      await using _ = writeConstantly(cluster);
      await sleep(500);
      assert.deepEqual(await compareOften(cluster, (round) => round === 20), { 'mismatch by revisions': 20 });

      // Now all members have the same compact revision again.
      await odd.etcdctl('compact', String((await odd.status()).revision));
      const results = await compareOften(cluster, (round) => round === 20);
      t.diagnostic(JSON.stringify(results));
      assert.ok(Object.keys(results).every((result) => result.startsWith('mismatch')));
    });

    for (const [name, disturb] of Object.entries(DISTURBANCES))
      test(`no member differs during 1,000 writes a second and ${name}`, async (t) => {
        await using cluster = await startCluster({ ...OPTIONS, version });
        await using _ = writeConstantly(cluster);
        await using disturbance = repeat(() => disturb(cluster));
        const results = await compareOften(
          cluster,
          (round) => round >= ROUNDS || (round >= 20 && disturbance.state.count >= 2),
        );
        t.diagnostic(JSON.stringify({ ...results, disturbances: disturbance.state.count }));
        assert.ok(disturbance.state.count > 0, disturbance.state.error);
        assert.ok(!Object.keys(results).some((result) => result.startsWith('mismatch')));
      });
  });

test('no member of a restored cluster differs, nor one that joins it', async (t) => {
  await using source = await startCluster();
  await fillRevisions(source, 200);
  await source.etcdctl('compact', '100');
  const snapshot = join(source.folder, 'snapshot.db');
  await source.etcdctl('snapshot', 'save', snapshot);
  await using cluster = await startCluster({ ...OPTIONS, snapshot });
  await using _ = writeConstantly(cluster);
  const joined = cluster.addMember();
  const results = await compareOften(cluster, (round) => round === 50);
  await joined;
  t.diagnostic(JSON.stringify(results));
  assert.ok(!Object.keys(results).some((result) => result.startsWith('mismatch')));
});

for (const mebibytes of [1, 40])
  test(`kube-apiserver's compactions do not hide a member that has lost writes, with ${mebibytes} MiB`, async () => {
    await using cluster = await startCluster({ size: 3, tls: true });
    await fill(cluster, {
      prefix: '/ballast/',
      keys: 2 * mebibytes,
      valueBytes: 2 ** 19,
      compressible: true,
    });
    const odd = await pickFollower(cluster);
    const servers = cluster.members.filter((member) => member !== odd).map(({ clientUrl }) => clientUrl);
    await using api = await startApiServer({
      etcd: { ...cluster, endpoints: servers.join() },
      extraArgs: ['--etcd-compaction-interval=3s'],
    });
    await loseWrites(odd, async () => {
      for (let index = 0; index < 5; index += 1) await api.kubectl('create', 'configmap', `lost-${index}`);
    });
    const isRefused = async () => /future revision/.test(await odd.log(10_000));
    await waitUntil(
      `the member refuses a compaction, although ${COMPACT_REV_KEY} advances`,
      async () => {
        await api.kubectl('annotate', '--overwrite', 'configmap', '--all', `at=${Date.now()}`);
        return isRefused();
      },
      120_000,
    );
    await assertAvoided(cluster, 'members-differ', odd.id);
  });
