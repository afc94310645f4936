import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { test } from 'node:test';
import { TRAILER_BYTES } from '../../../src/backup/verify.ts';
import { createStructureReader } from '../../../src/bolt/structure.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { readRevision } from '../../support/etcd/compaction.ts';
import { deleteAll, fill, fillRevisions } from '../../support/etcd/fill.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { dropKeyPages, locateDatabase } from '../../support/etcd/lost-data.ts';
import { runJob } from '../../support/process/run-job.ts';
import { assertCommandEnded, runCommand } from '../../support/process/run-command.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { assertAvoided } from '../../support/run/diverged.ts';
import { etcdutl } from '../../support/tools/tools.ts';
import { RELEASED_IDENTITY } from '../../support/backups/released-store.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { createPath } from '../restore/run-restore.ts';

// A member with a gap in its history gets no backup, so no healthy file may have one.

async function readStructure(path: string) {
  const reader = createStructureReader();
  reader.take((await readFile(path)).subarray(0, -TRAILER_BYTES));
  const checked = reader.check();
  return checked.kind === 'intact' ? checked.structure : assert.fail(JSON.stringify(checked));
}

async function assertComplete(cluster: Cluster, what: string) {
  const path = join(cluster.folder, 'snapshot.db');
  await cluster.etcdctl('snapshot', 'save', path);
  const structure = await readStructure(path);
  assert.equal(structure.loss, undefined, what);
  return { ...structure, path };
}

for (const version of ['3.4', '3.5', '3.6', '3.7'] as const)
  test(`the history of etcd ${version} has no gap after its compact revision`, async () => {
    const batches = version === '3.4' || version === '3.5' ? 'experimental-' : '';
    await using cluster = await startCluster({
      version,
      extraArgs: [`--${batches}compaction-batch-limit=10`],
    });
    const call = (path: string, body: object) => callGateway(cluster.member(0).clientUrl, {}, path, { body });
    await assertComplete(cluster, 'empty');
    await fill(cluster, { keys: 1000, valueBytes: 300, overwrites: 3 });
    await fillRevisions(cluster, 3000);
    await assertComplete(cluster, 'transactions that span pages');
    await deleteAll(cluster);
    await deleteAll(cluster);
    await call('kv/txn', {
      compare: [{ key: btoa('none'), version: 7 }],
      success: [{ request_put: { key: btoa('a') } }],
    });
    await assertComplete(cluster, 'deletions, and requests that change nothing');
    for (const ID of [1, 2, 3]) await call('lease/grant', { ID, TTL: ID === 1 ? 600 : 3 });
    for (let key = 0; key < 200; key += 1) await call('kv/put', { key: btoa(`leased/${key}`), lease: 1 });
    await call('kv/put', { key: btoa('expires'), lease: 2 });
    await call('lease/revoke', { ID: 1 });
    await waitUntil('the leases expire', async () => (await call('lease/leases', {})).leases === undefined);
    await assertComplete(cluster, 'leases');

    await cluster.etcdctl('compact', String((await readRevision(cluster)) - 100));
    const { compactingTo, path } = await assertComplete(cluster, 'a compaction in progress');
    assert.ok(compactingTo);
    await using interrupted = await startCluster({ version, snapshot: path });
    await assertComplete(interrupted, 'a restore of that');
    await cluster.member(0).kill();
    await cluster.member(0).start();
    await assertComplete(cluster, 'an interrupted compaction');

    await deleteAll(cluster, '/registry/');
    await cluster.etcdctl('compact', '--physical', String(await readRevision(cluster)));
    await assertComplete(cluster, 'a compaction up to a deletion');
    await cluster.restart(cluster.member(0));
    await fillRevisions(cluster, 300);
    await cluster.etcdctl('defrag');
    await assertComplete(cluster, 'writes after that, and a defragmentation');
    if (version === '3.4') return;

    const member = cluster.member(0);
    await member.stop();
    await runProgram('rm', ['-r', member.dataDir]);
    const raised = ['--bump-revision=1000000000', '--mark-compacted', `--data-dir=${member.dataDir}`];
    await runProgram(await etcdutl(version), ['snapshot', 'restore', path, ...raised]);
    await member.start();
    member.id = (await member.status()).memberId;
    await assertComplete(cluster, 'a raised revision');
    await fillRevisions(cluster, 300);
    await assertComplete(cluster, 'writes after a raised revision');
  });

test('no stored sample has a gap', async (t) => {
  const root = join(REPOSITORY, 'test/support/released');
  const files = (await readdir(root, { recursive: true })).filter((name) =>
    /\.db(\.zst)?(\.age)?$/.test(name),
  );
  await using folder = await scratchFolder('samples');
  for (const [index, name] of files.entries()) {
    const output = join(folder.path, `${index}.db`);
    const env = {
      BACKUP_STORE: join(root, dirname(name), '..'),
      BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY,
    };
    assertCommandEnded(await runCommand(['fetch', basename(name), output], env), 0);
    assert.equal((await readStructure(output)).loss, undefined, name);
  }
  t.diagnostic(`${files.length} samples`);
  assert.ok(files.length > 100);
});

for (const mebibytes of [1, 40])
  test(`with ${mebibytes} MiB, a member that has lost a page is not the source, and an earlier backup of it restores`, async () => {
    await using cluster = await startCluster({ size: 3 });
    await fill(cluster, { keys: 2 * mebibytes, valueBytes: 2 ** 19, compressible: true });
    await fillRevisions(cluster, 500);
    const [odd = assert.fail()] = await cluster.followers();
    await odd.stop();
    await dropKeyPages(locateDatabase(odd), (position, count) => position !== count - 2);
    await odd.start();
    await assertAvoided(cluster, mebibytes > 32 ? 'database-damaged' : 'members-differ', odd.id);

    const store = { BACKUP_STORE: `${cluster.folder}/unchecked`, CLUSTER_NAME: 'test' };
    const unchecked = { ...store, BACKUP_CHECK_STRUCTURE: 'false', CONSISTENCY_CHECK: 'false' };
    for (const member of cluster.members) if (member !== odd) await member.kill();
    assertRunEnded(await runJob({ ...cluster.env, ...unchecked }, { args: ['backup'] }), 5, 'partial');
    const output = join(cluster.folder, 'fetched.db');
    assertCommandEnded(await runCommand(['fetch', 'latest', output], store), 0);
    assert.ok((await readStructure(output)).loss);
    assertCommandEnded(await runCommand(['verify', 'latest'], store), 0);
    const into = ['restore', 'latest', '--into', join(cluster.folder, 'restored')];
    assertCommandEnded(await runCommand(into, { ...store, PATH: await createPath(cluster.folder) }), 0);
  });
