import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startNode } from '../support/kubernetes/node.ts';
import { completeJob, createJob, install, parseJobLog, upgrade, waitForDescription } from './release.ts';

// The default data directory under a real kubelet. The test node's etcd has its data elsewhere. The tests build on each other.

const node = await startNode();
after(() => node[Symbol.asyncDispose]());
const shell = (script: string) => node.inside('sh', '-ec', script);
const values = { suspend: true, backoffLimit: 0 };

test('a pod that lacks the certificates creates no directory', async () => {
  const hostPath = { cert: '/etc/kubernetes/pki/etcd/missing.crt' };
  await install(node, { values: { ...values, etcd: { tls: { hostPath } } } });
  await createJob(node, 'stuck');
  await waitForDescription(node, 'stuck', /missing\.crt is not a file/);
  await shell('test ! -e /var/lib/etcd');
});

test("a missing directory stays empty, as kubeadm's preflight check requires, and the run ignores it", async () => {
  await upgrade(node, { values });
  const { report } = parseJobLog(await completeJob(node, 'missing'));
  assert.ok(!report.warningCodes.includes('etcd-disk-unknown'));
  assert.equal(await shell('ls -A /var/lib/etcd'), '');
});

test('a pod starts if it cannot enter the directory, and if that is on a read-only file system', async () => {
  await shell('mount -t tmpfs -o ro,mode=700,uid=999 tmpfs /var/lib/etcd');
  await completeJob(node, 'closed');
});
