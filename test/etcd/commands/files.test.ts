import assert from 'node:assert/strict';
import { copyFile, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { type BackedUpCluster, startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { connectEtcd } from '../../support/etcd/client.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';

let backedUp: BackedUpCluster;
let scratch: Scratch;
let backup: string;

const at = (name: string): string => join(scratch.path, name);
const LEASES = 1200;

before(async () => {
  backedUp = await startBackedUpCluster();
  scratch = await scratchFolder('files');
  const { cluster } = backedUp;
  await fill(cluster, { prefix: 'by-dev/meta/session/', keys: 20, valueBytes: 100 });
  await fill(cluster, { prefix: '/kubernetes.io/pods/shop/', keys: 3, valueBytes: 100 });
  await cluster.etcdctl('snapshot', 'save', at('old.db'));
  const client = await connectEtcd(cluster, cluster.member(0));
  await Promise.all(Array.from({ length: LEASES }, () => client.leaseClient.leaseGrant({ TTL: 3600 })));
  client.close();
  backup = await backedUp.backUp();
  await cluster.etcdctl('put', '/apisix/routes/1', 'route');
  await cluster.etcdctl('del', 'by-dev/meta/session/000007');
  await cluster.etcdctl('snapshot', 'save', at('new.db'));
});

after(async () => {
  await backedUp[Symbol.asyncDispose]();
  await scratch[Symbol.asyncDispose]();
});

async function run(args: string[], code = 0, env: Record<string, string> = {}) {
  const result = await runInProcess(args, env);
  assert.equal(result.code, code, result.stdout + result.stderr);
  return result;
}

const runJson = async (args: string[], code = 0, env: Record<string, string> = {}) =>
  JSON.parse((await run([...args, '-o', 'json'], code, env)).stdout);

test('verify FILE says what it checked, also in a packed file, and writes nothing', async () => {
  const bytes = await readFile(at('new.db'));
  await writeFile(at('new.gz'), gzipSync(bytes));
  await writeFile(at('new.zst'), zstdCompressSync(bytes));
  const files = await readdir(scratch.path);
  for (const name of ['new.db', 'new.gz', 'new.zst']) {
    const { stdout } = await run(['verify', at(name)]);
    assert.match(
      stdout,
      / yes\n\nchecked: .*SHA-256.*\nchecked: .*every page.*\nnot checked: .*no manifest.*\n$/,
    );
  }
  assert.deepEqual(await readdir(scratch.path), files);
});

test('verify FILE does not claim a checksum for a copy of member/snap/db', async () => {
  await copyFile(join(backedUp.cluster.member(0).dataDir, 'member/snap/db'), at('db'));
  assert.match((await run(['verify', at('db')])).stdout, /structure only\n[^]*not checked: .*no checksum/);
  const { backups } = await runJson(['verify', at('db')]);
  assert.deepEqual([backups[0].checksumChecked, backups[0].structureChecked], [false, true]);
  assert.deepEqual((await runJson(['diff', at('old.db'), at('db')])).created, ['/apisix/routes/1']);
});

test('verify, usage and diff refuse a file that is not an intact snapshot', async () => {
  const bytes = await readFile(at('new.db'));
  const flipped = Buffer.from(bytes);
  flipped.write('R', bytes.lastIndexOf('route'));
  const cases: [content: Buffer | string, code: number, problem: RegExp][] = [
    ['', 4, /it is empty/],
    ['text\n'.repeat(9000), 4, /not an etcd database/],
    [bytes.subarray(0, 16_384), 4, /truncated/],
    [gzipSync(bytes).subarray(0, -100), 4, /truncated/],
    [flipped, 4, /does not match etcd's own checksum/],
    ['age-encryption.org/v1\n', 2, /BACKUP_AGE_IDENTITY_FILE/],
  ];
  for (const [content, code, problem] of cases) {
    await writeFile(at('bad'), content);
    for (const args of [['verify'], ['usage'], ['diff', at('old.db')]])
      assert.match((await run([...args, at('bad')], code)).stderr, problem);
    assert.equal((await runJson(['verify', at('bad')], code)).backups[0].whole, false);
  }
  assert.match((await run(['verify', scratch.path], 4)).stderr, /not a regular file/);
  assert.match((await run(['usage', at('missing')], 2)).stderr, /no such file/);
});

test('usage FILE shows prefixes and leases, and names another Kubernetes prefix', async () => {
  const { stdout } = await run(['usage', at('new.db')]);
  assert.match(stdout, /^PREFIX .*\nby-dev\/meta\/session\/ .* 19 +21\n\/kubernetes\.io\/pods\/ /);
  assert.match(stdout, /^etcd leases: 1,200, which take .* KiB, more than all values/m);
  assert.match(stdout, /set OBJECT_PREFIX=\/kubernetes\.io\/$/m);
  const { file, source, resources } = await runJson(['usage', at('new.db')]);
  assert.deepEqual(
    [file, source, resources.length, resources[0].resource],
    [at('new.db'), 'file', 1, '(other keys)'],
  );
});

test("a manifest has the prefixes and the leases without the run's own, and OBJECT_PREFIX overrides it", async () => {
  const stored = await runJson(['usage', backup], 0, backedUp.env);
  assert.deepEqual(
    [stored.source, stored.leases?.count, stored.prefixes[0].prefix],
    ['manifest', LEASES, 'by-dev/meta/session/'],
  );
  const other = await runJson(['usage', backup], 0, { ...backedUp.env, OBJECT_PREFIX: 'by-dev/meta/' });
  assert.deepEqual([other.source, other.resources[0].resource], ['backup', 'session']);
  const { stdout } = await run(['history'], 0, backedUp.env);
  assert.match(stdout, /largest prefix: by-dev\/meta\/session\/.*\n1,200 leases take/);
});

test('usage reads the backup if the manifest of an earlier version has mostly other keys', async () => {
  const file = join(backedUp.folder, `${backup}.json`);
  const text = await readFile(file, 'utf8');
  const added = ['objectPrefix', 'prefixes', 'kubernetesPrefixes', 'leases'];
  await writeFile(
    file,
    JSON.stringify(JSON.parse(text), (key, value) => (added.includes(key) ? undefined : value)),
  );
  const { source, prefixes } = await runJson(['usage', backup], 0, backedUp.env);
  await writeFile(file, text);
  assert.deepEqual([source, prefixes.length], ['backup', 2]);
});

test('diff compares files and backups, and names the deleted keys of all groups first', async () => {
  const { stdout } = await run(['diff', at('old.db'), at('new.db')]);
  assert.match(stdout, /^PREFIX .*\n\/apisix\/routes\/ +1 +0 +0\nby-dev\/meta\/session\/ +0 +0 +1\n/);
  assert.match(stdout, /KEY\ndeleted +by-dev\/meta\/session\/000007\ncreated +\/apisix/);
  const { groups, prefixes } = await runJson(['diff', backup, at('new.db')], 0, backedUp.env);
  assert.deepEqual(groups, [{ resource: '(other keys)', namespace: '', created: 1, changed: 0, deleted: 1 }]);
  assert.deepEqual(prefixes[0], { prefix: '/apisix/routes/', created: 1, changed: 0, deleted: 0 });
  assert.match((await run(['diff', at('old.db'), join(backedUp.folder, backup)])).stdout, /^nothing was/);
  assert.match((await run(['diff', at('new.db'), at('old.db')], 2)).stderr, /Specify the older one first/);
});

for (const version of ['3.4', '3.5', '3.7'] as const)
  test(`a snapshot of etcd ${version} is read, and not compared with one of another cluster`, async () => {
    await using cluster = await startCluster({ version });
    const [empty, file] = [at(`empty-${version}.db`), at(`${version}.db`)];
    await cluster.etcdctl('snapshot', 'save', empty);
    await cluster.etcdctl('put', '/service/batman/leader', 'pg1');
    await cluster.etcdctl('snapshot', 'save', file);
    assert.match((await run(['verify', empty])).stderr, /has no keys/);
    assert.equal((await runJson(['usage', file])).prefixes[0].prefix, '/service/batman/');
    assert.deepEqual((await runJson(['diff', empty, file])).created, ['/service/batman/leader']);
    assert.match((await run(['diff', empty, at('new.db')], 2)).stderr, /no member in common/);
  });
