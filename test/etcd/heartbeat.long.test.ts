import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setAlarm } from '../support/etcd/alarm.ts';
import { deleteAll, fill } from '../support/etcd/fill.ts';
import { runJob } from '../support/process/run-job.ts';
import { beforeFirst, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { LOCK_KEY } from '../support/run/lock.ts';
import { getReport } from '../support/run/report.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { MIB } from '../support/util/units.ts';
import { waitForNextSecond } from '../support/util/wait.ts';

const MARKER = 'marker';
const PREFIXES = [
  `/registry/secrets/${MARKER}/`,
  `/registry/${MARKER}.io/${MARKER}s/${MARKER}/`,
  `/${MARKER}/`,
];

test('no heartbeat has text from a key, however the run ends', async () => {
  await using proxied = await startProxiedCluster({ quotaBytes: 8 * MIB });
  await using monitor = await startWebhook();
  const { cluster } = proxied;
  for (const prefix of PREFIXES) await fill(cluster, { prefix: prefix + MARKER, keys: 600, valueBytes: 10 });

  async function assertNoText(code: string | undefined, more = {}, command = 'run') {
    await waitForNextSecond();
    const url = monitor.env.NOTIFY_WEBHOOK_URL;
    const env = proxied.env({ HEARTBEAT_URL: url, BACKUP_HEARTBEAT_URL: url, ...more });
    const result = await runJob(env, { args: [command] });
    const [body = assert.fail(`no heartbeat for ${code}`)] = monitor.take();
    assert.doesNotMatch(JSON.stringify(body), new RegExp(MARKER), code);
    const codes = [body['errorCode'], body['problemCodes'], body['warningCodes']].flat();
    assert.ok(codes.includes(code), `${code} in ${JSON.stringify(body)}`);
    return result;
  }

  await assertNoText(undefined);
  await assertNoText('config-invalid', { BACKUP_TIMEOUT: 'soon' });
  await assertNoText('etcd-unreachable', {
    ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1',
    ETCDCTL_DIAL_TIMEOUT: '1s',
  });
  await assertNoText('store-not-found', { BACKUP_STORE: 'file:///proc/no' });

  beforeFirst(proxied, 'Maintenance/Snapshot', () => cluster.etcdctl('put', LOCK_KEY, MARKER));
  await assertNoText('lock-held', { COMPACTION_RETENTION: '0' });
  await cluster.etcdctl('del', LOCK_KEY);

  for (const prefix of PREFIXES) await deleteAll(cluster, prefix);
  await assertNoText('data-loss-suspected');

  await fill(cluster, { prefix: `/registry/configmaps/${MARKER}/${MARKER}`, keys: 76, valueBytes: 100_000 });
  await assertNoText('quota-nearly-full');
  await assert.rejects(async () => {
    for (let key = 0; ; key += 1)
      await cluster.etcdctl('put', `/registry/configmaps/${MARKER}/${key}`, 'x'.repeat(100_000));
  }, /space exceeded/);
  await assertNoText('etcd-nospace', {}, 'backup');
  // The control: the advice in the report does name the namespace.
  const { warnings, steps } = getReport(await assertNoText('etcd-nospace'));
  assert.match(JSON.stringify([warnings, steps]), new RegExp(MARKER));
  await setAlarm(cluster, 'NOSPACE');
  await assertNoText('etcd-nospace', {}, 'guard');
  await setAlarm(cluster, 'CORRUPT');
  await assertNoText('members-differ');
});
