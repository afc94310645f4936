import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { commitPuts } from '../support/etcd/fill.ts';
import { MIB } from '../support/util/units.ts';
import { waitUntil } from '../support/util/wait.ts';
import { restartWithQuota, startNodeDisks } from './node-disks.ts';

// kubeadm nodes with the guard and a small quota, whose API servers compact in real time. All sizes are percent of the quota.

const QUOTA = 96 * MIB;
export const MINUTE_MS = 60_000;

export async function startSmallQuota(stack: AsyncDisposableStack, values: object, size: number) {
  const defrag = { minReclaim: '1536Ki', minFragmentation: 0, minDbSize: '0' };
  const { first, plane } = await startNodeDisks(stack, { defrag, guard: { enabled: true }, ...values }, size);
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

  const put = (bytes: number) => commitPuts(connection, [['/shop/flood', randomBytes(bytes)]]);

  /** Overwrites one large value until etcd refuses it. @returns the seconds until a write works again */
  async function flood(): Promise<number> {
    await assert.rejects(async () => {
      for (;;) await put(500_000);
    }, /database space exceeded/);
    const began = performance.now();
    await waitUntil(
      'a write works',
      () =>
        put(1).then(
          () => true,
          () => sleep(500, false),
        ),
      5 * MINUTE_MS,
    );
    return Math.round((performance.now() - began) / 1000);
  }

  /** Overwrites one value of 50 kB, this much per minute, whatever etcd refuses. `peaks` has the file's size in each minute. */
  async function keepFlooding(percent: number, minutes: number) {
    const bytes = 50_000;
    const pauseMs = (MINUTE_MS * bytes) / ((percent / 100) * QUOTA);
    const seen = { refused: 0, failed: 0, longestGapMs: 0, peaks: [] as number[] };
    const began = performance.now();
    let writtenAt = began;
    const noteGap = (): void => {
      seen.longestGapMs = Math.max(seen.longestGapMs, Math.round(performance.now() - writtenAt));
      writtenAt = performance.now();
    };
    const noteError = ({ message }: Error) =>
      (seen[/database space exceeded/.test(message) ? 'refused' : 'failed'] += 1);
    for (let minute = 1; minute <= minutes; minute += 1) {
      while (performance.now() < began + minute * MINUTE_MS)
        await Promise.all([put(bytes).then(noteGap, noteError), sleep(pauseMs)]);
      seen.peaks.push(Number((await readUsage().catch(() => NaN)).toFixed(1)));
    }
    return seen;
  }

  /** Finds the pod of a check that has said that it stays. */
  async function findWatchingCheck(): Promise<string | undefined> {
    const selectors = [
      '--selector=app.kubernetes.io/component=guard',
      '--field-selector=status.phase=Running',
    ];
    for (const pod of (await kube('get', 'pods', ...selectors, '--output=name')).split('\n').filter(Boolean))
      if ((await kube('logs', pod).catch(() => '')).includes('watching until the next check is due'))
        return pod;
    return undefined;
  }

  async function waitForWatchingCheck(timeoutMs = 3 * MINUTE_MS): Promise<string> {
    let pod: string | undefined;
    await waitUntil(
      'a check stays',
      async () => (pod = await findWatchingCheck()) !== undefined || sleep(2000, false),
      timeoutMs,
    );
    return pod ?? assert.fail();
  }

  return { first, plane, kube, readUsage, addLiveData, write, flood, keepFlooding, waitForWatchingCheck };
}
