import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { LOOKS_INTACT } from '../etcd/restore/power-cut.ts';
import { read } from '../support/docs/pages.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { createCaFiles } from '../support/tls/ca-files.ts';
import { createAuthority } from '../support/tls/pki.ts';
import { etcdctl } from '../support/tools/tools.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { CLIENT_ENV, type EtcdHost, startEtcdHosts } from './etcd-hosts.ts';
import { CONFIRM_PROMPT } from './restore-setup.ts';

// Restores that cannot help, on three members under a real systemd. Each test continues with the state that the previous one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const network = stack.use(await startNetwork());
const authority = await createAuthority(stack.use(await scratchFolder('pki')).path);
const { hosts } = stack.use(await startEtcdHosts(network, authority, 'Kubespray'));
const [first = assert.fail(), second = assert.fail(), third = assert.fail()] = hosts;
const STORE = 'BACKUP_STORE=/var/backups/etcd-upkeep CLUSTER_NAME=prod';
await first.etcdctl('put k then');
await first.shell(`mkdir -p /var/backups/etcd-upkeep; ${CLIENT_ENV} ${STORE} etcd-upkeep backup`);

const client = await authority.client({ name: 'operator' });
const ACCESS = `ETCDCTL_CACERT=${authority.ca} ETCDCTL_CERT=${client.cert} ETCDCTL_KEY=${client.key}`;

const onAll = (script: string, some = hosts) => Promise.all(some.map((host) => host.shell(script)));
const breakSettings = () =>
  onAll('echo ETCD_HEARTBEAT_INTERVAL=9000 >>/etc/etcd.env; systemctl restart etcd || true');

async function restore(host: EtcdHost, args: string, exitCode = 0, env = ''): Promise<string> {
  const output = await host.shell(`set +e; ${env} etcd-upkeep restore ${args} 2>&1; echo "exit code $?"`);
  assert.ok(output.endsWith(`exit code ${exitCode}\n`), output);
  return output;
}

/** Corrects the setting everywhere. Only the old majority may come back. */
async function correctSettings(): Promise<void> {
  await onAll('sed -i /^ETCD_HEARTBEAT/d /etc/etcd.env');
  await onAll('systemctl restart etcd', [second, third]);
  await second.etcdctl('put k later');
  assert.match(await first.shell('systemctl is-active etcd || true'), /inactive|failed/);
}

async function assertOneCluster(value: string): Promise<void> {
  for (const host of hosts) {
    assert.equal((await host.etcdctl('get k --print-value-only')).trim(), value);
    assert.equal((await host.etcdctl('member list')).match(/started.*false/g)?.length, 3);
  }
}

test('after a timeout, etcd stays stopped, and the first advice keeps the writes of the old majority', async () => {
  await breakSettings();
  const output = await restore(first, 'latest --yes --start', 3);
  await correctSettings();
  assertMentions(output, LOOKS_INTACT, 'journalctl -u etcd', 'systemctl disable etcd');
  assertMentions(output.split(LOOKS_INTACT)[0] ?? '', 'heartbeat-interval');

  const [advice = ''] = /--[a-z-]+/.exec(await restore(first, '', 5)) ?? [];
  await restore(first, advice);
  await assertOneCluster('later');
});

test('after Ctrl+C, etcd stays stopped, and --replace-healthy still replaces the old majority', async () => {
  await breakSettings();
  await using terminal = first.type('restore', 'latest');
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  await terminal.expect(/waiting for etcd/);
  await first.shell('pkill -INT -f "node .* [r]estore latest"');
  await terminal.expectExit(130);
  await correctSettings();

  await restore(first, '--replace-healthy', 5);
  const joins = [second, third].map((host) => restore(host, '--join --yes'));
  await onAll('while systemctl is-active etcd; do sleep 0.2; done', [second, third]);
  await Promise.all([restore(first, '--yes'), ...joins]);
  await assertOneCluster('then');
});

const PKI = '/etc/ssl/etcd';
const restartAll = () => onAll('systemctl stop etcd').then(() => onAll('systemctl start etcd'));

test('a survivor without a quorum gets its plan, also with two CAs of one name and a journalctl that hangs', async () => {
  await using folder = await scratchFolder('twins');
  const [, twins = assert.fail()] = await createCaFiles(folder.path);
  await first.write('/etc/bundle.pem', `${twins.pem.toString()}${await first.shell(`cat ${PKI}/ca.pem`)}`);
  await onAll('systemctl stop etcd');
  await first.shell(`mkdir /run/hang; printf '#!/bin/sh\\nexec sleep 600' >/run/hang/journalctl; chmod +x /run/hang/*
    systemctl start --no-block etcd`);
  const env = `${ACCESS} ETCDCTL_CACERT=/etc/bundle.pem PATH=/run/hang:$PATH timeout -s KILL 120`;
  assertMentions(await restore(first, '--from-member', 2, env), 'RECOVERS', 'not-confirmed');
  await restartAll();
});

test("if all nodes have one node's certificate, the first advice ends the outage without a restore", async () => {
  const { cert, key } = await authority.server({ name: 'renewed', hosts: [first.address, '127.0.0.1'] });
  await onAll(
    `systemctl stop etcd; cp -a ${PKI} ${PKI}.saved; cp ${cert} ${PKI}/member.pem; cp ${key} ${PKI}/member-key.pem`,
  );
  await onAll('systemctl start --no-block etcd');
  await onAll(
    'until journalctl -u etcd | grep -E "rejected connection.*match|x509" >/dev/null; do sleep 0.5; done',
  );
  assert.match(await restore(second, '', 5), /#peers-reject-each-other.*--join.*\[restore-join-instead\]/);
  assertMentions(await restore(second, '--join', 2), '#peers-reject-each-other');

  const [command] = /openssl x509 .* -in/.exec(read('docs/troubleshooting.md')) ?? assert.fail();
  assertMentions(await second.shell(`${command} ${PKI}/member.pem`), first.address);
  await onAll(`cp ${PKI}.saved/* ${PKI}; systemctl start etcd`);
  await assertOneCluster('then');
});

for (const verb of ['restart', 'stop'])
  test(`if etcd still trusts another CA than its files, the restore works after the advised ${verb}`, async () => {
    await using folder = await scratchFolder('other');
    const other = await createAuthority(folder.path, 'other');
    const { cert, key } = await other.server({
      name: 'all',
      hosts: ['127.0.0.1', ...hosts.map(({ address }) => address)],
    });
    await onAll(
      `cp ${other.ca} ${PKI}/ca.pem; cp ${cert} ${PKI}/member.pem; cp ${key} ${PKI}/member-key.pem`,
    );
    await restartAll();
    await first.etcdctl('put k wrong');
    await onAll(`cp ${PKI}.saved/* ${PKI}`);

    const args = 'latest --yes --start --replace-healthy';
    assertMentions(await restore(first, args, 5), 'restore-node-misconfigured', verb);
    await onAll(`systemctl ${verb} etcd`);
    const joins = [second, third].map((host) => restore(host, '--join --yes --replace-healthy'));
    await Promise.all([restore(first, args), ...joins]);
    await assertOneCluster('then');
  });

test('a join that the cluster would reject is refused in advance, and works with a client certificate', async () => {
  const { cert, key } = await authority.server({
    name: 'third',
    hosts: [third.address],
    usages: ['serverAuth'],
  });
  await third.shell(
    `systemctl stop etcd; printf 'ETCD_CERT_FILE=${cert}\\nETCD_KEY_FILE=${key}\\n' >>/etc/etcd.env`,
  );
  const refusal = await restore(third, '--join --yes', 5);
  assertMentions(refusal, 'restore-node-misconfigured', 'ETCDCTL_CERT');
  assert.doesNotMatch(refusal, /stop etcd/, 'stopping a peer would end the quorum');
  await restore(third, '--join --yes', 0, ACCESS);
});

for (const [title, options] of Object.entries({
  'only DNS names': { hosts: ['etcd.test'] },
  'only serverAuth': { hosts: ['etcd.test', '127.0.0.1'], usages: ['serverAuth' as const] },
}))
  test(`a healthy etcd whose certificate has ${title} is replaced only with --replace-healthy`, async () => {
    const { cert, key } = await authority.server({ name: 'server', ...options });
    await onAll('systemctl stop etcd');
    await first.shell(`rm -rf /var/lib/etcd/* /var/backups/etcd-upkeep/* /etc/hosts; echo '127.0.0.1 localhost etcd.test' >/etc/hosts
      printf '%s\\n' ETCD_CERT_FILE=${cert} ETCD_KEY_FILE=${key} ETCD_ADVERTISE_CLIENT_URLS=https://etcd.test:2379 \\
        ETCD_INITIAL_CLUSTER=${first.name}=https://${first.address}:2380 >>/etc/etcd.env; systemctl start etcd`);
    const forRuns = `${ACCESS} ETCDCTL_ENDPOINTS=https://etcd.test:2379`;
    const ctl = `${forRuns} ${await etcdctl()}`;
    await first.shell(`${ctl} put k then; ${forRuns} ${STORE} etcd-upkeep backup; ${ctl} put k now`);
    const env = 'usages' in options ? ACCESS : '';

    assertMentions(await restore(first, 'latest --yes', 5, env), 'restore-cluster-healthy');
    if (env) assertMentions(await restore(first, 'latest --yes --replace-healthy', 5), 'ETCDCTL_CERT');
    assert.doesNotMatch(await restore(first, 'latest --yes --replace-healthy', 0, env), /ETCDCTL_/);
    assert.equal(await first.shell(`${ctl} get k`), 'k\nthen\n');

    await restore(first, '--undo --yes');
    await first.shell('systemctl start etcd');
    assert.equal(await first.shell(`${ctl} get k`), 'k\nnow\n');
  });

test('a certificate for another name is not accepted, and does not make a restore wait', async () => {
  await authority.server({ name: 'server', hosts: ['other.test'] });
  await first.shell('systemctl restart etcd');
  assertMentions(await restore(first, 'latest --yes', 5, ACCESS), 'restore-node-misconfigured');
  await first.shell('systemctl stop etcd');
  assertMentions(await restore(first, 'latest --yes', 3, ACCESS), 'ETCDCTL_ENDPOINTS');
  const named = `${ACCESS} ETCDCTL_ENDPOINTS=other.test:2379`;
  await restore(first, '', 0, named);
  assertMentions(await restore(first, '--accept', 5), 'ETCDCTL_ENDPOINTS');
  await restore(first, '--accept', 0, named);
});
