import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { after, test } from 'node:test';
import { createAgeKey } from '../support/backups/age.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { GATEWAY, startNetwork } from '../support/kubernetes/network.ts';
import { bootHost } from '../support/kubernetes/systemd.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { etcdctl } from '../support/tools/tools.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { installPackage } from './etcd-hosts.ts';
import { BACKUP_PROMPT, CONFIRM_PROMPT } from './restore-setup.ts';
import { watchHost } from './watched-host.ts';

// Debian's etcd package and the packaged service under a real systemd, without Kubernetes. Each test continues with the
// state that the previous one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const host = await watchHost(
  stack.use(await bootHost(stack.use(await startNetwork()), 'etcd', 1, ['/var/backups'])),
);
const client = await etcdctl();
const readKey = async () => (await host.shell(`${client} get k --print-value-only`)).trim();
await installPackage(host);
await host.shell(`systemctl start etcd; ${client} put k before`);

test("the service takes a backup, and a command in a shell finds it through the service's settings", async () => {
  const settings =
    'ETCDCTL_ENDPOINTS=http://127.0.0.1:2379\nBACKUP_STORE=/var/backups/upkeep\nCLUSTER_NAME=prod\n';
  await host.write('/etc/etcd-upkeep.env', settings);
  await host.shell(
    `mkdir -p /var/backups/upkeep; cp ${REPOSITORY}/systemd/* /etc/systemd/system/; systemctl start etcd-upkeep`,
  );
  assert.equal(JSON.parse(await host.shell('etcd-upkeep list -o json')).backups.length, 1);
  await assert.rejects(host.shell('etcd-upkeep list --store /var/missing'), /\[store-not-found\]/);
});

test('commands in a shell use the age key that was saved for a restore', async () => {
  const key = await createAgeKey(host.folder, 'key');
  const cluster = '--cluster encrypted';
  await host.shell(`BACKUP_AGE_RECIPIENTS=${key.recipient} etcd-upkeep backup ${cluster}`);
  await assert.rejects(host.shell(`etcd-upkeep verify latest ${cluster}`), /\[backup-key-missing\]/);
  await host.shell(
    `install -D ${key.file} /var/restore/backup-key.txt; etcd-upkeep verify latest ${cluster}`,
  );
});

test('whatever reads the settings refuses a safeguard with export until it is corrected, and another unit does not', async () => {
  const { recipient } = await createAgeKey(host.folder, 'exported');
  const settings = await host.shell('cat /etc/etcd-upkeep.env');
  const backUp = 'etcd-upkeep backup 2>&1';
  await host.write(
    '/etc/etcd-upkeep.env',
    `${settings}\nCLUSTER_NAME=exported\nexport BACKUP_AGE_RECIPIENTS=${recipient}\n`,
  );
  async function addUnit(name: string, file: string): Promise<string> {
    const unit = `[Service]\nType=oneshot\nEnvironmentFile=${file}\nExecStart=/usr/bin/env etcd-upkeep backup\nSyslogIdentifier=${name}\n`;
    await host.write(`/etc/systemd/system/${name}.service`, unit);
    return `systemctl start ${name} && journalctl --sync && journalctl -t ${name}`;
  }
  for (const command of [
    `! ${backUp}`,
    `! ${await addUnit('hourly', '/etc/etcd-upkeep.env')}`,
    '! systemctl start etcd-upkeep && journalctl --sync && journalctl -t etcd-upkeep',
  ]) {
    const output = await host.shell(command);
    assert.match(output, /BACKUP_AGE_RECIPIENTS[^]*config-invalid/);
    assert.ok(!output.includes(recipient));
  }
  await host.shell('test ! -e /var/backups/upkeep/exported');
  await host.write('/etc/other.env', `${settings}\nCLUSTER_NAME=other\n`);
  assert.doesNotMatch(await host.shell(await addUnit('other', '/etc/other.env')), /BACKUP_AGE_RECIPIENTS/);

  const corrected = await host.shell(`sed -i 's/^export //' /etc/etcd-upkeep.env; ${backUp}`);
  await host.write('/etc/etcd-upkeep.env', settings);
  assert.doesNotMatch(corrected, /BACKUP_AGE_RECIPIENTS/);
  assertMentions(corrected, '.db.zst.age');
});

test('after a typo in the settings, the service stores nothing, and neither its log nor the monitor gets a secret', async () => {
  await using monitor = await startWebhook(GATEWAY);
  const { recipient } = await createAgeKey(host.folder, 'typo');
  const settings = await host.shell('cat /etc/etcd-upkeep.env');
  const secret = 'AWS_SECRET_ACCESS_KEY=hunter2';
  for (const typo of [
    `Environment=BACKUP_AGE_RECIPIENTS=${recipient}`,
    `HEARTBEAT_URL="${monitor.env.NOTIFY_WEBHOOK_URL}\n${secret}\nBACKUP_AGE_RECIPIENTS=${recipient}`,
    `HEARTBEAT_URL="${monitor.env.NOTIFY_WEBHOOK_URL}\n${secret}`,
    'export BACKUP_STORE=s3://backups/etcd',
  ]) {
    await host.write('/etc/etcd-upkeep.env', `${settings}\nCLUSTER_NAME=typo\n${typo}\n`);
    const status = await host.shell(
      'systemctl reset-failed; systemctl start etcd-upkeep || systemctl show --value -p ExecMainStatus etcd-upkeep',
    );
    assert.match(status, /^2$/m, typo);
  }
  await host.write('/etc/etcd-upkeep.env', settings);
  await host.shell('test ! -e /var/backups/upkeep/typo');
  assert.doesNotMatch(await host.shell('journalctl --sync && journalctl -t etcd-upkeep'), /hunter2/);
  assert.deepEqual(monitor.take(), []);
});

test('a backup of a newer etcd is refused in advance', async () => {
  await using newer = await startCluster({ version: '3.7' });
  await newer.etcdctl('snapshot', 'save', `${host.folder}/newer.db`);
  const restore = `etcd-upkeep restore ${host.folder}/newer.db --replace-healthy --yes`;
  await assert.rejects(host.shell(restore), /\[restore-version-mismatch\]/);
  assert.equal(await readKey(), 'before');
});

test('the plan counts a changed key, and neither it nor the result speaks of Kubernetes', async () => {
  await host.shell(`${client} put k after`);
  const output = await host.watch(async () => {
    await using terminal = host.type('restore', '--replace-healthy');
    await terminal.answer(BACKUP_PROMPT, '');
    await terminal.answer(CONFIRM_PROMPT, 'yes');
    return (await terminal.expectExit(0)) + (await host.shell('etcd-upkeep restore --accept 2>&1'));
  });
  assert.match(output, /\(keys\) +0 +0 +1\n/);
  assert.doesNotMatch(output, /kube|controller|API server/i);
  assert.equal(await readKey(), 'before');
  assertMentions(await host.shell('stat --format=%U /var/lib/etcd/default/member/snap/db'), 'etcd');
});

test('--undo brings the old data back', async () => {
  await host.restore('etcd-upkeep restore --undo --yes');
  assert.equal(await readKey(), 'after');
});

const SLOW_JOURNAL = `[Service]
ExecStartPre=+systemd-run --quiet --no-block sh -c 'sleep 2; systemctl kill --signal=CONT systemd-journald'
ExecStartPre=+systemctl kill --signal=STOP systemd-journald
`;

test('a unit that fails ends the wait with its last line, and the restore continues after the repair', async () => {
  const restore = 'etcd-upkeep restore latest --replace-healthy --yes';
  await host.shell('echo ETCD_HEARTBEAT_INTERVAL=9000 >>/etc/default/etcd');
  // As on a busy machine, journald gets the line only after etcd has exited.
  await host.write('/etc/systemd/system/etcd.service.d/slow-journal.conf', SLOW_JOURNAL);
  await host.shell('systemctl daemon-reload');
  assert.match(await host.restore(restore, 3), /--heartbeat-interval.*\[restore-not-ready\]/);
  await host.shell(
    'sed -i /^ETCD_HEARTBEAT/d /etc/default/etcd; rm /etc/systemd/system/etcd.service.d/slow-journal.conf; systemctl daemon-reload',
  );
  await host.restore(restore);
  assert.equal(await readKey(), 'before');
});

test('data that a power loss has damaged is restored, and the service works after the next boot', async () => {
  const settings = await host.shell('cat /etc/etcd-upkeep.env');
  async function boot(): Promise<void> {
    await host.boot();
    // Only the data and the backups are on this machine's disk.
    await installPackage(host);
    await host.write('/etc/etcd-upkeep.env', settings);
    await host.shell(`cp ${REPOSITORY}/systemd/* /etc/systemd/system/; systemctl start etcd || true`);
  }
  await host.cutPower();
  await writeFile(`${host.folder}/etcd/default/member/snap/db`, Buffer.alloc(16_384, 1), { flag: 'r+' });
  await boot();
  await host.restore('etcd-upkeep restore latest --yes');

  await host.cutPower();
  await boot();
  assert.equal(await readKey(), 'before');
  await host.shell('systemctl start etcd-upkeep');
});
