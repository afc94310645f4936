import assert from 'node:assert/strict';
import { cp, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Report } from '../../src/run/report.ts';
import type { ClusterOptions } from '../support/etcd/cluster-layout.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { readRevision } from '../support/etcd/compaction.ts';
import { QUOTA_RULE_ONLY, startFullCluster } from '../support/etcd/full-cluster.ts';
import { encodeField, openConnection } from '../support/etcd/raw-grpc.ts';
import { runJson } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { passTime, shiftClock } from '../support/process/fake-clock.ts';
import { countCalls, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { getReport } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { fillRevisions, runInParallel } from '../support/etcd/fill.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { waitUntil } from '../support/util/wait.ts';

/** The shortest retention. A test that needs an older mark sleeps that long. */
const SECOND = { COMPACTION_RETENTION: '1s' };
const KEY = 'etcd-upkeep/timeline';
const NO_BACKUPS = { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' };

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
  return { cluster, folder, env, run, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

const write = (cluster: Cluster, count: number) => fillRevisions(cluster, count, { keys: 1 });

function assertNotCompacted(report: Report): void {
  assertSteps(report, { compact: ['skipped', 'step-not-needed'] });
  assert.equal(report.compaction?.target, undefined);
}

/** The revision of the newest mark; undefined if there is none. */
const readMark = async (cluster: Cluster): Promise<number | undefined> =>
  Object(await cluster.etcdctlJson('get', KEY)).kvs?.[0].mod_revision;

async function assertHistoryStarts(cluster: Cluster, revision = 0): Promise<void> {
  await cluster.etcdctl('get', 'key', `--rev=${revision}`);
  await assert.rejects(cluster.etcdctl('get', 'key', `--rev=${revision - 1}`), /compacted/);
}

describe('COMPACTION_RETENTION as a duration', () => {
  test('a run compacts to the newest mark that is older, and says when it has none', async () => {
    await using it = await setUp({ size: 3, tls: true });
    const { cluster, run } = it;
    await write(cluster, 3);
    const first = await run();
    assertNotCompacted(first);
    const waitMs = Date.parse(first.compaction?.nextAt ?? '') - Date.parse(first.startedAt);
    assert.equal(Math.floor(waitMs / 3_600_000), 1);
    assert.deepEqual([first.compaction?.keptSeconds, first.warnings], [0, []]);

    await write(cluster, 3);
    // Another store, as on another node.
    const other = { ...it.env, BACKUP_STORE: `file://${it.folder}/other` };
    assertRunEnded(await runJob(other, { args: ['backup'] }), 0, 'ok');
    const revision = await readMark(cluster);
    await write(cluster, 3);
    await sleep(1000);
    const before = await readRevision(cluster);
    const status = await runJson(['status'], { ...it.env, ...SECOND });
    assertMentions(status.steps.compact.reason, ` ${before - (revision ?? 0)} `);
    assert.equal((await run({ ...SECOND, DRY_RUN: 'true' })).compaction?.target, revision);
    for (const command of ['check', 'guard']) {
      const { code, stdout } = await runJob(
        { ...it.env, ...SECOND, GUARD_QUOTA_USAGE: '0.01', QUOTA_BYTES: '1Mi' },
        { args: [command] },
      );
      assert.equal(code, 0, stdout);
    }
    assert.equal(await readRevision(cluster), before);

    const third = await run({ ...SECOND, ...NO_BACKUPS });
    assert.deepEqual([third.compaction?.to, third.warnings], [revision, []]);
    assert.ok((third.compaction?.keptSeconds ?? 0) >= 1);
    await assertHistoryStarts(cluster, revision);
    assert.equal((await run()).usage?.total.keys, 1);
  });

  test('a number of revisions writes no mark', async () => {
    await using it = await setUp();
    await it.run({ COMPACTION_RETENTION: '1000' });
    assert.equal(await readMark(it.cluster), undefined);
  });

  test('a recreated cluster with the same ID and revisions has no marks', async () => {
    await using it = await setUp();
    const { cluster, run } = it;
    const member = cluster.member(0);
    await write(cluster, 3);
    await run();
    await member.stop();
    await rm(member.dataDir, { recursive: true });
    await member.start();
    await write(cluster, 9);
    await sleep(1000);
    assertNotCompacted(await run(SECOND));
  });

  test('after a rollback of the data directory only marks from before that point count', async () => {
    await using it = await setUp();
    const { cluster, run } = it;
    const member = cluster.member(0);
    await write(cluster, 3);
    await run();
    const shared = await readMark(cluster);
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
    await run(SECOND);
    await assertHistoryStarts(cluster, shared);
  });

  test('a value that cannot be parsed is no mark, and a deletion loses no later one', async () => {
    await using it = await setUp();
    const { cluster, run } = it;
    const old = { at: '2020-01-01T00:00:00Z', clocks: [] };
    for (const value of ['', '{', JSON.stringify({ ...old, format: 2 })])
      await cluster.etcdctl('put', KEY, value);
    assertNotCompacted(await run(SECOND));
    await cluster.etcdctl('del', KEY);
    await run();
    const revision = await readMark(cluster);
    await cluster.etcdctl('put', KEY, 'null');
    await sleep(1000);
    await run(SECOND);
    await assertHistoryStarts(cluster, revision);
  });

  test('a mark in the released format counts', async () => {
    await using it = await setUp();
    const released = await readFile(join(REPOSITORY, 'test/support/released/timeline.json'), 'utf8');
    await it.cluster.etcdctl('put', KEY, released);
    const revision = await readMark(it.cluster);
    await it.run(SECOND);
    await assertHistoryStarts(it.cluster, revision);
  });

  test('a clock that was behind, or jumps forward, makes no revision look older', async () => {
    await using it = await setUp();
    const { cluster, run } = it;
    await write(cluster, 3);
    await run(await shiftClock(-30));
    assertNotCompacted(await run());
    assertNotCompacted(await run(await shiftClock(30)));
  });

  test('if no other clock shows that a mark is wrong, an earlier mark does', async () => {
    await using it = await setUp({ httpElsewhere: true });
    await it.run(await passTime(48));
    await it.run();
    assertNotCompacted(await it.run(await passTime(48)));
  });

  test('90 days with a mark every five minutes need few requests', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    const [count, now] = [90 * 288, Date.now()];
    using connection = await openConnection(cluster.member(0), cluster.access);
    await runInParallel(count, 32, (index) => {
      const at = new Date(now - (count - index - 0.5) * 300_000).toISOString();
      const value = JSON.stringify({ format: 1, at, clocks: [] });
      return connection.call(
        '/etcdserverpb.KV/Put',
        Buffer.concat([encodeField(1, KEY), encodeField(2, value)]),
      );
    });
    const dryRun = async (COMPACTION_RETENTION: string) => {
      proxied.proxies[0]?.reset();
      const report = getReport(await runJob(proxied.env({ COMPACTION_RETENTION, DRY_RUN: 'true' })));
      return { target: report.compaction?.target ?? 0, reads: countCalls(proxied, 'KV/Range') };
    };
    const others = (await dryRun('1000')).reads;
    for (const days of [1, 30, 89]) {
      const { target, reads } = await dryRun(`${days}d`);
      // Concurrent writes can overtake each other.
      const extra = (90 - days) * 288 + 1 - target;
      assert.ok(extra >= 0 && extra <= 32, `${extra} more revisions are kept`);
      assert.ok(reads - others <= 120, `${reads - others} reads`);
    }
  });

  test('a mark that cannot be written or read costs no backup, and removes nothing', async () => {
    await using proxied = await startProxiedCluster();
    await write(proxied.cluster, 3);
    await runJob(proxied.env(SECOND));
    await sleep(1000);
    for (const method of ['KV/Range', 'KV/Put']) {
      proxied.proxies[0]?.reset();
      proxied.before(method, (_, request) =>
        request.includes(KEY) ? { code: 7, message: 'etcdserver: permission denied' } : undefined,
      );
      const retention = method === 'KV/Range' ? SECOND : { COMPACTION_RETENTION: '1h' };
      const report = assertRunEnded(await runJob(proxied.env(retention)), 0, 'ok');
      assertNotCompacted(report);
      assert.deepEqual([report.steps.backup.status, report.warningCodes], ['done', ['retention-adjusted']]);
    }
  });

  test('without a quorum, a run takes its backup and writes no mark', async () => {
    await using proxied = await startProxiedCluster({ size: 3 });
    for (const index of [1, 2]) await proxied.cluster.member(index).stop();
    await waitUntil('no leader', async () => (await proxied.cluster.member(0).status()).leaderId === '0');
    const report = getReport(await runJob(proxied.env(SECOND)));
    assert.deepEqual([report.steps.backup.status, countCalls(proxied, 'KV/Put')], ['done', 0]);
  });

  test('at NOSPACE without a mark, a run promises no later compaction', async () => {
    await using proxied = await startFullCluster();
    const { compaction } = getReport(
      await runJob(proxied.env({ ...NO_BACKUPS, ...SECOND, DRY_RUN: 'true' })),
    );
    assert.deepEqual([compaction?.windowFrom, compaction?.nextAt], ['COMPACTION_RETENTION', undefined]);
  });

  test('at NOSPACE a duration is shortened like a number of revisions, and the mark follows the disarm', async () => {
    await using proxied = await startFullCluster();
    const report = assertRunEnded(
      await runJob(proxied.env({ ...QUOTA_RULE_ONLY, COMPACTION_RETENTION: '7d' })),
      0,
      'ok',
    );
    assertSteps(report, { backup: 'done', compact: 'done', disarm: 'done' });
    assert.equal(report.compaction?.windowFrom, 'NOSPACE');
    assert.ok(await readMark(proxied.cluster));
  });
});
