import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { type Host, startNetwork } from '../support/kubernetes/network.ts';
import { read } from '../support/pages.ts';
import { plainEnv, runProgram } from '../support/run-program.ts';
import { scratchFolder } from '../support/scratch-folder.ts';
import { age } from '../support/tools.ts';
import { IMAGE } from './images.ts';
import { createJob, install, jobEnd } from './release.ts';
import { installNodeScript, KUBEADM_ETCD, TAGS, until, writePrograms } from './restore-site.ts';
import { readRunbook } from './runbook.ts';

/** The node script on a control-plane node with containerd. The tests build on each other. */

const BACKUP = /\d{8}T\d{6}Z-\d+\.db\.zst\.age/;
const [, RELEASED_IMAGE = ''] = Object.keys(TAGS);
const stack = new AsyncDisposableStack();
let plane: ControlPlane;
let host: Host;
let path: string;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 1, image: KUBEADM_ETCD, tags: TAGS }));
  assert.ok(plane.hosts[0]);
  [host] = plane.hosts;
  const programs = stack.use(await scratchFolder('programs')).path;
  await writePrograms(programs);
  path = `/usr/local/sbin:${programs}`;
  const key = await runProgram(await age('age-keygen'), []);
  await writeFile(join(host.folder, 'restore/backup-key.txt'), key);
  const backup = {
    hostPath: '/var/backups/elsewhere',
    ageRecipients: key.match(/age1\w+/),
    files: ['/etc/kubernetes/pki', '/etc/kubernetes/missing'],
  };
  const nodeScript = { enabled: true };
  await install(plane, { values: { suspend: true, lockTtl: '5s', clusterName: 'shop', backup, nodeScript } });
  await createJob(plane, 'run');
  const { type, message } = await jobEnd(plane, 'run');
  assert.equal(type, 'Complete', message);
  await installNodeScript(host);
});

after(() => stack.disposeAsync());

/** Runs shell commands on the node. Returns both output streams. */
const run = (script: string): Promise<string> =>
  host.inside(
    'env',
    `PATH=${path}:${process.env.PATH}`,
    'bash',
    '-eo',
    'pipefail',
    '-c',
    `exec 2>&1\n${script}`,
  );

const listLeftovers = (): Promise<string> =>
  run('ctr -n k8s.io containers ls -q | sed -n /^etcd-upkeep/p; ls /run/etcd-upkeep');

/** Starts `delete` on a terminal, and waits for its prompt. */
async function openPrompt() {
  const [name] = BACKUP.exec(await run('etcd-upkeep list | tac')) ?? [];
  const command = `echo $PPID >/run/terminal; echo $$ >/run/script; exec etcd-upkeep delete ${name}`;
  const [file, ...args] = host.machine.inside([
    'script',
    '--quiet',
    '--return',
    '--command',
    command,
    '/dev/null',
  ]);
  const child = spawn(file, args, { env: plainEnv({ PATH: `${path}:${process.env.PATH}` }) });
  const ended = once(child, 'exit');
  let shown = '';
  child.stdout.on('data', (chunk) => (shown += chunk));
  await until('the prompt', () => shown.includes('Type yes') || child.exitCode !== null);
  assert.match(shown, /Type yes/);
  return { child, ended };
}

test('it uses the store, the cluster name and the certificates of the last run', async () => {
  const listed = await run('etcd-upkeep list');
  assert.match(listed, /settings from the run of /);
  assert.match(listed, BACKUP);
  assert.match(await run('etcd-upkeep status'), /cp-1/);
  assert.equal(await run('etcd-upkeep node-script 2>/dev/null'), read('chart/files/node-script.sh'));
  assert.equal(await listLeftovers(), '');
});

test("the pod stores the node's PKI, although another listed path does not exist", async () => {
  assert.match(await run('etcd-upkeep verify'), /lacks these BACKUP_FILES: \/etc\/kubernetes\/missing/);
  const extract =
    'age -d -i /var/restore/backup-key.txt /var/backups/elsewhere/shop/*.tar.age | tar -x -C /run';
  await run(`${extract}; diff -r /etc/kubernetes/pki /run/etc/kubernetes/pki`);
});

test('relative and absolute paths are those of the node', async () => {
  await run('cd /var/restore; etcd-upkeep fetch latest a.db; etcd-upkeep restore ./a.db --into out');
  await run('cd /run; etcd-upkeep fetch latest b.db; etcd-upkeep fetch latest /run/c.db');
  await run('test -s /var/restore/out/member/snap/db; cmp /run/b.db /var/restore/a.db; cmp /run/{b,c}.db');
});

test('/var/restore/env overrides the release, exported variables override both, and the exit code is passed on', async () => {
  await run('echo BACKUP_STORE=file:///host/var/missing >/var/restore/env');
  assert.match(await run('etcd-upkeep verify || echo "code $?"'), /var\/missing[^]*code 4\n$/);
  await run('BACKUP_STORE=/var/backups/elsewhere etcd-upkeep verify; rm /var/restore/env');
});

test('it starts a run for a full database', async () => {
  const operations = await readRunbook(path, { page: 'docs/operations.md' });
  assert.match(await operations.follow(host, 'A full database'), /"outcome":"(ok|nothing-needed)"/);
  assert.match(await run('ls /var/backups/elsewhere/shop/*.files.tar.age | wc -l'), /^2$/m);
});

test('Ctrl+C at a prompt exits with 130', async () => {
  const { child, ended } = await openPrompt();
  child.stdin.write('\x03');
  assert.deepEqual(await ended, [130, null]);
  assert.equal(await listLeftovers(), '');
});

test('a lost terminal ends a prompt, and leaves no container', async () => {
  const { ended } = await openPrompt();
  await run('kill -KILL $(cat /run/terminal)');
  await ended;
  await until('the container is removed', async () => (await listLeftovers()) === '', 15_000);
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

test('the image can be piped to another node', async () => {
  const [line = ''] = /^ctr .* images export .*/m.exec(read('docs/node-script.md')) ?? [];
  await run(
    line.replace('IMAGE-NAME', RELEASED_IMAGE).replace('ssh root@cp-2 ctr -n k8s.io', 'ctr -n another'),
  );
  assert.ok((await run('ctr -n another images ls --quiet')).includes(RELEASED_IMAGE));
});

test('without past containers it finds a renamed image, and the settings that place.sh wrote', async () => {
  await plane.kubectl('-n', 'kube-system', 'delete', 'job', 'run', '--cascade=foreground');
  const containers = `ctr -n k8s.io containers ls -q 'labels."io.kubernetes.container.name"==etcd-upkeep'`;
  await until('kubelet removes the container', async () => (await run(containers)) === '');
  await run(
    `ctr -n k8s.io images tag ${IMAGE} localhost/renamed:1; ctr -n k8s.io images rm ${IMAGE} ${RELEASED_IMAGE}`,
  );
  assert.match(await run('etcd-upkeep status'), /image sha256:\w+, settings from no release[^]*cp-1/);
  const [, place = ''] = /```console\n(kubectl [^]*?)```/.exec(read('docs/node-script.md')) ?? [];
  const listed = await run(`cd /run; rm /usr/local/sbin/etcd-upkeep\n${place}`);
  assert.match(listed, /settings from \/etc\/etcd-upkeep-node/);
  assert.match(listed, BACKUP);
});

test('without an image it says what to do, and pulls nothing', async () => {
  const printed = await run(
    'rm -r /etc/etcd-upkeep-node; CONTAINERD_NAMESPACE=empty etcd-upkeep list || echo "code $?"',
  );
  assert.match(printed, /no usable image[^]*ETCD_UPKEEP_IMAGE[^]*code 2\n$/);
  assert.doesNotMatch(printed, /pulling/);
});
