import assert from 'node:assert/strict';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { callGateway } from '../../support/etcd/gateway.ts';
import { runProgram } from '../../support/process/run-program.ts';
import type { EtcdVersion } from '../../support/tools/tools.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { MIB } from '../../support/util/units.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { type Damage, PREFIX } from './damages.ts';
import { type FakeNode, STATIC_PODS, startFakeCluster } from './fake-node.ts';
import { backUp, resumeWhenStopped, restoreOn, startInteractiveRestore } from './operator.ts';

/** The number of writes that each source holds. */
export const WRITES = { backup: 20, earlier: 130, database: 340, all: 345 };

/** etcd commits its database only when it has to, so the last writes are only in the WAL. */
const FLAGS = { 'snapshot-count': 100, 'backend-batch-interval': '1h' };

const commit = (one: FakeNode) => callGateway(one.clientUrl, {}, 'maintenance/hash');
const copy = (from: string, to: string) => runProgram('cp', ['-aT', '--sparse=always', from, to]);

/** Starts a cluster, backs it up, writes, and cuts its power. `reset` returns to that moment, with some damage. */
export async function cutPower({
  size = 1,
  version = '3.6',
  hasTwoSegments = false,
}: {
  size?: number;
  version?: EtcdVersion;
  hasTwoSegments?: boolean;
} = {}) {
  await using stack = new AsyncDisposableStack();
  const saved = stack.use(await scratchFolder('power-cut')).path;
  const cluster = stack.use(await startFakeCluster(size, { version, flags: FLAGS }));
  const [node, nodes] = [cluster.node(0), cluster.nodes];
  let written = 0;
  async function writeUpTo(count: number): Promise<void> {
    for (; written < count; written += 1) {
      const body = { key: btoa(`${PREFIX}${written}`), value: btoa('x'.repeat(300)) };
      await callGateway(node.clientUrl, {}, 'kv/put', { body });
    }
    for (const one of nodes) assert.equal(await countWrites(one), count);
  }

  await writeUpTo(WRITES.backup);
  const backup = await backUp(node);
  // The deletion of a long key fills the WAL, and not the database.
  for (let count = 0; count < (hasTwoSegments ? 63 : 0); count += 1)
    await callGateway(node.clientUrl, {}, 'kv/deleterange', { body: { key: btoa('x'.repeat(MIB)) } });
  await writeUpTo(WRITES.earlier);
  for (const one of nodes) {
    await commit(one);
    await copy(join(one.data, 'member'), join(saved, `earlier-${one.name}`));
  }
  await writeUpTo(WRITES.database);
  for (const one of nodes) await commit(one);
  await writeUpTo(WRITES.all);
  await Promise.all(nodes.map((one) => one.pause('SIGKILL')));
  for (const one of nodes) {
    await one.editManifest((text) => text.replace('interval=1h', 'interval=100ms'));
    for (const name of ['var', 'etc']) await copy(join(one.root, name), join(saved, name + one.name));
  }

  async function reset(...damages: Damage[]): Promise<void> {
    for (const one of nodes) {
      await one.pause('SIGKILL');
      for (const name of ['var', 'etc']) {
        await rm(join(one.root, name), { recursive: true });
        await copy(join(saved, name + one.name), join(one.root, name));
      }
      for (const damage of damages)
        await damage(join(one.data, 'member'), join(saved, `earlier-${one.name}`));
    }
  }
  const owned = stack.move();
  return { node, nodes, backup, reset, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

export const countWrites = async (node: FakeNode): Promise<number> =>
  (await node.etcdctl('get', '--prefix', '--keys-only', PREFIX)).split(PREFIX).length - 1;

/** Boots a node. With `stalls`, etcd runs, but applies no write. */
export async function judge(node: FakeNode): Promise<'works' | 'crashes' | 'stalls'> {
  const starts = node.started.length;
  const hasCrashed = () => node.started.length > starts + 1;
  const send = (path: string) =>
    callGateway(node.clientUrl, {}, path, { body: { key: btoa('judge') }, timeoutMs: 8000 }).catch(
      () => undefined,
    );
  const deadline = performance.now() + 15_000;
  node.resume();
  await waitUntil(
    'etcd responds or exits',
    async () => hasCrashed() || performance.now() > deadline || Boolean(await send('maintenance/status')),
  );
  if (!hasCrashed() && (await send('kv/put'))) return 'works';
  return hasCrashed() ? 'crashes' : 'stalls';
}

/** Runs `restore` in a terminal, agrees to whatever it proposes, and accepts the result. */
export async function takeProposal(node: FakeNode) {
  await using terminal = await startInteractiveRestore(node);
  const isList = (await terminal.expect(/\[1\]:|Type yes:/)) === '[1]:';
  if (isList) await terminal.answer(/^/, '');
  await terminal.answer(isList ? /Type yes:/ : /^/, 'yes');
  if (node.running().length === 0) await resumeWhenStopped(node);
  const output = await terminal.expectExit(0);
  await restoreOn(node, '--accept');
  await node.untilRunning(...STATIC_PODS);
  assert.ok((await readdir(node.data)).some((name) => name.startsWith('member-before-restore-')));
  const source = isList ? 'backup' : /^RECOVERS.*snap\//m.test(output) ? 'database' : 'member';
  return { source, writes: await countWrites(node), output };
}

/** The link that `restore` prints only if the data looks intact. */
export const LOOKS_INTACT = 'troubleshooting.md#etcd-does-not-start';
