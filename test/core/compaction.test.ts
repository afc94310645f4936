import assert from 'node:assert/strict';
import { after as afterAll, afterEach, before as beforeAll, beforeEach, describe, test } from 'node:test';
import {
  COMPACT_REV_KEY,
  readCompactRevKey,
  readRevision,
  runCompaction,
} from '../support/etcd/compaction.ts';
import { fillRevisions } from '../support/etcd/fill.ts';
import { type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { hasHistoryAt } from '../support/etcd/read-keys.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { readSingleBackup } from '../support/backups/stored-backup.ts';

describe('compaction of one member', () => {
  let proxied: ProxiedCluster;
  beforeAll(async () => {
    proxied = await startProxiedCluster();
  });
  afterAll(() => proxied[Symbol.asyncDispose]());
  afterEach(() => proxied.proxies.forEach((proxy) => proxy.reset()));

  test('compaction removes the revisions that are older than the window, and keeps the others', async () => {
    await fillRevisions(proxied.cluster, 100);
    const report = assertRunEnded(await runCompaction(proxied, 30), 0, 'ok');
    assertSteps(report, { compact: ['done', /compacted to \d+, keeping 30 revisions/] });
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
    assertSteps(report, { compact: ['skipped', /nothing new: revision \d+ was already compacted/] });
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
    assertSteps(report, { compact: ['skipped', /nothing new/] });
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
      assertSteps(report, { compact: ['done', /^another client compacted further/] });
      assert.equal(report.compaction?.to, further);
    });

  describe("kube-apiserver's compact_rev_key", () => {
    beforeEach(() => fillRevisions(proxied.cluster, 60));
    afterEach(() => proxied.cluster.etcdctl('del', COMPACT_REV_KEY));

    test('the window of compact_rev_key applies if it is the wider one, and the key is never written', async () => {
      const now = await readRevision(proxied.cluster);
      await proxied.cluster.etcdctl('put', COMPACT_REV_KEY, String(now - 40)); // its own revision is now + 1
      const before = await readCompactRevKey(proxied.cluster);
      const report = assertRunEnded(await runCompaction(proxied, 3), 0, 'ok');
      const { window, windowFrom, target = 0 } = report.compaction ?? {};
      assert.deepEqual([window, windowFrom], [41, 'kube-apiserver']);
      assert.equal(target, now + 1 - 41);
      assert.ok(report.warnings.some((text) => /COMPACTION_RETENTION \(3\) is less than the 41/.test(text)));
      assert.equal(await readCompactRevKey(proxied.cluster), before);
    });
  });
});
