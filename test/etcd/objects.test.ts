import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, beforeEach, describe, test } from 'node:test';
import type { Report } from '../../src/run/report.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { deleteAll } from '../support/etcd/fill.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { type Scratch, scratchFolder } from '../support/util/scratch-folder.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** Without the structure check, objects are counted by requests to etcd. */
const BY_REQUESTS = { BACKUP_CHECK_STRUCTURE: 'false' };

const some = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, index) => `${prefix}/default/o${index}`);

describe('object counts', () => {
  let cluster: Cluster;
  let store: Scratch;

  before(async () => {
    [cluster, store] = await Promise.all([startCluster(), scratchFolder('store')]);
  });
  beforeEach(() => deleteAll(cluster, '/'));
  after(async () => {
    await cluster[Symbol.asyncDispose]();
    await store[Symbol.asyncDispose]();
  });

  async function put(keys: readonly string[]): Promise<void> {
    for (let at = 0; at < keys.length; at += 128) {
      const success = keys.slice(at, at + 128).map((key) => ({
        request_put: { key: Buffer.from(key).toString('base64'), value: btoa('x') },
      }));
      await callGateway(cluster.member(0).clientUrl, {}, 'kv/txn', { body: { success } });
    }
  }

  async function run(extra: Record<string, string> = {}): Promise<Report> {
    const env = { ...cluster.env, BACKUP_STORE: `file://${store.path}`, ...BACKUP_ONLY, ...extra };
    return assertRunEnded(await runJob(env), 0, 'nothing-needed');
  }

  test('objects are counted by resource, the most frequent first, both from the backup and by requests', async () => {
    await put([
      ...some('/registry/pods', 5),
      ...some('/registry/podtemplates', 2),
      '/registry/minions/cp-1',
      ...some('/registry/services/specs', 3),
      ...some('/registry/services/endpoints', 4),
      ...some('/registry/cert-manager.io/certificates', 6),
      ...some('/registry/cert-manager.io/issuers', 1),
      '/registry/health',
      '/other/pods/default/x',
      'compact_rev_key',
    ]);
    const { objects } = await run();
    const requested = (await run(BY_REQUESTS)).objects;
    assert.deepEqual([requested?.total, requested?.byResource], [objects?.total, objects?.byResource]);
    assert.equal(objects?.total, 23);
    assert.deepEqual(objects.byResource, {
      'certificates.cert-manager.io': 6,
      pods: 5,
      endpoints: 4,
      services: 3,
      podtemplates: 2,
      health: 1,
      'issuers.cert-manager.io': 1,
      nodes: 1,
    });
    assert.deepEqual(
      Object.fromEntries(objects.resources.map(({ resource, count }) => [resource, count])),
      objects.byResource,
    );
    assert.deepEqual(Object.keys(objects?.byResource ?? {}).slice(0, 4), [
      'certificates.cert-manager.io',
      'pods',
      'endpoints',
      'services',
    ]);
  });

  test('objects with unusual names are counted too', async () => {
    const names = ['po ds', 'a"b', 'ü', 'x\ny', '', '日本.example/本'];
    await put(names.map((name) => `/registry/${name}/default/x`));
    const { objects } = await run();
    assert.equal(objects?.total, names.length);
    assert.deepEqual(Object.keys(objects.byResource).toSorted(), [
      '(no name)',
      'a"b',
      'po?ds',
      'x?y',
      'ü',
      '本.日本.example',
    ]);
  });

  test('300 custom resources cost no request if the backup was scanned, and less than one each otherwise', async () => {
    const resources = Array.from(
      { length: 300 },
      (_, index) => `group${index % 30}.example.com/kind${index}`,
    );
    await put([
      ...resources.map((resource) => `/registry/${resource}/default/x`),
      ...some('/registry/configmaps', 5),
    ]);
    const initial = await countRanges();
    await run();
    const asked = await countRanges();
    assert.ok(asked - initial < 30, `${asked - initial} Range requests`);
    const { objects } = await run(BY_REQUESTS);
    assert.equal(objects?.total, 305);
    assert.equal(Object.keys(objects.byResource).length, 50);
    assert.equal(Object.keys(objects.byResource)[0], 'configmaps');
    const requests = (await countRanges()) - asked;
    assert.ok(requests > 30 && requests < 150, `${requests} Range requests`);
  });

  test('counting any number of resources costs at most 500 requests, and the report stays short', async () => {
    await put(Array.from({ length: 600 }, (_, index) => `/registry/kind${index}/default/x`));
    const asked = await countRanges();
    const METRICS_TEXTFILE = join(store.path, 'etcd.prom');
    const { objects } = await run({ ...BY_REQUESTS, METRICS_TEXTFILE });
    assert.equal(objects?.total, 600);
    const requests = (await countRanges()) - asked;
    assert.ok(requests <= 520, `${requests} Range requests`);
    const series = (await readFile(METRICS_TEXTFILE, 'utf8')).match(/^etcd_upkeep_objects\{.*$/gm) ?? [];
    assert.equal(series.length, 51);
    assert.match(series.at(-1) ?? '', /resource="other".*\} 550$/);
  });

  async function countRanges(): Promise<number> {
    const answer = await fetch(`${cluster.member(0).clientUrl}/metrics`);
    const line = /^grpc_server_started_total\{grpc_method="Range".*\} (\S+)$/m.exec(await answer.text());
    return Number(line?.[1] ?? 0);
  }

  test('the report notes when most objects are Events', async () => {
    await put([...some('/registry/events', 6), ...some('/registry/pods', 4)]);
    assertMentions((await run()).objects?.note, '60 %', '--event-ttl');
    await put(some('/registry/secrets', 4));
    assert.equal((await run()).objects?.note, undefined);
  });

  test('objects are counted only below OBJECT_PREFIX', async () => {
    await put([...some('/kubernetes.io/pods', 3), ...some('/registry/pods', 2)]);
    assert.deepEqual((await run({ OBJECT_PREFIX: '/kubernetes.io/' })).objects?.byResource, { pods: 3 });
    assert.equal((await run({ OBJECT_PREFIX: '/nowhere' })).objects?.total, 0);
  });

  test('an empty cluster has no objects, and none are counted if counting is off', async () => {
    assert.deepEqual((await run()).objects, { total: 0, byResource: {}, resources: [] });
    await put(some('/registry/pods', 2));
    for (const env of [{}, BY_REQUESTS])
      assert.equal((await run({ ...env, OBJECT_COUNTS: 'false' })).objects, undefined);
  });
});
