import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { toManifestName } from '../../src/backup/catalog.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { createRandom } from '../support/util/random.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { runJob } from '../support/process/run-job.ts';
import { LOCK_KEY } from '../support/run/lock.ts';
import { getReport } from '../support/run/report.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { MIB } from '../support/util/units.ts';
import { shiftClock } from '../support/process/fake-clock.ts';
import { Ledger } from './ledger.ts';
import { startWriter, WRITER_PREFIX } from './writer.ts';

// Many runs one after another, on one cluster that is written to all the time, while the job's clock moves on.

export interface Endurance {
  size: number;
  runs: number;
  /** The simulated days from the first run to the last. */
  days: number;
}

/** The resource usage after one run. */
export interface Footprint {
  run: number;
  day: number;
  code: number | null;
  seconds: number;
  /** The peak memory of the job. */
  peakRssBytes: number;
  /** The size of the largest database file. */
  dbBytes: number;
  backups: number;
  /** The size of all files in the store. */
  storeBytes: number;
  /** The violated invariants. */
  faults: string[];
}

/** A member that is not compacted or not defragmented reaches this quota after some runs. */
const QUOTA_BYTES = 64 * MIB;
/** The retention rules: how many backups each keeps, and how to derive its period from a backup's name. */
const RULES: readonly { variable: string; limit: number; periodOf: (name: string) => string }[] = [
  { variable: 'BACKUP_KEEP_LAST', limit: 3, periodOf: (name) => name },
  { variable: 'BACKUP_KEEP_DAILY', limit: 5, periodOf: (name) => name.slice(0, 8) },
  { variable: 'BACKUP_KEEP_WEEKLY', limit: 4, periodOf: mondayBefore },
  { variable: 'BACKUP_KEEP_MONTHLY', limit: 6, periodOf: (name) => name.slice(0, 6) },
];
/** The compaction window, in revisions. */
const WINDOW = 100;
const SETTINGS = {
  CLUSTER_NAME: 'prod',
  ...Object.fromEntries(RULES.map(({ variable, limit }) => [variable, String(limit)])),
  COMPACTION_RETENTION: String(WINDOW),
  DEFRAG_MIN_DB_SIZE: '0',
  DEFRAG_WAIT: '0s',
};
/** The relative intervals between runs, 1 on average: some runs share a day, and some weeks have none. */
const PACES = [0.05, 0.15, 0.5, 0.8, 3.5];
/** Half a megabyte a second, in revisions that a compaction removes soon. */
const BALLAST = { prefix: '/registry/ballast/', keys: 8, valueBytes: 8_000 };
const PAUSE_MS = 100;

/** Runs the job repeatedly, and yields the footprint of each run. */
export async function* runEndurance({ size, runs, days }: Endurance): AsyncGenerator<Footprint, void> {
  await using cluster = await startCluster({ size, quotaBytes: QUOTA_BYTES });
  await using store = await scratchFolder('store');
  await using temporary = await scratchFolder('temporary');
  const ledger = new Ledger();
  await using _writer = startWriter(cluster, ledger, createRandom(1), 'a');
  // Writes as much history as a compaction keeps, so that the database has its steady size from the first run on.
  await fill(cluster, { ...BALLAST, overwrites: WINDOW });
  await using _ballast = writeBallast(cluster);
  const env = {
    ...cluster.env,
    ...SETTINGS,
    TMPDIR: temporary.path,
    BACKUP_STORE: `file://${store.path}`,
  };
  const made: string[] = [];
  let day = 0;
  for (let run = 1; run <= runs; run += 1) {
    const result = await runJob({ ...env, ...(await shiftClock(day)) });
    const { backup, steps, problems } = getReport(result);
    if (backup !== undefined) made.push(backup.name);
    const stored = await readStore(join(store.path, SETTINGS.CLUSTER_NAME), made);
    yield {
      run,
      day,
      code: result.code,
      seconds: result.seconds,
      peakRssBytes: result.peakRssBytes ?? 0,
      dbBytes: Math.max(...(await cluster.status()).map(({ dbSize }) => dbSize)),
      backups: stored.backups,
      storeBytes: stored.bytes,
      faults: [
        ...(result.code === 0
          ? []
          : [`it ended with ${result.code}: ${JSON.stringify({ steps, problems })}`]),
        ...stored.faults,
        ...(await readdir(temporary.path)).map((name) => `${name} is left in TMPDIR`),
        ...(await findLeftovers(cluster)),
        ...(await findLostWrites(cluster, ledger)),
      ],
    };
    day += ((PACES[run % PACES.length] ?? 1) * days) / runs;
  }
}

/** Compares the files of a store with what the rules keep of the backups that were ever made, oldest first. */
async function readStore(folder: string, made: readonly string[]) {
  const files = await readdir(folder);
  const sizes = await Promise.all(files.map(async (name) => (await stat(join(folder, name))).size));
  const kept = listExpectedBackups(made);
  const expected = kept.flatMap((name) => [name, toManifestName(name)]);
  return {
    backups: kept.length,
    bytes: sizes.reduce((sum, size) => sum + size, 0),
    faults: [
      ...expected.filter((name) => !files.includes(name)).map((name) => `${name} was deleted`),
      ...files.filter((name) => !expected.includes(name)).map((name) => `${name} was kept`),
    ],
  };
}

function mondayBefore(name: string): string {
  const day = new Date(`${name.slice(0, 4)}-${name.slice(4, 6)}-${name.slice(6, 8)}`);
  day.setUTCDate(day.getUTCDate() - ((day.getUTCDay() + 6) % 7));
  return day.toISOString();
}

/** The backups to keep, according to docs/backups.md. */
function listExpectedBackups(made: readonly string[]): string[] {
  const kept = new Set<string>();
  for (const { limit, periodOf } of RULES) {
    const newest = [...new Map(made.map((name) => [periodOf(name), name])).values()];
    for (const name of newest.slice(-limit)) kept.add(name);
    if (newest.length < limit && made[0] !== undefined) kept.add(made[0]);
  }
  return [...kept];
}

/** Lists the locks, leases and defragmentation files that are left in the cluster. */
async function findLeftovers(cluster: Cluster): Promise<string[]> {
  const lock = await cluster.etcdctl('get', LOCK_KEY);
  const leases = await cluster.etcdctl('lease', 'list');
  const files = await Promise.all(
    cluster.members.map(async ({ dataDir }) => readdir(join(dataDir, 'member/snap'))),
  );
  return [
    ...(lock === '' ? [] : ['the lock is left']),
    ...(leases.includes('found 0 leases') ? [] : [leases]),
    ...files.flat().filter((name) => name.startsWith('db.tmp')),
  ];
}

async function findLostWrites(cluster: Cluster, ledger: Ledger): Promise<string[]> {
  const before = ledger.at(Number.POSITIVE_INFINITY);
  const found = await readKeys(cluster, WRITER_PREFIX);
  return ledger.findFaults(new Map([...found].map(([key, { value }]) => [key, value])), before);
}

/** Overwrites a few large values until it is disposed of. */
function writeBallast(cluster: Cluster): AsyncDisposable {
  const end = new AbortController();
  const writing = (async () => {
    while (!end.signal.aborted) {
      await fill(cluster, BALLAST).catch(() => undefined); // the leadership has moved
      await sleep(PAUSE_MS);
    }
  })();
  return {
    async [Symbol.asyncDispose]() {
      end.abort();
      await writing;
    },
  };
}
