import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { createRandom } from '../util/random.ts';
import { MIB } from '../util/units.ts';
import { between, fillAged, LARGE } from './aged-data.ts';
import { startCluster } from './cluster.ts';
import { COMPACT_REV_KEY, compactEveryMember, readRevision } from './compaction.ts';
import { COMMIT_INTERVAL_MS, commitPuts, connectToLeader, runInParallel } from './fill.ts';
import { countDuring, DEFRAGMENTATIONS } from './metrics.ts';
import { SCALED_ETCD, SCALED_SETTINGS } from './nearly-full.ts';
import { waitForStableSize } from './stable-size.ts';
import { runJob } from '../process/run-job.ts';
import { startWebhook } from '../run/webhook.ts';

// A busy etcd under kube-apiserver. Its file settles at the live data plus the writes of two compaction intervals. All sizes are
// percent of the quota.

/** A pause is recorded only from 32 MiB in use. */
export const QUOTA = 64 * MIB;
const PERCENT = QUOTA / 100;
const BUSY_KEYS = 100;
const UPDATES = between(1500, 4500);
/** How much more those values take in the file. */
const PAGE_OVERHEAD = 1.3;

export type SteadyCluster = Awaited<ReturnType<typeof startSteadyCluster>>;

/** `live` is the size of the objects that no client updates. */
export async function startSteadyCluster({ live }: { live: number }) {
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster({ ...SCALED_ETCD, quotaBytes: QUOTA }));
  const hook = stack.use(await startWebhook());
  await fillAged(cluster, { sizes: LARGE, inUse: live * PERCENT });
  const random = createRandom(1);
  const env = {
    ...cluster.env,
    ...SCALED_SETTINGS,
    ...hook.env,
    DEFRAG_MIN_RECLAIM: '1Mi',
    BACKUP_STORE: `${cluster.folder}/store`,
  };
  let marked = await readRevision(cluster);
  const readUsage = async () => (await waitForStableSize(cluster)) / PERCENT;

  /** Updates objects, one per revision. */
  async function write(percent: number): Promise<void> {
    const lengths: number[] = [];
    for (let bytes = 0; bytes * PAGE_OVERHEAD < percent * PERCENT; bytes += lengths.at(-1) ?? 0)
      lengths.push(UPDATES(random));
    using connection = await connectToLeader(cluster);
    await runInParallel(lengths.length, 8, (index) =>
      commitPuts(connection, [
        [`/registry/pods/busy/${index % BUSY_KEYS}`, randomBytes(lengths[index] ?? 0)],
      ]),
    );
  }

  /** Ends an interval as kube-apiserver does: it writes its key, and compacts to the revision of its previous turn. */
  async function compact({ fails = false } = {}): Promise<void> {
    const target = marked;
    marked = Object(await cluster.etcdctlJson('put', COMPACT_REV_KEY, String(target))).header.revision;
    if (!fails) await compactEveryMember(cluster, target);
    // A member counts the freed pages only after further commits.
    for (let commit = 0; commit < 3; commit += 1) {
      await cluster.etcdctl('put', '/registry/leases/last', 'x');
      await sleep(COMMIT_INTERVAL_MS);
    }
  }

  async function passIntervals(count: number, percent: number): Promise<void> {
    for (let interval = 0; interval < count; interval += 1) {
      await write(percent);
      await compact();
    }
  }

  /** Runs a command. `pauses` is the number of defragmentations that the members have counted. */
  async function start(command: string, extra: Record<string, string> = {}) {
    const before = await readUsage();
    const { result, counts } = await countDuring(cluster, [DEFRAGMENTATIONS], () =>
      runJob({ ...env, ...extra }, { args: [command] }),
    );
    const pauses = (counts[0] ?? []).reduce((sum, count) => sum + count, 0);
    return { ...result, before, after: await readUsage(), pauses, messages: hook.take() };
  }

  const owned = stack.move();
  return {
    cluster,
    env,
    write,
    compact,
    passIntervals,
    readUsage,
    start,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
