import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { type Cluster, type Member, startCluster } from '../support/etcd/cluster.ts';
import { enableFailPoint } from '../support/etcd/fail-point.ts';
import { fill } from '../support/etcd/fill.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { type JobResult, runJob } from '../support/process/run-job.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { getMember } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';
import { waitUntil } from '../support/util/wait.ts';
import { listLoggedMembers } from '../support/run/log-lines.ts';

const KEYS = '/registry/';
/** Small enough that a compaction takes several steps. */
const COMPACTION_BATCH = 50;

describe('a member that dies during an operation', () => {
  let cluster: Cluster;
  before(async () => {
    const extraArgs = [`--compaction-batch-limit=${COMPACTION_BATCH}`];
    cluster = await startCluster({ size: 3, failPoints: true, extraArgs });
  });
  after(() => cluster[Symbol.asyncDispose]());

  for (const [when, point] of [
    ['before the copy', 'defragBeforeCopy'],
    ['before the new file takes the place of the old one', 'defragBeforeRename'],
  ] as const) {
    test(`a member that dies in a defragmentation, ${when}, is not reported as defragmented, and the next run defragments it`, async () => {
      const { member, result, next } = await runWithDeath(cluster, point);
      const report = assertRunEnded(result, 5, 'partial');
      assertSteps(report, { backup: 'done', compact: 'done', defragment: ['failed', 'defrag-failed'] });
      assert.equal(listLoggedMembers(result.lines, 'member defragmenting').at(-1), member.name);
      assert.equal(getMember(report, member.name).defragmented, false);
      assert.ok(getMember(assertRunEnded(next, 0, 'ok'), member.name).defragmented);
      assert.deepEqual(await readdir(join(member.dataDir, 'member/snap')), ['db']);
    });
  }

  test('a member that dies in a compaction resumes it after its restart, and the run waits for it', async () => {
    const { result, next } = await runWithDeath(cluster, 'compactBeforeCommitBatch');
    assertSteps(assertRunEnded(result, 0, 'ok'), { compact: 'done', defragment: 'done' });
    assertRunEnded(next, 0, 'ok');
  });
});

/** Runs while a follower dies at that point and is started again, and then once more. No data may be lost. */
async function runWithDeath(
  cluster: Cluster,
  point: string,
): Promise<{ member: Member; result: JobResult; next: JobResult }> {
  await fill(cluster, { prefix: `${KEYS}${point}/`, keys: 100, valueBytes: 4096, overwrites: 3 });
  const written = await readKeys(cluster, KEYS);
  await using store = await scratchFolder('store');
  const env = {
    ...cluster.env,
    BACKUP_STORE: `file://${store.path}`,
    BACKUP_KEEP_LAST: '1',
    COMPACTION_RETENTION: '1',
    DEFRAG_MIN_DB_SIZE: '0',
    DEFRAG_MIN_FRAGMENTATION: '0',
    DEFRAG_WAIT: '0s',
  };
  const [member = cluster.member(0)] = await cluster.followers();
  await enableFailPoint(member, point);
  const running = runJob(env);
  await waitUntil(`${member.name} dies at ${point}`, () => !member.running);
  await member.start();
  const result = await running;
  await assertSame(cluster, written);

  const next = await runJob(env);
  await assertSame(cluster, written);
  await assertUnlocked(cluster);
  await using restored = await restoreBackup(await readSingleBackup(store.path));
  assert.deepEqual(await readKeys(restored, KEYS), written);
  return { member, result, next };
}

/** Fails unless all members hold exactly these keys. */
async function assertSame(cluster: Cluster, written: Awaited<ReturnType<typeof readKeys>>): Promise<void> {
  assert.deepEqual(await readKeys(cluster, KEYS), written);
  const [{ revision } = { revision: 0 }] = await cluster.status();
  const hashes = await Promise.all(
    cluster.members.map((member) => member.etcdctl('endpoint', 'hashkv', `--rev=${revision}`, '-w', 'json')),
  );
  const different = new Set(hashes.map((answer) => /"hash":\d+/.exec(answer)?.[0]));
  assert.equal(different.size, 1, hashes.join('\n'));
}
