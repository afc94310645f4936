import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Receipt } from '../../../src/drill/scratch.ts';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import { runJson, getPrintedCode } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { mask, pluck, refuse, run } from './helpers.ts';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const backedUp = stack.use(await startBackedUpCluster());
const out = stack.use(await scratchFolder('out'));
await fill(backedUp.cluster, { keys: 100, valueBytes: 1000, overwrites: 3 });
await backedUp.cluster.etcdctl('compact', '2');
// The backup has the lock and its lease, whose expiry would change the restored data.
await backedUp.backUp({ LOCK_TTL: '1h' });
const [file, path] = [join(out.path, 'snapshot.db'), join(out.path, 'receipt.json')];
const receipt: Receipt = await runJson(['fetch', 'latest', file, '--receipt', path], backedUp.env);
const { manifest } = receipt;
await fill(backedUp.cluster, { keys: 7, valueBytes: 10, prefix: '/registry/secrets/' });
await backedUp.backUp();
const restored = stack.use(await restoreSnapshot(file));
const DRILL = ['drill', '--receipt', path];

/** Returns the arguments of a drill whose receipt has this text, or these changes in its manifest. */
async function withReceipt(content: string | object): Promise<string[]> {
  const changed = join(out.path, 'changed.json');
  const isText = typeof content === 'string';
  await writeFile(
    changed,
    isText ? content : JSON.stringify({ ...receipt, manifest: { ...manifest, ...content } }),
  );
  return ['drill', '--receipt', changed];
}

test('drill compares with the backup that was fetched, changes nothing, and reports the duration', async () => {
  const { revision } = await restored.member(0).status();
  const { backup, same, checks, wayBackSeconds } = await runJson(DRILL, restored.env);
  assert.deepEqual([backup, same, ...pluck(checks, 'result')], [manifest.name, true, 'same', 'same', 'same']);
  assert.deepEqual(pluck(checks, 'found').slice(1), [manifest.keys, manifest.hashKV?.hash]);
  const elapsed = (Date.now() - Date.parse(receipt.startedAt)) / 1000;
  assert.ok(wayBackSeconds > 0 && wayBackSeconds <= elapsed, String(wayBackSeconds));
  assert.equal((await restored.member(0).status()).revision, revision);
});

test('drill prints a table', async (t) => {
  const [same, differs] = [
    await run(DRILL, restored.env),
    await run(await withReceipt({ keys: 1 }), restored.env, 4),
  ];
  assert.deepEqual([same.stderr, getPrintedCode(differs)], ['', 'drill-mismatch']);
  const stored = await run(['drill', manifest.name], { ...restored.env, ...backedUp.env });
  t.assert.snapshot([same, differs, stored].map(({ stdout, stderr }) => mask(stdout + stderr)));
});

test('drill without a receipt takes the manifest from the store', async () => {
  const env = { ...restored.env, ...backedUp.env };
  const { backup, same, wayBackSeconds } = await runJson(['drill', manifest.name], env);
  assert.deepEqual([backup, same, wayBackSeconds], [manifest.name, true, undefined]);
  // The newest backup has a later revision.
  assert.equal((await runJson(['drill'], env, 4)).checks[0].result, 'differs');
  await refuse(['drill', '20200101T000000Z-1.db'], env, 4, 'backup-not-found', '20200101T000000Z-1.db');
});

test('drill exits with 4 for any difference, and skips a hash that is missing or not comparable', async () => {
  const { revision, keys, hashKV } = manifest;
  const cases: [changes: object, index: number, result: string][] = [
    [{ revision: revision + 1_000_000 }, 0, 'differs'],
    [{ keys: keys + 1 }, 1, 'differs'],
    [{ hashKV: { ...hashKV, hash: 1 } }, 2, 'differs'],
    [{ hashKV: undefined }, 2, 'not compared'],
    [{ hashKV: { ...hashKV, compactRevision: 1 } }, 2, 'not compared'],
    [{ hashKV: { ...hashKV, revision: 1 } }, 2, 'not compared'],
  ];
  for (const [changes, index, result] of cases) {
    const count = result === 'differs' ? 1 : 0;
    const { same, checks } = await runJson(await withReceipt(changes), restored.env, count * 4);
    const differences = pluck(checks, 'result').filter((one) => one === 'differs');
    assert.deepEqual([same, checks[index].result, differences.length], [count === 0, result, count]);
  }
});

test('drill needs a valid receipt, and an etcd that responds and is not the original cluster', async (t) => {
  await refuse(DRILL, backedUp.cluster.env, 2, 'config-invalid', manifest.cluster.id);
  await refuse(['drill', '--receipt', '/no/such/file'], restored.env, 2, 'file-unusable', '/no/such/file');
  for (const text of ['', '{}', 'null'])
    t.assert.snapshot(await refuse(await withReceipt(text), restored.env, 2, 'file-unusable'));
  const nowhere = { ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1', ETCDCTL_DIAL_TIMEOUT: '1s' };
  await refuse(DRILL, nowhere, 3, 'etcd-unreachable');
});
