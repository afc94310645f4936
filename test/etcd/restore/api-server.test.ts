import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { assertMentions } from '../../support/util/mentions.ts';
import { type FakeNode, startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  assertRunsOn,
  confirmOn,
  FORCE,
  KEY,
  loseDisk,
  restoreOn,
  restorePaused,
  saveSnapshot,
  startSavedNode,
} from './operator.ts';

// The responses of a starting API server. api-server.long.test.ts has real ones, and one that never becomes ready.

const FAILED = '[+]ping ok\n[-]informer-sync failed: reason withheld\nreadyz check failed';

/** Answers with each status for that many requests, and then with `last`. `rest` has the statuses that were not requested. */
function answerInOrder(steps: [status: number, count: number][], last: number) {
  const rest = steps.flatMap(([status, count]) => Array.from({ length: count }, () => status));
  let requests = 0;
  return {
    rest,
    countRequests: () => requests,
    answer: (): [number, string] => {
      requests += 1;
      return [rest.shift() ?? last, FAILED];
    },
  };
}

test('a restore waits through 403 and 500, and reports the failed check meanwhile', async () => {
  await using node = await startSavedNode();
  // A request every 250 ms at most, so the first reminder comes during the 500s.
  const server = answerInOrder(
    [
      [403, 2],
      [500, 44],
      [403, 2],
    ],
    200,
  );
  node.answerReadyz(server.answer);
  const output = await restoreOn(node, node.file, ...FORCE);
  assert.deepEqual(server.rest, []);
  assertMentions(output, '500', 'informer-sync');
  assert.doesNotMatch(output, /ping ok/);
  await assertRunsOn(node, 'then');
});

test('a join waits through 403 and 500', async () => {
  await using cluster = await startFakeCluster(3);
  await cluster.node(0).etcdctl('put', KEY, 'now');
  await loseDisk(cluster.node(2));
  await cluster.node(0).untilHealthy();
  const server = answerInOrder(
    [
      [403, 2],
      [500, 4],
    ],
    200,
  );
  cluster.node(2).answerReadyz(server.answer);
  await restorePaused(cluster.node(2), '--join', '--yes');
  assert.deepEqual(server.rest, []);
  await assertOneCluster(cluster.nodes, 'now');
});

/** Sets the --etcd-servers of a node's API server. */
async function listMembers({ manifests }: FakeNode, members: FakeNode[]): Promise<void> {
  const path = join(manifests, 'kube-apiserver.yaml');
  const flag = `--etcd-servers=${members.map(({ clientUrl }) => clientUrl).join()}`;
  await writeFile(path, (await readFile(path, 'utf8')).replace(/^( +- )--bind-address.*/m, `$&\n$1${flag}`));
}

test('only an old member that the API server lists ends the wait, and --accept then checks the API server', async () => {
  await using cluster = await startFakeCluster(3);
  const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await listMembers(first, [first, third]);
  await listMembers(second, [second, first]);
  first.answerReadyz(() => [500, FAILED]);
  await first.etcdctl('put', KEY, 'then');
  await using restore = await confirmOn(first, await saveSnapshot(first), '--replace-healthy');
  assert.doesNotMatch(await restoreOn(second, '--join', ...FORCE), /restore-not-ready/);
  assert.match(await restore.expectExit(0), /cp-3.*restore-not-ready/);
  await restoreOn(third, '--join', '--yes');
  assert.match(await restoreOn(first, '--accept'), /informer-sync.*restore-not-ready/);
  await assertOneCluster(cluster.nodes, 'then');
});

test('an API server that refuses the probe does not hide an old member that it lists', async () => {
  await using cluster = await startFakeCluster(3);
  const first = cluster.node(0);
  await listMembers(first, cluster.nodes);
  first.answerReadyz(() => [401, 'Unauthorized']);
  const file = await saveSnapshot(first);
  await cluster.node(1).pause('SIGKILL');
  await using restore = await confirmOn(first, file, '--replace-healthy');
  await restore.expectExit(0);
  assert.match(await restoreOn(first), /401.*cp-3/);
  assert.match(await restoreOn(first, '--accept'), /401.*cp-3.*restore-not-ready/);
});

for (const status of [401, 403])
  test(`a restore succeeds if the API server always answers ${status}`, async () => {
    await using node = await startSavedNode();
    const server = answerInOrder([], status);
    node.answerReadyz(server.answer);
    await restoreOn(node, node.file, ...FORCE);
    assert.equal(server.countRequests() === 1, status === 401);
    await assertRunsOn(node, 'then');
  });
