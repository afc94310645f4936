import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { read } from '../support/docs/pages.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { MIB } from '../support/util/units.ts';
import { waitUntil } from '../support/util/wait.ts';
import { addBallast } from './full-release.ts';
import { BACK_UP, saveFullSettings } from './full-services.ts';
import { createSecret, fillQuota, installK3s, type K3sHost, SERVER, toClient } from './k3s-servers.ts';
import { BACKUP_PROMPT, CONFIRM_PROMPT } from './restore-setup.ts';

// Three real k3s servers under systemd, each configured in another way, with every feature turned on. Each test continues
// with the state that the previous one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const network = stack.use(await startNetwork());
const quotaBytes = 140 * MIB;
const one = stack.use(await installK3s(network, 1, { quotaBytes, flags: ['--cluster-init'] }));
await one.shell('systemctl start k3s');
const token = (await one.shell(`cat ${SERVER}/token`)).trim();
const FIRST = 'https://10.0.0.1:6443';
const two = stack.use(
  await installK3s(network, 2, { quotaBytes, config: `server: ${FIRST}\ntoken: ${token}\n` }),
);
const three = stack.use(
  await installK3s(network, 3, { quotaBytes, flags: ['--server', FIRST], env: `K3S_TOKEN='${token}'\n` }),
);
const servers = [one, two, three];
for (const server of [two, three]) await server.shell('systemctl start k3s');
await saveFullSettings(stack, servers, `${read('docs/examples/k3s.env')}BACKUP_FILES=${SERVER}/token`);
await addBallast(toClient(one));

async function assertOneCluster(secrets: string[]): Promise<void> {
  for (const server of servers) {
    assert.deepEqual(await server.listSecrets(), secrets, server.name);
    assert.equal((await server.etcdctl('member list')).match(/started.*false/g)?.length, 3);
    assert.equal(await server.shell('find /etc/systemd/system -name "*.conf"'), '');
  }
}

const hasRestarted = async (server: K3sHost): Promise<boolean> =>
  (await server.shell('systemctl show --value --property=NRestarts k3s')).trim() !== '0';

const confirmOn = (server: K3sHost, ...args: string[]): Promise<string> =>
  server.watch(async () => {
    await using terminal = server.type('restore', ...args);
    if (args.includes('--replace-healthy')) await terminal.answer(BACKUP_PROMPT, '');
    await terminal.answer(CONFIRM_PROMPT, 'yes');
    return await terminal.expectExit(0);
  });

test('a server that has joined is restored, and the others join it whatever their settings say', async () => {
  await createSecret(one, 'before');
  await two.shell(BACK_UP);
  await createSecret(one, 'after');
  await Promise.all([
    confirmOn(two, '--replace-healthy'),
    confirmOn(one, '--join'),
    confirmOn(three, '--join'),
  ]);
  await assertOneCluster(['before']);
});

test('a server that has lost its data joins the healthy cluster again', async () => {
  await one.shell(`systemctl stop k3s; rm -r ${SERVER}/db/etcd`);
  await confirmOn(one);
  await assertOneCluster(['before']);
});

test('after a power failure and the loss of two disks, the last server is recovered with its last write', async () => {
  await createSecret(two, 'last');
  await Promise.all(
    servers.map((server) => server.shell('systemctl kill --signal=KILL k3s; systemctl stop k3s')),
  );
  for (const server of [one, three]) await server.shell(`rm -r ${SERVER}/db/etcd`);
  // The second reset of a server gives its cluster the same ID as the first.
  const joins = [one, three].map((server) => server.restore('etcd-upkeep restore --join 10.0.0.2 --yes'));
  await Promise.all([confirmOn(two), ...joins]);
  await assertOneCluster(['before', 'last']);
});

test('the guard ends NOSPACE while the servers exit, because they cannot write', async (t) => {
  await fillQuota(one);
  await waitUntil('a server has restarted', async () =>
    (await Promise.all(servers.map(hasRestarted))).includes(true),
  );
  await one.shell(
    'systemd-run --unit=guard --property=EnvironmentFile=/etc/etcd-upkeep.env env LOG_FORMAT=text etcd-upkeep guard --every 5s',
  );
  const isWritable = () => one.etcdctl('put key value').then(Boolean, () => sleep(1000, false));
  try {
    await waitUntil('etcd accepts writes', isWritable, 600_000);
  } finally {
    t.diagnostic(await one.shell('journalctl --unit=guard --output=cat'));
  }
  await waitUntil('Kubernetes accepts writes', () =>
    createSecret(one, 'written').then(Boolean, () => sleep(1000, false)),
  );
});
