import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { isCode } from '../../../src/codes.ts';
import { connectEtcd } from '../../support/etcd/client.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { type JobResult, runJob } from '../../support/process/run-job.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { findTypeConflicts } from '../../support/run/field-types.ts';
import { LOW_THRESHOLDS } from '../../support/run/settings.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { share } from '../fixtures.ts';

/** A cluster with many resources and namespaces. Two resources have the name of one of Kubernetes' own. */
const KEYS = [
  '/registry/networkpolicies/default/one',
  '/registry/crd.projectcalico.org/networkpolicies/default/one',
  '/registry/longhorn.io/nodes/longhorn-system/one',
  ...Array.from(
    { length: 70 },
    (_, index) => `/registry/group${index}.platform.example.com/widgets/team-with-a-long-name-${index}/one`,
  ),
];

const cluster = share(await startCluster({ size: 3 }));
const server = share(await startS3());
const store = share(await scratchFolder('store'));
const results: JobResult[] = [];

async function run(extra: Record<string, string>): Promise<JobResult> {
  const settings = { CLUSTER_NAME: 'prod', BACKUP_STORE: `file://${store.path}`, BACKUP_KEEP_LAST: '1' };
  const result = await runJob({ ...cluster.env, ...LOW_THRESHOLDS, ...settings, ...extra });
  results.push(result);
  return result;
}

before(async () => {
  await fill(cluster, { keys: 50, valueBytes: 10_000, overwrites: 5 });
  const client = await connectEtcd(cluster, cluster.member(0));
  for (const key of KEYS) await client.put(key).value('x');
  client.close();

  assertRunEnded(await run({}), 0, 'ok');
  const bucket = { ...server.env(), BACKUP_STORE: 's3://backups/etcd?forcePathStyle=true' };
  const failingCopy = { BACKUP_COPY_STORE: 'file:///proc/none' };
  for (const extra of [failingCopy, bucket, bucket]) assert.equal((await run(extra)).code, 0);
  assertRunEnded(await run({ DRY_RUN: 'true' }), 0, 'dry-run');
  assertRunEnded(await run({ BACKUP_STORE: 'file:///proc/none' }), 4, 'failed');
  assertRunEnded(await run({ DRY_RUN: 'maybe', QUOTA_BYTES: 'much' }), 2, 'failed', 'config-invalid');
  const [down] = await cluster.followers();
  await down?.kill();
  assertRunEnded(await run({ ETCDCTL_DIAL_TIMEOUT: '3s' }), 5, 'partial', 'member-unreachable');
  const unreachable = { ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1', ETCDCTL_DIAL_TIMEOUT: '1s' };
  assertRunEnded(await run(unreachable), 3, 'failed', 'etcd-unreachable');
});

test('log lines have one type for each field', () => {
  const lines = results.flatMap((result) => result.lines);
  assert.deepEqual(findTypeConflicts(lines), []);
  for (const field of ['code', 'errorCode', 'problemCodes', 'warningCodes']) {
    const values = lines.flatMap((line) => line[field] ?? []);
    assert.ok(
      values.length > 0 && values.every((value) => typeof value === 'string' && isCode(value)),
      field,
    );
  }
});

test('log lines are shorter than 16 KiB, and the report says what was shortened', () => {
  for (const line of results.flatMap(({ stdout }) => stdout.split('\n'))) {
    assert.ok(Buffer.byteLength(line) < 16_384, `${Buffer.byteLength(line)} bytes: ${line.slice(0, 200)}`);
  }
  assert.deepEqual(results[0]?.report?.shortened, ['usage.resources', 'usage.namespaces']);
});

test('log lines name every resource in a list, and by a name that is one field', () => {
  const { objects } = assertRunEnded(results[0] ?? assert.fail(), 0, 'ok');
  assert.equal(objects?.byResource.networkpolicies, 1);
  assert.equal(objects.byResource['networkpolicies.crd.projectcalico.org'], undefined);
  assert.equal(objects.byResource.networkpolicies_crd_projectcalico_org, 1);
  const counts = objects.resources.map(({ count }) => count);
  assert.deepEqual(Object.values(objects.byResource), counts);
  assert.ok(objects.resources.some(({ resource }) => resource === 'networkpolicies.crd.projectcalico.org'));
});
