import assert from 'node:assert/strict';
import { once } from 'node:events';
import { chmod, chown, cp, readdir, writeFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { formatError } from '../../src/errors.ts';
import { startBackedUpCluster } from '../support/etcd/backed-up-cluster.ts';
import { startApiServer } from '../support/kubernetes/apiserver.ts';
import { readSandbox } from '../support/kubernetes/sandbox.ts';
import { runProgram } from '../support/process/run-program.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { poll } from './api.ts';
import { type ComposeHost, startComposeHost } from './compose-setup.ts';
import { IMAGE, KUBE_APISERVER } from './images.ts';
import { buildEncryptionConfig } from './objects.ts';

/** docs/browse/compose.yaml, from a backup of a cluster that encrypts its Secrets. */

const FILE = join(REPOSITORY, 'docs/browse/compose.yaml');
const PORT = 16_443;
const USER = 65_532;
const PASSWORD = 'never-in-plain-in-etcd';
const VERSION = KUBE_APISERVER.split(':')[1] ?? '';

const scratch = await scratchFolder('compose');
const kubeconfig = join(scratch.path, 'kubeconfig');
const settings: Record<string, string> = {
  KUBERNETES_VERSION: VERSION,
  BACKUPS: join(scratch.path, 'backups'),
  ENCRYPTION_CONFIG: join(scratch.path, 'encryption.yaml'),
  ETCD_UPKEEP_IMAGE: IMAGE,
};
let host: ComposeHost;

before(async () => {
  await writeFile(settings['ENCRYPTION_CONFIG'] ?? '', buildEncryptionConfig());
  await makeBackup();
  host = await startComposeHost();
});
after(async () => {
  await compose('down', '--volumes', '--timeout=1').catch(() => undefined); // the first test that failed has reported why
  await host[Symbol.asyncDispose]();
  await scratch[Symbol.asyncDispose]();
});

const compose = (...args: string[]) => composeWith({}, ...args);
const composeWith = (extra: Record<string, string>, ...args: string[]) =>
  host.compose({ ...settings, ...extra }, '--file', FILE, ...args);
const kubectl = async (...args: string[]) =>
  runProgram(await kubernetes('kubectl'), ['--kubeconfig', kubeconfig, ...args]);
const refused = (promise: Promise<unknown>) =>
  promise.then(() => assert.fail('it went through'), formatError);

test('without a kube-apiserver version, Compose says what to set', async () => {
  const message = await refused(composeWith({ KUBERNETES_VERSION: '' }, 'up', '--detach'));
  assert.match(message, /KUBERNETES_VERSION.* v1\./);
});

test('the Compose stack serves the backup, including Secrets, and refuses writes', async (t) => {
  // A listener on the port of the scratch etcd, like the etcd of a control-plane host. It must get no connection.
  let calls = 0;
  const other = createServer((socket) => {
    calls += 1;
    socket.destroy();
  }).listen(2379, '127.0.0.1');
  t.after(() => other.close());
  await once(other, 'listening');

  const listeners = await listListeners();
  await compose('up', '--detach');
  await poll('the API server is ready', async () =>
    (await compose('logs', 'browse')).includes('etcd-upkeep kubeconfig'),
  );
  await writeFile(kubeconfig, await compose('exec', '-T', 'browse', 'etcd-upkeep', 'kubeconfig'));
  const secret = ['--namespace=shop', 'get', 'secret', 'db', '--output=jsonpath={.data.password}'];
  assert.equal(Buffer.from(await kubectl(...secret), 'base64').toString(), PASSWORD);
  assert.match(await refused(kubectl('--namespace=shop', 'delete', 'secret', 'db')), /Forbidden/);

  const more = (await listListeners()).filter((one) => !listeners.includes(one));
  assert.deepEqual(more, [`127.0.0.1:${PORT}`], 'one port, and on loopback alone');
  assert.equal(calls, 0, 'calls of the etcd on the host');
});

test('the Compose stack is not reachable at another address of the host, and neither is its etcd', async () => {
  const { address } = readSandbox();
  assert.equal(await isOpen(address, PORT), false);
  const [name = ''] = (await compose('ps', '--quiet', 'browse')).trim().split('\n');
  const networks = '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}';
  const inside = (await host.podman('inspect', '--format', networks, name)).trim();
  assert.equal(await isOpen(inside, 6443), true, 'where the published port leads to');
  for (const port of [2379, 2380]) assert.equal(await isOpen(inside, port), false, `${port}`);
});

test('no process of the Compose stack is root or can become root', async () => {
  const read = 'for one in /proc/[0-9]*/status; do echo $(cat "$one"); done';
  const output = await compose('exec', '-T', 'browse', 'sh', '-c', read);
  const processes = output.split('\n').filter((line) => line.startsWith('Name:'));
  const names = processes.map((line) => /^Name:\s+(\S+)/.exec(line)?.[1]);
  assert.ok(
    ['etcd', 'kube-apiserver'].every((name) => names.includes(name)),
    names.join(),
  );
  for (const line of processes) {
    assert.match(line, new RegExp(`\\bUid:\\s+${USER}\\s+${USER}\\s+${USER}\\s+${USER}\\b`));
    assert.match(line, /\bNoNewPrivs:\s+1\b/);
    assert.match(line, /\bCapBnd:\s+0+(400)? /, 'nothing, or NET_BIND_SERVICE');
  }
  await refused(compose('exec', '-T', 'browse', 'sh', '-c', ': >/app/here')); // its root is read-only
});

test('a second Compose stack on a port in use fails, and leaves the first one alone', async () => {
  const other = ['--project-name=other'];
  const message = await refused(compose(...other, 'up', '--detach'));
  assert.match(message, new RegExp(`${PORT}`));
  await compose(...other, 'down', '--volumes', '--timeout=1');
  assert.match(await kubectl('get', 'namespace', 'shop'), /^shop /m);
});

test('stopping the Compose stack ends all its containers and deletes the data', async () => {
  assert.match(await listVolume(), /snapshot\.db/);
  await compose('stop', 'browse');
  await waitForExit();
  assert.equal(await listVolume(), '');
});

test('an unused Compose stack exits on its own', async () => {
  await compose('down', '--volumes'); // Podman does not replace an old container that has other settings
  await composeWith({ TTL: '1s' }, 'up', '--detach');
  await waitForExit();
  const states = await compose('ps', '--all', '--format={{.Service}} {{.ExitCode}}');
  assert.match(states, /^browse 0$/m);
  assert.equal(await listVolume(), '');
});

test('compose down --volumes leaves nothing behind', async () => {
  await compose('down', '--volumes');
  assert.equal(await host.podman('volume', 'ls', '--quiet'), '');
  assert.equal(await host.podman('ps', '--all', '--quiet'), '');
});

async function makeBackup(): Promise<void> {
  await using cluster = await startBackedUpCluster();
  const encrypting = `--encryption-provider-config=${settings['ENCRYPTION_CONFIG']}`;
  {
    await using api = await startApiServer({ etcd: cluster.cluster, extraArgs: [encrypting] });
    await api.kubectl('create', 'namespace', 'shop');
    const secret = ['generic', 'db', `--from-literal=password=${PASSWORD}`];
    await api.kubectl('--namespace=shop', 'create', 'secret', ...secret);
  }
  await cluster.backUp();
  await cp(cluster.root, settings['BACKUPS'] ?? '', { recursive: true });
  await chmod(scratch.path, 0o755);
  for (const path of await readdir(scratch.path, { recursive: true }))
    await chown(join(scratch.path, path), USER, USER);
}

const waitForExit = () =>
  poll('all containers have exited', async () => (await compose('ps', '--quiet')).trim() === '');

/** Lists the files that are left in the volume on the disk. */
async function listVolume(): Promise<string> {
  const format = '--format={{.Mountpoint}}';
  const folder = (await host.podman('volume', 'inspect', format, 'etcd-upkeep-browse_drill')).trim();
  return (await readdir(folder)).join(' ');
}

/** Whether that address accepts connections. */
async function isOpen(address: string, port: number): Promise<boolean> {
  const socket = connect({ host: address, port });
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(2_000) });
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}

/** The addresses on which this network listens. */
async function listListeners(): Promise<string[]> {
  const output = await runProgram('ss', ['--no-header', '--listening', '--tcp', '--numeric']);
  return Array.from(output.matchAll(/^LISTEN +\S+ +\S+ +(\S+)/gm), ([, address = '']) => address);
}
