import { copyFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Cluster } from '../etcd/cluster-handle.ts';
import type { ClusterOptions } from '../etcd/cluster-layout.ts';
import { startCluster } from '../etcd/cluster.ts';
import { REPOSITORY } from '../util/repository.ts';
import { runProgram } from '../process/run-program.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { adopt } from './adopt.ts';
import { type ApiServer, startApiServer } from './apiserver.ts';
import { createCgroup } from './cgroup.ts';
import { startContainerd } from './containerd.ts';
import { startControllers } from './controllers.ts';
import { CONTROL_PLANE, writeEtcdPki } from './kubeadm.ts';
import { startKubelet } from './kubelet.ts';
import { startMachine } from './machine.ts';
import { readSandbox } from './sandbox.ts';

export interface NodeOptions {
  /** Options for the etcd of Kubernetes, which is one member with TLS on port 2379. */
  etcd?: Omit<ClusterOptions, 'tls' | 'size' | 'host' | 'clientPort'>;
  /** More flags of kube-apiserver, say `--etcd-compaction-interval=10s`. */
  apiServerArgs?: string[];
  /** If false, the node lacks the taint that keeps ordinary pods off the control plane. */
  taint?: boolean;
  /** If true, the node also has the kube-apiserver image. */
  kubeApiServerImage?: boolean;
  /** A mounted disk for kubelet's directory and the backups. kubelet then evicts below 15 %, as by default. */
  disk?: string;
}

/** Kubernetes on one control-plane node, laid out as kubeadm does it. */
export interface Node
  extends Pick<ApiServer, 'kubeconfig' | 'env' | 'kubectl' | 'kubectlWithInput'>,
    AsyncDisposable {
  readonly name: string;
  /** The node's address, which pods on the pod network can reach. */
  readonly address: string;
  readonly etcd: Cluster;
  readonly api: ApiServer;
  /** The node's /etc/kubernetes/pki/etcd. */
  readonly etcdPki: string;
  /** The node's /var/backups; backups lie in `etcd-upkeep` in there. */
  readonly backups: string;
  /** Holds all files of the node. */
  readonly folder: string;
  /** Makes a directory on disk that has the same path on the node, say for a `local` volume. */
  makeFolder(name: string): Promise<string>;
  /** Runs a command among the node's processes and mounts. */
  inside(file: string, ...args: string[]): Promise<string>;
  /** The last lines of kubelet's log. */
  log(lines?: number): Promise<string>;
}

const ETCD_PORT = 2379;
const NAME = 'control-plane-1';

/** Starts the node and waits until pods can run. Only one at a time, and only under `npm run test:e2e`. */
export async function startNode(options: NodeOptions = {}): Promise<Node> {
  await using stack = new AsyncDisposableStack();
  const { cgroup, address, archives: common, kubeApiServer, pause } = readSandbox();
  const archives = options.kubeApiServerImage ? [...common, kubeApiServer] : common;
  const { path: folder } = stack.use(await scratchFolder('node'));
  const kubernetes = join(folder, 'kubernetes');
  const etcdPki = join(kubernetes, 'pki/etcd');
  // What a pod writes into a file system in memory counts as memory of the pod, and kills it.
  const { path: disk } = stack.use(await scratchFolder('volumes', join(REPOSITORY, '.cache')));
  const backups = join(options.disk ?? disk, 'backups');
  await mkdir(backups);
  const etcd = stack.use(await startCluster({ ...options.etcd, tls: true, clientPort: ETCD_PORT }));
  await writeEtcdPki(etcd, etcdPki);
  await mkdir(join(kubernetes, 'manifests'));
  stack.use(await createCgroup(cgroup));
  const machine = stack.use(
    await startMachine({
      folder: join(folder, 'machine'),
      folders: { '/etc/kubernetes': kubernetes, '/var/backups': backups },
    }),
  );
  const [api, containerd] = await Promise.all([
    adopt(stack, startApiServer({ etcd, extraArgs: options.apiServerArgs ?? [] })),
    adopt(stack, startContainerd(machine, join(folder, 'containerd'), { archives, pause })),
  ]);
  stack.use(await startControllers(api));
  const taints = (options.taint ?? true) ? [{ key: CONTROL_PLANE, effect: 'NoSchedule' }] : [];
  const kubelet = stack.use(
    await startKubelet(machine, api, {
      name: NAME,
      address,
      folder: join(options.disk ?? folder, 'kubelet'),
      ...(options.disk !== undefined && { minFree: '15%' }),
      socket: containerd.socket,
      cgroup,
      taints,
      staticPods: '/etc/kubernetes/manifests',
    }),
  );
  await copyFile(api.kubeconfig, join(kubernetes, 'admin.conf'));
  await api.kubectl('label', 'node', NAME, `${CONTROL_PLANE}=`);
  await api.kubectl('wait', '--for=create', 'serviceaccount/default', '--timeout=60s');
  const owned = stack.move();
  return {
    name: NAME,
    address,
    etcd,
    api,
    kubeconfig: api.kubeconfig,
    env: api.env,
    kubectl: (...args) => api.kubectl(...args),
    kubectlWithInput: (input, ...args) => api.kubectlWithInput(input, ...args),
    etcdPki,
    backups,
    folder,
    makeFolder: async (name) => {
      const path = join(disk, 'folders', name);
      await mkdir(path, { recursive: true });
      return path;
    },
    inside: (file, ...args) => {
      const [program, ...rest] = machine.inside([file, ...args]);
      return runProgram(program, rest);
    },
    log: (lines) => kubelet.log(lines),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
