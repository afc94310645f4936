import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { startGrpcProxy } from '../support/proxies/grpc-proxy.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles, readSingleBackup } from '../support/backups/stored-backup.ts';

const cluster = await startCluster({ size: 3 });
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { keys: 20, valueBytes: 10_000, overwrites: 10 });
const members = cluster.members.map(({ clientUrl }) => clientUrl);
const settings = { COMPACTION_RETENTION: '5', DEFRAG_ENABLED: 'false' };

/** Waits for the key with which a proxy registers itself. */
async function registered(prefix: string): Promise<void> {
  while ((await cluster.etcdctl('get', '--prefix', '--keys-only', prefix)).trim() === '') await sleep(20);
}

describe("etcd's grpc-proxy is the only endpoint: exit 3, the error names it, and nothing false is reported", () => {
  for (const [what, options, env] of [
    ['as it is', {}, {}],
    ['DISCOVER_MEMBERS=false', {}, { DISCOVER_MEMBERS: 'false' }],
    ['registered under a prefix', { resolverPrefix: '/proxies' }, {}],
    // Even if the proxy advertises a member's address, the member list is still the proxy's.
    ['before a member whose address it advertises', { advertised: members[0] }, {}],
  ] as const) {
    test(`a grpc-proxy as the only endpoint is refused: ${what}`, async () => {
      await using store = await scratchFolder('store');
      await using proxy = await startGrpcProxy(members, options);
      if ('resolverPrefix' in options) await registered(options.resolverPrefix);
      const before = await captureState(cluster);
      const result = await runJob({
        ...settings,
        ...env,
        ETCDCTL_ENDPOINTS: proxy.url,
        BACKUP_STORE: `file://${store.path}`,
      });
      const report = assertRunEnded(result, 3, 'failed');
      assert.ok(
        report.error?.startsWith(
          `no endpoint in ETCDCTL_ENDPOINTS points to a voting member: ${proxy.url}: it is etcd's grpc-proxy`,
        ),
        report.error,
      );
      assert.match(report.error ?? '', /Use the members' own endpoints/);
      assert.doesNotMatch(result.stdout, /no leader|refuses writes/);
      await assertUntouched(cluster, before);
      assert.deepEqual(await listFiles(store.path), []);
    });
  }
});

describe('a grpc-proxy and a member as endpoints', () => {
  for (const discover of ['true', 'false'] as const) {
    test(`the member list comes from the member, and the report warns of the grpc-proxy (DISCOVER_MEMBERS=${discover})`, async () => {
      await using store = await scratchFolder('store');
      await using proxy = await startGrpcProxy(members);
      const given = discover === 'true' ? members.slice(0, 1) : members;
      const result = await runJob({
        ...settings,
        ETCDCTL_ENDPOINTS: [proxy.url, ...given].join(),
        DISCOVER_MEMBERS: discover,
        BACKUP_STORE: `file://${store.path}`,
      });
      assert.equal(result.code, 0, result.stdout);
      const { report } = result;
      const { members: seen, warnings } = assertRunEnded(
        result,
        0,
        report?.outcome === 'ok' ? 'ok' : 'nothing-needed',
      );
      assert.deepEqual(seen.map(({ name }) => name).toSorted(), ['m0', 'm1', 'm2']);
      assert.equal(warnings.length, 1);
      assert.ok(
        warnings[0]?.startsWith(`${proxy.url} in ETCDCTL_ENDPOINTS is not used: it is etcd's grpc-proxy`),
      );
      await readSingleBackup(store.path);
    });
  }
});

test('a member that advertises a grpc-proxy is not contacted through it: backed up, the rest left alone, exit 5', async () => {
  await using stack = new AsyncDisposableStack();
  const three = stack.use(
    await startCluster({
      size: 3,
      advertise: async ({ index, clientUrl }) =>
        index === 0 ? clientUrl : stack.use(await startGrpcProxy([clientUrl])).url,
    }),
  );
  await fill(three, { keys: 5, valueBytes: 1_000, overwrites: 10 });
  await using store = await scratchFolder('store');
  const { clientUrl, id } = three.member(0);
  const report = assertRunEnded(
    await runJob({ ...settings, ETCDCTL_ENDPOINTS: clientUrl, BACKUP_STORE: `file://${store.path}` }),
    5,
    'partial',
  );
  assertSteps(report, { backup: 'done', compact: 'refused' });
  assert.equal(report.problems.filter((text) => text.includes("it is etcd's grpc-proxy")).length, 2);
  assert.equal((await readSingleBackup(store.path)).manifest.member.id, id);
});
