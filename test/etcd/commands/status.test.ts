import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { STEP_NAMES } from '../../../src/run/plan/steps.ts';
import { assertUntouched, captureState } from '../../support/etcd/cluster-state.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
} from '../../support/process/run-command.ts';
import { getJobScript } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitForStableSize } from '../../support/etcd/stable-size.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';

const POLICY = {
  COMPACTION_RETENTION: '2',
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_MIN_FRAGMENTATION: '0',
  CLUSTER_NAME: 'prod',
};

describe('status', () => {
  let cluster: Cluster;

  before(async () => {
    cluster = await startCluster({ size: 3, tls: true });
    await fill(cluster, { keys: 100, valueBytes: 10_000, overwrites: 5 });
    await waitForStableSize(cluster);
  });

  after(() => cluster[Symbol.asyncDispose]());

  test('status reports the members and what a run would do and why, and changes nothing', async () => {
    await using store = await scratchFolder('store');
    const traces = await captureState(cluster);
    const env = { ...cluster.env, ...POLICY, BACKUP_STORE: `file://${store.path}` };
    const status = await runJson(['status'], env);
    const leader = await cluster.leader();
    assert.deepEqual(status.cluster, { name: 'prod', id: (await leader.status()).clusterId });
    assert.equal(status.revision, traces.revision);
    assert.equal(status.compactRevision, 0);
    assert.equal(status.consistency, 'agreed');
    assert.deepEqual([status.alarms, status.problems, status.warnings], [[], [], []]);
    assert.equal(status.members.length, 3);
    for (const member of status.members) {
      assert.equal(member.role, member.id === leader.id ? 'leader' : 'follower');
      assert.match(member.version, /^3\.6\./);
      assert.ok(member.dbSize >= member.dbSizeInUse && member.dbSizeInUse > 5_000_000);
      assert.equal(member.fragmentation, 1 - member.dbSizeInUse / member.dbSize);
      assert.deepEqual(member.quota, { kind: 'known', bytes: 2 ** 31 });
      assert.equal(member.quotaUsage, member.dbSize / 2 ** 31);
      assert.equal(member.defragment, true);
      assert.match(member.reason, /DEFRAG_MIN_FRAGMENTATION/);
    }
    const would = Object.entries<{ would: string }>(status.steps).map(([name, step]) => [name, step.would]);
    assert.deepEqual(would, [
      ['backup', 'do'],
      ['prune', 'do'],
      ['compact', 'do'],
      ['defragment', 'do'],
      ['disarm', 'skip'],
    ]);
    assert.deepEqual(await listFiles(store.path), []);
    await assertUntouched(cluster, traces);
  });

  test('status prints two tables', async () => {
    const { stdout, stderr } = assertCommandEnded(
      await runCommand(['status'], { ...cluster.env, ...POLICY }),
      0,
    );
    assert.match(stderr, /^warning: COMPACTION_RETENTION=2 means 2 revisions[^\n]*\n$/);
    assert.match(
      stdout,
      /^prod: revision \d+, compacted to 0\nthe members that responded have the same data$/m,
    );
    assert.match(stdout, /^MEMBER +ROLE +VERSION +SIZE +IN USE +FRAGMENTED +QUOTA +OF QUOTA$/m);
    assert.match(stdout, /^m\d +leader +3\.6\.\d+ +\d+\.\d MiB +\d+\.\d MiB +[\d.]+ % +2\.0 GiB +[\d.]+ %$/m);
    assert.match(stdout, /^STEP +PLAN +DETAILS$/m);
    for (const step of STEP_NAMES) assert.match(stdout, new RegExp(`^${step} +(do|skip) +\\w`, 'm'));
    assert.match(stdout, /^compact +do +keeps 2 revisions \(COMPACTION_RETENTION\)$/m);
    assert.match(stdout, /^ {2}m\d now +do +.* can be reclaimed/m);
  });

  test('a dry run in a terminal shows every step, as status does', async () => {
    const env = { ...plainEnv(), ...cluster.env, ...POLICY, DRY_RUN: 'true', TERM: 'xterm' };
    const stdout = await runProgram(
      'script',
      ['-qec', `${process.execPath} ${getJobScript()}`, '/dev/null'],
      {
        env,
        cwd: REPOSITORY,
      },
    );
    for (const step of STEP_NAMES.filter((name) => !['inspect', 'prune', 'disarm'].includes(name)))
      assert.match(stdout, new RegExp(`^${step} +skipped +dry run; would be done: \\w`, 'm'));
    assert.match(stdout, /^prune +skipped +no backup to delete/m);
    assert.match(stdout, /^disarm +skipped +no NOSPACE alarm/m);
  });

  test('status reflects the configuration', async () => {
    const env = {
      ...cluster.env,
      COMPACTION_ENABLED: 'false',
      DEFRAG_ENABLED: 'false',
      CONSISTENCY_CHECK: 'false',
    };
    const { steps, consistency } = await runJson(['status'], env);
    assert.equal(consistency, 'not-checked');
    assert.deepEqual(steps.compact, { would: 'skip', reason: 'COMPACTION_ENABLED is false' });
    assert.deepEqual(steps.defragment, { would: 'skip', reason: 'DEFRAG_ENABLED is false' });
  });

  test('status exits with 5 if a member is down, and names it', async () => {
    const [member] = await cluster.followers();
    assert.ok(member);
    await member.stop();
    try {
      const status = await runJson(['status'], { ...cluster.env, ...POLICY }, 5);
      assert.match(status.problems.join(), new RegExp(`member ${member.name} .*: `));
      assert.equal(status.steps.backup.would, 'do');
      assert.equal(status.steps.compact.would, 'refuse');
      assert.equal(status.members.find(({ id }: { id: string }) => id === member.id).dbSize, undefined);
      const { stdout } = assertCommandEnded(await runCommand(['status'], { ...cluster.env, ...POLICY }), 5);
      assert.match(stdout, new RegExp(`^PROBLEM +member ${member.name} `, 'm'));
      assert.match(stdout, /^compact +refuse +the cluster is unhealthy/m);
    } finally {
      await member.start();
      await cluster.waitHealthy();
    }
  });
});

test('status exits with 5 for an alarm, even if a run would disarm it', async () => {
  await using cluster = await startCluster({ quotaBytes: 16 * 2 ** 20 });
  await fill(cluster, { keys: 64, valueBytes: 65_536, overwrites: 20 }).catch(() => undefined); // until it is full
  const status = await runJson(['status'], { ...cluster.env, ...POLICY }, 5);
  assert.deepEqual(
    status.alarms.map(({ type }: { type: string }) => type),
    ['NOSPACE'],
  );
  assert.equal(status.steps.disarm.would, 'do');
  const { stdout } = assertCommandEnded(await runCommand(['status'], { ...cluster.env, ...POLICY }), 5);
  assert.match(stdout, /^ALARM +NOSPACE on m0 /m);
});

test('status reports an unreachable etcd or a wrong configuration only on standard error', async () => {
  const nowhere = { ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1', ETCDCTL_DIAL_TIMEOUT: '1s' };
  await assertCommandRefused(
    ['status'],
    nowhere,
    3,
    /^etcd-upkeep: no endpoint in ETCDCTL_ENDPOINTS responded/,
  );
  await assertCommandRefused(
    ['status'],
    { QUOTA_BYTES: 'much', DRY_RUN: 'yes' },
    2,
    /DRY_RUN is .*\nQUOTA_BYTES is /,
  );
});
