import assert from 'node:assert/strict';
import { copyFile, mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { read } from '../support/docs/pages.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { restoreSnapshot } from '../support/etcd/restored-cluster.ts';
import { startApiServer } from '../support/kubernetes/apiserver.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { runProgram } from '../support/process/run-program.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

// Follows "PVCs" in docs/recover-one-object.md, with a controller manager. The tests build on each other.

const [, section = ''] = /^### PVCs$([^]*?)^#/m.exec(read('docs/recover-one-object.md')) ?? [];
const [PREPARE = '', RETAINED = '', DELETED = ''] = section.match(/(?<=```console\n)[^`]+/g) ?? assert.fail();

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { path: home } = stack.use(await scratchFolder('home'));
const etcd = stack.use(await startCluster());
const live = stack.use(await startApiServer({ etcd }));
stack.use(await startControllers(live));
await symlink(await kubernetes('kubectl'), join(home, 'kubectl'));
await symlink(join(REPOSITORY, 'docs/browse/recover.sh'), join(home, 'recover.sh'));

const env = { ...live.env, HOME: home, PATH: `${home}:${process.env.PATH}` };
const type = (script: string) =>
  runProgram('bash', ['-eo', 'pipefail', '-c', script], { cwd: home, env, timeoutMs: 240_000 });
const shop = (command: string) => type(`kubectl -n shop ${command}`);

/** Waits until the PVC is bound, and returns the name of its volume. */
async function waitForVolume(claim: string): Promise<string> {
  await shop(`wait --for=create --timeout=120s pvc/${claim}`);
  await shop(`wait --for=jsonpath={.status.phase}=Bound --timeout=120s pvc/${claim}`);
  return shop(`get pvc/${claim} --output=jsonpath={.spec.volumeName}`);
}

const recoverRetained = (claim: string, volume: string) =>
  type(RETAINED.replace('VOLUME', volume).replaceAll(/\bdata\b/g, claim));

const accessModes = ['ReadWriteOnce'];
const buildVolume = (name: string, storageClassName: string) => ({
  apiVersion: 'v1',
  kind: 'PersistentVolume',
  metadata: { name },
  spec: { accessModes, storageClassName, capacity: { storage: '1Gi' }, hostPath: { path: join(home, name) } },
});
const buildClaim = (storageClassName: string) => ({
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name: 'data', namespace: 'shop' },
  spec: { accessModes, storageClassName, resources: { requests: { storage: '1Gi' } } },
});
const labels = { app: 'db' };

await live.kubectl('create', 'namespace', 'shop');
await apply(live, buildVolume('old-files', 'files'), buildVolume('old-db', 'db'), buildClaim('files'), {
  apiVersion: 'apps/v1',
  kind: 'StatefulSet',
  metadata: { name: 'db', namespace: 'shop' },
  spec: {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { containers: [{ name: 'db', image: 'localhost/db' }] } },
    volumeClaimTemplates: [buildClaim('db')],
  },
});
for (const claim of ['data', 'data-db-0']) await waitForVolume(claim);
// These stand for the empty volumes that a provisioner would create.
await apply(live, buildVolume('empty-files', 'files'), buildVolume('empty-db', 'db'));
await etcd.etcdctl('snapshot', 'save', join(home, 'snapshot.db'));
const backup = stack.use(
  await startApiServer({ etcd: stack.use(await restoreSnapshot(join(home, 'snapshot.db'))) }),
);
await mkdir(join(home, 'recover'));
await copyFile(backup.kubeconfig, join(home, 'recover/kubeconfig'));

test("the PVCs of a deleted namespace are bound to their retained volumes, including a StatefulSet's", async () => {
  await type('kubectl delete namespace shop');
  await type(PREPARE);
  await recoverRetained('data', 'old-files');
  await recoverRetained('data-db-0', 'old-db');
  assert.doesNotMatch(await type('bash recover.sh namespace shop'), /data-db-0/);
  await shop('wait --for=create --timeout=120s pod/db-0');
  assert.deepEqual([await waitForVolume('data'), await waitForVolume('data-db-0')], ['old-files', 'old-db']);
});

test('a replaced PVC stays bound to its volume', async () => {
  await shop('label pvc/data added=since');
  await type('bash recover.sh replace shop pvc data');
  await shop(
    String.raw`wait --for='jsonpath={.metadata.annotations.pv\.kubernetes\.io/bind-completed}' pvc/data`,
  );
  assert.equal(await waitForVolume('data'), 'old-files');
});

test('a StatefulSet that was recovered before its PVC gets its retained volume back', async () => {
  const output = await type('kubectl delete namespace shop; bash recover.sh namespace shop');
  assert.match(output, /#pvcs\n.*\/data\n.*\/data-db-0\n/);
  assert.equal(await waitForVolume('data-db-0'), 'empty-db');
  await shop('scale statefulset/db --replicas=0');
  await shop('delete pvc/data-db-0');
  await recoverRetained('data-db-0', 'old-db');
  assert.doesNotMatch(await type('bash recover.sh namespace shop'), /data-db-0/);
  await shop('wait --for=create --timeout=120s pod/db-0');
  assert.equal(await waitForVolume('data-db-0'), 'old-db');
});

test('a PVC whose volume was deleted is bound to an empty one', async () => {
  await type('kubectl delete pv old-files');
  await type(DELETED);
  assert.equal(await waitForVolume('data'), 'empty-files');
});
