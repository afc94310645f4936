import { after, before, test } from 'node:test';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { checkOutSources } from '../../support/util/check-out.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { type FakeNode, startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  failOn,
  findTicket,
  KEY,
  restoreOn,
  saveSnapshot,
  startInteractiveRestore,
} from './operator.ts';
import { createPath } from './run-restore.ts';

/** A restore of three nodes that the release 5b24b2d began is finished or undone. The tests build on each other. */

const stack = new AsyncDisposableStack();
let cluster: Awaited<ReturnType<typeof startFakeCluster>>;
let script: string;
let file: string;

before(async () => {
  const { path } = stack.use(await scratchFolder('release'));
  script = await checkOutSources('5b24b2d', path);
  cluster = stack.use(await startFakeCluster(3));
  await cluster.node(0).etcdctl('put', KEY, 'then');
  file = await saveSnapshot(cluster.node(0));
  await cluster.node(0).etcdctl('put', KEY, 'now');
});

after(() => stack.disposeAsync());

async function runReleased(node: FakeNode, ...args: string[]): Promise<string> {
  const env = { PATH: await createPath(node.root) };
  const result = await runJob(env, { script, args: ['restore', ...args, '--root', node.root] });
  return assertCommandEnded(result, 0).stdout;
}

const begin = async (node = cluster.node(0)) =>
  findTicket(await runReleased(node, file, '--replace-healthy', '--yes'));
const runEverywhere = (...args: string[]) =>
  Promise.all(cluster.nodes.map((node) => restoreOn(node, ...args)));

test('all nodes were prepared by the release: they start, and go back', async () => {
  const ticket = await begin();
  for (const node of cluster.nodes.slice(1)) await runReleased(node, file, '--ticket', ticket, '--yes');
  await runEverywhere('--start', '--yes');
  await assertOneCluster(cluster.nodes, 'then');
  await runEverywhere('--undo', '--yes');
  await assertOneCluster(cluster.nodes, 'now');
});

test('each node was restored on its own by the release: --start is refused, and --undo goes back', async () => {
  for (const node of cluster.nodes) await begin(node);
  {
    await using first = await startInteractiveRestore(cluster.node(0), '--start');
    await first.expect(/etcd-upkeep restore --join/);
    await failOn(cluster.node(1), 5, 'restore-second-cluster', '--start');
  }
  await runEverywhere('--undo', '--yes');
  await assertOneCluster(cluster.nodes, 'now');
});

test('only the first node was prepared by the release: the others use its ticket, or --join', async () => {
  const ticket = await begin();
  await restoreOn(cluster.node(1), '--ticket', ticket, '--yes');
  await Promise.all([
    restoreOn(cluster.node(0), '--start', '--yes'),
    restoreOn(cluster.node(1), '--start', '--yes'),
    restoreOn(cluster.node(2), '--join', '--yes', '--replace-healthy'),
  ]);
  await assertOneCluster(cluster.nodes, 'then');
});
