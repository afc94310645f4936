import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { read } from '../support/docs/pages.ts';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { type Host, startNetwork } from '../support/kubernetes/network.ts';
import type { Command } from '../support/process/component.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { age } from '../support/tools/tools.ts';
import { waitUntil } from '../support/util/wait.ts';
import { poll } from './api.ts';
import { IMAGE } from './images.ts';
import { completeJob, install, upgrade } from './release.ts';
import {
  BACKUP_PROMPT,
  CONFIRM_PROMPT,
  createConfigMap,
  createPrograms,
  getHost,
  IMAGES,
  installNodeScript,
  listConfigMaps,
  RELEASED_IMAGE,
  typeRestore,
  waitForApiServer,
} from './restore-setup.ts';

/** The node script on a control-plane node with containerd. The tests build on each other. */

const BACKUP = /\d{8}T\d{6}Z-\d+\.db\.zst\.age/;
/** The time of the run from which the script has its settings. */
const RUN_TIME = /\d{4}-\d\d-\d\d \d\d:\d\d UTC/;
const stack = new AsyncDisposableStack();
let plane: ControlPlane;
let host: Host;
let path: string;
let values: object;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 1, ...IMAGES }));
  host = getHost(plane);
  path = `/usr/local/sbin:${await createPrograms(stack)}`;
  const key = await runProgram(await age('age-keygen'), []);
  await writeFile(join(host.folder, 'restore/backup-key.txt'), key);
  const backup = {
    hostPath: '/var/backups/elsewhere',
    ageRecipients: key.match(/age1\w+/),
    files: ['/etc/kubernetes/pki', '/etc/kubernetes/missing'],
  };
  const nodeScript = { enabled: true };
  values = { suspend: true, lockTtl: '5s', clusterName: 'shop', backup, nodeScript };
  await install(plane, { values });
  await completeJob(plane, 'run');
  await installNodeScript(host);
});

after(() => stack.disposeAsync());

/** Runs shell commands on the node. Returns both output streams. */
const run = (script: string): Promise<string> =>
  host.inside(
    'env',
    `PATH=${path}:${process.env.PATH}`,
    'bash',
    '-ec',
    `set -o pipefail; exec 2>&1\n${script}`,
  );

const listLeftovers = (): Promise<string> =>
  run('ctr -n k8s.io containers ls -q | sed -n /^etcd-upkeep/p; ls /run/etcd-upkeep');

/** Starts `delete` on a terminal, and waits for its prompt. */
async function openPrompt() {
  const [name] = BACKUP.exec(await run('etcd-upkeep list | tac')) ?? [];
  const command = `echo $PPID >/run/terminal; echo $$ >/run/script; exec etcd-upkeep delete ${name}`;
  const terminal: Command = ['script', '--quiet', '--return', '--command', command, '/dev/null'];
  const [file, ...args] = host.machine.inside(terminal);
  const child = spawn(file, args, { env: plainEnv({ PATH: `${path}:${process.env.PATH}` }) });
  const ended = once(child, 'exit');
  let shown = '';
  child.stdout.on('data', (chunk) => (shown += chunk));
  await waitUntil('the prompt', () => CONFIRM_PROMPT.test(shown) || child.exitCode !== null);
  assert.match(shown, CONFIRM_PROMPT);
  return { child, ended };
}

test('the node script uses the store, the cluster name and the certificates of the last run', async () => {
  const listed = await run('etcd-upkeep list');
  assert.match(listed, RUN_TIME);
  assert.match(listed, BACKUP);
  assert.match(await run('etcd-upkeep status'), /cp-1/);
  assert.equal(await run('etcd-upkeep node-script 2>/dev/null'), read('chart/files/node-script.sh'));
  assert.equal(await listLeftovers(), '');
});

test("the pod stores the node's PKI, although another listed path does not exist", async () => {
  assert.match(await run('etcd-upkeep verify'), /BACKUP_FILES.*\/etc\/kubernetes\/missing/);
  const extract =
    'age -d -i /var/restore/backup-key.txt /var/backups/elsewhere/shop/*.tar.age | tar -x -C /run';
  await run(`${extract}; diff -r /etc/kubernetes/pki /run/etc/kubernetes/pki`);
});

test('the node script resolves relative and absolute paths on the node', async () => {
  await run('cd /var/restore; etcd-upkeep fetch latest a.db; etcd-upkeep restore ./a.db --into out');
  await run('cd /run; etcd-upkeep fetch latest b.db; etcd-upkeep fetch latest /run/c.db');
  await run('test -s /var/restore/out/member/snap/db; cmp /run/b.db /var/restore/a.db; cmp /run/{b,c}.db');
});

test('/var/restore/env overrides the release, exported variables override both, and the exit code is passed on', async () => {
  await run('echo unclear >/var/restore/env');
  assert.match(await run('etcd-upkeep verify || echo "code $?"'), /\[config-invalid\][^]*code 2\n$/);
  await run('echo export BACKUP_STORE=file:///host/var/missing >/var/restore/env');
  assert.match(await run('etcd-upkeep verify || echo "code $?"'), /var\/missing[^]*code 4\n$/);
  await run('BACKUP_STORE=/var/backups/elsewhere etcd-upkeep verify; rm /var/restore/env');
});

test('Ctrl+C at a prompt exits with 130', async () => {
  // `delete` refuses the only backup without a prompt.
  await run('etcd-upkeep backup');
  const { child, ended } = await openPrompt();
  child.stdin.write('\x03');
  assert.deepEqual(await ended, [130, null]);
  assert.equal(await listLeftovers(), '');
});

test('a lost terminal ends a prompt, and leaves no container', async () => {
  const { ended } = await openPrompt();
  await run('kill -KILL $(cat /run/terminal)');
  await ended;
  await poll('the container is removed', async () => (await listLeftovers()) === '');
});

test('the next start removes the container of a killed script, but not that of a live one', async () => {
  const { ended } = await openPrompt();
  await run('etcd-upkeep --version');
  assert.match(await listLeftovers(), /etcd-upkeep-node-/);
  await run('kill -KILL $(cat /run/script)');
  await ended;
  await run('etcd-upkeep --version');
  assert.equal(await listLeftovers(), '');
});

test('SIGTERM is passed on, but a command in progress survives SIGHUP and the next start', async () => {
  const start = `etcd-upkeep guard --every 1s >/run/log 2>&1 & script=$!
until grep -qs '"msg"' /run/log; do sleep 0.2; done; command=$(cat /run/etcd-upkeep/$script/pid)`;
  assert.match(
    await run(`${start}; kill $script; wait $script || echo "code $?"; rm /run/log`),
    /^code 143$/m,
  );
  const hangUp = 'kill -HUP $script; sleep 2; etcd-upkeep --version; kill $command';
  assert.match(await run(`${start}; ${hangUp}; wait $script || echo "code $?"`), /^code 129$/m);
  assert.equal(await listLeftovers(), '');
});

test('the node script warns of a newer image, and its advice selects that image', async () => {
  // As text, 0.5.9 would sort after 0.5.10.
  const [older, newer] = ['0.5.9', '10.0.0'].map((version) => `localhost/etcd-upkeep:${version}`);
  const tagAndList = (name = '') => run(`ctr -n k8s.io images tag ${IMAGE} ${name}; etcd-upkeep list`);
  assert.doesNotMatch(await tagAndList(older), /ETCD_UPKEEP_IMAGE/);
  const [advice] = /export ETCD_UPKEEP_IMAGE=.*/.exec(await tagAndList(newer)) ?? assert.fail();
  const listed = await run(`${advice}; etcd-upkeep list`);
  await run(`ctr -n k8s.io images rm ${older} ${newer}`);
  assert.match(listed, new RegExp(`${newer}.*${RUN_TIME.source}`));
  assert.doesNotMatch(listed, /ETCD_UPKEEP_IMAGE/);
});

test("the node script finds ctr in RKE2's data-dir", async () => {
  await run(`mkdir -p /etc/rancher/rke2 /var/data/bin /run/without-ctr; ln -s /usr/bin/* /run/without-ctr
    mv /run/without-ctr/ctr /var/data/bin; rm -f /run/without-ctr/podman
    echo 'data-dir: "/var/data"' >/etc/rancher/rke2/config.yaml`);
  assert.match(
    await run('PATH=/run/without-ctr /usr/local/sbin/etcd-upkeep list; rm -r /etc/rancher'),
    BACKUP,
  );
});

test('the image can be piped to another node', async () => {
  const [line = ''] = /^ctr .* images export .*/m.exec(read('docs/node-script.md')) ?? [];
  await run(
    line.replace('IMAGE-NAME', RELEASED_IMAGE).replace('ssh root@cp-2 ctr -n k8s.io', 'ctr -n another'),
  );
  assert.ok((await run('ctr -n another images ls --quiet')).includes(RELEASED_IMAGE));
});

test('the node script finds an image that is pinned by digest', async () => {
  const [, digest = ''] = / (sha256:\w+) /.exec(await run(`ctr -n k8s.io images ls name==${IMAGE}`)) ?? [];
  const pinned = `localhost/mirror/upkeep@${digest}`;
  await run(`ctr -n k8s.io images tag ${IMAGE} ${pinned}`);
  await upgrade(plane, { values: { ...values, image: { repository: 'localhost/mirror/upkeep', digest } } });
  await completeJob(plane, 'pinned');
  await upgrade(plane, { values });
  await run(`ctr -n k8s.io images rm ${IMAGE} ${RELEASED_IMAGE}`);
  const listed = await run('etcd-upkeep list');
  await run(
    `ctr -n k8s.io images tag ${pinned} ${IMAGE} ${RELEASED_IMAGE}; ctr -n k8s.io images rm ${pinned}`,
  );
  assert.match(listed, new RegExp(`sha256:.*${RUN_TIME.source}`));
  assert.match(listed, BACKUP);
  await plane.kubectl('-n', 'kube-system', 'delete', 'job', 'pinned', '--cascade=foreground');
});

test('a run and the node script use an image whose tag has a digest', async () => {
  const [, digest = ''] = / (sha256:\w+) /.exec(await run(`ctr -n k8s.io images ls name==${IMAGE}`)) ?? [];
  const image = { repository: 'localhost/mirror/upkeep', tag: `1.2.3@${digest}` };
  const stored = `${image.repository}@${digest}`; // the name after a pull by kubelet
  await run(`ctr -n k8s.io images tag ${IMAGE} ${stored}`);
  await upgrade(plane, { values: { ...values, image } });
  await completeJob(plane, 'renovated');
  await upgrade(plane, { values });
  const inherited = await run('etcd-upkeep list');
  const named = await run(`ETCD_UPKEEP_IMAGE=${image.repository}:${image.tag} etcd-upkeep list`);
  await plane.kubectl('-n', 'kube-system', 'delete', 'job', 'renovated', '--cascade=foreground');
  await run(`ctr -n k8s.io images rm ${stored}`);
  assert.match(inherited, BACKUP);
  assert.match(named, BACKUP);
  assert.ok(named.includes(stored), named);
});

test('after the loss of the PKI and the data, the store and the age key are enough', async () => {
  await createConfigMap(plane, 'kept');
  await run('etcd-upkeep run');
  await run(`cp -a /etc/kubernetes /var/lost; rm /etc/kubernetes/manifests/*
    while pgrep -x 'etcd|kube-apiserver'; do sleep 1; done
    find /etc/kubernetes /var/lib/etcd -mindepth 1 ! -name manifests -delete`);
  await using terminal = typeRestore(host);
  await terminal.answer(BACKUP_PROMPT, '');
  await terminal.expect(/0600 +\/etc\/kubernetes\/pki\/sa\.key/);
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  assert.match(await terminal.expectExit(0), /kubeadm init/);
  // What kubeadm init writes. The machine has none of its images.
  await run('cd /var/lost; cp *.conf /etc/kubernetes/; cp manifests/* /etc/kubernetes/manifests/');
  await waitForApiServer(plane);
  assert.deepEqual(await listConfigMaps(plane), ['kept']);
});

test('without past containers the node script finds a renamed image, and the settings that place.sh wrote', async () => {
  await plane.kubectl('-n', 'kube-system', 'delete', 'job', 'run', '--cascade=foreground');
  const containers = `ctr -n k8s.io containers ls -q 'labels."io.kubernetes.container.name"==etcd-upkeep'`;
  await poll('kubelet removes the container', async () => (await run(containers)) === '');
  await run(
    `ctr -n k8s.io images tag ${IMAGE} localhost/renamed:1; ctr -n k8s.io images rm ${IMAGE} ${RELEASED_IMAGE}`,
  );
  assert.match(await run('etcd-upkeep status'), /sha256:\w+.*kubeadm[^]*cp-1/);
  const [, place = ''] = /```console\n(kubectl [^]*?)```/.exec(read('docs/node-script.md')) ?? [];
  const listed = await run(`cd /run; rm /usr/local/sbin/etcd-upkeep\n${place}\netcd-upkeep list`);
  assert.match(listed, /\/etc\/etcd-upkeep-node/);
  assert.match(listed, BACKUP);
});

test('without an image the node script says what to do, and pulls nothing', async () => {
  const printed = await run(
    'rm -r /etc/etcd-upkeep-node; CONTAINERD_NAMESPACE=empty etcd-upkeep list || echo "code $?"',
  );
  assert.match(printed, /ETCD_UPKEEP_IMAGE[^]*code 2\n$/);
  assert.doesNotMatch(printed, /ghcr\.io/);
  const local = await run('ETCD_UPKEEP_IMAGE=localhost/missing:1 etcd-upkeep list || echo "code $?"');
  assert.match(local, /code 2\n$/);
  assert.doesNotMatch(local, /pulling/);
});
