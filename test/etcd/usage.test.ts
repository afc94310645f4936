import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { pino } from 'pino';
import { loadConfig } from '../../src/config/config.ts';
import { type ClusterClient, discover } from '../../src/etcd/cluster/discover.ts';
import { countBackupObjects, buildReport } from '../../src/run/report.ts';
import { RunRecorder } from '../../src/run/recorder.ts';
import { createRunState, type RunState, type StepResults } from '../../src/run/state.ts';
import { collectStatistics } from '../../src/run/steps/statistics.ts';
import { fakeCluster } from '../support/etcd/cluster-status.ts';
import { formatReportTable, formatTerminationMessage } from '../../src/run/table.ts';
import { connectEtcd } from '../support/etcd/client.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { CLUSTER } from '../support/backups/sample-manifest.ts';
import { createEmptyStore } from '../support/stores/small-store.ts';
import { MIB } from '../support/util/units.ts';
import { buildLargestUsage, buildUsage } from '../support/bolt/usage.ts';

const stateWith = (changes: Partial<RunState>): RunState => ({
  ...createRunState('1.2.3', new Date('2026-03-04T01:00:00Z')),
  ...changes,
});
const reportFor = (changes: Partial<RunState>) =>
  buildReport(stateWith(changes), new Date('2026-03-04T01:00:12Z'));

describe('database usage', () => {
  test('the report has the usage, with the ten largest and the ten most revised keys', () => {
    const usage = buildLargestUsage(80);
    const told = reportFor({ usage }).usage ?? assert.fail('no usage');
    assert.deepEqual(told.total, usage.total);
    assert.deepEqual([told.resources.length, told.namespaces.length], [51, 50]);
    assert.deepEqual(told.largest, usage.largest.slice(0, 10));
    assert.deepEqual(told.mostRevised, usage.mostRevised.slice(0, 10));
    assert.equal(reportFor({}).usage, undefined);
  });

  test('the termination message omits the usage, because it has room only for the outcome', () => {
    assert.equal(
      formatTerminationMessage(reportFor({ usage: buildLargestUsage(1024) })),
      formatTerminationMessage(reportFor({})),
    );
  });

  test('the usage is one line of the table', () => {
    const line = (...args: Parameters<typeof buildUsage>): string =>
      formatReportTable(reportFor({ usage: buildUsage(...args) }));
    assert.match(
      line({ pods: [100 * MIB, 20 * MIB], events: [50 * MIB, 0], secrets: [5 * MIB, MIB] }),
      /^176\.0 MiB in values, 21\.0 MiB of them history: pods 120\.0 MiB, events 50\.0 MiB, secrets 6\.0 MiB$/m,
    );
    assert.match(
      formatReportTable(reportFor({ usage: buildLargestUsage(80) })),
      /: (kind\d\S+ \d\S+ MiB, ){5}\.\.\.$/m,
    );
    assert.match(line({}), /^0 B in values, 0 B of them history$/m);
    assert.match(line({ '\u001b[2Jx': [1, 0] }), /: <U\+001B>\[2Jx 1 B$/m);
  });
});

test('keys outside the prefix and resources that have only history do not count as objects', () => {
  const { byResource, total } = countBackupObjects(
    buildUsage({
      pods: [10, 0, 5],
      jobs: [0, 99, 0],
      '(other keys)': [7, 0, 3],
      other: [1, 1, 20],
      nodes: [1, 0, 6],
    }),
  );
  assert.deepEqual([Object.fromEntries(byResource), total], [{ pods: 5, nodes: 6 }, 31]);
});

describe('the object counts of a run', () => {
  let cluster: Cluster;
  let client: ClusterClient;

  before(async () => {
    cluster = await startCluster();
    const keys = await connectEtcd(cluster, cluster.member(0));
    for (const name of ['pods/a', 'pods/b', 'events/c']) await keys.put(`/registry/${name}`).value('x');
    keys.close();
    client = await discover(loadConfig(cluster.env).etcd, new AbortController().signal);
  });
  after(async () => {
    client.close();
    await cluster[Symbol.asyncDispose]();
  });

  async function rangesServed(): Promise<number> {
    const answer = await fetch(`${cluster.member(0).clientUrl}/metrics`);
    const line = /^grpc_server_started_total\{grpc_method="Range".*\} (\S+)$/m.exec(await answer.text());
    return Number(line?.[1] ?? 0);
  }

  /** Returns the object counts of a run that took a backup, and how often it requested keys from etcd. */
  async function counted(changes: StepResults, env: Record<string, string> = {}) {
    await using place = await createEmptyStore();
    const [member] = client.members;
    assert.ok(member);
    const backup = {
      name: '20260304T010000Z-1.db.zst',
      store: place.store.location,
      member: { id: member.id, name: member.name },
      revision: 1,
      rawBytes: 1,
      storedBytes: 1,
      megabytesPerSecond: 1,
      streamSeconds: 1,
      readBackSeconds: 1,
    };
    const log = pino({ level: 'silent' });
    const recorder = new RunRecorder('1.2.3', new Date(), log);
    recorder.record({ backup, ...changes });
    const asked = await rangesServed();
    await collectStatistics({
      recorder,
      cluster: fakeCluster([]),
      config: loadConfig({ ...cluster.env, ...env }),
      client,
      store: place.store,
      clusterName: CLUSTER.name,
      log,
      signal: new AbortController().signal,
    });
    const { state } = recorder;
    assert.deepEqual(state.warnings, []);
    return { objects: state.objects, requests: (await rangesServed()) - asked };
  }

  test('object counts come from the backup, without a request to etcd', async () => {
    const usage = buildUsage({ pods: [500, 10, 2], events: [900, 10, 7], '(other keys)': [3, 0, 4] });
    const { objects, requests } = await counted({ usage });
    assert.deepEqual([objects?.total, objects?.byResource], [9, { events: 7, pods: 2 }]);
    assert.deepEqual(Object.keys(objects?.byResource ?? {}), ['events', 'pods']);
    assert.match(objects?.note ?? '', /^77 % of all objects are Events: /);
    assert.equal(requests, 0);
  });

  test('object counts come from etcd if the backup was not scanned', async () => {
    const { objects, requests } = await counted({});
    assert.deepEqual([objects?.total, objects?.byResource], [3, { pods: 2, events: 1 }]);
    assert.equal(requests, 3);
  });

  test('objects are counted in neither way if counting is off', async () => {
    const env = { OBJECT_COUNTS: 'false' };
    for (const changes of [{}, { usage: buildUsage({ pods: [500, 10, 2] }) }])
      assert.deepEqual(await counted(changes, env), { objects: undefined, requests: 0 });
  });
});
