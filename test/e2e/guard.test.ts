import assert from 'node:assert/strict';
import { readFile, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { listFiles } from '../support/backups/stored-backup.ts';
import { fillUntilFull } from '../support/etcd/fill.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { MIB } from '../support/util/units.ts';
import { poll } from './api.ts';
import { completeJob, createJob, install, NAMESPACE } from './release.ts';

/** The guard as a static pod, placed on a node as the chart's ConfigMap says, and a cluster whose etcd is full. */

const GUARD = 'etcd-upkeep-guard';
/** So small that all written history is within the window that a run normally keeps. */
const QUOTA = 32 * MIB;
const HISTORY = { prefix: '/history/', keys: 4, valueBytes: 65_536, overwrites: 400 };
const NEVER = '0 0 31 2 *';

let node: Node;
before(async () => {
  node = await startNode({ etcd: { quotaBytes: QUOTA } });
  const guard = { schedule: NEVER, minPause: '0s', staticPod: { enabled: true, every: '3s' } };
  await install(node, { values: { schedule: NEVER, defrag: { wait: '0s' }, guard } });
});
after(() => node[Symbol.asyncDispose]());

test('at NOSPACE no Job can be created, and a guard that is installed afterwards frees the cluster', async () => {
  await fillUntilFull(node.etcd, HISTORY);
  await assert.rejects(createJob(node, 'too-late'), /database space exceeded/);
  await place();
  await waitUntilWritable('placed');
});

test('an installed guard does nothing while the cluster is healthy, and frees a cluster that fills up', async () => {
  // kubectl logs needs the mirror pod. kubelet could not create it at NOSPACE, and retries only after a minute.
  const logs = join(node.folder, 'kubelet', 'logs');
  await poll('a check without a run', async () => {
    const file = (await listFiles(logs)).find((path) => path.includes(GUARD)) ?? assert.fail('no log');
    return (await readFile(join(logs, file), 'utf8')).includes('"msg":"no run is needed"');
  });
  await fillUntilFull(node.etcd, HISTORY);
  await waitUntilWritable('there');
});

test('after the guard has freed the cluster, Jobs run again', async () => {
  await completeJob(node, 'check', GUARD);
  await completeJob(node, 'run');
});

/** Installs the guard on the node, as the chart notes and the documentation say. */
async function place(): Promise<void> {
  const tools = await node.makeFolder('tools');
  await symlink(await kubernetes('kubectl'), join(tools, 'kubectl'));
  const path = '--output=jsonpath={.data.place\\.sh}';
  const script = await node.kubectl('-n', NAMESPACE, 'get', 'configmap', GUARD, path);
  await node.inside('env', `PATH=${tools}:${process.env['PATH']}`, 'sh', '-c', script);
}

async function waitUntilWritable(configMap: string): Promise<void> {
  await poll('Kubernetes can write', async () => {
    assert.equal(await node.etcd.etcdctl('alarm', 'list'), '');
    return node.kubectl('create', 'configmap', configMap);
  });
}
