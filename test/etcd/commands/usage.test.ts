import assert from 'node:assert/strict';
import { readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { formatManifest, type Manifest, parseManifest } from '../../../src/backup/manifest.ts';
import type { Usage } from '../../../src/bolt/usage/usage.ts';
import { createAgeKey } from '../../support/backups/age.ts';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { connectEtcd } from '../../support/etcd/client.ts';
import { runJson } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { readReferenceUsage } from '../../support/etcd/reference-usage.ts';
import { flipMiddleBit } from '../../support/backups/three-backups.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { pluck, refuse, run } from './helpers.ts';

const BINARY = Buffer.from([0x61, 0xff, 0x00, 0x1b, 0x5b, 0x32, 0x4a]);
const EVIL = '/registry/pods/shop/evil\u001b[2J\u202e';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const backedUp = stack.use(await startBackedUpCluster());
const age = await createAgeKey(stack.use(await scratchFolder('usage')).path, 'key');
const client = await connectEtcd(backedUp.cluster, backedUp.cluster.member(0));
stack.defer(() => client.close());
const put = (key: string | Buffer, bytes: number) => client.put(key).value(Buffer.alloc(bytes, 'v'));
await write();
const name = await backedUp.backUp();
const encrypted = await backedUp.backUp({ BACKUP_AGE_RECIPIENTS: age.recipient });

/** Writes keys that are changed, deleted and created again, and several in one transaction. */
async function write(): Promise<void> {
  const pods = (first: number, step: number, bytes: number): Promise<unknown> =>
    Promise.all(
      Array.from({ length: Math.floor((300 - first) / step) }, (_, index) => {
        const at = first + index * step;
        return put(`/registry/pods/ns-${at % 7}/pod-${at}`, bytes + at);
      }),
    );
  await pods(0, 1, 300);
  await pods(0, 3, 100);
  for (let at = 0; at < 40; at += 1) await put('/registry/leases/kube-node-lease/cp-1', 200);
  for (let at = 0; at < 5; at += 1) await put(`/registry/nodes/node-${at}`, 70_000);
  await client.delete().prefix('/registry/pods/ns-3/');
  await pods(3, 14, 50);
  const puts = Array.from({ length: 60 }, (_, at) =>
    client.put(`/registry/secrets/shop/s${at}`).value('x'.repeat(at)),
  );
  await client
    .if('/registry/nodes/node-0', 'Version', '>', 0)
    .then(...puts, client.delete().key('/registry/nodes/node-4'))
    .commit();
  await put('/registry/services/specs/shop/web', 900);
  await put('/registry/services/endpoints/shop/web', 90);
  await put('/registry/cert-manager.io/certificates/shop/tls', 4000);
  await put('/registry/apiregistration.k8s.io/apiservices/v1.', 10);
  await put('compact_rev_key', 4);
  await put(BINARY, 6000);
  await put(EVIL, 5000);
  await put('/registry/pods/shop/empty', 0);
}

/** Classifies the keys that `write` creates. */
function classifyKey(key: string): { resource: string; namespace: string } {
  const [, , first = '', second = '', third = ''] = key.split('/');
  if (!key.startsWith('/registry/')) return { resource: '(other keys)', namespace: '' };
  if (first === 'services')
    return { resource: second === 'specs' ? 'services' : 'endpoints', namespace: third };
  if (first === 'cert-manager.io') return { resource: 'certificates.cert-manager.io', namespace: third };
  if (first.includes('.')) return { resource: 'apiservices.apiregistration.k8s.io', namespace: '' };
  return { resource: first, namespace: first === 'nodes' ? '' : second };
}

const indexBy = (rows: Record<string, unknown>[], by: string) =>
  Object.fromEntries(rows.map(({ [by]: its, ...figures }) => [its, figures]));

const decodeKey = (hex: string): string =>
  hex === BINARY.toString('hex') ? 'a\udcff\u0000\u001b[2J' : Buffer.from(hex, 'hex').toString();

async function rewriteManifest(changes: Partial<Manifest>): Promise<void> {
  const file = join(backedUp.folder, `${name}.json`);
  const manifest = parseManifest(await readFile(file, 'utf8'));
  assert.ok(manifest.ok);
  await writeFile(file, formatManifest({ ...manifest.value, ...changes }));
}

test('usage counts the same in a backup as etcd reports', async () => {
  const { revision, backup, source, ...usage } = await runJson(
    ['usage', name, '--top', '1000'],
    backedUp.env,
  );
  const expected = await readReferenceUsage(client, revision, classifyKey);
  assert.deepEqual([backup, source], [name, 'backup']);
  assert.deepEqual(usage.total, expected.total);
  assert.ok(expected.total.historyBytes > 0 && expected.total.keys < expected.revisions.size);
  assert.deepEqual(indexBy(usage.resources, 'resource'), expected.byResource);
  assert.deepEqual(indexBy(usage.namespaces, 'namespace'), expected.byNamespace);
  for (const [list, field] of [
    ['largest', 'bytes'],
    ['mostRevised', 'revisions'],
  ] as const) {
    const [keys, scores] = [pluck(usage[list], 'key'), pluck(usage[list], field).map(Number)];
    const wanted = new Map([...expected[field]].map(([key, score]) => [decodeKey(key), score]));
    assert.deepEqual(new Map(keys.map((key, index) => [key, scores[index]])), wanted);
    assert.deepEqual(
      scores,
      scores.toSorted((a, b) => b - a),
    );
  }
});

test('a run counts the same usage, and its manifest has the top entries of each list', async () => {
  const read = await runJson(['usage', name, '--top', '51'], backedUp.env);
  const stored = await runJson(['usage', name], backedUp.env);
  assert.deepEqual([read.source, stored.source], ['backup', 'manifest']);
  for (const list of ['largest', 'mostRevised']) read[list].pop();
  assert.deepEqual(stored, { ...read, source: 'manifest' });
});

test('usage prints tables, the largest entries first, with advice', async () => {
  const { stdout, stderr } = await run(['usage', name, '--top', '60'], backedUp.env);
  assertMentions(stderr, 'prod', name);
  assert.match(
    stdout,
    /^RESOURCE +SHARE +LIVE +HISTORY +KEYS +REVISIONS\nnodes +\d[\d.]* % +273\.4 KiB +68\.4 KiB +4 +6$/m,
  );
  assert.match(stdout, /^all +100 % /m);
  assert.match(stdout, /^\(none\) /m);
  assert.match(stdout, /^40 +\/registry\/leases\/kube-node-lease\/cp-1$/m);
  assert.match(stdout, /evil<U\+001B>\[2J<U\+202E>$/m);
  assert.match(stdout, /a<U\+DCFF><U\+0000><U\+001B>\[2J$/m);
});

test('usage reads an encrypted backup with its identity, and reports a missing identity', async () => {
  const args = ['usage', encrypted, '--top', '70'];
  await refuse(args, backedUp.env, 2, 'backup-key-missing', 'BACKUP_AGE_IDENTITY_FILE');
  const { backup } = await runJson(args, { ...backedUp.env, BACKUP_AGE_IDENTITY_FILE: age.file });
  assert.equal(backup, encrypted);
});

test('usage separates objects from other keys by OBJECT_PREFIX', async () => {
  const env = { ...backedUp.env, OBJECT_PREFIX: '/registry/pods' };
  const { resources } = await runJson(['usage', name, '--top', '70'], env);
  assert.ok(resources.some(({ resource }: { resource: string }) => resource === 'ns-1'));
  await refuse(['usage'], { ...backedUp.env, OBJECT_PREFIX: 'a b' }, 2, 'config-invalid', 'OBJECT_PREFIX');
});

describe('usage from the manifest', () => {
  const figures = { keys: 1, revisions: 5, liveBytes: 10, historyBytes: 40 };
  const usage: Usage = {
    total: { keys: 20, revisions: 100, liveBytes: 200, historyBytes: 800 },
    resources: Array.from({ length: 20 }, (_, at) => ({
      resource: at === 0 ? 'events' : `r${at}`,
      ...figures,
    })),
    namespaces: [{ namespace: 'shop', keys: 20, revisions: 100, liveBytes: 200, historyBytes: 800 }],
    largest: Array.from({ length: 20 }, (_, at) => ({ key: `/registry/r${at}/x`, bytes: 10 })),
    mostRevised: Array.from({ length: 20 }, (_, at) => ({ key: `/registry/r${at}/x`, revisions: 5 })),
  };
  before(() => rewriteManifest({ usage }));

  test('usage -o json prints all usage data of the manifest without reading the backup', async () => {
    assert.partialDeepStrictEqual(await runJson(['usage', name], backedUp.env), {
      source: 'manifest',
      ...usage,
    });
  });

  test('a usage table has ten rows and a sum of the rest, or as many rows as --top says', async (t) => {
    t.assert.snapshot((await run(['usage', name], backedUp.env)).stdout);
    const { resources, largest } = await runJson(['usage', name, '--top=3'], backedUp.env);
    assert.deepEqual([resources.length, largest.length], [4, 3]);
  });

  test('usage reads the backup, which must be intact, if --top exceeds what the manifest has', async () => {
    assert.equal((await runJson(['usage', name, '--top', '51'], backedUp.env)).source, 'backup');
    const file = join(backedUp.folder, name);
    const whole = await readFile(file);
    await truncate(file, whole.length - 1);
    await refuse(['usage', name], backedUp.env, 4, 'backup-damaged', name);
    await writeFile(file, whole);
    await flipMiddleBit(file);
    await refuse(['usage', name, '--top', '51'], backedUp.env, 4, 'backup-damaged', name);
    await writeFile(file, whole);
  });
});

test('usage points out Events that fill the database', async () => {
  const total = { keys: 90, revisions: 90, liveBytes: 900, historyBytes: 0 };
  const groups = { resources: [{ resource: 'events', ...total }], namespaces: [{ namespace: '', ...total }] };
  await rewriteManifest({ usage: { total, ...groups, largest: [], mostRevised: [] } });
  assertMentions((await run(['usage', name], backedUp.env)).stdout, '--event-ttl');
});
