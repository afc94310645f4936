import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fillAged, LARGE } from '../support/etcd/aged-data.ts';
import { deleteAll } from '../support/etcd/fill.ts';
import { floodUntilFull, QUOTA, raiseQuota, startNearlyFull } from '../support/etcd/nearly-full.ts';
import { runJob } from '../support/process/run-job.ts';
import { startNodeExporter } from '../support/tools/node-exporter.ts';
import { startPrometheus } from '../support/tools/prometheus.ts';
import { startPushgateway } from '../support/tools/pushgateway.ts';
import { freePort } from '../support/util/free-port.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitUntil } from '../support/util/wait.ts';
import { renderRules } from './rules.ts';

// EtcdUpkeepNearlyFull in a real Prometheus, with the metrics of real runs and checks on three nodes.

const ALERT = 'EtcdUpkeepNearlyFull';
/** No estimate reaches this gain, so a check starts no run. */
const WARNS_ONLY = { DEFRAG_MIN_RECLAIM: String(QUOTA) };

/** @returns Prometheus' targets, and the variables of each node */
async function startSinks(stack: AsyncDisposableStack, kind: string) {
  if (kind === 'a Pushgateway') {
    const { url } = stack.use(await startPushgateway());
    return { jobs: { pushgateway: url }, nodes: [0, 1, 2].map(() => ({ METRICS_PUSHGATEWAY_URL: url })) };
  }
  const jobs: Record<string, string> = {};
  const nodes = [];
  for (const node of [0, 1, 2]) {
    const { path } = stack.use(await scratchFolder('textfiles'));
    jobs[`node-${node}`] = stack.use(await startNodeExporter(path)).url;
    nodes.push({ METRICS_TEXTFILE: `${path}/etcd-upkeep.prom` });
  }
  return { jobs, nodes };
}

for (const kind of ['a Pushgateway', 'the textfiles of three nodes'])
  test(`${ALERT} fires and resolves through ${kind}`, async (t) => {
    await using stack = new AsyncDisposableStack();
    const { cluster, env, readUsage } = stack.use(await startNearlyFull(LARGE, 0.63, 0.93));
    const { jobs, nodes } = await startSinks(stack, kind);
    const values = { clusterName: 'prod', prometheusRule: { alerts: { [ALERT]: { for: '' } } } };
    const prometheus = stack.use(await startPrometheus({ jobs, rules: await renderRules({ values }) }));

    /** Starts a command on a node, and expects the alert's state after Prometheus has seen its metrics. */
    async function expect(isFiring: boolean, node: number, command: string, extra = {}) {
      await cluster.etcdctl('put', '/registry/leases/last', 'x').catch(() => undefined); // fails at NOSPACE
      const own = { CLUSTER_NAME: 'prod', BACKUP_STORE: `${env.BACKUP_STORE}-${node}`, ...nodes[node] };
      const result = await runJob({ ...env, ...own, ...extra }, { args: [command] });
      const ended = Date.now() / 1000;
      await waitUntil('an evaluation after the next scrape', async () => {
        const [oldest] = await prometheus.query('min(timestamp(up))');
        return (oldest?.value ?? 0) > ended + 1;
      });
      const alerts = (await prometheus.alerts()).filter(({ labels }) => labels['alertname'] === ALERT);
      const summary = alerts[0]?.annotations['summary'];
      t.diagnostic(`${command} on node ${node}, exit code ${result.code}: ${summary ?? 'quiet'}`);
      assert.deepEqual(
        alerts.map(({ state, labels }) => [state, labels['severity'], labels['cluster']]),
        isFiring ? [['firing', 'critical', 'prod']] : [],
        result.stdout,
      );
      if (isFiring) assertMentions(summary, 'prod', '%');
      return result;
    }
    const addLiveData = (prefix: string) => fillAged(cluster, { sizes: LARGE, inUse: 0.915 * QUOTA, prefix });
    const cutOff = { ETCDCTL_ENDPOINTS: `http://127.0.0.1:${await freePort()}`, ETCDCTL_DIAL_TIMEOUT: '1s' };

    await t.test('it is quiet after a run that has freed the space, and with a lower threshold', async () => {
      await expect(false, 0, 'run');
      const { stdout } = await expect(false, 0, 'guard', { ...WARNS_ONLY, GUARD_QUOTA_USAGE: '0.6' });
      assertMentions(stdout, 'a database is nearly full');
    });

    await t.test("the guard's warning fires it, and a run keeps it firing", async () => {
      await addLiveData('/registry/events/');
      assert.equal((await expect(true, 0, 'guard', WARNS_ONLY)).report, undefined);
      await expect(true, 1, 'run');
      await expect(true, 2, 'guard', WARNS_ONLY);
    });

    await t.test('a cleanup and a run on another node resolve it', async () => {
      await deleteAll(cluster, '/registry/events/');
      await expect(false, 2, 'run', { COMPACTION_RETENTION: '0' });
      assert.equal((await expect(false, 1, 'run', cutOff)).code, 3);
    });

    await t.test('a rescue at NOSPACE that leaves a nearly full file fires it', async () => {
      await addLiveData('/registry/secrets/');
      await floodUntilFull(cluster);
      const rescue = await runJob({ ...env, CLUSTER_NAME: 'prod', ...nodes[0] }, { args: ['guard'] });
      assert.equal(rescue.code, 0, rescue.stdout);
      assert.equal((await expect(true, 2, 'run', cutOff)).code, 3);
    });

    await t.test('it fires at NOSPACE, and a check that cannot reach etcd changes nothing', async () => {
      await floodUntilFull(cluster);
      await expect(true, 1, 'guard', { BACKUP_STORE: '/dev/null/backups' });
      assert.equal((await expect(true, 1, 'guard', cutOff)).code, 3);
      await expect(true, 0, 'run');
    });

    await t.test(
      'after a higher quota, the next check resolves it, and an older report does not return',
      async () => {
        assert.ok((await readUsage()) > 0.9);
        await raiseQuota(cluster, 2);
        assert.equal((await expect(false, 1, 'guard')).report, undefined);
        await expect(false, 0, 'guard', cutOff);
      },
    );

    await t.test('after the quota is turned off, the next check or run resolves it', async () => {
      await raiseQuota(cluster, -1);
      for (const command of ['guard', 'run']) {
        await expect(true, 0, 'guard', { ...WARNS_ONLY, QUOTA_BYTES: String(QUOTA) });
        await expect(false, 2, command);
      }
    });
  });
