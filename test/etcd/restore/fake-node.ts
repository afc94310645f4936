import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { copyFile, mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { freePort } from '../../support/util/free-port.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { type EtcdVersion, etcdBinary, etcdctl } from '../../support/tools/tools.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { startKubelet } from './kubelet.ts';

/** A folder laid out like a node of kubeadm, with a program that starts and stops a real etcd by the manifests in it. */
export interface FakeNode extends Kubelet {
  root: string;
  /** etcd's data folder */
  data: string;
  manifests: string;
  name: string;
  clientUrl: string;
  peerUrl: string;
  /** Changes the text of etcd's manifest. A running etcd is not restarted. */
  editManifest(edit: (text: string) => string): Promise<void>;
  etcdctl(...args: string[]): Promise<string>;
  untilHealthy(): Promise<void>;
}

type Kubelet = ReturnType<typeof startKubelet>;

export interface NodeOptions {
  name?: string;
  version?: EtcdVersion;
  peerPort?: number;
  /** all members; by default this one alone */
  initialCluster?: string;
  /** bytes of a disk of its own for etcd's data */
  disk?: number;
  /** The address of etcd. Default 127.0.0.1. */
  host?: string;
  flags?: Record<string, string | number | boolean>;
  /** Issues a node's certificate for clients and peers. The files are copied to `ETCD_TLS`. */
  issue?: (name: string) => Promise<typeof ETCD_TLS>;
}

export const STATIC_PODS = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler'];
/** How long a container has to get ready. */
const PROBE_SECONDS = 1;
const PKI = '/etc/kubernetes/pki';
export const ETCD_TLS = { ca: `${PKI}/etcd-ca.crt`, cert: `${PKI}/etcd.crt`, key: `${PKI}/etcd.key` };
const TLS_FLAGS = Object.fromEntries(
  ['', 'peer-'].flatMap((prefix) => [
    [`${prefix}trusted-ca-file`, ETCD_TLS.ca],
    [`${prefix}cert-file`, ETCD_TLS.cert],
    [`${prefix}key-file`, ETCD_TLS.key],
  ]),
);

const formatUrl = ({ issue, host = '127.0.0.1' }: NodeOptions, port: number): string =>
  `${issue ? 'https' : 'http'}://${host}:${port}`;

export async function startFakeNode(options: NodeOptions = {}): Promise<FakeNode> {
  await using stack = new AsyncDisposableStack();
  const { name = 'cp-1', version = '3.6' } = options;
  const root = stack.use(await scratchFolder('node')).path;
  const manifests = join(root, 'etc/kubernetes/manifests');
  const data = join(root, 'var/lib/etcd');
  for (const folder of [manifests, data, join(root, PKI)])
    await mkdir(folder, { recursive: true, mode: 0o700 });
  if (options.disk !== undefined) stack.use(await mountTmpfs(data, `size=${options.disk},mode=700`));
  await symlink('/proc', join(root, 'proc'));
  const authority = await createAuthority(join(root, 'authority'));
  const { cert, key } = await authority.server({ name: 'server', hosts: ['127.0.0.1'] });
  for (const [from, to] of [
    [authority.ca, 'ca.crt'],
    [cert, 'apiserver.crt'],
    [key, 'apiserver.key'],
  ] as const)
    await copyFile(from, join(root, PKI, to));
  const tls = await options.issue?.(name);
  if (tls)
    for (const file of ['ca', 'cert', 'key'] as const) await copyFile(tls[file], join(root, ETCD_TLS[file]));
  const env = plainEnv(tls && { ETCDCTL_CACERT: tls.ca, ETCDCTL_CERT: tls.cert, ETCDCTL_KEY: tls.key });
  const client = formatUrl(options, await freePort());
  const peer = formatUrl(options, options.peerPort ?? (await freePort()));
  const flags = {
    name,
    'data-dir': '/var/lib/etcd',
    'listen-client-urls': client,
    'advertise-client-urls': client,
    'listen-peer-urls': peer,
    'initial-advertise-peer-urls': peer,
    'initial-cluster': options.initialCluster ?? `${name}=${peer}`,
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'unsafe-no-fsync': true,
    ...(tls && TLS_FLAGS),
    ...options.flags,
  };
  for (const pod of STATIC_PODS) {
    const own = {
      'bind-address': '127.0.0.1',
      'secure-port': await freePort(),
      'client-ca-file': `${PKI}/ca.crt`,
      'tls-cert-file': `${PKI}/apiserver.crt`,
      'tls-private-key-file': `${PKI}/apiserver.key`,
    };
    const args = Object.entries(pod === 'etcd' ? flags : own).map(([flag, value]) => `--${flag}=${value}`);
    await writeFile(join(manifests, `${pod}.yaml`), manifest(pod, [pod, ...args], version), { mode: 0o600 });
  }
  const kubelet = startKubelet(root, manifests, { program: await etcdBinary(version), data });
  stack.use(kubelet);
  const run = async (...args: string[]): Promise<string> =>
    runProgram(await etcdctl(), [`--endpoints=${client}`, ...args], { env });
  const untilHealthy = (): Promise<void> =>
    waitUntil(`${name} is healthy`, () => run('endpoint', 'health').then(Boolean, () => false));
  kubelet.resume();
  await kubelet.untilRunning(...STATIC_PODS);
  if (options.initialCluster === undefined) await untilHealthy();
  const owned = stack.move();
  return {
    ...kubelet,
    root,
    data,
    manifests,
    name,
    clientUrl: client,
    peerUrl: peer,
    async editManifest(edit) {
      const paths = [manifests, join(root, 'etc/kubernetes/stopped-for-restore')];
      const path = paths.map((one) => join(one, 'etcd.yaml')).find(existsSync) ?? '';
      await writeFile(path, edit(await readFile(path, 'utf8')));
    },
    etcdctl: run,
    untilHealthy,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

/** Starts the nodes cp-1, cp-2 and so on as one cluster. */
export async function startFakeCluster(size: number, options: NodeOptions = {}) {
  await using stack = new AsyncDisposableStack();
  const ports = await Promise.all(Array.from({ length: size }, freePort));
  const initialCluster = ports.map((port, index) => `cp-${index + 1}=${formatUrl(options, port)}`).join(',');
  const nodes = await Promise.all(
    ports.map(async (peerPort, index) =>
      stack.use(await startFakeNode({ ...options, name: `cp-${index + 1}`, peerPort, initialCluster })),
    ),
  );
  await Promise.all(nodes.map((node) => node.untilHealthy()));
  const node = (index: number): FakeNode => nodes[index] ?? assert.fail(`there is no node ${index}`);
  const owned = stack.move();
  return { nodes, node, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

function manifest(name: string, command: string[], version: string): string {
  const folders = ['/var/lib/etcd', '/etc/kubernetes'];
  return stringify({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'kube-system', labels: { component: name } },
    spec: {
      containers: [
        {
          name,
          image: `registry.k8s.io/${name}:${version}.16-0`,
          command,
          startupProbe: { periodSeconds: PROBE_SECONDS, failureThreshold: 1 },
          volumeMounts: folders.map((path, index) => ({ mountPath: path, name: `v${index}` })),
        },
      ],
      volumes: folders.map((path, index) => ({ hostPath: { path }, name: `v${index}` })),
    },
  });
}
