import assert from 'node:assert/strict';
import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Report } from '../../src/run/report.ts';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { readRevision } from '../support/etcd/compaction.ts';
import { QUOTA_RULE_ONLY, startFullCluster } from '../support/etcd/full-cluster.ts';
import { runJson } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { shiftClock } from '../support/process/fake-clock.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { getReport } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { fillRevisions } from '../support/etcd/fill.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** The shortest retention. A test that needs an older backup sleeps that long. */
const SECOND = { COMPACTION_RETENTION: '1s' };

async function setUp(options: ClusterOptions = {}) {
  const stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster(options));
  const folder = stack.use(await scratchFolder('time-window')).path;
  const env = {
    ...cluster.env,
    BACKUP_STORE: `file://${folder}`,
    CLUSTER_NAME: 'prod',
    COMPACTION_RETENTION: '1h',
    // Some of these clusters lose their data, after which a run would not compact at all.
    BACKUP_LOSS_THRESHOLD: '0',
  };
  async function run(more: Record<string, string> = {}) {
    const result = await runJob({ ...env, ...more });
    assert.equal(result.code, 0, result.stdout);
    return getReport(result);
  }
  /** Removes the fields that released versions did not write. */
  async function downgradeManifests() {
    for (const name of await readdir(join(folder, 'prod'))) {
      if (!name.endsWith('.json')) continue;
      const {
        lock: _lock,
        clocks: _clocks,
        ...rest
      } = JSON.parse(await readFile(join(folder, 'prod', name), 'utf8'));
      await writeFile(join(folder, 'prod', name), JSON.stringify(rest));
    }
  }
  return { cluster, folder, env, run, downgradeManifests, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

const write = (cluster: Cluster, count: number) => fillRevisions(cluster, count, { keys: 1 });

function assertNotCompacted(report: Report): void {
  assertSteps(report, { compact: ['skipped', 'step-not-needed'] });
  assert.equal(report.compaction?.target, undefined);
}

describe('COMPACTION_RETENTION as a duration', () => {
  test('a run compacts to the revision of the newest backup that is older, and says when it has none', async () => {
    await using it = await setUp({ size: 3, tls: true });
    const { cluster, run } = it;
    await write(cluster, 3);
    const first = await run();
    assertNotCompacted(first);
    const waitMs = Date.parse(first.compaction?.nextAt ?? '') - Date.parse(first.startedAt);
    assert.equal(Math.floor(waitMs / 3_600_000), 1);
    assert.deepEqual([first.compaction?.keptSeconds, first.warnings], [0, []]);

    await write(cluster, 3);
    const second = await run();
    assertSteps(second, { compact: 'skipped' });
    const revision = second.backup?.revision ?? 0;
    await write(cluster, 3);
    await sleep(1000);
    const status = await runJson(['status'], { ...it.env, ...SECOND });
    assertMentions(status.steps.compact.reason, ' 4 ');
    assert.equal((await run({ ...SECOND, DRY_RUN: 'true' })).compaction?.target, revision);

    // This run prunes the backup that shows the revision's age.
    const third = await run({ ...SECOND, BACKUP_KEEP_LAST: '1' });
    assert.equal(third.compaction?.window, 4);
    assert.deepEqual([third.compaction?.to, third.backups], [revision, 1]);
    assert.ok((third.compaction?.keptSeconds ?? 0) >= 1);
    await cluster.etcdctl('get', 'key', `--rev=${revision}`);
    await assert.rejects(cluster.etcdctl('get', 'key', `--rev=${revision - 1}`), /compacted/);

    const starved = await run({ BACKUP_KEEP_LAST: '1' });
    assert.deepEqual(starved.warningCodes, ['config-suspicious']);
    const rules = starved.warnings[0]?.match(/BACKUP_KEEP_\w+=\d+/g)?.map((rule) => rule.split('=')) ?? [];
    assert.equal(rules.length, 5);
    assert.deepEqual((await run({ ...Object.fromEntries(rules), BACKUP_KEEP_DAILY: '7' })).warnings, []);
  });

  for (const isReleased of [false, true]) {
    test(`a recreated cluster with the same ID and revisions ignores older ${isReleased ? 'released' : 'current'} manifests`, async () => {
      await using it = await setUp();
      const { cluster, run } = it;
      const member = cluster.member(0);
      await write(cluster, 3);
      const before = await run();
      if (isReleased) await it.downgradeManifests();
      await sleep(1000);
      assert.equal((await run({ ...SECOND, DRY_RUN: 'true' })).compaction?.target, before.backup?.revision);

      await member.stop();
      await rm(member.dataDir, { recursive: true });
      await member.start();
      await write(cluster, 3);
      // This run holds the lock at the revision of the old backup.
      const after = await run({ BACKUP_STORE: `file://${it.folder}/other` });
      assert.deepEqual(
        [after.clusterId, after.backup?.revision],
        [before.clusterId, before.backup?.revision],
      );
      assertNotCompacted(await run(SECOND));
    });
  }

  test('after a rollback of the data directory only backups from before that point count', async () => {
    await using it = await setUp();
    const { cluster, run } = it;
    const member = cluster.member(0);
    await write(cluster, 3);
    const shared = await run();
    await member.stop();
    await cp(member.dataDir, join(it.folder, 'data'), { recursive: true });
    await member.start();
    await write(cluster, 2);
    await run();

    await member.stop();
    await rm(member.dataDir, { recursive: true });
    await cp(join(it.folder, 'data'), member.dataDir, { recursive: true });
    await member.start();
    await write(cluster, 6);
    await sleep(1000);
    assert.equal((await run(SECOND)).compaction?.to, shared.backup?.revision);
  });

  test("writes between a run's lock and its backup are not known to be old", async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await write(cluster, 3);
    const lockRevision = (await readRevision(cluster)) + 1;
    // A snapshot of this moment has the lock, but a cluster that is restored from it continues with other writes.
    proxied.before('Maintenance/Status', async () => {
      if ((await readRevision(cluster)) === lockRevision) await write(cluster, 3);
    });
    const { backup } = getReport(await runJob(proxied.env(), { args: ['backup'] }));
    assert.equal(backup?.revision, lockRevision + 3);
    await sleep(1000);
    assert.equal(getReport(await runJob(proxied.env(SECOND))).compaction?.to, lockRevision);
  });

  test('a clock that was behind, or jumps forward, makes no revision look older', async () => {
    await using it = await setUp();
    const { cluster, run } = it;
    await write(cluster, 3);
    await run(await shiftClock(-30));
    assertNotCompacted(await run());
    assertNotCompacted(await run(await shiftClock(30)));
  });

  test("etcd's clock reveals a jump since a backup of a released version", async () => {
    await using it = await setUp({ tls: true });
    await write(it.cluster, 3);
    await it.run();
    await it.downgradeManifests();
    assertNotCompacted(await it.run(await shiftClock(1)));
  });

  test('at NOSPACE a duration is shortened like a number of revisions', async () => {
    await using proxied = await startFullCluster();
    const report = assertRunEnded(
      await runJob(proxied.env({ ...QUOTA_RULE_ONLY, COMPACTION_RETENTION: '7d' })),
      0,
      'ok',
    );
    assertSteps(report, { compact: 'done', disarm: 'done' });
    assert.equal(report.compaction?.windowFrom, 'NOSPACE');
  });
});
