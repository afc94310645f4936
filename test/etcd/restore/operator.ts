import assert from 'node:assert/strict';
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Code } from '../../../src/codes.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { assertCommandEnded, getPrintedCode } from '../../support/process/run-command.ts';
import { getJobScript, runJob } from '../../support/process/run-job.ts';
import { plainEnv } from '../../support/process/run-program.ts';
import { openTerminal } from '../../support/process/terminal.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { type FakeNode, type NodeOptions, STATIC_PODS, startFakeNode } from './fake-node.ts';
import { createPath, runRestore } from './run-restore.ts';

/** What an operator does on fake nodes, and what is checked afterwards. */

export const KEY = '/registry/configmaps/default/one';
export const FORCE = ['--replace-healthy', '--yes'];
export const CONFIRM_PROMPT = /(?<!-)\byes\b/;

type Host = { root: string };

/** Starts a node whose key is `now`, and `then` in the snapshot `file`. */
export async function startSavedNode(options?: NodeOptions) {
  const node = await startFakeNode(options);
  await node.etcdctl('put', KEY, 'then');
  const file = await saveSnapshot(node);
  await node.etcdctl('put', KEY, 'now');
  return { ...node, file };
}

/** Runs `restore` without a terminal, and asserts how it ends. @returns both output streams */
export async function failOn({ root }: Host, exitCode: number, code: Code | undefined, ...args: string[]) {
  const result = assertCommandEnded(await runRestore(root, [...args, '--root', root], {}), exitCode);
  if (code !== undefined) assert.equal(getPrintedCode(result), code, result.stderr);
  return `${result.stderr}${result.stdout}`;
}

export const restoreOn = (node: Host, ...args: string[]) => failOn(node, 0, undefined, ...args);

export async function startInteractiveRestore({ root }: Host, ...args: string[]) {
  const env = plainEnv({ PATH: await createPath(root) });
  return openTerminal([process.execPath, getJobScript(), 'restore', ...args, '--root', root], env);
}

/** Starts `restore` in a terminal, and confirms its plan. */
export async function confirmOn(node: Host, ...args: string[]) {
  const terminal = await startInteractiveRestore(node, ...args);
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  return terminal;
}

export const findTicket = (output: string): string =>
  /--ticket (\S+)/.exec(output)?.[1] ?? assert.fail(output);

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

/** Writes values of this size until etcd raises NOSPACE. */
export async function fillNode(
  node: FakeNode,
  bytes: number,
  nameKey: (index: number) => string,
): Promise<void> {
  const value = Buffer.alloc(bytes).toString('base64');
  await assert.rejects(async () => {
    for (let index = 0; ; index += 1)
      await callGateway(node.clientUrl, {}, 'kv/put', { body: { key: btoa(nameKey(index)), value } });
  });
  assert.match(await node.etcdctl('alarm', 'list'), /NOSPACE/);
}

export const readKey = async (node: FakeNode, key = KEY): Promise<string> =>
  (await node.etcdctl('get', key, '--print-value-only')).trim();

export async function readStatus(node: FakeNode): Promise<{ clusterId: string; revision: number }> {
  const fields = await node.etcdctl('endpoint', 'status', '--write-out=fields');
  const read = (name: string): string => new RegExp(`"${name}" : (\\d+)`).exec(fields)?.[1] ?? '';
  return { clusterId: read('ClusterID'), revision: Number(read('Revision')) };
}

export async function assertRunsOn(node: FakeNode, value: string): Promise<void> {
  await node.untilRunning(...STATIC_PODS);
  await node.untilHealthy();
  assert.equal(await readKey(node), value, node.name);
}

/** Asserts that these nodes are the voting members of one cluster, hold the same data, and run their control planes. */
export async function assertOneCluster(nodes: readonly FakeNode[], value: string): Promise<void> {
  const [first = assert.fail()] = nodes;
  for (const node of nodes) await assertRunsOn(node, value);
  await first.etcdctl('put', 'test', 'write');
  const members = (await first.etcdctl('member', 'list')).trim().split('\n');
  const expected = nodes.map(
    ({ name, peerUrl, clientUrl }) => `started, ${name}, ${peerUrl}, ${clientUrl}, false`,
  );
  assert.deepEqual(members.map((line) => line.replace(/^\w+, /, '')).toSorted(), expected.toSorted());
  const { revision } = await readStatus(first);
  const hashes = new Set();
  for (const node of nodes) {
    await readKey(node); // waits until the member has applied the write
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
  (await Promise.all([restoreOn(node, ...args), resumeWhenStopped(node)]))[0];

/** On its first node, kubeadm names no other member. */
export const forgetPeers = (node: FakeNode): Promise<void> =>
  node.editManifest((text) =>
    text.replace(/--initial-cluster=\S+/, `--initial-cluster=${node.name}=${node.peerUrl}`),
  );

/** Stops etcd as "Replace a member" in the manual says. */
export async function stopEtcd(node: FakeNode): Promise<void> {
  const stopped = join(node.manifests, '../stopped-for-restore');
  await mkdir(stopped, { recursive: true });
  await rename(join(node.manifests, 'etcd.yaml'), join(stopped, 'etcd.yaml'));
  await waitUntil('etcd has stopped', async () => !node.running().includes('etcd'));
}

/** A node as the member that `loseWrites` restarts. */
export const toMember = (node: FakeNode) => ({
  dataDir: node.data,
  stop: () => node.pause(),
  async start() {
    node.resume();
    await node.untilHealthy();
  },
  waitHealthy: () => node.etcdctl('get', KEY),
});

/** The arguments of the printed `restore` command that begins with `first`. */
export const findAdvised = (output: string, first: string): string[] =>
  new RegExp(`etcd-upkeep restore (${first}(?: --[a-z-]+| [\\d.:]+)*)`).exec(output)?.[1]?.split(' ') ??
  assert.fail(output);
