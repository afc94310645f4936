import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { after, test } from 'node:test';
import { assertMentions } from '../support/util/mentions.ts';
import { waitUntil } from '../support/util/wait.ts';
import { assertOrdinaryStepsWork, deployApplication, losePower, waitForApiServers } from './accident.ts';
import { poll } from './api.ts';
import { BALLAST, writeBallast } from './full-release.ts';
import { createShop, findCommand, listNodes, startNodeDisks } from './node-disks.ts';
import { BACKUP_PROMPT, CONFIRM_PROMPT, getHost, installNodeScript, typeRestore } from './restore-setup.ts';
import { readRunbook } from './runbook.ts';

// The chart's default, backups on the disks of three kubeadm nodes: from a deleted namespace to its recovered objects or a restore,
// by pasting what is printed. Each test continues with the state that the previous one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { first, hosts, plane, paste } = await startNodeDisks(stack, {
  clusterName: 'production',
  guard: { enabled: true },
});

const kube = (...args: string[]) => plane.kubectl('--namespace=kube-system', ...args);
const setSchedule = (schedule: string) =>
  kube('patch', 'cronjob/etcd-upkeep', `--patch=${JSON.stringify({ spec: { schedule } })}`);
const findJob = async () =>
  (await kube('get', 'jobs', '--output=name')).match(/\S+\/etcd-upkeep-\d+$/gm)?.at(-1);

/** Lets the CronJob start one run, which the scheduler can place only on this node. */
async function runScheduled(
  node: string,
): Promise<{ backup: { name: string; node: string }; warnings: string[] }> {
  const before = await findJob();
  await kube('cordon', `--selector=kubernetes.io/hostname!=${node}`);
  await setSchedule('* * * * *');
  await waitUntil('a scheduled Job', async () => (await findJob()) !== before, 120_000);
  await setSchedule('0 0 29 2 *');
  const job = String(await findJob());
  await kube('wait', '--for=condition=Complete', '--timeout=170s', job);
  await kube('uncordon', '--selector=kubernetes.io/hostname');
  return JSON.parse(await kube('logs', '--tail=1', job));
}

const listShop = () =>
  plane.kubectl(
    'get',
    'configmaps',
    '--namespace=shop',
    '--output=jsonpath={range .items[*]}{.metadata.name}={.data}{"\\n"}{end}',
  );

let good: string;
let alarm: string;
let shop: string;

test('after a namespace is deleted, a run on a node without backups names the last good one and its node', async () => {
  await createShop(plane);
  await runScheduled('cp-2');
  await plane.kubectl('create', 'configmap', 'late', '--namespace=shop');
  good = (await runScheduled('cp-3')).backup.name;
  shop = await listShop();
  await plane.kubectl('delete', 'namespace', 'shop');

  const { backup, warnings } = await runScheduled('cp-1');
  assert.partialDeepStrictEqual(backup, { node: 'cp-1', comparedWith: good });
  alarm = String(warnings[0]);
  assertMentions(alarm, good, 'cp-3');
});

test('list shows the backups of all nodes, newest first', async () => {
  const listed = await paste('kubectl etcd-upkeep list');
  assert.deepEqual(listNodes(listed), ['cp-1', 'cp-3', 'cp-2']);
  assert.deepEqual(listed.match(/(?<=^ +)kubectl etcd-upkeep release .*/gm), [
    findCommand(alarm, 'kubectl etcd-upkeep release'),
  ]);
  assertMentions(listed, ' in /var/backups/etcd-upkeep/production');
  assert.partialDeepStrictEqual(
    JSON.parse(await paste('kubectl etcd-upkeep list -o json 2>/dev/null')).backups,
    [{ node: 'cp-1' }, { node: 'cp-3', name: good, beforeSuspectedLoss: true }, { node: 'cp-2' }],
  );
  assert.equal((await paste('kubectl etcd-upkeep verify all')).match(/started on the node/g)?.length, 3);
});

test('recover.sh warns if it starts on a backup from after the loss', async () => {
  assertMentions(await paste('bash recover.sh start'), 'cp-1', '[data-loss-suspected]', good);
});

test('diff across two nodes advises the same as the alarm, and that shows the deletion', async () => {
  const advised = findCommand(alarm, 'kubectl etcd-upkeep run');
  assertMentions(await paste(`kubectl etcd-upkeep diff ${good} latest`, 2), advised);
  assert.match(await paste(advised), /configmaps +shop .*902/);
});

test('the printed commands recover every object, and end the alarm on all nodes', async () => {
  const started = await paste(findCommand(alarm, 'bash recover.sh start'));
  await paste(findCommand(started, 'bash recover.sh namespace').replace('NAMESPACE', 'shop'));
  await paste(findCommand(started, 'bash recover.sh stop'));
  assert.equal(await listShop(), shop);

  await paste(findCommand(alarm, 'kubectl etcd-upkeep release'));
  const { backup, warnings } = await runScheduled('cp-2');
  assert.deepEqual(warnings, []);
  good = backup.name;
});

test('after another loss, a restore on the wrong node has no default, and its plan names the last good backup', async () => {
  await plane.kubectl('delete', 'namespace', 'shop');
  assertMentions(await paste('kubectl etcd-upkeep run --node cp-1'), good);
  await losePower(hosts);
  await waitForApiServers(plane);
  for (const host of hosts) await installNodeScript(host);

  await using terminal = typeRestore(first, '--replace-healthy');
  await terminal.answer(/name[^\n[]*:\n/, '1');
  await terminal.answer(CONFIRM_PROMPT, 'no');
  const output = await terminal.expectExit(4);
  assertMentions(output.slice(output.lastIndexOf('WRITES')), good, 'cp-2');
});

/** Types a command, accepts the proposed backup, and confirms the plan. */
async function restore(index: number, flag: string): Promise<void> {
  await using terminal = typeRestore(getHost(plane, index), flag);
  if (flag !== '--join') await terminal.answer(BACKUP_PROMPT, '');
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  await terminal.expectExit(0);
}

test('the default of a restore on the right node brings back every object', async () => {
  await Promise.all([restore(1, '--replace-healthy'), restore(0, '--join')]);
  for (const host of hosts.slice(0, 2)) await host.shell('etcd-upkeep restore --accept');

  // The third node still runs on its old data.
  const endpoints = ['127.0.0.1', ...hosts.map(({ address }) => address)]
    .map((ip) => `https://${ip}:2379`)
    .join(',');
  const showStatus = () => first.shell(`ETCDCTL_ENDPOINTS=${endpoints} etcd-upkeep status 2>&1`);
  assertMentions(await showStatus(), 'restore-not-joined');
  await restore(2, '--join');
  assertMentions(await showStatus(), 'cp-1', 'cp-2', 'cp-3');

  for (const host of hosts) await host.shell('systemctl restart kubelet');
  assert.equal(await listShop(), shop);
  // The backup was taken while runScheduled had cordoned the other nodes.
  await kube('uncordon', '--selector=kubernetes.io/hostname');
});

test('after the restore, the alarm can be ended, and list still shows one table', async () => {
  await paste('kubectl etcd-upkeep run --node cp-2');
  // The restored etcd has no record of the loss, but the node that noticed it has.
  await paste(findCommand(await paste('kubectl etcd-upkeep run --node cp-1'), 'kubectl etcd-upkeep release'));
  const listed = await paste('kubectl etcd-upkeep list');
  assert.equal(listed.match(/^NAME .*NODE$/gm)?.length, 1, listed);
  assert.deepEqual(listNodes(listed)?.slice(0, 4), ['cp-1', 'cp-2', 'cp-1', 'cp-2']);
  assert.doesNotMatch(await paste('kubectl etcd-upkeep run --node cp-1'), /data-loss-suspected/);
});

test('a full database is repaired after a power loss, and the cluster works afterwards', async (t) => {
  await deployApplication(plane);
  await plane.kubectl('create', 'namespace', BALLAST);
  await writeBallast(plane, 'create', ['data-0']);
  await writeBallast(plane, 'replace', Array(70).fill('data-0'));
  await losePower(hosts, async ({ folder }) => {
    const file = `${folder}/kubernetes/manifests/etcd.yaml`;
    const manifest = await readFile(file, 'utf8');
    await writeFile(file, manifest.replace(/^( *)- etcd$/m, '$&\n$1- --quota-backend-bytes=32000000'));
  });
  await poll('NOSPACE', async () => (await plane.etcdctl('alarm', 'list')).includes('NOSPACE'));

  const operations = await readRunbook('/usr/local/sbin', { page: 'docs/operations.md' });
  t.diagnostic(await operations.follow(first, 'A full database'));
  assert.equal(await plane.etcdctl('alarm', 'list'), '');
  await waitForApiServers(plane);
  await assertOrdinaryStepsWork(plane, first);
});
