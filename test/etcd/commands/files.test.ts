import assert from 'node:assert/strict';
import { copyFile, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { connectEtcd } from '../../support/etcd/client.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { runJson } from '../../support/process/run-command.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { mask, pluck, refuse, run } from './helpers.ts';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const backedUp = stack.use(await startBackedUpCluster());
const scratch = stack.use(await scratchFolder('files'));
const at = (name: string): string => join(scratch.path, name);
const LEASES = 1200;

await fill(backedUp.cluster, { prefix: 'by-dev/meta/session/', keys: 20, valueBytes: 100 });
await fill(backedUp.cluster, { prefix: '/kubernetes.io/pods/shop/', keys: 3, valueBytes: 100 });
await backedUp.cluster.etcdctl('snapshot', 'save', at('old.db'));
const client = await connectEtcd(backedUp.cluster, backedUp.cluster.member(0));
await Promise.all(Array.from({ length: LEASES }, () => client.leaseClient.leaseGrant({ TTL: 3600 })));
client.close();
const backup = await backedUp.backUp();
await backedUp.cluster.etcdctl('put', '/apisix/routes/1', 'route');
await backedUp.cluster.etcdctl('del', 'by-dev/meta/session/000007');
await backedUp.cluster.etcdctl('snapshot', 'save', at('new.db'));

test('verify FILE says what it checked, also in a packed file, and writes nothing', async (t) => {
  const bytes = await readFile(at('new.db'));
  await writeFile(at('new.gz'), gzipSync(bytes));
  await writeFile(at('new.zst'), zstdCompressSync(bytes));
  const files = await readdir(scratch.path);
  const outputs = new Set<string>();
  for (const name of ['new.db', 'new.gz', 'new.zst'])
    outputs.add(mask((await run(['verify', at(name)])).stdout.replace(name, 'FILE')));
  t.assert.snapshot([...outputs]);
  assert.deepEqual(await readdir(scratch.path), files);
});

test('verify FILE does not claim a checksum for a copy of member/snap/db', async (t) => {
  await copyFile(join(backedUp.cluster.member(0).dataDir, 'member/snap/db'), at('db'));
  t.assert.snapshot(mask((await run(['verify', at('db')])).stdout));
  const { backups } = await runJson(['verify', at('db')], {});
  assert.deepEqual([backups[0].checksumChecked, backups[0].structureChecked], [false, true]);
  assert.deepEqual((await runJson(['diff', at('old.db'), at('db')], {})).created, ['/apisix/routes/1']);
});

test('verify, usage and diff refuse a file that is not an intact snapshot', async (t) => {
  const bytes = await readFile(at('new.db'));
  const flipped = Buffer.from(bytes);
  flipped.write('R', bytes.lastIndexOf('route'));
  const damaged = [
    '',
    'text\n'.repeat(9000),
    bytes.subarray(0, 16_384),
    gzipSync(bytes).subarray(0, -100),
    flipped,
  ];
  const messages: string[] = [];
  for (const content of [...damaged, 'age-encryption.org/v1\n']) {
    const [exitCode, code] = damaged.includes(content)
      ? ([4, 'backup-damaged'] as const)
      : ([2, 'backup-key-missing'] as const);
    await writeFile(at('bad'), content);
    messages.push(await refuse(['verify', at('bad')], {}, exitCode, code));
    for (const args of [['usage'], ['diff', at('old.db')]])
      await refuse([...args, at('bad')], {}, exitCode, code);
    assert.equal((await runJson(['verify', at('bad')], {}, exitCode)).backups[0].whole, false);
  }
  t.assert.snapshot(messages);
  await refuse(['verify', scratch.path], {}, 4, 'file-unusable', scratch.path);
  await refuse(['usage', at('missing')], {}, 2, 'argument-invalid', at('missing'));
});

test('usage FILE shows prefixes and leases, and names another Kubernetes prefix', async () => {
  const { stdout } = await run(['usage', at('new.db')]);
  assert.match(stdout, /^PREFIX .*\nby-dev\/meta\/session\/ .* 19 +21\n\/kubernetes\.io\/pods\/ /);
  assertMentions(stdout, '1,200', 'OBJECT_PREFIX=/kubernetes.io/');
  const { file, source, resources } = await runJson(['usage', at('new.db')], {});
  assert.deepEqual([file, source, ...pluck(resources, 'resource')], [at('new.db'), 'file', '(other keys)']);
});

test("a manifest has the prefixes and the leases without the run's own, and OBJECT_PREFIX overrides it", async () => {
  const stored = await runJson(['usage', backup], backedUp.env);
  assert.deepEqual(
    [stored.source, stored.leases?.count, stored.prefixes[0].prefix],
    ['manifest', LEASES, 'by-dev/meta/session/'],
  );
  const other = await runJson(['usage', backup], { ...backedUp.env, OBJECT_PREFIX: 'by-dev/meta/' });
  assert.deepEqual([other.source, other.resources[0].resource], ['backup', 'session']);
  const { stdout } = await run(['history'], backedUp.env);
  assertMentions(stdout, 'by-dev/meta/session/', '1,200');
});

test('usage reads the backup if the manifest of an earlier version has mostly other keys', async () => {
  const file = join(backedUp.folder, `${backup}.json`);
  const text = await readFile(file, 'utf8');
  const added = ['objectPrefix', 'prefixes', 'kubernetesPrefixes', 'leases'];
  await writeFile(
    file,
    JSON.stringify(JSON.parse(text), (key, value) => (added.includes(key) ? undefined : value)),
  );
  const { source, prefixes } = await runJson(['usage', backup], backedUp.env);
  await writeFile(file, text);
  assert.deepEqual([source, prefixes.length], ['backup', 2]);
});

test('diff compares files and backups, and names the deleted keys of all groups first', async (t) => {
  t.assert.snapshot((await run(['diff', at('old.db'), at('new.db')])).stdout);
  const { groups, prefixes } = await runJson(['diff', backup, at('new.db')], backedUp.env);
  assert.deepEqual(groups, [{ resource: '(other keys)', namespace: '', created: 1, changed: 0, deleted: 1 }]);
  assert.deepEqual(prefixes[0], { prefix: '/apisix/routes/', created: 1, changed: 0, deleted: 0 });
  t.assert.snapshot(mask((await run(['diff', at('old.db'), join(backedUp.folder, backup)])).stdout));
  await refuse(
    ['diff', at('new.db'), at('old.db')],
    {},
    2,
    'argument-invalid',
    `diff ${at('old.db')} ${at('new.db')}`,
  );
});

for (const version of ['3.4', '3.5', '3.7'] as const)
  test(`a snapshot of etcd ${version} is read, and not compared with one of another cluster`, async () => {
    await using cluster = await startCluster({ version });
    const [empty, file] = [at(`empty-${version}.db`), at(`${version}.db`)];
    await cluster.etcdctl('snapshot', 'save', empty);
    await cluster.etcdctl('put', '/service/batman/leader', 'pg1');
    await cluster.etcdctl('snapshot', 'save', file);
    assertMentions((await run(['verify', empty])).stderr, '[etcd-empty]');
    assert.equal((await runJson(['usage', file], {})).prefixes[0].prefix, '/service/batman/');
    assert.deepEqual((await runJson(['diff', empty, file], {})).created, ['/service/batman/leader']);
    await refuse(['diff', empty, at('new.db')], {}, 2, 'backups-incomparable');
  });
