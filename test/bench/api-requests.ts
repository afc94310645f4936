import { randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseSize } from '../../src/config/quantities.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill, fillRevisions } from '../support/etcd/fill.ts';
import { startApiServer } from '../support/kubernetes/apiserver.ts';
import { type Bench, printProgress } from './context.ts';
import { type Api, connectApi } from './corpus/api.ts';
import { buildClusterOptions } from './database.ts';
import { measureRun } from './job.ts';
import { runTimedCommand } from './measure.ts';
import { formatSeconds, type Row } from './rows.ts';
import { createFileStore } from './stores.ts';

const OBJECT_BYTES = 10_000;
/** Enough history to reach DEFRAG_MIN_FRAGMENTATION. The rest is live data, which a defragmentation copies. */
const LIVE_FRACTION = 0.45;
/** More than the default COMPACTION_RETENTION, so that the history is compacted. */
const RECENT_REVISIONS = 10_100;
/** The election timeout decides when a write times out, and the tests use a longer one. */
const ETCD_DEFAULTS = ['--heartbeat-interval=100', '--election-timeout=1000'];
const CLIENTS = 4;
const PAUSE_MS = 20;
const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps';

/** The members that each API server lists in --etcd-servers. */
const LAYOUTS: Record<string, (cluster: Cluster) => string[]> = {
  'an API server per member': ({ members }) => members.map(({ clientUrl }) => clientUrl),
  'one API server with all members': ({ endpoints }) => [endpoints],
};

interface Tally {
  requests: number;
  failures: string[];
  longestSeconds: number;
}

/**
 * Counts the requests to real API servers that fail during a run with default settings, on three members. The baseline is the
 * same run with a leader transfer.
 */
export async function benchApiRequests(bench: Bench): Promise<Row[]> {
  const rows: Row[] = [];
  for (const size of bench.apiSizes)
    for (const layout of Object.keys(LAYOUTS)) {
      const [ours, theirs]: [Tally[], Tally[]] = [[], []];
      for (let pair = 0; pair < bench.runs; pair += 1) {
        ours.push(await measure(bench, size, layout, {}));
        theirs.push(await measure(bench, size, layout, { DEFRAG_MOVE_LEADER: 'true' }));
      }
      const what = `failed API requests, ${size}, ${layout}, against DEFRAG_MOVE_LEADER=true`;
      rows.push([what, formatTallies(ours), formatTallies(theirs), '', '']);
    }
  return rows;
}

function formatTallies(tallies: readonly Tally[]): string {
  const requests = tallies.reduce((sum, tally) => sum + tally.requests, 0);
  const longest = Math.max(...tallies.map(({ longestSeconds }) => longestSeconds));
  return `${tallies.flatMap(({ failures }) => failures).length} of ${requests}, longest ${formatSeconds(longest)}`;
}

async function measure(
  bench: Bench,
  size: string,
  layout: string,
  env: Record<string, string>,
): Promise<Tally> {
  await using stack = new AsyncDisposableStack();
  const etcd = stack.use(await startCluster(buildClusterOptions(bench, 3, ETCD_DEFAULTS)));
  // Outside of /registry/, because the API servers could not decode these values.
  const objects = parseSize(size) / OBJECT_BYTES;
  const values = { valueBytes: OBJECT_BYTES, compressible: true };
  await fill(etcd, { ...values, prefix: '/live/', keys: Math.round(LIVE_FRACTION * objects) });
  await fill(etcd, {
    ...values,
    prefix: '/history/',
    keys: 100,
    overwrites: Math.round(((1 - LIVE_FRACTION) * objects) / 100),
  });
  await fillRevisions(etcd, RECENT_REVISIONS, { prefix: '/recent/' });
  await runTimedCommand('sync', []);

  const token = randomUUID();
  const tokens = join(bench.folder, 'tokens.csv');
  await writeFile(tokens, `${token},admin,admin,system:masters\n`);
  const apis: Api[] = [];
  for (const endpoints of LAYOUTS[layout]?.(etcd) ?? []) {
    const server = stack.use(
      await startApiServer({ etcd: { ...etcd, endpoints }, extraArgs: [`--token-auth-file=${tokens}`] }),
    );
    apis.push(stack.use(await connectApi(server.url, server.authority.ca, token)));
  }

  const tally: Tally = { requests: 0, failures: [], longestSeconds: 0 };
  const stopping = new AbortController();
  const clients = apis.flatMap((api, server) =>
    Array.from({ length: CLIENTS }, (_, index) =>
      runClient(api, `load-${server}-${index}`, tally, stopping.signal),
    ),
  );
  const store = createFileStore(bench);
  await store.clear();
  const { report } = await measureRun(etcd, store, { COMPACTION_RETENTION: '', ...env }).finally(() =>
    stopping.abort(),
  );
  await Promise.all(clients);
  if (!report.members.every(({ defragmented }) => defragmented))
    throw new Error(report.steps.defragment.reason);
  const pauses = report.members.map(({ unavailableSeconds }) => unavailableSeconds).join(', ');
  const transfer = report.leaderTransfer?.reason ?? 'no transfer';
  printProgress(
    `${size}, ${layout}, ${transfer}: ${formatTallies([tally])}; inspect took ${formatSeconds(report.steps.inspect.durationMs / 1000)}, members paused ${pauses} s`,
  );
  for (const failure of tally.failures) printProgress(`  ${failure}`);
  return tally;
}

/** Writes and reads one object in turn, without retries. */
async function runClient(api: Api, name: string, tally: Tally, signal: AbortSignal): Promise<void> {
  const path = `${CONFIG_MAPS}/${name}`;
  await api.create(CONFIG_MAPS, 'bench', { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } });
  for (let count = 0; !signal.aborted; count += 1) {
    const began = performance.now();
    const request =
      count % 2 === 0
        ? api.change(path, 'bench', 'merge', { data: { count: String(count) } })
        : api.get(path);
    await request.catch((error: unknown) => tally.failures.push(String(error).replaceAll(/[^ -~]+/g, ' ')));
    tally.requests += 1;
    tally.longestSeconds = Math.max(tally.longestSeconds, (performance.now() - began) / 1000);
    await sleep(PAUSE_MS);
  }
}
