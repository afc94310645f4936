import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Cluster } from '../etcd/cluster-handle.ts';
import { freePort } from '../util/free-port.ts';
import { request } from '../util/http-request.ts';
import { type Authority, createAuthority } from '../tls/pki.ts';
import { plainEnv, runProgram, RELAXED_GC } from '../process/run-program.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { type KubernetesVersion, kubernetes } from '../tools/tools.ts';
import { buildApiServerFlags } from './flags.ts';
import { writeKubeconfig } from './kubeconfig.ts';
import { startComponent } from '../process/component.ts';

export interface ApiServerOptions {
  /** The etcd that stores its objects. It must outlive the API server. */
  etcd: Cluster;
  version?: KubernetesVersion;
  /** Additional kube-apiserver flags, which override the defaults. List flags, such as --etcd-servers, append. */
  extraArgs?: string[];
  /** Additional environment variables for its process. */
  env?: Record<string, string>;
}

/** The RBAC user and group in a client certificate. */
export interface User {
  /** The base name of the user's files. */
  name: string;
  user: string;
  group?: string;
}

export interface ApiServer extends AsyncDisposable {
  readonly url: string;
  /** The path of the administrator's kubeconfig. */
  readonly kubeconfig: string;
  /** The complete environment for kubectl and helm as the administrator, independent of the machine's settings. */
  readonly env: Record<string, string>;
  /** Holds logs, certificates and kubectl's cache. */
  readonly folder: string;
  /** The CA for client certificates and kubelets. */
  readonly authority: Authority;
  /** The key that signs service account tokens. */
  readonly tokenKey: string;
  /** Runs kubectl as the administrator and returns its stdout. Throws with its stderr. */
  kubectl(...args: string[]): Promise<string>;
  kubectlWithInput(input: string, ...args: string[]): Promise<string>;
  /** Creates a certificate and a kubeconfig, and returns the kubeconfig's path. */
  kubeconfigFor(user: User): Promise<string>;
  /** The last lines of its log. */
  log(lines?: number): Promise<string>;
}

const KUBECTL_TIMEOUT_MS = 180_000;

/**
 * Starts kube-apiserver on 127.0.0.1 and waits until it is ready. There are no controllers: what needs a service
 * account or an owner's child needs a node (node.ts). `await using` ends it; its objects stay in etcd.
 */
export async function startApiServer({
  etcd,
  version,
  extraArgs = [],
  env: ownEnv = {},
}: ApiServerOptions): Promise<ApiServer> {
  await using stack = new AsyncDisposableStack();
  const { path: folder } = stack.use(await scratchFolder('apiserver'));
  const url = `https://127.0.0.1:${await freePort()}`;
  const authority = await createAuthority(join(folder, 'pki'), 'kubernetes');
  const admin = await authority.client({
    name: 'admin',
    commonName: 'kubernetes-admin',
    organization: 'system:masters',
  });
  const kubeconfig = join(folder, 'admin.conf');
  await writeKubeconfig(kubeconfig, { server: url, ca: authority.ca, ...admin });

  const tokens = await authority.client({ name: 'service-accounts' });
  const server = await authority.server({ name: 'server' });
  const program = await kubernetes('kube-apiserver', version);
  const settings = {
    etcd: { endpoints: etcd.endpoints, tls: etcd.access.tls },
    bind: '127.0.0.1',
    advertise: '127.0.0.1',
    port: new URL(url).port,
    ca: authority.ca,
    serving: server,
    tokens,
    kubeletClient: admin,
  };
  const flags = [...buildApiServerFlags(settings), ...extraArgs];
  const component = stack.use(startComponent('kube-apiserver', [program, ...flags], folder, ownEnv));
  await component.waitUntil('ready', async () => {
    const { status } = await request(`${url}/readyz`, { tls: { ca: authority.ca, ...admin } });
    return status === 200;
  });

  // kubectl's cache and settings lie in the home directory.
  const env = plainEnv({ ...RELAXED_GC, HOME: join(folder, 'home'), KUBECONFIG: kubeconfig });
  await mkdir(join(folder, 'home'));
  const owned = stack.move();
  return {
    url,
    kubeconfig,
    env,
    folder,
    authority,
    tokenKey: tokens.key,
    // Resolved lazily, because not every test that starts an API server has kubectl.
    kubectl: async (...args) =>
      runProgram(await kubernetes('kubectl'), args, { env, timeoutMs: KUBECTL_TIMEOUT_MS }),
    kubectlWithInput: async (input, ...args) =>
      runProgram(await kubernetes('kubectl'), args, { env, input, timeoutMs: KUBECTL_TIMEOUT_MS }),
    kubeconfigFor: async ({ name, user, group }) => {
      const who = { name, commonName: user, ...(group !== undefined && { organization: group }) };
      const path = join(folder, `${name}.conf`);
      await writeKubeconfig(path, { server: url, ca: authority.ca, ...(await authority.client(who)) });
      return path;
    },
    log: (lines) => component.log(lines),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
