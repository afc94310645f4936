import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { request } from '../support/util/http-request.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { listFiles, readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { waitUntil } from '../support/util/wait.ts';

const settings = {
  COMPACTION_RETENTION: '1',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
  ETCDCTL_DIAL_TIMEOUT: '5s',
  ETCDCTL_COMMAND_TIMEOUT: '6s',
  LOCK_TTL: '2s',
};
const auth = { user: 'root', password: 'a secret' };

/** Stops two of three members, and waits until the metrics of the third, which need no password, show the loss. */
async function loseQuorum(cluster: Cluster): Promise<void> {
  await Promise.all([cluster.member(1).kill(), cluster.member(2).kill()]);
  const url = `${cluster.member(0).clientUrl}/metrics`;
  await waitUntil('the last member has no leader', async () => {
    await sleep(200);
    return /^etcd_server_has_leader 0$/m.test((await request(url, { tls: cluster.access.tls })).text);
  });
}

/** Asserts that the run takes and verifies an emergency backup that names the problem, and does nothing else. */
async function assertEmergencyBackup(cluster: Cluster, env: Record<string, string> = {}) {
  const result = await runInNewStore({ ...cluster.env, ...settings, ...env });
  const report = assertRunEnded(result, 5, 'partial', 'cluster-no-leader');
  assertSteps(report, { backup: 'done', prune: 'refused', compact: 'refused', defragment: 'refused' });
  assertSteps(report, { lock: ['skipped', 'lock-unavailable'] });
  assertMentions(report.problems.join(), ...cluster.members.map(({ id }) => id));
  assert.ok(report.warningCodes.includes('lock-unavailable'));
  const backup = await readSingleBackup(result.store);
  assert.deepEqual(backup.manifest.problems, report.problems);
  assert.equal(backup.manifest.member.id, cluster.member(0).id);
  return backup;
}

describe('without a quorum', { concurrency: 2 }, () => {
  test('two of three members down: an emergency backup without a lock, which restores everything, exit 5', async () => {
    await using cluster = await startCluster({ size: 3 });
    await fill(cluster, { keys: 50, valueBytes: 1000, overwrites: 10 });
    const before = await readKeys(cluster);
    await cluster.waitHealthy(); // the survivor has applied every write
    await loseQuorum(cluster);
    await using restored = await restoreBackup(await assertEmergencyBackup(cluster));
    assert.deepEqual(await readKeys(restored), before);
  });

  test('two of three members down and a password: exit 3, but a client certificate of the user works', async () => {
    await using cluster = await startCluster({ size: 3, tls: true, auth });
    await cluster.waitHealthy();
    await loseQuorum(cluster);
    const result = await runInNewStore({ ...cluster.env, ...settings });
    assertMentions(assertRunEnded(result, 3, 'failed', 'cluster-no-leader').error, 'ETCDCTL_USER');
    assert.ok(!result.stdout.includes(auth.password));
    assert.deepEqual(await listFiles(result.store), []);

    const root = (await cluster.pki?.authority.client({ name: 'root' })) ?? assert.fail('no certificates');
    const access = { ETCDCTL_CERT: root.cert, ETCDCTL_KEY: root.key, ETCDCTL_USER: '', ETCDCTL_PASSWORD: '' };
    await using restored = await restoreBackup(await assertEmergencyBackup(cluster, access), { auth });
    assert.match(await restored.etcdctl('auth', 'status'), /Authentication Status: true/);
  });
});
