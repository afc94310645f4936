import { chmod, cp, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import packageJson from '../../package.json' with { type: 'json' };
import type { ControlPlane } from '../support/kubernetes/control-plane.ts';
import type { Host } from '../support/kubernetes/network.ts';
import { plainEnv } from '../support/process/run-program.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { openTerminal } from '../support/process/terminal.ts';
import { age, etcdutl, kubernetes } from '../support/tools/tools.ts';
import { ETCD, IMAGE } from './images.ts';
import { readRunbook } from './runbook.ts';
import { waitUntil } from '../support/util/wait.ts';

/** Gives the test machines what an operator's machines have, and reads the state that restore tests check. */

/** The name that kubeadm gives etcd's image. */
export const KUBEADM_ETCD = ETCD.replace(/^.*:v(.*)$/, 'registry.k8s.io/etcd:$1-0');
/** The names in the runbook. There is no registry: the images are on the nodes already. */
export const TAGS = {
  [KUBEADM_ETCD]: ETCD,
  [`ghcr.io/etcd-upkeep/etcd-upkeep:${packageJson.version}`]: IMAGE,
};
/** Headings of docs/restore.md. */
export const AFTER = 'After the restore';
export const UNPACK = 'Unpack the backup';
export const BUILD = 'Build the new data';
export const STOP = 'Stop Kubernetes';
export const SWAP = 'Swap the data';
export const START = 'Start Kubernetes';

const ROOT_CA = 'kube-root-ca.crt';

/** Fills a directory for the PATH of a machine. */
export async function writePrograms(folder: string): Promise<void> {
  await symlink(await kubernetes('kubectl'), join(folder, 'kubectl'));
  await writeProgram(join(folder, 'etcdutl'), `exec ${await etcdutl()} "$@"\n`);
  await writeProgram(join(folder, 'age'), `exec ${await age()} "$@"\n`);
}

/** Installs the command `etcd-upkeep` on a machine, with the line of the manual. */
export async function installNodeScript(host: Host): Promise<void> {
  const runbook = await readRunbook('/usr/local/sbin', { page: 'docs/node-script.md' });
  await runbook.follow(host, 'Install the script');
}

/** Types `etcd-upkeep restore` into a terminal of the machine. */
export const typeRestore = ({ machine }: Host, ...args: string[]) =>
  openTerminal(machine.inside(['/usr/local/sbin/etcd-upkeep', 'restore', ...args]), plainEnv());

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

export function waitForApiServer({ kubectl }: Pick<ControlPlane, 'kubectl'>): Promise<void> {
  const isReady = async () => (await kubectl('get', '--raw', '/readyz').catch(String)) === 'ok';
  return waitUntil('the API server is ready', isReady);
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
