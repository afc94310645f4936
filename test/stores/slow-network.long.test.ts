import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { runJob } from '../support/process/run-job.ts';
import { runProgram } from '../support/process/run-program.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { startS3 } from '../support/stores/s3-server.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { share, startHttpServer } from './fixtures.ts';
import { enterOwnNetwork, iptables, replaceFile, toName } from './own-network.ts';

// A firewall drops packets on the way to name servers, etcd, the bucket and the sinks.

await enterOwnNetwork();
const cluster = share(await startCluster({ auth: { user: 'root', password: 'secret-of-root' } }));
const s3 = share(await startS3());
const sinks = share(await startHttpServer());
await cluster.etcdctl('put', 'key', 'value'); // an empty cluster causes a warning

const env = {
  ...cluster.env,
  ...BACKUP_ONLY,
  ...s3.env(toName(s3.url)),
  ETCDCTL_ENDPOINTS: toName(cluster.endpoints),
  BACKUP_STORE: `s3://${s3.bucket}?forcePathStyle=true`,
  CLUSTER_NAME: 'prod',
  METRICS_PUSHGATEWAY_URL: toName(sinks.url),
  HEARTBEAT_URL: toName(sinks.url),
  NOTIFY_WEBHOOK_URL: toName(sinks.url),
  NOTIFY_ON: 'always',
};

// A new process, because glibc reads the resolver's options once.
const run = (more = {}) => runJob({ ...env, ...more }, { isCold: true });

async function assertBacksUp(more = {}): Promise<void> {
  sinks.requests.length = 0;
  const { steps, warnings } = assertRunEnded(await run(more), 0, 'nothing-needed');
  assert.deepEqual([steps.backup.status, warnings, sinks.requests.length], ['done', [], 3]);
}

const drop = (rule: string) => iptables('--append', 'INPUT', ...rule.split(' '), '--jump', 'DROP');
/** The connection and the sign-in each begin with a lookup of two queries. */
const dropFirstQueries = () => drop('--protocol udp --dport 53 --match limit --limit 1/hour --limit-burst 4');
const DEAD = '127.0.0.9';

afterEach(async () => {
  await iptables('--flush');
  await replaceFile('/etc/resolv.conf', 'nameserver 127.0.0.1\n');
  await replaceFile('/etc/hosts', '');
});

test('a run survives lost DNS queries', async () => {
  await dropFirstQueries();
  await assertBacksUp();
});

test('a run survives a dead first name server', async () => {
  await replaceFile('/etc/resolv.conf', `nameserver ${DEAD}\nnameserver 127.0.0.1\n`);
  await drop(`--destination ${DEAD}`);
  await assertBacksUp();
});

test('a timeout in resolv.conf stays, and a longer ETCDCTL_DIAL_TIMEOUT then helps, as the error says', async () => {
  await replaceFile('/etc/resolv.conf', 'nameserver 127.0.0.1\noptions ndots:1 timeout:7\n');
  await dropFirstQueries();
  const { error } = assertRunEnded(await run(), 3, 'failed', 'etcd-unreachable');
  assertMentions(error, 'DNS', 'ETCDCTL_DIAL_TIMEOUT');
  await iptables('--flush');
  await dropFirstQueries();
  await assertBacksUp({ ETCDCTL_DIAL_TIMEOUT: '30s' });
});

test('a run reaches a slow address if the next one has no route', async () => {
  await replaceFile('/etc/hosts', '127.0.0.1 service.test\n2001:db8::1 service.test\n');
  await replaceFile('/etc/host.conf', 'multi on\n');
  // The kernel repeats a connection's first packet after one second.
  await drop(
    '--protocol tcp --syn --match hashlimit --hashlimit-name first --hashlimit-mode srcport --hashlimit-upto 1/hour --hashlimit-burst 1',
  );
  await assertBacksUp();
});

test('a run gets past an address that drops packets', async () => {
  await replaceFile('/etc/hosts', '127.0.0.1 service.test\n::1 service.test\n');
  await replaceFile('/etc/host.conf', 'multi on\n');
  const rule = ['INPUT', '--protocol', 'tcp', '--jump', 'DROP'];
  await runProgram('ip6tables-legacy', ['--wait', '--append', ...rule]);
  await assertBacksUp();
  assert.match(await runProgram('ip6tables-legacy', ['--wait', '-S', '-v']), /-c [1-9]\d* \d+ -j DROP/);
});
