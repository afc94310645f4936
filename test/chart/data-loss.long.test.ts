import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROUTINE_RESOURCES } from '../../src/util/routine-resources.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { startApiServer } from '../support/kubernetes/apiserver.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { assertCommandEnded, runCommand, runJson } from '../support/process/run-command.ts';
import { getReport } from '../support/run/report.ts';
import { waitUntil } from '../support/util/wait.ts';

// The example in docs/data-loss.md. TEST_DIAGNOSTICS=1 prints its output.

const containers = [{ name: 'main', image: 'example.invalid/main' }];
const SPECS: Record<string, object> = {
  Secret: { apiVersion: 'v1', stringData: { password: 'x' } },
  PersistentVolumeClaim: {
    apiVersion: 'v1',
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  },
  Service: { apiVersion: 'v1', spec: { selector: { app: 'web' }, ports: [{ port: 80 }] } },
  Job: { apiVersion: 'batch/v1', spec: { template: { spec: { containers, restartPolicy: 'Never' } } } },
  ReplicaSet: {
    apiVersion: 'apps/v1',
    spec: {
      replicas: 150,
      selector: { matchLabels: { app: 'web' } },
      template: { metadata: { labels: { app: 'web' } }, spec: { containers } },
    },
  },
};

test("Kubernetes' controllers neither raise the alarm nor hide a loss", async (t) => {
  await using etcd = await startCluster({ size: 3 });
  await using api = await startApiServer({ etcd });
  await using _controllers = await startControllers(api, ['--kube-api-qps=500', '--kube-api-burst=500']);
  const on = (NODE_NAME: string) => ({
    ...etcd.env,
    CLUSTER_NAME: 'production',
    NODE_NAME,
    BACKUP_STORE: join(etcd.folder, NODE_NAME),
  });
  const run = async (node: string) => getReport(assertCommandEnded(await runCommand(['run'], on(node)), 0));
  const count = async (resource: string) =>
    (await etcd.etcdctl('get', '--prefix', `/registry/${resource}/`, '--keys-only')).match(/registry/g)
      ?.length ?? 0;
  const waitFor = (resource: string, keys: number) =>
    waitUntil(`${keys} ${resource}`, async () => (await count(resource)) === keys, 180_000);
  const deleteAll = (path: string) => api.kubectl('delete', `--raw=${path}?propagationPolicy=Background`);
  function create(kind: string, namespace: string, length: number) {
    const items = Array.from({ length }, (_, index) => ({
      kind,
      ...SPECS[kind],
      metadata: { name: `${kind.toLowerCase()}-${index}`, namespace },
    }));
    const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
    return api.kubectlWithInput(list, 'create', '--validate=false', '--filename=-');
  }

  for (const name of ['shop', 'ci']) await api.kubectl('create', 'namespace', name);
  await Promise.all([
    create('Secret', 'shop', 300),
    create('PersistentVolumeClaim', 'shop', 100),
    create('Job', 'ci', 400),
  ]);
  await create('Service', 'shop', 1);
  await waitFor('pods', 400);
  await run('cp-1');

  await deleteAll('/apis/batch/v1/namespaces/ci/jobs');
  await waitFor('pods', 0);
  const good = await run('cp-3');
  assert.deepEqual(good.suspectedLosses, []);

  for (const resource of ['secrets', 'persistentvolumeclaims'])
    await deleteAll(`/api/v1/namespaces/shop/${resource}`);
  await waitFor('persistentvolumeclaims', 0);
  await create('ReplicaSet', 'shop', 3);
  await create('Job', 'ci', 1);
  await waitFor('pods', 451);
  const { suspectedLosses = [] } = await run('cp-1');
  const name = String(good.backup?.name);
  assert.partialDeepStrictEqual(suspectedLosses, [{ backup: name, node: 'cp-3' }]);
  assert.match(String(suspectedLosses[0]?.reason), /secrets, persistentvolumeclaims/);

  const later = await runCommand(['run'], { ...on('cp-3'), LOG_FORMAT: 'text' });
  const { resources } = await runJson(['usage', 'latest', '--top', '50'], on('cp-3'));
  const names = resources.map(({ resource }: { resource: string }) => resource);
  assert.deepEqual(
    ROUTINE_RESOURCES.filter((one) => !one.includes('.') && !names.includes(one)),
    [],
  );
  const diff = assertCommandEnded(await runCommand(['diff', name, 'latest'], on('cp-3')), 0);
  const release = assertCommandEnded(await runCommand(['release', '--loss-only', name], on('cp-3')), 0);
  assert.deepEqual((await run('cp-1')).suspectedLosses, []);
  t.diagnostic([suspectedLosses[0]?.reason, later.stdout, diff.stdout, release.stdout].join('\n'));
});
