import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { COMPACT_REV_KEY } from '../support/etcd/compaction.ts';
import { commitPuts } from '../support/etcd/fill.ts';
import { MIB } from '../support/util/units.ts';
import { waitUntil } from '../support/util/wait.ts';
import { restartWithQuota, startNodeDisks } from './node-disks.ts';

// Three kubeadm nodes, whose API servers compact in real time. All sizes are percent of the quota.

const QUOTA = 96 * MIB;
const MINUTE_MS = 60_000;

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const defrag = { minReclaim: '1536Ki', minFragmentation: 0, minDbSize: '0' };
const guard = { enabled: true };
const { first, plane } = await startNodeDisks(stack, { suspend: true, defrag, guard });
const connection = stack.use(await restartWithQuota(plane, first, QUOTA));
const kube = (...args: string[]) => plane.kubectl('--namespace=kube-system', ...args);

async function readUsage(field: 'dbSize' | 'dbSizeInUse' = 'dbSize'): Promise<number> {
  const members: { Status: Record<string, number> }[] = JSON.parse(
    await plane.etcdctl('endpoint', 'status', '--write-out=json'),
  );
  return (100 * Math.max(...members.map(({ Status }) => Status[field] ?? 0))) / QUOTA;
}

let objects = 0;
async function addLiveData(percent: number): Promise<void> {
  while ((await readUsage('dbSizeInUse')) < percent)
    for (let count = 0; count < 20; count += 1)
      await commitPuts(connection, [[`/shop/objects/${(objects += 1)}`, randomBytes(30_000)]]);
}

/** Overwrites 100 keys at an even rate. In the file, the writes take about a tenth more than `percent`. */
async function write(percent: number, minutes: number): Promise<void> {
  const total = (percent * QUOTA) / 100 / 4096;
  const began = performance.now();
  for (let index = 0; index < total; index += 1) {
    await commitPuts(connection, [[`/shop/busy/${index % 100}`, randomBytes(3900)]]);
    const ahead = began + (index / total) * minutes * MINUTE_MS - performance.now();
    if (ahead > 0) await sleep(ahead);
  }
}

/** Starts a Job of a CronJob on a node. @returns the lines of its log */
async function runOn(node: string, cronJob: string) {
  const job = `${cronJob}-${node}`;
  await kube('cordon', `--selector=kubernetes.io/hostname!=${node}`);
  await kube('create', 'job', job, `--from=cronjob/${cronJob}`);
  await kube('wait', '--for=condition=Complete', '--timeout=170s', `job/${job}`);
  await kube('uncordon', '--selector=kubernetes.io/hostname');
  return (await kube('logs', `job/${job}`))
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

test("the day's first burst ends without NOSPACE, by a check on a node without a backup", {
  timeout: 30 * MINUTE_MS,
}, async (t) => {
  await addLiveData(50);
  assert.equal((await runOn('cp-1', 'etcd-upkeep')).at(-1).steps.defragment.status, 'done');
  const readKey = () => plane.etcdctl('get', COMPACT_REV_KEY);
  const key = await readKey();
  await waitUntil("kube-apiserver's next compaction", async () => (await readKey()) !== key, 11 * MINUTE_MS);

  const room = 100 - (await readUsage());
  const check = sleep(6.8 * MINUTE_MS).then(() => runOn('cp-2', 'etcd-upkeep-guard'));
  const [lines] = await Promise.all([check, write(room, 10)]);
  const { summary, steps } = lines.at(-1);
  t.diagnostic(
    `room ${room.toFixed(1)}; ${lines[0].reason}; ${summary}; the end at ${(await readUsage()).toFixed(1)}`,
  );
  assert.deepEqual([steps.compact.status, steps.defragment.status], ['done', 'skipped']);
  assert.equal(await plane.etcdctl('alarm', 'list'), '');
});
