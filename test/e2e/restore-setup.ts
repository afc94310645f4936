import assert from 'node:assert/strict';
import packageJson from '../../package.json' with { type: 'json' };
import { chmod, cp, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { listFiles } from '../support/backups/stored-backup.ts';
import { read } from '../support/docs/pages.ts';
import type { ControlPlane } from '../support/kubernetes/control-plane.ts';
import type { Host } from '../support/kubernetes/network.ts';
import { plainEnv } from '../support/process/run-program.ts';
import { openTerminal } from '../support/process/terminal.ts';
import { age, etcdctl, etcdutl, kubernetes } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { getText, poll } from './api.ts';
import { ETCD, IMAGE } from './images.ts';
import { completeJob, install } from './release.ts';
import { readRunbook } from './runbook.ts';

/** Gives the test machines what an operator's machines have, and reads the state that restore tests check. */

/** The name that kubeadm gives an image of etcd. */
export const toKubeadmName = (image: string): string =>
  image.replace(/^.*:v(.*)$/, 'registry.k8s.io/etcd:$1-0');
const KUBEADM_ETCD = toKubeadmName(ETCD);
export const RELEASED_IMAGE = `localhost/etcd-upkeep/etcd-upkeep:${packageJson.version}`;
/** The images of a control plane, with the names in the runbook. There is no registry: they are on the nodes already. */
export const IMAGES = {
  image: KUBEADM_ETCD,
  tags: { [KUBEADM_ETCD]: ETCD, [RELEASED_IMAGE]: IMAGE },
};
/** Headings of docs/restore.md and docs/restore-by-hand.md. */
export const AFTER = 'After the restore';
export const UNPACK = 'Unpack the backup';
export const BUILD = 'Build the new data';
export const STOP = 'Stop Kubernetes';
export const SWAP = 'Swap the data';
export const START = 'Start Kubernetes';
export const CHECK = 'Check the result';
export const DISARM = 'Disarm NOSPACE';
/** The prompts, by what they ask for: a default in brackets, and the word to type. */
export const BACKUP_PROMPT = /\[[^\]\n]+\]:/;
export const CONFIRM_PROMPT = /\byes:/;

const ROOT_CA = 'kube-root-ca.crt';

/** Creates a directory for the PATH of a machine. */
export async function createPrograms(stack: AsyncDisposableStack): Promise<string> {
  const { path: folder } = stack.use(await scratchFolder('programs'));
  await symlink(await kubernetes('kubectl'), join(folder, 'kubectl'));
  await writeProgram(join(folder, 'etcdutl'), `exec ${await etcdutl()} "$@"\n`);
  await symlink(await etcdctl(), join(folder, 'etcdctl'));
  const plugin = join(REPOSITORY, 'bin/kubectl-etcd_upkeep');
  await writeProgram(
    join(folder, basename(plugin)),
    `KUBECONFIG=/etc/kubernetes/admin.conf exec ${plugin} "$@"\n`,
  );
  await writeProgram(join(folder, 'age'), `exec ${await age()} "$@"\n`);
  return folder;
}

/** Installs the chart with its runs on cp-1, and calls `changeAfterBackup`. */
export async function backUpAndChange(plane: ControlPlane, values: object = {}): Promise<void> {
  const nodeSelector = { 'kubernetes.io/hostname': 'cp-1' };
  await install(plane, { values: { suspend: true, lockTtl: '5s', nodeSelector, ...values } });
  await changeAfterBackup(plane);
}

/** Takes a backup. Then it deletes one ConfigMap and creates another. */
export async function changeAfterBackup(plane: ControlPlane): Promise<void> {
  await createConfigMap(plane, 'kept');
  await createConfigMap(plane, 'deleted-later');
  await completeJob(plane, 'run');
  await plane.kubectl('delete', 'configmap', 'deleted-later');
  await createConfigMap(plane, 'made-later');
}

export const getHost = ({ hosts }: ControlPlane, index = 0): Host => hosts[index] ?? assert.fail();

/** Installs the command `etcd-upkeep` on a machine, with the line of the manual. */
export async function installNodeScript(host: Host): Promise<void> {
  const runbook = await readRunbook('/usr/local/sbin', { page: 'docs/node-script.md' });
  await runbook.follow(host, 'Install the script');
}

/** Types `etcd-upkeep restore` into a terminal of the machine. */
export const typeRestore = ({ machine }: Host, ...args: string[]) =>
  openTerminal(machine.inside(['/usr/local/sbin/etcd-upkeep', 'restore', ...args]), plainEnv());

/** kubelet cannot create a mirror pod while the API server is starting or down, and retries only after a minute or more. */
export async function waitForEtcdPod({ kubectl }: ControlPlane): Promise<void> {
  await kubectl('wait', '-n', 'kube-system', '--for=create', 'pod/etcd-cp-1', '--timeout=170s');
}

/** Runs the health check of "Member logs" in docs/troubleshooting.md. */
export function checkMembers(shell: (script: string) => Promise<string>, goodNode: string): Promise<string> {
  const [, block = ''] =
    /```sh\n(etcdctl\(\)[^]*?)```/.exec(read('docs/troubleshooting.md')) ?? assert.fail();
  return shell(`export KUBECONFIG=/etc/kubernetes/admin.conf\n${block.replace('GOOD-NODE', goodNode)}`);
}

/** Kills etcd, and overwrites the beginning of its database, so that it cannot start again. */
export async function damageEtcd(host: Host): Promise<void> {
  const damage = 'dd if=/dev/urandom of=/var/lib/etcd/member/snap/db bs=16k count=1 conv=notrunc';
  await host.inside('sh', '-c', `pkill -STOP -x etcd; ${damage} && pkill -KILL -x etcd`);
}

/** The path of the newest backup on a machine, as the machine sees it. */
export async function findNewestBackup({ folder }: Host): Promise<string> {
  const files = (await listFiles(join(folder, 'backups'))).filter((file) => !file.endsWith('.json'));
  const [newest = ''] = files.toSorted((a, b) => basename(b).localeCompare(basename(a)));
  return join('/var/backups', newest);
}

/** Sets the two variables of the block below `UNPACK`, as its reader does. */
export const setUnpackVariables = (backup: string, members: readonly Host[]) => ({
  edit: (script: string): string =>
    script
      .replace(/^BACKUP=.*/m, `BACKUP=${backup}`)
      .replace(
        /^MEMBERS=.*/m,
        `MEMBERS=${members.map(({ name, address }) => `${name}=https://${address}:2380`).join(',')}`,
      ),
});

/** Copies what `UNPACK` wrote to other machines. They have no sshd. */
export async function copyUnpacked(from: Host, to: readonly Host[]): Promise<void> {
  for (const file of ['snapshot.db', 'flags', 'SHA256SUMS'])
    for (const { folder } of to) await cp(join(from.folder, 'restore', file), join(folder, 'restore', file));
}

export async function waitForApiServer(plane: ControlPlane): Promise<void> {
  await poll('the API server is ready', () => getText(plane, '/readyz'));
}

export async function writeProgram(path: string, script: string): Promise<void> {
  await writeFile(path, `#!/bin/sh\nset -eu\n${script}`);
  await chmod(path, 0o755);
}

/** Creates a ConfigMap in the namespace `default`. */
export async function createConfigMap({ kubectl }: ControlPlane, name: string): Promise<void> {
  await kubectl('create', 'configmap', name, '--from-literal=key=value');
}

/** The sorted names of the ConfigMaps in `default`, without the one that a controller creates. */
export async function listConfigMaps({ kubectl }: ControlPlane): Promise<string[]> {
  const names = (await kubectl('get', 'configmaps', '--output=name')).trim().split('\n');
  return names
    .map((name) => name.replace('configmap/', ''))
    .filter((name) => name !== ROOT_CA)
    .toSorted();
}

/** The resourceVersion that a client would remember, and etcd's revision, both as numbers. */
export async function readRevisions(plane: ControlPlane): Promise<{ resourceVersion: number; etcd: number }> {
  const list = await plane.kubectl('get', '--raw', '/api/v1/namespaces/default/configmaps');
  const { metadata }: { metadata: { resourceVersion: string } } = JSON.parse(list);
  const status: { Status: { header: { revision: number } } }[] = JSON.parse(
    await plane.etcdctl('endpoint', 'status', '--write-out=json'),
  );
  return {
    resourceVersion: Number(metadata.resourceVersion),
    etcd: Math.max(...status.map(({ Status }) => Status.header.revision)),
  };
}

/** Checks that a controller still works: it creates the ConfigMap that every namespace has. */
export async function assertControllersWork({ kubectl }: ControlPlane, namespace: string): Promise<void> {
  await kubectl('create', 'namespace', namespace);
  await kubectl('wait', '-n', namespace, '--for=create', `configmap/${ROOT_CA}`, '--timeout=60s');
}

/** Checks that three voting members have the same data. */
export async function assertThreeEqualMembers(plane: ControlPlane): Promise<void> {
  assert.equal((await plane.etcdctl('member', 'list')).match(/started, .*, false/g)?.length, 3);
  const { etcd: revision } = await readRevisions(plane);
  const hashKv = () => plane.etcdctl('endpoint', 'hashkv', `--rev=${revision}`, '--write-out=fields');
  const hashes = (await poll('all members have that revision', hashKv)).match(/^"Hash" : \d+$/gm) ?? [];
  assert.deepEqual([hashes.length, new Set(hashes).size], [3, 1], hashes.join(', '));
}
