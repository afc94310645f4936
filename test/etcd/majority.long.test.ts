import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import { writeConstantly } from '../support/etcd/busy.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import { applyTwice, loseWrites } from '../support/etcd/lost-data.ts';
import type { Member } from '../support/etcd/member.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertSteps } from '../support/run/assertions.ts';
import { listAdvised, maintain } from '../support/run/diverged.ts';
import { getReport } from '../support/run/report.ts';

// Which member is backed up, and which is named, if the members differ.

const listKeys = ({ name }: Member, count: number): string[] =>
  Array.from({ length: count }, (_, index) => btoa(`/registry/secrets/${name}/${index}`));

async function putKeys(member: Member, count: number): Promise<void> {
  for (const key of listKeys(member, count))
    await callGateway(member.clientUrl, {}, 'kv/put', { body: { key, value: key } });
}

const FAULTS = {
  behind: (odd: Member) => loseWrites(odd, () => putKeys(odd, 20)),
  'ahead by entries applied twice': (odd: Member) => applyTwice(odd, () => putKeys(odd, 7)),
  /** Its own kube-apiserver creates the objects that only this member lacks, and updates them. */
  async 'ahead by its own updates'(odd: Member): Promise<void> {
    await FAULTS.behind(odd);
    await odd.etcdctl('put', 'other', 'key'); // or the keys would get the same revisions again
    for (let round = 0; round < 3; round += 1)
      for (const key of listKeys(odd, 20)) {
        const { kvs } = await callGateway(odd.clientUrl, {}, 'kv/range', { body: { key } });
        const compare = [{ key, target: 'MOD', mod_revision: Object(kvs)[0]?.mod_revision ?? 0 }];
        const success = [{ request_put: { key, value: btoa('other') } }];
        await callGateway(odd.clientUrl, {}, 'kv/txn', { body: { compare, success } });
      }
  },
};
type Fault = keyof typeof FAULTS;
const AHEAD = 'ahead by entries applied twice';

/** @param odd the members that must be named; none if there is no majority */
async function check(t: TestContext, cluster: Cluster, state: string, odd: Member[]): Promise<() => void> {
  const env = { ...maintain(cluster), ETCDCTL_DIAL_TIMEOUT: '1s' };
  const report = getReport(await runJob(env));
  const status = JSON.parse((await runJob(env, { args: ['status', '-o', 'json'] })).stdout);
  const [source, names] = [report.backup?.member.name ?? '', odd.map(({ name }) => name).toSorted()];
  t.diagnostic(
    `${state}: exit ${report.exitCode}, source ${source}, named [${listAdvised(report).join()}], odd [${names.join()}]`,
  );
  return () => {
    assert.ok(report.problemCodes.includes('members-differ'), state);
    assertSteps(report, { backup: 'done', prune: 'refused', compact: 'refused', defragment: 'refused' });
    assert.deepEqual([listAdvised(report), listAdvised(status)], [names, names], state);
    assert.ok(!names.includes(source), state);
  };
}

/** Checks the cluster idle and busy, before and after a compaction that the members that are behind refuse. */
async function checkAllStates(t: TestContext, cluster: Cluster, odd: Member[]): Promise<void> {
  const assertions: (() => void)[] = [];
  for (const history of ['whole', 'compacted']) {
    if (history === 'compacted') {
      const revisions = (await cluster.status()).map(({ revision }) => revision);
      await cluster.etcdctl('compact', String(Math.max(...revisions))).catch(String);
    }
    assertions.push(await check(t, cluster, `${history}, idle`, odd));
    await using _ = writeConstantly(cluster);
    assertions.push(await check(t, cluster, `${history}, busy`, odd));
  }
  for (const assertion of assertions) assertion();
}

describe('one of three', { concurrency: 1 }, () => {
  for (const [fault, cause] of Object.entries(FAULTS))
    for (const role of ['follower', 'leader'])
      test(`is ${fault}, as the ${role}`, async (t) => {
        await using cluster = await startCluster({ size: 3 });
        const odd = cluster.member(2);
        await cause(odd);
        const leader = role === 'leader' ? odd : cluster.member(0);
        if ((await cluster.leader()) !== leader) await cluster.moveLeaderTo(leader);
        await checkAllStates(t, cluster, [odd]);
      });
});

const CLUSTERS: Record<
  string,
  { size: number; faults: Fault[]; absent?: number; hasMajority: boolean; mebibytes?: number }
> = {
  'one of two is behind': { size: 2, faults: ['behind'], hasMajority: false },
  'one of two is ahead': { size: 2, faults: [AHEAD], hasMajority: false },
  'of three, one is behind and one ahead': { size: 3, faults: ['behind', AHEAD], hasMajority: false },
  'two of three have lost different writes, and have the same revision': {
    size: 3,
    faults: ['behind', 'behind'],
    hasMajority: false,
  },
  'two of three have the same revision, with a large database': {
    size: 3,
    faults: ['behind', 'behind'],
    hasMajority: false,
    mebibytes: 40,
  },
  'one of three is ahead, with a large database': {
    size: 3,
    faults: [AHEAD],
    hasMajority: true,
    mebibytes: 40,
  },
  'of three, one is ahead and one absent': { size: 3, faults: [AHEAD], absent: 1, hasMajority: false },
  'of five, one is behind and one ahead': { size: 5, faults: ['behind', AHEAD], hasMajority: true },
  'of five, one is ahead and one absent': { size: 5, faults: [AHEAD], absent: 1, hasMajority: true },
  'of five, one is ahead and two are absent': { size: 5, faults: [AHEAD], absent: 2, hasMajority: false },
};

for (const [name, { size, faults, absent = 0, hasMajority, mebibytes = 0 }] of Object.entries(CLUSTERS))
  test(name, async (t) => {
    await using cluster = await startCluster({ size });
    if (mebibytes > 0) await fill(cluster, { keys: 2 * mebibytes, valueBytes: 2 ** 19, compressible: true });
    const odd = cluster.members.slice(0, faults.length);
    for (const [index, fault] of faults.entries()) await FAULTS[fault](cluster.member(index));
    for (const member of cluster.members.slice(size - absent)) await member.stop();
    await cluster.leader();
    await checkAllStates(t, cluster, hasMajority ? odd : []);
  });

describe('without a majority, runs take turns', { concurrency: 1 }, () => {
  const CASES: Record<string, { faults: Fault[]; mebibytes?: number; nodes?: string[] }> = {
    'one member is behind, and one absent': { faults: ['behind'] },
    'with backups on node disks': { faults: ['behind'], nodes: ['cp-1', 'cp-2'] },
    'one member is ahead, with a large database': { faults: [AHEAD], mebibytes: 40 },
    'all three differ': { faults: ['behind', AHEAD] },
    'all three differ, and two have the same revision of a large database': {
      faults: ['behind', 'behind'],
      mebibytes: 40,
    },
  };
  for (const [name, { faults, mebibytes = 0, nodes = ['cp-1'] }] of Object.entries(CASES))
    test(name, async (t) => {
      await using cluster = await startCluster({ size: 3 });
      if (mebibytes > 0)
        await fill(cluster, { keys: 2 * mebibytes, valueBytes: 2 ** 19, compressible: true });
      let night = 0;
      async function run() {
        const node = nodes[(night += 1) % nodes.length] ?? '';
        const own = {
          NODE_NAME: node,
          BACKUP_STORE: `${cluster.folder}/${node}`,
          ETCDCTL_DIAL_TIMEOUT: '1s',
        };
        return getReport(await runJob({ ...maintain(cluster), ...own }));
      }
      for (const _ of nodes) await run();
      for (const [index, fault] of faults.entries()) await FAULTS[fault](cluster.member(index));
      const present = cluster.members.slice(0, faults.length + 1);
      await cluster.moveLeaderTo(cluster.member(faults.length)).catch(String); // it may lead already
      for (const member of cluster.members.slice(present.length)) await member.stop();

      for (let round = 0; round < 2; round += 1) {
        const reports = [];
        for (const _ of present) reports.push(await run());
        const sources = reports.map(({ backup }) => backup?.member.name ?? '');
        t.diagnostic(sources.join());
        assert.deepEqual(sources.toSorted(), present.map((member) => member.name).toSorted());
        for (const report of reports) {
          assertSteps(report, { backup: 'done', prune: 'refused' });
          assert.ok(!report.warningCodes.includes('data-loss-suspected'), report.warnings.join());
        }
      }
    });
});

async function startAhead(stack: AsyncDisposableStack, mebibytes = 0) {
  const cluster = stack.use(await startCluster({ size: 3 }));
  if (mebibytes > 0) await fill(cluster, { keys: 2 * mebibytes, valueBytes: 2 ** 19, compressible: true });
  const [odd, good, absent] = [cluster.member(0), cluster.member(1), cluster.member(2)];
  await applyTwice(odd, () => putKeys(odd, 60));
  await cluster.moveLeaderTo(good).catch(String); // it may lead already
  const env = { ...maintain(cluster), ETCDCTL_DIAL_TIMEOUT: '1s' };
  return { odd, good, absent, run: async () => getReport(await runJob(env)) };
}

describe('a member that is ahead, while another is down', { concurrency: 1 }, () => {
  for (const mebibytes of [0, 40])
    test(`gets no turn after it was outvoted, with ${mebibytes} MiB`, async () => {
      await using stack = new AsyncDisposableStack();
      const { odd, good, absent, run } = await startAhead(stack, mebibytes);
      assert.deepEqual(listAdvised(await run()), [odd.name]);
      await absent.stop();
      for (let night = 0; night < 5; night += 1) assert.equal((await run()).backup?.member.name, good.name);
    });

  test('raises no loss alarm if it has had the last turn, and the others then agree', async () => {
    await using stack = new AsyncDisposableStack();
    const { odd, absent, run } = await startAhead(stack);
    await absent.stop();
    assert.equal((await run()).backup?.member.name, odd.name);
    await absent.start();
    await odd.stop();
    const report = await run();
    assertSteps(report, { backup: 'done' });
    assert.ok(!report.warningCodes.includes('data-loss-suspected'), report.warnings.join());
  });
});

// The first member can answer for the lock, with a revision that means something else on the others.
test('stopping an outvoted member raises no loss alarm', async () => {
  await using cluster = await startCluster({ size: 3 });
  const [odd = assert.fail(), good = assert.fail()] = cluster.members.toSorted((a, b) =>
    Number(BigInt(`0x${a.id}`) - BigInt(`0x${b.id}`)),
  );
  await cluster.moveLeaderTo(good);
  await putKeys(good, 50);
  await FAULTS.behind(odd);
  const env = { ...maintain(cluster), ETCDCTL_ENDPOINTS: good.clientUrl, ETCDCTL_DIAL_TIMEOUT: '1s' };
  assert.ok(getReport(await runJob(env)).problemCodes.includes('members-differ'));
  await odd.stop();
  const report = getReport(await runJob(env));
  assertSteps(report, { backup: 'done' });
  assert.ok(!report.warningCodes.includes('data-loss-suspected'));
});
