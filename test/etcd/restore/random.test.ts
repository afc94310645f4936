import assert from 'node:assert/strict';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { readMemberData } from '../../../src/restore/data/member-data.ts';
import { readJournal } from '../../../src/restore/journal.ts';
import { SEED } from '../../runner/seed.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { createRandom } from '../../support/util/random.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { type FakeNode, startFakeCluster } from './fake-node.ts';
import { assertOneCluster, findTicket, KEY, restoreOn, saveSnapshot } from './operator.ts';
import { startDyingRestore, startRestore } from './run-restore.ts';

/**
 * Random restores, joins, undos, kills and power failures on three nodes, while a client writes to each of them. Old data is
 * never deleted, two clusters never accept writes at once, and a restore succeeds from whatever state is left.
 * For more: TEST_SEED=2 RESTORE_STEPS=30 npm run test:file -- test/etcd/restore/random.test.ts
 */

const STEPS = Number(process.env['RESTORE_STEPS'] ?? 8);
/** A command that still waits for other nodes after this time is killed. */
const COMMAND_MS = 14_000;

/** Writes to all nodes at once. @returns the IDs of the clusters that acknowledged a write */
async function writeEverywhere(nodes: readonly FakeNode[]): Promise<Set<string>> {
  const body = { key: btoa('/registry/leases/writer'), value: '' };
  const ids = await Promise.all(
    nodes.map(({ clientUrl }) =>
      callGateway(clientUrl, {}, 'kv/put', { body, timeoutMs: 700 }).then(
        ({ header }) => [BigInt(Object(header).cluster_id).toString(16)],
        () => [],
      ),
    ),
  );
  return new Set(ids.flat());
}

const readData = async ({ data }: FakeNode) => (await readMemberData(join(data, 'member'))).data;

/** The inodes of all data directories that hold a WAL. */
async function listDataDirectories({ data }: FakeNode): Promise<number[]> {
  const names = (await readdir(data)).filter((name) => name.startsWith('member'));
  return Promise.all(names.map(async (name) => (await stat(join(data, name, 'wal'))).ino));
}

test(`a random restore scenario with seed ${SEED}`, async (t) => {
  const random = createRandom(SEED);
  await using cluster = await startFakeCluster(3);
  const { nodes } = cluster;
  await cluster.node(0).etcdctl('put', KEY, 'then');
  const file = await saveSnapshot(cluster.node(0));
  const log: string[] = [];
  const off = new Set<FakeNode>();
  const seen = new Set<number>();
  const violations: string[] = [];
  const ending = new AbortController();
  const writer = (async () => {
    while (!ending.signal.aborted) {
      if ((await writeEverywhere(nodes)).size > 1)
        violations.push(`two writable clusters after step ${log.length}`);
      await sleep(100);
    }
  })();
  using _ = { [Symbol.dispose]: () => ending.abort() };

  async function run(node: FakeNode, args: string[]): Promise<void> {
    const steps = random.next() < 0.35 ? 1 + random.below(22) : 0;
    await using job = await startDyingRestore(steps, node.root, [...args, '--yes']);
    const timer = setTimeout(() => job.kill('SIGKILL'), COMMAND_MS);
    const { code, stderr } = await job.finished;
    clearTimeout(timer);
    log.push(`${node.name} ${args.join(' ')}: ${code ?? 'killed'}, ${(await readJournal(node.data))?.phase}`);
    assert.notEqual(code, 1, stderr);
  }

  /** No program can stop a machine that was off from completing a quorum. The plan tells the operator to keep it away. */
  async function wouldFormSecondCluster(node: FakeNode): Promise<boolean> {
    const own = await readData(node);
    const up = await Promise.all(nodes.filter((one) => !off.has(one)).map(readData));
    const count = (id?: string): number => up.filter((one) => one?.clusterId === id).length;
    const voters = (data: typeof own): number =>
      data?.members.filter(({ isLearner }) => !isLearner).length ?? 0;
    const hasOther = up.some(
      (one) => one?.clusterId !== own?.clusterId && 2 * count(one?.clusterId) > voters(one),
    );
    return hasOther && 2 * (count(own?.clusterId) + 1) > voters(own);
  }

  const sources = [
    [file, '--start'],
    [file, '--start', '--replace-healthy'],
    ['--from-member', '--replace-healthy'],
  ];
  const others = [
    ['--join'],
    ['--join'],
    ['--join', '--replace-healthy'],
    ['--undo'],
    ['--undo'],
    ['--start'],
  ];
  for (let step = 0; step < STEPS; step += 1) {
    const node = random.pick(nodes);
    if (off.has(node)) {
      if (await wouldFormSecondCluster(node)) continue;
      off.delete(node);
      node.resume();
      log.push(`${node.name} returns`);
      await sleep(1500);
    } else if (random.next() < 0.2) {
      off.add(node);
      await node.pause('SIGKILL');
      log.push(`${node.name} loses power`);
    } else {
      const companions = nodes.filter((one) => one !== node && !off.has(one) && random.next() < 0.5);
      await Promise.all([
        run(node, random.pick(random.next() < 0.5 ? sources : others)),
        ...companions.map((one) => run(one, random.pick(others))),
      ]);
    }
    const now = (await Promise.all(nodes.map(listDataDirectories))).flat();
    assert.deepEqual(
      [...seen].filter((inode) => !now.includes(inode)),
      [],
      `data was deleted:\n${log.join('\n')}`,
    );
    for (const inode of now) seen.add(inode);
    assert.deepEqual(violations, [], log.join('\n'));
  }
  t.diagnostic(log.join('; ').replaceAll(file, 'FILE'));

  ending.abort();
  await writer;
  for (const node of nodes) await node.pause();
  for (const node of nodes) {
    const isOver = async () => [undefined, 'done', 'restart'].includes((await readJournal(node.data))?.phase);
    if (await isOver()) continue;
    await using _undoing = await startRestore(node.root, ['--undo', '--yes', '--root', node.root], {});
    await waitUntil(`${node.name} is undone`, isOver);
  }
  const members = nodes.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
  const output = await restoreOn(cluster.node(0), file, '--yes', '--initial-cluster', members);
  const ticket = findTicket(output);
  await Promise.all(nodes.slice(1).map((node) => restoreOn(node, '--ticket', ticket, '--yes')));
  for (const node of nodes) node.resume();
  await Promise.all(nodes.map((node) => restoreOn(node, '--start', '--yes')));
  await assertOneCluster(nodes, 'then');
});
