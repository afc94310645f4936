import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkAnnouncedSize } from '../../../src/backup/write.ts';
import { createMetaReader } from '../../../src/bolt/file/layout.ts';
import { loadConfig } from '../../../src/config/config.ts';
import { Connection } from '../../../src/etcd/client/connection.ts';
import { openSnapshot } from '../../../src/etcd/snapshot/snapshot.ts';
import { viewBytes } from '../../../src/util/streams.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { deleteAll, fill, fillUntilFull } from '../../support/etcd/fill.ts';
import { MIB } from '../../support/util/units.ts';

const TRAILER_BYTES = 32;

/** Takes a snapshot, and compares all reports of its size. */
async function assertSizesFit(cluster: Cluster, state: string): Promise<void> {
  const { etcd } = loadConfig(cluster.env);
  const connection = new Connection(cluster.endpoints, etcd, neverAbort());
  try {
    const snapshot = await openSnapshot(connection, await cluster.member(0).status(), neverAbort());
    const { announcedBytes, status } = snapshot;
    const head = createMetaReader();
    let came = 0;
    for await (const chunk of snapshot.chunks) {
      head.take(viewBytes(chunk));
      came += chunk.length;
    }
    snapshot.close();
    const sizes = `${state}: ${JSON.stringify({ announcedBytes, came, status, head: head.getDatabaseBytes() })}`;
    assert.equal(came, announcedBytes + TRAILER_BYTES, sizes);
    assert.equal(head.getDatabaseBytes(), announcedBytes, sizes);
    assert.equal(checkAnnouncedSize(announcedBytes, status.dbSize), 'fits', sizes);
  } finally {
    connection.close();
  }
}

for (const version of ['3.4', '3.5', '3.6', '3.7'] as const) {
  test(`etcd ${version} announces the exact snapshot size, and reports no larger database, in every state`, async () => {
    await using cluster = await startCluster({ version, quotaBytes: 12 * MIB });
    await assertSizesFit(cluster, 'just begun');
    await fill(cluster, { keys: 50, valueBytes: 10_000 });
    await assertSizesFit(cluster, 'grown');

    // A fixed amount, so that a slow machine does not reach the quota here.
    for (let round = 0; round < 3; round += 1) {
      const writing = fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 5 });
      await Promise.all([writing, assertSizesFit(cluster, 'while it grows')]);
    }

    await deleteAll(cluster);
    await assertSizesFit(cluster, 'after a deletion');
    const { revision } = await cluster.member(0).status();
    await cluster.etcdctl('compact', String(revision), '--physical');
    await assertSizesFit(cluster, 'compacted');
    await cluster.etcdctl('defrag');
    await assertSizesFit(cluster, 'defragmented');

    await fillUntilFull(cluster, { keys: 50, valueBytes: 20_000, overwrites: 99 });
    assert.match(await cluster.etcdctl('alarm', 'list'), /NOSPACE/);
    await assertSizesFit(cluster, 'full');
    await cluster.restart(cluster.member(0));
    await assertSizesFit(cluster, 'full, and begun anew');
  });
}
