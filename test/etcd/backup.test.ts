import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill, fillRevisions } from '../support/etcd/fill.ts';
import { readKeys, type StoredValue, hasHistoryAt } from '../support/etcd/read-keys.ts';
import { decompress } from '../support/etcd/restored-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { runProgram } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup, restoreBackup, type StoredBackup } from '../support/backups/stored-backup.ts';
import { startTcpProxiedCluster, type TcpProxiedCluster } from '../support/proxies/tcp-proxied-cluster.ts';
import { waitForTemporaryFile } from '../support/stores/temporary-file.ts';
import { etcdutl } from '../support/tools/tools.ts';
import { MIB } from '../support/util/units.ts';
import { LOCK_KEY } from '../support/run/lock.ts';
import { BACKUP_ONLY, LOW_THRESHOLDS } from '../support/run/settings.ts';
import { readRevision } from '../support/etcd/compaction.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { runInNewStore } from '../support/run/new-store.ts';

describe('a backup', () => {
  let proxied: TcpProxiedCluster;
  let cluster: Cluster;

  before(async () => {
    proxied = await startTcpProxiedCluster();
    cluster = proxied.cluster;
    await fill(cluster, { keys: 50, valueBytes: 16_384, overwrites: 3 });
    await fill(cluster, { prefix: '/odd key/ü\u0000/', keys: 3, valueBytes: 0 });
  });

  after(() => proxied[Symbol.asyncDispose]());

  for (const compression of ['none', 'zstd']) {
    test(`a backup holds the data of the cluster, and its manifest is accurate (${compression})`, async () => {
      const beforeRun = Date.now();
      const env = { BACKUP_COMPRESSION: compression, CLUSTER_NAME: 'prod', NODE_NAME: 'node-7' };
      const result = await runInNewStore({ ...cluster.env, ...BACKUP_ONLY, ...env });
      const report = assertRunEnded(result, 0, 'nothing-needed');
      const backup = await readSingleBackup(result.store);
      const decoded = await decodeWithTools(backup);
      await assertManifest(cluster, backup, decoded);
      const { manifest } = backup;
      assert.equal(manifest.node, 'node-7');
      assert.equal(manifest.cluster.name, 'prod');
      assert.equal(manifest.compression, compression);
      assert.deepEqual(manifest.problems, []);
      const times = [beforeRun, Date.parse(manifest.startedAt), Date.parse(manifest.finishedAt), Date.now()];
      assert.deepEqual(
        times.toSorted((a, b) => a - b),
        times,
      );
      assert.equal(report.backup?.name, manifest.name);
      assert.equal(report.backup.revision, manifest.revision);
      assert.equal(report.backup.rawBytes, manifest.raw.size);
      assert.equal(report.backup.storedBytes, manifest.stored.size);

      await using restored = await restoreBackup(backup);
      assert.deepEqual(await readUserKeys(restored), await readUserKeys(cluster, manifest.revision));
    });
  }

  test('a backup under write load holds every write up to its revision, and logs its progress', async () => {
    await using store = await scratchFolder('store');
    for (const proxy of proxied.proxies) proxy.throttle(MIB);
    const running = runJob({ ...cluster.env, ...BACKUP_ONLY, BACKUP_STORE: `file://${store.path}` });
    const over = new AbortController();
    const writer = (async () => {
      while (!over.signal.aborted)
        await Promise.all([fillRevisions(cluster, 20, { prefix: '/registry/busy/', keys: 7 }), sleep(100)]);
    })();
    await waitForTemporaryFile(store.path, 1);
    const atStart = await (await cluster.leader()).status();
    const result = await running;
    over.abort();
    await writer;
    for (const proxy of proxied.proxies) await proxy.reset();
    const report = assertRunEnded(result, 0, 'nothing-needed');
    const backup = await readSingleBackup(store.path);
    const { revision } = backup.manifest;
    assert.ok(revision <= atStart.revision, 'the revision is from before the stream');

    await using restored = await restoreBackup(backup);
    const found = await restored.member(0).status();
    assert.ok(found.revision >= revision, `${found.revision} after the restore, ${revision} promised`);
    assert.deepEqual(await readUserKeys(restored, revision), await readUserKeys(cluster, revision));

    const progress = result.lines.filter(hasMessage('backup progress'));
    const seconds = report.backup?.streamSeconds ?? 0;
    // On a busy machine, the chunks arrive in bursts, and a burst gives one line.
    assert.ok(progress.length >= 1 && progress.length <= seconds, `${progress.length} lines in ${seconds} s`);
    for (const [index, line] of progress.entries()) {
      const last = progress[index - 1];
      assert.ok(Number(line.percent) > Number(last?.percent ?? 0) && Number(line.percent) <= 100);
      assert.ok(Number(line.bytes) > Number(last?.bytes ?? 0));
      assert.ok(Number(line.megabytesPerSecond) < 8, JSON.stringify(line));
    }
  });
});

test('an empty cluster is only backed up, and a longer history is compacted to the default window', async () => {
  await using cluster = await startCluster();
  const empty = await runInNewStore(cluster.env);
  const notNeeded = ['skipped', 'step-not-needed'] as const;
  const steps = { backup: 'done', compact: notNeeded, defragment: notNeeded, disarm: notNeeded } as const;
  assertSteps(assertRunEnded(empty, 0, 'nothing-needed'), steps);
  const backup = await readSingleBackup(empty.store);
  await assertManifest(cluster, backup, await decodeWithTools(backup));

  await fillRevisions(cluster, 10_200);
  const target = (await readRevision(cluster)) - 10_000;
  const result = await runInNewStore(cluster.env);
  assert.equal(assertRunEnded(result, 0, 'ok').compaction?.to, target);
  assert.deepEqual(
    [await hasHistoryAt(cluster, target - 1), await hasHistoryAt(cluster, target)],
    [false, true],
  );
  await using restored = await restoreBackup(await readSingleBackup(result.store));
  assert.deepEqual(await readUserKeys(restored), await readUserKeys(cluster));
  assert.ok(await hasHistoryAt(restored, 2));
});

test('with BACKUP_SKIP_CONFIRMED, a run compacts and defragments without a backup', async () => {
  await using cluster = await startCluster();
  await fill(cluster, { keys: 50, valueBytes: 16_384, overwrites: 5 });
  const content = await readUserKeys(cluster);
  const BACKUP_STORE = `${cluster.folder}/never-created`;
  const skip = { BACKUP_STORE, BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' };
  const report = assertRunEnded(await runJob({ ...cluster.env, ...LOW_THRESHOLDS, ...skip }), 0, 'ok');
  assertSteps(report, { backup: 'skipped', prune: 'skipped', compact: 'done', defragment: 'done' });
  assert.equal(report.backup, undefined);
  await assert.rejects(stat(BACKUP_STORE), /ENOENT/);
  assert.deepEqual(await readUserKeys(cluster), content);
});

/** All keys except the job's own lock, which has a lease and so is not in a restored cluster. */
async function readUserKeys(cluster: Cluster, revision?: number): Promise<Map<string, StoredValue>> {
  const all = await readKeys(cluster, '', revision);
  all.delete(LOCK_KEY);
  return all;
}

/** Extracts the database file from the store with standard tools. Throws if they refuse it. */
async function decodeWithTools({ file, manifest }: StoredBackup): Promise<string> {
  if (manifest.compression === 'none') return file;
  await runProgram('zstd', ['-tq', file]);
  return decompress(file);
}

/** Compares a manifest with what etcd's own tools, the file and the checksums say. */
async function assertManifest(
  cluster: Cluster,
  { file, manifest }: StoredBackup,
  decoded: string,
): Promise<void> {
  const stored = await readFile(file);
  assert.deepEqual(manifest.stored, { size: stored.length, sha256: sha256(stored) });
  const raw = await readFile(decoded);
  const database = raw.subarray(0, -32);
  assert.deepEqual(manifest.raw, { size: database.length, sha256: sha256(database) });
  assert.equal(raw.subarray(-32).toString('hex'), manifest.raw.sha256);

  const seen = JSON.parse(await runProgram(await etcdutl(), ['snapshot', 'status', decoded, '-w', 'json']));
  assert.ok(
    seen.revision >= manifest.revision,
    `${seen.revision} in the file, ${manifest.revision} promised`,
  );

  const { revision, member } = manifest;
  const counting = ['--from-key', '--count-only', `--rev=${revision}`, '-w', 'fields'];
  const count = /"Count" : (\d+)/.exec(await cluster.etcdctl('get', '', ...counting))?.[1];
  assert.equal(String(manifest.keys), count);
  const source = cluster.members.find(({ id }) => id === member.id);
  assert.ok(source, `${member.id} is no member`);
  assert.equal(member.name, source.name);
  const status = await source.status();
  assert.equal(manifest.cluster.id, status.clusterId);
  assert.equal(manifest.etcdVersion, status.version);
  assert.equal(manifest.raftTerm, status.raftTerm);
  assert.ok(manifest.raftAppliedIndex > 0 && manifest.raftAppliedIndex <= status.raftAppliedIndex);

  const { hashKV } = manifest;
  assert.ok(hashKV, 'the hashes were checked, so one of them is in the manifest');
  assert.ok(hashKV.revision <= revision);
  const answer = await source.etcdctl('endpoint', 'hashkv', `--rev=${hashKV.revision}`, '-w', 'json');
  assert.equal(String(hashKV.hash), /"hash":(\d+)/.exec(answer)?.[1]);
  assert.equal(String(hashKV.compactRevision), /"compact_revision":(-?\d+)/.exec(answer)?.[1]);
}

const sha256 = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');
