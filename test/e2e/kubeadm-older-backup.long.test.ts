import assert from 'node:assert/strict';
import { truncate } from 'node:fs/promises';
import { after, test } from 'node:test';
import { ageBackup } from '../support/backups/age-backup.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { waitForApiServers } from './accident.ts';
import { startNodeDisks } from './node-disks.ts';
import { installNodeScript, typeRestore } from './restore-setup.ts';

// The chart's default on three kubeadm nodes: the node script on a node whose backup is not the newest one.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { first, hosts, plane, paste } = await startNodeDisks(stack, { clusterName: 'production' });
const second = hosts[1] ?? assert.fail();

const runOn = async (node: string): Promise<string> =>
  /\d{8}T\d{6}Z-\d+\.db\.zst/.exec(await paste(`kubectl etcd-upkeep run --node ${node}`))?.[0] ??
  assert.fail();

const older = await runOn('cp-2');
await plane.kubectl('create', 'configmap', 'late');
const newer = await runOn('cp-1');
for (const host of hosts) await installNodeScript(host);

test('while etcd is healthy, the list has no default, and names the node with the newer backup', async (t) => {
  await using terminal = typeRestore(second, '--replace-healthy');
  await terminal.answer(/no to stop:/, 'no');
  const output = await terminal.expectExit(4);
  t.diagnostic(output);
  assertMentions(output, 'cp-1', newer);
});

test('after a mistake, --before and --into refuse the older backup, and fetch warns', async (t) => {
  const now = new Date().toISOString();
  for (const [command, code] of [
    [`restore --before ${now} --replace-healthy --yes --start`, 5],
    ['restore latest --into /var/restore/into', 5],
    ['fetch latest /var/tmp/snapshot.db', 0],
  ] as const) {
    const output = await second.shell(`set +e; etcd-upkeep ${command} 2>&1; echo "exit $?"`);
    t.diagnostic(output);
    assertMentions(output, '[restore-newer-data]', 'cp-1', newer, `exit ${code}`);
  }
  assert.doesNotMatch(await paste('kubectl etcd-upkeep verify latest --node cp-2'), /restore-newer-data/);
});

test('with all databases damaged, latest refuses a backup of nine days, and works on the right node', async (t) => {
  const old = await ageBackup(`${second.folder}/backups/etcd-upkeep/production`, older, 9);
  await Promise.all(hosts.map((host) => host.cutPower()));
  for (const { folder } of hosts) await truncate(`${folder}/etcd/member/snap/db`, 100);
  await Promise.all(hosts.map((host) => host.boot()));

  const refusal = await second.shell('etcd-upkeep restore latest --yes --start 2>&1 || echo "exit $?"');
  t.diagnostic(refusal);
  assertMentions(refusal, '[restore-newer-data]', 'exit 5', old);

  await first.shell('etcd-upkeep restore latest --yes --start');
  for (const host of hosts.slice(1)) await host.shell('etcd-upkeep restore --join --yes');
  await waitForApiServers(plane);
  await plane.kubectl('get', 'configmap', 'late');
});
