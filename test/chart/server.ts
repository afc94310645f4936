import type { Manifest } from '../support/kubernetes/chart.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { type ApiServer, startApiServer } from '../support/kubernetes/apiserver.ts';
import { runProgram } from '../support/process/run-program.ts';
import { type HelmVersion, helm } from '../support/tools/tools.ts';
import { addPrometheusRules } from './prometheus-operator.ts';

/** A real kube-apiserver for the rendered objects. It has no controllers and no node, so nothing runs. */
export interface Server extends AsyncDisposable {
  readonly api: ApiServer;
  /** Runs helm against this server and returns its stdout. */
  helm(version: HelmVersion, namespace: string, ...args: string[]): Promise<string>;
  /** Every object in a namespace, except helm's own. */
  listObjects(namespace: string): Promise<StoredObject[]>;
}

/** An object as the API server stores it. */
export interface StoredObject extends Manifest {
  metadata: Manifest['metadata'] & { uid: string; resourceVersion: string; generation?: number };
}

export async function startServer(extraArgs: string[] = []): Promise<Server> {
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster());
  const api = stack.use(await startApiServer({ etcd: cluster, extraArgs }));
  await addPrometheusRules(api);
  const resources = await api.kubectl('api-resources', '--namespaced', '--verbs=list', '--output=name');
  const kinds = resources
    .trim()
    .split('\n')
    .filter((kind) => !kind.startsWith('events'))
    .join(',');
  const owned = stack.move();
  return {
    api,
    helm: async (version, namespace, ...args) =>
      runProgram(await helm(version), [...args, '--namespace', namespace], { env: api.env }),
    listObjects: async (namespace) => {
      const list = await api.kubectl('--namespace', namespace, 'get', kinds, '--output=json');
      const items: (StoredObject & { type?: string })[] = JSON.parse(list).items;
      return items.filter(({ type }) => type !== 'helm.sh/release.v1');
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

export const formatKindAndName = ({ kind, metadata }: Manifest): string => `${kind}/${metadata.name}`;

/** Creates the namespaces that are missing. */
export async function createNamespaces(api: ApiServer, ...names: string[]): Promise<void> {
  const items = names.map((name) => ({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } }));
  const list = { apiVersion: 'v1', kind: 'List', items };
  await api.kubectlWithInput(JSON.stringify(list), 'apply', '--server-side', '--filename=-');
}
