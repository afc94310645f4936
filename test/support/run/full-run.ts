import assert from 'node:assert/strict';
import { stat } from 'node:fs/promises';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterOptions } from '../etcd/cluster-layout.ts';
import { assertUntouched, captureState } from '../etcd/cluster-state.ts';
import { type Cluster, startCluster } from '../etcd/cluster.ts';
import { fill } from '../etcd/fill.ts';
import { readKeys } from '../etcd/read-keys.ts';
import { assertRunEnded, assertSteps } from './assertions.ts';
import { runJob } from '../process/run-job.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { waitUntil } from '../util/wait.ts';
import { waitForStableSize } from '../etcd/stable-size.ts';
import { listFiles, readSingleBackup, restoreBackup } from '../backups/stored-backup.ts';
import type { EtcdVersion } from '../tools/tools.ts';
import { LOCK_KEY } from './lock.ts';

export interface Shape {
  version: EtcdVersion;
  size: 1 | 3;
  security: 'plain text' | 'TLS' | 'a password';
  /** If true, all members but the first join as learners, as with kubeadm. */
  hadLearners?: boolean;
}

const REGISTRY = '/registry/';
const KEYS = 100;
const VALUE_BYTES = 4096;
const OVERWRITES = 9;
const RETENTION = 3;
/** The share of the database file that may remain: a tenth for the live values, plus the overwrites in the window. */
const MAX_LEFT = 0.6;

const ENV = {
  CLUSTER_NAME: 'prod',
  LOCK_TTL: '5s',
  COMPACTION_RETENTION: String(RETENTION),
  DEFRAG_WAIT: '0s',
  DEFRAG_MIN_DB_SIZE: '1Mi',
  DEFRAG_MOVE_LEADER: 'true',
};

/** Defines the tests of a complete run, which are the same for a cluster of any shape. */
export function testFullRun({ version, size, security, hadLearners }: Shape): void {
  const auth = security === 'a password' ? { user: 'root', password: 'pass word' } : undefined;
  const options: ClusterOptions = { version, size, tls: security === 'TLS', ...(auth && { auth }) };

  // The tests share one cluster, so they run in sequence even if several shapes are tested concurrently.
  describe(`etcd ${version}, ${size === 1 ? 'one member' : 'three members'}, ${security}`, {
    concurrency: 1,
  }, () => {
    let cluster: Cluster;

    before(async () => {
      cluster = await startCluster(hadLearners ? { ...options, size: 1 } : options);
      while (cluster.members.length < size) await addPromotedLearner(cluster, version);
      await fill(cluster, { keys: KEYS, valueBytes: VALUE_BYTES, overwrites: OVERWRITES });
      await waitForStableSize(cluster);
    });

    after(() => cluster[Symbol.asyncDispose]());

    if (auth) {
      test('a wrong password is reported, and nothing is changed', async () => {
        await using store = await scratchFolder('store');
        const traces = await captureState(cluster);
        const env = { BACKUP_STORE: `file://${store.path}`, ETCDCTL_PASSWORD: 'not this' };
        const report = assertRunEnded(
          await runJob({ ...cluster.env, ...ENV, ...env }),
          2,
          'failed',
          'etcd-access-denied',
        );
        assert.ok(!JSON.stringify(report).includes('not this'), 'the password is in the report');
        assert.deepEqual(await listFiles(store.path), []);
        await assertUntouched(cluster, traces);
      });
    }

    test('a run does nothing while another run holds the lock', async () => {
      await using store = await scratchFolder('store');
      await using other = await holdLock(cluster);
      const traces = await captureState(cluster);
      const result = await runJob({ ...cluster.env, ...ENV, BACKUP_STORE: `file://${store.path}` });
      const report = assertRunEnded(result, 6, 'busy', 'lock-held');
      assertSteps(report, { lock: 'refused', backup: 'skipped', compact: 'skipped' });
      assert.deepEqual(await listFiles(store.path), []);
      await other.end();
      await assertUntouched(cluster, traces, { locked: true });
    });

    test('the run backs up, compacts and defragments, and the backup holds everything', async () => {
      await using store = await scratchFolder('store');
      const content = await readKeys(cluster, REGISTRY);
      const leader = await cluster.leader();
      const { revision } = await leader.status();
      const env = { ...cluster.env, ...ENV, BACKUP_STORE: `file://${store.path}` };
      const result = await runJob(env);
      const report = assertRunEnded(result, 0, 'ok');
      assertSteps(report, { lock: 'done', backup: 'done', compact: 'done', defragment: 'done' });
      assertSteps(report, { disarm: ['skipped', 'step-not-needed'] });
      assert.deepEqual(report.problems, []);

      // Uses one member: with several, etcdctl may send one of them a token that another has only just created.
      const first = cluster.member(0);
      const target = revision - RETENTION;
      assert.equal(report.compaction?.target, target);
      assert.equal(report.compaction.to, target);
      assert.equal(report.compaction.windowFrom, 'COMPACTION_RETENTION');
      await first.etcdctl('get', 'x', `--rev=${target}`);
      const lost = first.etcdctl('get', 'x', `--rev=${target - 1}`);
      await assert.rejects(lost, /required revision has been compacted/);

      const visited = result.lines
        .filter(({ msg }) => msg === 'member defragmented')
        .map(({ member }) => String(member));
      assert.deepEqual(visited.toSorted(), cluster.members.map(({ name }) => name).toSorted());
      assert.equal(visited.at(-1), leader.name, 'the leader comes last');
      const moved = result.lines.find(({ msg }) => msg === 'leadership moved');
      assert.equal(moved?.from, size === 1 ? undefined : leader.name);
      const leaderNow = await cluster.leader();
      if (size > 1) assert.equal(leaderNow.name, moved?.to);
      assert.equal(leaderNow === leader, size === 1);

      for (const reported of report.members) {
        assert.equal(reported.defragmented, true, reported.reason);
        assert.match(reported.version ?? '', new RegExp(`^${version}\\b`));
        assert.equal(reported.role, reported.name === leader.name ? 'leader' : 'follower');
        const { before: was, after: is } = reported;
        assert.ok(was && is, `the sizes of ${reported.name} are known`);
        assert.ok(was.dbSize > KEYS * VALUE_BYTES * OVERWRITES, `${was.dbSize} bytes before`);
        assert.ok(is.dbSize < was.dbSize * MAX_LEFT, `${is.dbSize} of ${was.dbSize} bytes are left`);
        assert.ok(is.dbSizeInUse <= is.dbSize && is.dbSizeInUse > KEYS * VALUE_BYTES);
        assert.equal(typeof reported.unavailableSeconds, 'number');
      }
      for (const { dbSize } of await cluster.status()) {
        assert.ok(dbSize < KEYS * VALUE_BYTES * OVERWRITES * MAX_LEFT, `${dbSize} bytes`);
      }
      assert.ok(report.reclaimedBytes > size * KEYS * VALUE_BYTES);

      const backup = await readSingleBackup(store.path);
      assert.equal((await stat(backup.file)).mode & 0o777, 0o600);
      assert.equal(backup.manifest.cluster.name, 'prod');
      if (size > 1) assert.notEqual(backup.manifest.member.id, leader.id, 'a follower serves the snapshot');
      await using restored = await restoreBackup(backup, { version, ...(auth && { auth }) });
      assert.deepEqual(await readKeys(restored, REGISTRY), content);
      assert.deepEqual(await readKeys(cluster, REGISTRY), content);
      assert.equal(await first.etcdctl('get', LOCK_KEY), '', 'the lock is released');

      // A dry run counts keys by reading the leases, and knows nothing of losses if that fails.
      await first.etcdctl('lease', 'grant', '60');
      const dry = await runJob({ ...env, DRY_RUN: 'true' });
      assert.deepEqual(assertRunEnded(dry, 0, 'dry-run').suspectedLosses, []);
    });
  });
}

/** etcd refuses a new member for some seconds after the last one, and a promotion until the learner has caught up. */
async function addPromotedLearner(cluster: Cluster, version: EtcdVersion): Promise<void> {
  const add = () => cluster.addMember({ learner: true, version }).then(Boolean, () => sleep(500, false));
  await waitUntil('a learner is added', add);
  const id = cluster.members.at(-1)?.id ?? '';
  await waitUntil('it is promoted', () =>
    cluster
      .member(0)
      .etcdctl('member', 'promote', id)
      .then(Boolean, () => false),
  );
  await cluster.waitHealthy();
}

const LEASE_SECONDS = 20;
const RENEWAL_MS = 1_500;

/** Holds the lock as a live run does, by renewing its lease. */
async function holdLock(cluster: Cluster): Promise<AsyncDisposable & { end(): Promise<void> }> {
  const first = cluster.member(0);
  const granted = await first.etcdctl('lease', 'grant', String(LEASE_SECONDS));
  const lease = /lease ([0-9a-f]+) granted/.exec(granted)?.[1] ?? assert.fail(granted);
  await first.etcdctl('put', LOCK_KEY, 'the other run', `--lease=${lease}`);
  const ended = new AbortController();
  const renewing = (async () => {
    while (!ended.signal.aborted) {
      await sleep(RENEWAL_MS);
      if (!ended.signal.aborted) await first.etcdctl('lease', 'keep-alive', '--once', lease);
    }
  })();
  renewing.catch(() => undefined); // thrown by `end`
  async function end(): Promise<void> {
    if (ended.signal.aborted) return;
    ended.abort();
    await renewing;
    await first.etcdctl('lease', 'revoke', lease);
  }
  return { end, [Symbol.asyncDispose]: end };
}
