import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startNetwork } from '../support/kubernetes/network.ts';
import { initNode, installKubeadm, joinNode } from './kubeadm-nodes.ts';
import { listExited, READ_LEADER } from './pause.ts';

const KUBEADM_TLS = ['ca.crt', 'healthcheck-client.crt', 'healthcheck-client.key'].map(
  (name) => `/etc/kubernetes/pki/etcd/${name}`,
);

test("kubeadm's leading controllers exit if their node's etcd pauses for 20 seconds", async () => {
  await using network = await startNetwork();
  await using one = await installKubeadm(network, 1);
  await using two = await installKubeadm(network, 2);
  await using three = await installKubeadm(network, 3);
  await initNode(one);
  for (const host of [two, three]) await joinNode(host, one);
  const holder = await one.shell(`KUBECONFIG=/etc/kubernetes/admin.conf ${READ_LEADER}`);
  const leader = [one, two, three].find(({ name }) => holder.startsWith(name)) ?? assert.fail(holder);

  // Linux truncates the name of a process.
  const programs = ['etcd', 'kube-apiserver', 'kube-controller', 'kube-scheduler'];
  assert.deepEqual(await listExited(leader, 5, KUBEADM_TLS, programs), []);
  assert.equal((await listExited(leader, 20, KUBEADM_TLS, programs))[0], 'kube-controller');
});
