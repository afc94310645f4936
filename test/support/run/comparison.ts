import assert from 'node:assert/strict';
import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, afterEach } from 'node:test';
import { TRAILER_BYTES } from '../../../src/backup/verify.ts';
import type { Report } from '../../../src/run/report.ts';
import { listPages, parseTree } from '../bolt/tree.ts';
import type { Member } from '../etcd/cluster.ts';
import { fill, runInParallel } from '../etcd/fill.ts';
import { callGateway } from '../etcd/gateway.ts';
import { countDuring, DEFRAGMENTATIONS, HASH_WALKS, SNAPSHOTS } from '../etcd/metrics.ts';
import { assertCommandEnded, runCommand } from '../process/run-command.ts';
import { startProxiedCluster } from '../proxies/proxied-cluster.ts';
import { getReport } from './report.ts';

// Importing this module starts three members whose databases are large enough to be compared by snapshots.

const VALUE = 'the value that is the same everywhere';

export const proxied = await startProxiedCluster({ size: 3 });
export const { cluster } = proxied;
after(() => proxied[Symbol.asyncDispose]());
afterEach(() => proxied.proxies.forEach((proxy) => proxy.reset()));
await cluster.etcdctl('put', '/registry/marker', VALUE);
await fill(cluster, { keys: 1000, valueBytes: 1500, overwrites: 1 });
await fill(cluster, {
  prefix: '/registry/secrets/default/',
  keys: 47,
  valueBytes: 700_000,
  compressible: true,
});
// Enough for several pages. The IDs that etcd chooses are higher, so no run touches the first one.
await runInParallel(300, 8, async (index) => {
  await callGateway(cluster.member(0).clientUrl, {}, 'lease/grant', { body: { ID: index + 1, TTL: 86_400 } });
});

/** With the defaults, this cluster has nothing to compact or defragment. */
export const DEFAULTS = {
  ETCDCTL_ENDPOINTS: cluster.members.map(({ clientUrl }) => clientUrl).join(','),
  DISCOVER_MEMBERS: 'false',
  BACKUP_STORE: proxied.store,
};
export const DEFRAGMENTS = { DEFRAG_WAIT: '0s', DEFRAG_MIN_DB_SIZE: '0', DEFRAG_MIN_FRAGMENTATION: '0' };
export const [NONE, ONE, EACH] = [
  [0, 0, 0],
  [0, 0, 1],
  [1, 1, 1],
];

/** Runs a command. `streams` has the sorted numbers of snapshots per member, and `walks` those of HashKV in the members' order. */
export async function observe(command: string, env: Record<string, string> = {}, exitCode = 0) {
  const isRun = command === 'run' || command === 'backup';
  const { result, counts } = await countDuring(cluster, [SNAPSHOTS, HASH_WALKS, DEFRAGMENTATIONS], () =>
    runCommand(isRun ? [command] : [command, '-o', 'json'], { ...DEFAULTS, ...env }),
  );
  assertCommandEnded(result, exitCode);
  const report: Report & { consistency?: string } = isRun ? getReport(result) : JSON.parse(result.stdout);
  const [streams = [], walks = [], changes] = counts;
  return {
    report,
    method: report.compared?.method,
    streams: streams.toSorted((a, b) => a - b),
    walks,
    changes,
  };
}

export async function assertCompared(
  command: string,
  env: Record<string, string>,
  ...expected: [string | undefined, number[], number[]]
) {
  const { report, method, streams, walks } = await observe(command, env);
  assert.deepEqual([method, streams, walks], expected, command);
  return report;
}

export const put = async (key: string, value: string): Promise<number> =>
  JSON.parse(await cluster.etcdctl('put', key, value, '-w=json')).header.revision;

export async function saveDatabase(member: Member): Promise<Buffer> {
  const path = join(cluster.folder, 'snapshot.db');
  await member.etcdctl('snapshot', 'save', path);
  return (await readFile(path)).subarray(0, -TRAILER_BYTES);
}

/** Overwrites bytes in the file of a running member, as a bad disk would, until the result is disposed. */
async function overwrite(member: Member, locate: (file: Buffer) => [at: number, bytes: Buffer][]) {
  const original = await saveDatabase(member);
  const changes = locate(original);
  const handle = await open(join(member.dataDir, 'member/snap/db'), 'r+');
  for (const [at, bytes] of changes) await handle.write(bytes, 0, bytes.length, at);
  return {
    async [Symbol.asyncDispose]() {
      for (const [at, { length }] of changes) await handle.write(original, at, length, at);
      await handle.close();
    },
  };
}

export const zeroPage = (member: Member, bucket: string) =>
  overwrite(member, (file) => {
    const tree = parseTree(file);
    return [[listPages(tree, bucket, 'leaf')[0]?.at ?? assert.fail(bucket), Buffer.alloc(tree.pageSize)]];
  });

export const changeValue = (member: Member) =>
  overwrite(member, (file) => {
    const [page = assert.fail()] = listPages(parseTree(file), 'key', 'leaf');
    return [[file.indexOf(VALUE, page.at), Buffer.from(VALUE.replace('same', 's_me'))]];
  });

export function assertUnchanged(
  { report, changes }: Awaited<ReturnType<typeof observe>>,
  code: string,
): void {
  assert.deepEqual([report.problemCodes, changes], [[code], NONE]);
}
