import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '../process/run-program.ts';
import type { Machine } from './machine.ts';
import { startComponent } from '../process/component.ts';

/** The default socket path of containerd. Each machine has its own /run. */
const SOCKET = '/run/containerd/containerd.sock';

export interface Containerd extends AsyncDisposable {
  readonly socket: string;
}

const IMPORT_TIMEOUT_MS = 120_000;
/** Where Debian's package containernetworking-plugins puts them. */
const CNI_PLUGINS = '/usr/lib/cni';
const POD_NETWORK = '10.244.0.0/24';

/** Starts containerd in the machine and imports the image archives, one of which must contain `pause`. */
export async function startContainerd(
  machine: Machine,
  folder: string,
  { archives, pause }: { archives: string[]; pause: string },
): Promise<Containerd> {
  await using stack = new AsyncDisposableStack();
  const config = await writeContainerdConfig(folder, pause);
  const component = stack.use(
    startComponent('containerd', machine.inside(['containerd', '--config', config]), folder),
  );
  const ctr = (...args: string[]) => {
    const [file, ...rest] = machine.inside(['ctr', '--namespace', 'k8s.io', ...args]);
    return runProgram(file, rest, { timeoutMs: IMPORT_TIMEOUT_MS });
  };
  await component.waitUntil('answering', async () => (await ctr('version')) !== '');
  for (const archive of archives) await ctr('images', 'import', archive);
  const owned = stack.move();
  return { socket: SOCKET, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

/** Returns the path of the configuration file. */
export async function writeContainerdConfig(folder: string, pause: string): Promise<string> {
  const networks = join(folder, 'networks');
  await mkdir(networks, { recursive: true });
  await writeFile(join(networks, '10-pods.conflist'), JSON.stringify(podNetwork(folder)));
  const config = join(folder, 'containerd.toml');
  await writeFile(config, settings({ folder, networks, pause }));
  return config;
}

/** Every pod gets an address and a route to the node, and by it to every address that the node has. */
function podNetwork(folder: string): object {
  const ranges = [[{ subnet: POD_NETWORK }]];
  return {
    cniVersion: '0.4.0',
    name: 'pods',
    plugins: [
      {
        type: 'ptp',
        ipMasq: false,
        ipam: {
          type: 'host-local',
          dataDir: join(folder, 'addresses'),
          ranges,
          routes: [{ dst: '0.0.0.0/0' }],
        },
      },
    ],
  };
}

interface Settings {
  folder: string;
  networks: string;
  pause: string;
}

/**
 * Without `restrict_oom_score_adj`, pods are refused if this process may not lower its own score. Network namespaces
 * are stored where they are removed with the machine.
 */
function settings({ folder, networks, pause }: Settings): string {
  return `version = 2
root = "${join(folder, 'root')}"
state = "${join(folder, 'state')}"
[grpc]
  address = "${SOCKET}"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "${pause}"
  netns_mounts_under_state_dir = true
  restrict_oom_score_adj = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "${CNI_PLUGINS}"
    conf_dir = "${networks}"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
      SystemdCgroup = false
[plugins."io.containerd.internal.v1.opt"]
  path = "${join(folder, 'opt')}"
`;
}
