import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { install, waitForScheduledJob } from './release.ts';
import { type Write, listWritesBetween } from './stored-writes.ts';

/** What Kubernetes itself writes into etcd for each check of the guard, of which there are 144 a day. */

const GUARD = 'etcd-upkeep-guard';
const MAX_REVISIONS = 40;
const MAX_BYTES = 130_000;

let node: Node;
before(async () => {
  node = await startNode();
});
after(() => node[Symbol.asyncDispose]());

test('a guard check that finds nothing to do costs etcd little', async (t) => {
  const revision = async () => (await node.etcd.member(0).status()).revision;
  const from = await revision();
  await install(node, { values: { schedule: '0 0 1 1 *', guard: { schedule: '* * * * *' } } });
  const jobs: string[] = [];
  while (jobs.length < 3) jobs.push(await waitForScheduledJob(node, jobs));
  const writes = await listWritesBetween(node.etcd, from, await revision());
  const createdAt = (job = '') => writes.findIndex(({ key }) => key === `/registry/jobs/kube-system/${job}`);
  // From the second check on, the previous one is deleted meanwhile. A deletion has no key here.
  const own = writes
    .slice(createdAt(jobs[1]), createdAt(jobs[2]))
    .filter(({ key }) => key === '' || key.includes(GUARD));
  const bytes = own.reduce((sum, write) => sum + write.bytes, 0);
  t.diagnostic(`${own.length} revisions, ${bytes} bytes: ${JSON.stringify(byResource(own))}`);
  assert.ok(own.length > 10 && own.length <= MAX_REVISIONS, `${own.length} revisions`);
  assert.ok(bytes <= MAX_BYTES, `${bytes} bytes`);
});

/** How many writes there were of each resource. */
function byResource(writes: Write[]): Record<string, number> {
  const counts = new Map<string, number>();
  for (const { key } of writes) {
    const resource = key.split('/')[2] ?? 'deleted';
    counts.set(resource, (counts.get(resource) ?? 0) + 1);
  }
  return Object.fromEntries(counts);
}
