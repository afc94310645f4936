import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { encodeFrames } from '../support/etcd/snapshot-frames.ts';
import type { Responder } from '../support/proxies/call-proxy.ts';
import {
  COMPACT_REV_KEY,
  readCompactRevKey,
  readRevision,
  runCompaction,
} from '../support/etcd/compaction.ts';
import { fillRevisions } from '../support/etcd/fill.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { hasHistoryAt } from '../support/etcd/read-keys.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';
import { assertMentions } from '../support/util/mentions.ts';

const proxied = await startProxiedCluster();
after(() => proxied[Symbol.asyncDispose]());
afterEach(() => proxied.proxies.forEach((proxy) => proxy.reset()));

/** The start of a Range request for all keys: key and range_end are a zero byte. */
const ALL_KEYS = Buffer.from('0a0100120100', 'hex');

/** Responds to a key count as a member does that has only reached this revision. */
const respondAt =
  (revision: number): Responder =>
  (stream) => {
    const header = { cluster_id: '1', member_id: '1', revision: String(revision), raft_term: '1' };
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    // A SnapshotResponse has its header in the same field as a RangeResponse.
    stream.end(encodeFrames({ header }));
  };

test('compaction removes the revisions that are older than the window, and keeps the others', async () => {
  await fillRevisions(proxied.cluster, 100);
  const report = assertRunEnded(await runCompaction(proxied, 30), 0, 'ok');
  assertSteps(report, { compact: 'done' });
  const { from, to = 0, target, window, windowFrom } = report.compaction ?? {};
  assert.deepEqual([from, to, window, windowFrom], [0, target, 30, 'COMPACTION_RETENTION']);
  assert.ok(await hasHistoryAt(proxied.cluster, to));
  assert.ok(!(await hasHistoryAt(proxied.cluster, to - 1)));
  assert.ok((report.backup?.revision ?? 0) - to >= 30);
  await assertUnlocked(proxied.cluster);
});

test('writes during the backup are not compacted away, because no backup holds them', async () => {
  const newest = Promise.withResolvers<number>();
  proxied.before('Maintenance/Snapshot', async () => {
    await fillRevisions(proxied.cluster, 50);
    newest.resolve(await readRevision(proxied.cluster));
  });
  await using store = await scratchFolder('store');
  const own = { BACKUP_STORE: `file://${store.path}` };
  const report = assertRunEnded(await runCompaction(proxied, 0, own), 0, 'ok');
  const { manifest } = await readSingleBackup(store.path);
  assert.ok(manifest.revision < (await newest.promise) - 45);
  assert.ok((report.compaction?.to ?? 0) <= manifest.revision);
  assert.ok(await hasHistoryAt(proxied.cluster, manifest.revision + 1));
});

test('compaction stops at the revision of the backup if its source was behind the planned revision', async () => {
  await fillRevisions(proxied.cluster, 50);
  const behind = (await readRevision(proxied.cluster)) - 20;
  proxied.before('KV/Range', (_, request) => (request.includes(ALL_KEYS) ? respondAt(behind) : undefined));
  const report = assertRunEnded(await runCompaction(proxied, 0, { CLUSTER_NAME: 'behind' }), 0, 'ok');
  assert.deepEqual([report.backup?.revision, report.compaction?.to], [behind, behind]);
  assert.ok(await hasHistoryAt(proxied.cluster, behind));
});

test('compaction does not fail if another client compacts just before it', async () => {
  await fillRevisions(proxied.cluster, 50);
  let first: Promise<unknown> | undefined;
  proxied.before('KV/Compact', async () => {
    first ??= readRevision(proxied.cluster).then((revision) =>
      proxied.cluster.etcdctl('compaction', String(revision)),
    );
    await first;
  });
  const report = assertRunEnded(await runCompaction(proxied, 20), 0, 'nothing-needed');
  assertSteps(report, { compact: ['skipped', 'step-not-needed'] });
});

test('compaction is skipped if the history is already compacted, even if the first response is lost', async () => {
  await fillRevisions(proxied.cluster, 50);
  await proxied.cluster.etcdctl('compaction', String(await readRevision(proxied.cluster)));
  let requests = 0;
  proxied.before('KV/Compact', () => {
    requests += 1;
    return requests === 1 ? 'cut' : undefined;
  });
  const report = assertRunEnded(await runCompaction(proxied, 20), 0, 'nothing-needed');
  assertSteps(report, { compact: ['skipped', 'step-not-needed'] });
  assert.ok(requests > 1);
});

for (const when of ['between two requests', 'while a request is lost'])
  test(`the report claims no window if another client compacts further ${when}`, async () => {
    await fillRevisions(proxied.cluster, 50);
    const further = await readRevision(proxied.cluster);
    const isLost = when === 'while a request is lost';
    let requests = 0;
    proxied.before('KV/Compact', async () => {
      requests += 1;
      if (requests !== (isLost ? 1 : 3)) return undefined;
      await proxied.cluster.etcdctl('compaction', String(further));
      return isLost ? 'cut' : undefined;
    });
    const report = assertRunEnded(await runCompaction(proxied, 20), 0, 'ok');
    assertSteps(report, { compact: 'done' });
    assert.equal(report.compaction?.to, further);
    assertMentions(report.steps.compact.reason, further);
  });

test('the window of compact_rev_key applies if it is the wider one, and the key is never written', async () => {
  await fillRevisions(proxied.cluster, 60);
  const now = await readRevision(proxied.cluster);
  await proxied.cluster.etcdctl('put', COMPACT_REV_KEY, String(now - 40)); // its own revision is now + 1
  const before = await readCompactRevKey(proxied.cluster);
  const report = assertRunEnded(await runCompaction(proxied, 3), 0, 'ok');
  const { window, windowFrom, target = 0 } = report.compaction ?? {};
  assert.deepEqual([window, windowFrom], [41, 'kube-apiserver']);
  assert.equal(target, now + 1 - 41);
  assert.ok(report.warningCodes.includes('retention-adjusted'));
  assert.equal(await readCompactRevKey(proxied.cluster), before);
});
