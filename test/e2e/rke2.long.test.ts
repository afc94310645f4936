import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { after, test } from 'node:test';
import { startNetwork } from '../support/kubernetes/network.ts';
import { createAuthority } from '../support/tls/pki.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitUntil } from '../support/util/wait.ts';
import { installRke2, TOKEN } from './rke2-servers.ts';

// A stand-in for RKE2 with a real systemd, containerd, kubelet and etcd. Each `restore` checks that the workloads, their
// volume and etcd's disk are untouched. Each test continues with the state that the previous one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const network = stack.use(await startNetwork());
const authority = await createAuthority(stack.use(await scratchFolder('authority')).path);
const one = stack.use(await installRke2(network, authority, 1));
const two = stack.use(await installRke2(network, authority, 2, '/var/data/rke2'));
for (const server of [one, two]) {
  await server.shell('systemctl start rke2-server');
  await waitUntil(
    'the workloads run',
    async () => (await server.listContainers('kube-proxy|database')).length === 2,
  );
  await server.etcdctl(`put /bootstrap/${hash('sha256', TOKEN).slice(0, 12)} keys`);
  await server.etcdctl(`put key ${server.name}`);
  await server.etcdctl('snapshot save /var/restore/saved.db');
  await server.etcdctl('put key later');
}

const RESTORE = 'etcd-upkeep restore /var/restore/saved.db --replace-healthy --yes --start';
const UNDO = 'etcd-upkeep restore --undo --yes';
const GET = 'get key --print-value-only';

test('a server whose disk is busy is restored, and its API server restarts', async () => {
  await one.shell('systemd-run --working-directory=/var/lib/rancher/rke2/server/db sleep infinity');
  const before = await one.listContainers('kube-apiserver');
  await one.restore(RESTORE);
  assert.equal(await one.etcdctl(GET), one.name);
  assert.notDeepEqual(await one.listContainers('kube-apiserver'), before);
});

test('a server with a data-dir is restored and undone', async () => {
  await two.restore(RESTORE);
  assert.equal(await two.etcdctl(GET), two.name);
  await two.restore(UNDO);
  assert.equal(await two.etcdctl(GET), 'later');
});

test('a failed restore leaves neither the control plane nor a containerd running, and is undone', async () => {
  await two.shell('touch /run/fail-reset');
  assert.match(await two.restore(RESTORE, 5), /injected fault.*\[restore-step-failed\]/);
  assert.deepEqual(await two.listContainers('etcd|kube-apiserver'), []);
  assert.equal(await two.shell('pgrep -x containerd || true'), '');
  await two.restore(UNDO);
  assert.equal(await two.etcdctl(GET), 'later');
});

test('a join that is killed while it stops the pods continues, and the workloads keep running', async () => {
  const join = 'etcd-upkeep restore --join 10.0.0.1 --replace-healthy --yes';
  await two.watch(() =>
    two.shell(
      `${join} & until systemctl is-active --quiet etcd-upkeep-containerd; do kill -0 $!; sleep 0.02; done; kill -KILL $!`,
    ),
  );
  await two.restore(join);
  assert.equal(await two.etcdctl(GET), one.name);
  assert.equal((await one.etcdctl('member list')).match(/started.*false/g)?.length, 2);
});
