import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { createDigestReader } from '../../src/bolt/digest.ts';
import { changeStoredValue } from '../support/etcd/change-stored-value.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { countCalls, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertCommandEnded, runCommand, runJson } from '../support/process/run-command.ts';
import { grantLease, LOCK_KEY } from '../support/run/lock.ts';
import { getReport } from '../support/run/report.ts';

// Members with a large database are compared without HashKV, which blocks writes. Each test continues with the state that the
// previous one has left.

const VALUE = 'the value that is the same everywhere';

const cluster = await startCluster({ size: 3 });
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { keys: 3000, valueBytes: 1500, overwrites: 1 });
await fill(cluster, {
  prefix: '/registry/secrets/default/',
  keys: 50,
  valueBytes: 700_000,
  compressible: true,
});
await cluster.etcdctl('put', '/registry/marker', VALUE);
const env = { ...cluster.env, BACKUP_STORE: join(cluster.folder, 'store'), COMPACTION_ENABLED: 'false' };

/** Adds up a metric of all members. */
async function sumMetric(pattern: RegExp): Promise<number> {
  const texts = await Promise.all(
    cluster.members.map(async ({ clientUrl }) => (await fetch(`${clientUrl}/metrics`)).text()),
  );
  return texts.reduce((sum, text) => sum + Number(pattern.exec(text)?.[1] ?? 0), 0);
}
const countWalks = () => sumMetric(/^etcd_mvcc_hash_rev_duration_seconds_count (\d+)/m);
const countStreams = () => sumMetric(/^grpc_server_started_total\{grpc_method="Snapshot".* (\d+)/m);

const put = async (key: string, value: string): Promise<number> =>
  JSON.parse(await cluster.etcdctl('put', key, value, '-w=json')).header.revision;

test('the digest of a snapshot depends on its revision, but not on its chunks', async () => {
  const revision = await put('/registry/a', 'x');
  await put('/registry/b', 'x');
  const path = join(cluster.folder, 'snapshot.db');
  await (await cluster.leader()).etcdctl('snapshot', 'save', path);
  const file = await readFile(path);
  const digest = (at: number, size: number) => {
    const reader = createDigestReader(at);
    for (let from = 0; from < file.length; from += size) reader.take(file.subarray(from, from + size));
    return reader.end();
  };

  const expected = digest(revision, file.length);
  assert.equal(expected.kind, 'computed');
  for (const size of [1001, 4096, 2 ** 20 + 7]) assert.deepEqual(digest(revision, size), expected);
  assert.notDeepEqual(digest(revision + 1, file.length), expected);
  assert.equal(digest(revision + 2, file.length).kind, 'unknown');
});

test('no command makes a member compute HashKV, whatever the layout of its file, and the backup is compared', async () => {
  await cluster.etcdctl('compact', '--physical', String(await put('/registry/a', 'y')));
  await cluster.member(1).etcdctl('defrag');
  assert.partialDeepStrictEqual(await runJson(['status'], env), {
    consistency: 'agreed',
    compared: { method: 'snapshots', members: 3 },
  });
  await runJson(['check'], env);
  for (const command of ['backup', 'run']) {
    const result = assertCommandEnded(await runCommand([command], env), 0);
    assert.equal(getReport(result).compared?.method, 'snapshots');
    assert.ok(!result.lines.some(({ msg }) => msg === 'hash of the backup not compared'), result.stdout);
  }
  assert.equal(await countWalks(), 0);
});

test('nothing is streamed while another run holds the lock, and a run compares once it has the lock', async () => {
  const lease = await grantLease(cluster, 600);
  await cluster.etcdctl('put', LOCK_KEY, 'another run', `--lease=${lease}`);
  const streams = await countStreams();
  assert.equal((await runJson(['status'], env)).consistency, 'not-checked');
  assert.equal(await countStreams(), streams);

  await cluster.etcdctl('put', LOCK_KEY, 'another run', `--lease=${await grantLease(cluster, 3)}`);
  const result = assertCommandEnded(await runCommand(['run'], { ...env, LOCK_WAIT: '1m' }), 0);
  assert.equal(getReport(result).compared?.method, 'snapshots');
});

test("after kube-apiserver's compactions, commands that only read need no snapshot", async () => {
  let previous = await put('compact_rev_key', '0');
  for (let round = 0; round < 2; round += 1) {
    const next = await put('compact_rev_key', String(previous));
    await cluster.etcdctl('compact', '--physical', String(previous));
    previous = next;
  }
  const streams = await countStreams();
  assert.equal((await runJson(['status'], env)).compared.method, 'compaction');
  assert.equal(getReport(await runCommand(['run', '--dry-run'], env)).compared?.method, 'compaction');
  assert.deepEqual([await countStreams(), await countWalks()], [streams, 0]);
});

test('one changed byte on one member is found, and that member is not backed up', async () => {
  const [damaged = assert.fail()] = await cluster.followers();
  await changeStoredValue(damaged, VALUE, VALUE.replace('same', 's_me'));
  assert.equal((await runJson(['status'], env, 5)).consistency, 'mismatch');
  const { problemCodes, steps, backup } = getReport(assertCommandEnded(await runCommand(['run'], env), 5));
  assert.deepEqual(
    [problemCodes, steps.backup.status, steps.defragment.status],
    [['members-differ'], 'done', 'refused'],
  );
  assert.notEqual(backup?.member.id, damaged.id);
  assert.ok((await countWalks()) > 0);
});

test('if a snapshot is interrupted, only a command that backs up sends HashKV', async () => {
  await using proxied = await startProxiedCluster({ size: 3 });
  await fill(proxied.cluster, { keys: 50, valueBytes: 700_000, compressible: true });
  await waitForStableSize(proxied.cluster);
  const leader = await proxied.cluster.leader();
  proxied.proxy(leader.id).before('Maintenance/Snapshot', () => 'cut');

  assert.equal((await runJson(['status'], proxied.env())).consistency, 'not-comparable');
  assert.equal(countCalls(proxied, 'Maintenance/HashKV'), 0);
  const result = assertCommandEnded(await runCommand(['backup'], proxied.env()), 0);
  assert.equal(getReport(result).compared?.method, 'hashkv');
});
