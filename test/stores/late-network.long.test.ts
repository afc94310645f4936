import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startCluster } from '../support/etcd/cluster.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { startS3 } from '../support/stores/s3-server.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitUntil } from '../support/util/wait.ts';
import { share } from './fixtures.ts';
import { enterOwnNetwork, iptables, toName } from './own-network.ts';

// A firewall rejects a job's first packets, as kube-router does for a new pod.

await enterOwnNetwork();
const cluster = share(await startCluster({ size: 3 }));
const s3 = share(await startS3());
const chat = share(await startWebhook());
const etcdUrls = cluster.endpoints.split(',');

const toRule = (...urls: string[]): string[] => [
  ...'--protocol tcp --match multiport --dports'.split(' '),
  urls.map((url) => new URL(url).port).join(),
];
const DNS_RULE = ['--protocol', 'udp', '--dport', '53'];

const env = {
  ...s3.env(toName(s3.url)),
  ETCDCTL_ENDPOINTS: toName(etcdUrls[0] ?? ''),
  BACKUP_STORE: `s3://${s3.bucket}?forcePathStyle=true`,
  CLUSTER_NAME: 'prod',
  NOTIFY_WEBHOOK_URL: toName(chat.env.NOTIFY_WEBHOOK_URL),
  NOTIFY_ON: 'always',
};

/** Runs a command while the firewall rejects these packets, until two seconds after the first one. */
async function runBehindFirewall(rule: string[], args: string[], more = {}) {
  await iptables('--append', 'INPUT', ...rule, '--jump', 'REJECT');
  const result = runJob({ ...env, ...more }, { args });
  try {
    await waitUntil('a rejected packet', async () =>
      /-c [1-9]\d* \d+ .*REJECT/.test(await iptables('-S', '-v')),
    );
    await sleep(2000);
  } finally {
    await iptables('--flush');
  }
  return result;
}

for (const [what, rule] of Object.entries({
  'all members': toRule(...etcdUrls),
  'the advertised members': toRule(...etcdUrls.slice(1)),
  DNS: DNS_RULE,
}))
  test(`a run, check and the guard wait for ${what}`, async () => {
    const report = assertRunEnded(await runBehindFirewall(rule, ['run']), 0, 'nothing-needed');
    assert.equal(report.steps.backup.status, 'done');
    for (const command of ['check', 'guard']) {
      const { code, stdout } = await runBehindFirewall(rule, [command]);
      assert.equal(code, 0, stdout);
    }
  });

test('a run waits for the second store and the chat', async () => {
  const copy = {
    BACKUP_STORE: `file://${(await scratchFolder('store')).path}`,
    BACKUP_COPY_STORE: env.BACKUP_STORE,
  };
  for (const url of [s3.url, chat.origin]) {
    chat.take();
    assertRunEnded(await runBehindFirewall(toRule(url), ['run'], copy), 0, 'nothing-needed');
    assert.equal(chat.take().length, 1);
  }
});

test('the store and the chat wait for DNS', async () => {
  assert.equal((await runBehindFirewall(DNS_RULE, ['list'])).code, 0);
  const onlyChat = { ...cluster.env, ...s3.env() };
  assert.equal((await runBehindFirewall(DNS_RULE, ['check', '--notify'], onlyChat)).code, 0);
});
