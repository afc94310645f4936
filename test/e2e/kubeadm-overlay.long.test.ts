import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { read } from '../support/docs/pages.ts';
import type { Host } from '../support/kubernetes/network.ts';
import { findDroppedValues } from '../support/kubernetes/notes.ts';
import { apply } from '../support/kubernetes/pods.ts';
import type { SystemdHost } from '../support/kubernetes/systemd.ts';
import { listStoreWarnings } from '../support/run/report.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { losePower, raiseNoSpace, waitForApiServers } from './accident.ts';
import { poll } from './api.ts';
import { placeOn } from './full-release.ts';
import { startNodeDisks } from './node-disks.ts';
import { buildLocalVolume } from './objects.ts';
import { completeJob, parseJobLog } from './release.ts';

// Three kubeadm nodes, of which cp-1 has Elemental's mounts. Each test continues with the state that the previous one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { first, hosts, plane, paste } = await startNodeDisks(stack, {
  suspend: true,
  clusterName: 'prod',
  guard: { enabled: true, staticPod: { enabled: true, every: '2s' } },
});

const DEFAULT = '/var/backups/etcd-upkeep';
const KEPT = '/opt/etcd-upkeep';
const [, SECTION = ''] =
  /^### Directories that a reboot erases$([^]*?)^#/m.exec(read('docs/stores.md')) ?? [];
const [CHANGE = '', COPY = ''] = SECTION.match(/(?<=```sh\n).*/g) ?? [];
const UPGRADE = `helm upgrade etcd-upkeep ${REPOSITORY}/chart -n kube-system`;

/** Only /var/backups gets the ephemeral overlay, because the node is already running on its /var. */
const mountLikeElemental = ({ shell, folder }: SystemdHost) =>
  shell(`overlay() { mkdir -p $2/upper $2/work; mount -t overlay -o lowerdir=$1,upperdir=$2/upper,workdir=$2/work overlay $1; }
    mkdir -p ${folder}/persistent /run/elemental/persistent; mount --bind ${folder}/persistent /run/elemental/persistent
    overlay /var/backups /run/elemental/overlay/var.overlay
    overlay /opt /run/elemental/persistent/.state/opt.overlay`);

async function reboot(): Promise<void> {
  // The static pod would start before the mounts, and create its directory in the /opt of the test machine.
  await first.shell('rm -f /etc/kubernetes/manifests/etcd-upkeep-guard.yaml');
  await losePower([first]);
  await mountLikeElemental(first);
  await waitForApiServers(plane);
}

let jobs = 0;
async function runOn({ name }: Host) {
  await paste(`kubectl uncordon ${name}; kubectl cordon -l 'kubernetes.io/hostname!=${name}'`);
  const { report } = parseJobLog(await completeJob(plane, `run-${jobs++}`));
  console.log(report.summary, report.warnings);
  return { name: String(report.backup?.name), warnings: listStoreWarnings(report) };
}
const countBackups = async (directory: string): Promise<number> =>
  Number(await first.shell(`ls ${directory}/prod/*.zst | wc -l`));
const check = () => paste('helm test etcd-upkeep -n kube-system --logs');

let last: string;

test('only the node with the overlay warns, in every run and in the check', async () => {
  await mountLikeElemental(first);
  for (const host of hosts.slice(1)) assert.deepEqual((await runOn(host)).warnings, []);
  for (const _ of [1, 2, 3]) {
    const { name, warnings } = await runOn(first);
    assert.equal(warnings.length, 1);
    assertMentions(warnings[0], DEFAULT, KEPT);
    last = name;
  }
  assertMentions(await check(), 'store-misplaced');
});

test('a reboot erases the backups, and the next run names the last one', async () => {
  assert.equal(await countBackups(DEFAULT), 3);
  await reboot();
  assert.equal(await countBackups(DEFAULT), 0);
  assertMentions((await runOn(first)).warnings.join(), last, 'cp-1');
  assert.equal((await runOn(first)).warnings.length, 1);
});

test('the node script warns too', async () => {
  await placeOn(first, '/usr/local/bin');
  const { report } = parseJobLog(await first.shell('/usr/local/sbin/etcd-upkeep backup'));
  assert.equal(listStoreWarnings(report).length, 1);
});

test("after the manual's steps, nothing warns, and the backups survive a reboot", async () => {
  assert.doesNotMatch(await paste(CHANGE.replace('./chart', `${REPOSITORY}/chart`)), /WARNING/);
  await first.shell(COPY);
  await placeOn(first, '/usr/local/bin');
  assert.doesNotMatch(await check(), /store-misplaced/);
  await reboot();
  assert.equal(await countBackups(KEPT), 3);
  assert.deepEqual((await runOn(first)).warnings, []);
  const { report } = parseJobLog(await first.shell('/usr/local/sbin/etcd-upkeep backup'));
  assert.deepEqual(listStoreWarnings(report), []);
});

test('an upgrade that would drop the directory is refused, and its advice keeps it', async () => {
  const refusal = await paste(`${UPGRADE} --set suspend=true`, 1);
  assert.deepEqual(findDroppedValues(refusal), ['backup.hostPath', 'clusterName', 'image.repository']);
  assert.doesNotMatch(await paste(`${UPGRADE} --reset-then-reuse-values --set suspend=true`), /WARNING/);
  const { name, warnings } = await runOn(first);
  assert.deepEqual(warnings, []);
  await first.shell(`test -s ${KEPT}/prod/${name}`);
});

test("with a PVC, neither the static pod nor the node script misses backups in the node's directory", async () => {
  await first.shell(`mkdir /opt/volume; rm -r ${KEPT}/prod`);
  await apply(plane, buildLocalVolume('backups', '/opt/volume'));
  const claim = `'backup.persistence={"enabled":true,"size":"1Gi","storageClass":"local"}'`;
  await paste(`${UPGRADE} --reset-then-reuse-values --set-json ${claim}`);
  assert.deepEqual((await runOn(first)).warnings, []);
  await placeOn(first, '/usr/local/bin');

  const logs = '/var/log/pods/*_etcd-upkeep-guard-cp-1_*/*/*.log';
  await poll('the static pod runs', () => first.shell(`grep -h everyMs ${logs}`));
  await raiseNoSpace(plane, first);
  const rescue = await poll('the rescue has ended', () => first.shell(`grep -h '"msg":"report"' ${logs}`));
  assert.equal(await countBackups(KEPT), 1);
  assert.doesNotMatch(rescue, /store-misplaced/);

  const { report } = parseJobLog(await first.shell('/usr/local/sbin/etcd-upkeep backup'));
  assert.deepEqual(listStoreWarnings(report), []);
});
