import assert from 'node:assert/strict';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { STATIC_PODS, type FakeNode } from './fake-node.ts';
import { runRestore, startInTerminal } from './run-restore.ts';

/** What an operator does on fake nodes, and what is checked afterwards. */

export const KEY = '/registry/configmaps/default/one';
export const CONFIRM_PROMPT = /Type yes:/;

/** Runs `restore` on a node without a terminal, and asserts its exit code. @returns both output streams */
export async function restoreOn(node: FakeNode, code: number, ...args: string[]): Promise<string> {
  const result = await runRestore(node.root, [...args, '--root', node.root], {});
  const { stdout, stderr } = assertCommandEnded(result, code);
  return `${stderr}${stdout}`;
}

export const startInteractiveRestore = (node: FakeNode, ...args: string[]) =>
  startInTerminal(node.root, [...args, '--root', node.root]);

/** The environment of the chart's job on this node. */
export const buildNodeEnv = ({ root }: FakeNode) => ({
  BACKUP_STORE: `file://${root}/var/backups/etcd-upkeep`,
  CLUSTER_NAME: 'prod',
});

/** Takes a backup into the node's own store. @returns its name */
export async function backUp(node: FakeNode, env: Record<string, string> = {}): Promise<string> {
  const quiet = { COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false', LOCK_TTL: '5s' };
  const { report, stdout } = await runJob({
    ETCDCTL_ENDPOINTS: node.clientUrl,
    ...buildNodeEnv(node),
    ...quiet,
    ...env,
  });
  return Object(report?.backup).name ?? assert.fail(stdout);
}

export async function saveSnapshot(node: FakeNode, name = 'saved.db'): Promise<string> {
  await node.etcdctl('snapshot', 'save', join(node.root, name));
  return join(node.root, name);
}

export const readKey = async (node: FakeNode, key = KEY): Promise<string> =>
  (await node.etcdctl('get', key, '--print-value-only')).trim();

export async function readStatus(node: FakeNode): Promise<{ clusterId: string; revision: number }> {
  const fields = await node.etcdctl('endpoint', 'status', '--write-out=fields');
  const read = (name: string): string => new RegExp(`"${name}" : (\\d+)`).exec(fields)?.[1] ?? '';
  return { clusterId: read('ClusterID'), revision: Number(read('Revision')) };
}

/** Asserts that these nodes are the voting members of one cluster, hold the same data, and run their control planes. */
export async function assertOneCluster(nodes: readonly FakeNode[], value: string): Promise<void> {
  const [first = assert.fail()] = nodes;
  for (const node of nodes) {
    await node.untilRunning(...STATIC_PODS);
    await node.untilHealthy();
  }
  await first.etcdctl('put', 'test', 'write');
  const members = (await first.etcdctl('member', 'list')).trim().split('\n');
  const expected = nodes.map(
    ({ name, peerUrl, clientUrl }) => `started, ${name}, ${peerUrl}, ${clientUrl}, false`,
  );
  assert.deepEqual(members.map((line) => line.replace(/^\w+, /, '')).toSorted(), expected.toSorted());
  const { revision } = await readStatus(first);
  const hashes = new Set();
  for (const node of nodes) {
    assert.equal(await readKey(node), value, node.name);
    const fields = await node.etcdctl('endpoint', 'hashkv', `--rev=${revision}`, '--write-out=fields');
    hashes.add(/"Hash" : (\d+)/.exec(fields)?.[1] ?? assert.fail(fields));
  }
  assert.equal(hashes.size, 1);
}

/** Stops a node as a power failure does, and removes etcd's data. */
export async function loseDisk(node: FakeNode): Promise<void> {
  await node.pause('SIGKILL');
  await rm(join(node.data, 'member'), { recursive: true });
}

/** Lets a paused node run again once the restore has moved its manifests away, so that etcd does not start before. */
export async function resumeWhenStopped(node: FakeNode): Promise<void> {
  await waitUntil('the control plane is stopped', async () => (await readdir(node.manifests)).length === 0);
  node.resume();
}

/** Like `restoreOn`, for a node that is paused. */
export const restorePaused = async (node: FakeNode, ...args: string[]): Promise<string> =>
  (await Promise.all([restoreOn(node, 0, ...args), resumeWhenStopped(node)]))[0];

/** On its first node, kubeadm names no other member. */
export const forgetPeers = (node: FakeNode): Promise<void> =>
  node.editManifest((text) =>
    text.replace(/--initial-cluster=\S+/, `--initial-cluster=${node.name}=${node.peerUrl}`),
  );
