import {
  APISERVER_OPTIONS,
  ArgumentError,
  defineCommand,
  parseApiServerOptions,
  RECEIPT,
} from '../cli/command.ts';
import { formatLine } from '../cli/output.ts';
import { loadPodSettings, type PodSettings } from '../config/settings.ts';
import {
  type ApiServer,
  openReadyApi,
  readLastLogLines,
  readReceipt,
  type Receipt,
} from '../drill/scratch.ts';
import { EXIT, Failure } from '../errors.ts';
import { type Api, NoResponse } from '../kubernetes/api.ts';
import { FORWARDED_PORT, SERVER_PORT } from '../kubernetes/files.ts';
import { HOUR_MS, poll } from '../util/async.ts';
import { formatDuration, formatWhen } from '../util/format.ts';

export const command = defineCommand({
  summary: 'keep a temporary API server running, and show how to connect',
  synopsis: '--receipt RECEIPT [--ttl TIME]',
  help: `Used by the browse pod. KUBECONFIG is the file that apiserver wrote.
POD_NAME and POD_NAMESPACE identify the pod.`,
  options: {
    receipt: RECEIPT,
    ttl: { type: 'string', value: 'TIME', help: 'how long the API server runs (default 1h)' },
    ...APISERVER_OPTIONS,
  },
  exitCodes: {
    [EXIT.ok]: '--ttl has expired',
    [EXIT.backupFailed]: 'the API server did not start, or stopped responding',
  },
  parse: (line) => {
    const { receipt } = line.values;
    if (receipt === undefined) throw new ArgumentError('browse needs --receipt');
    return { receipt, ttlMs: line.readDuration('ttl') ?? HOUR_MS, server: parseApiServerOptions(line) };
  },
  async run({ receipt, ttlMs, server: options }, { env, print, signal }) {
    const { kubeconfig, pod } = loadPodSettings(env);
    const server = { ...options, kubeconfig };
    const fetched = await readReceipt(receipt, signal);
    using api = await openReadyApi(server, signal, fetched.manifest.name);
    const access = pod === undefined ? [ACCESS_ELSEWHERE] : listAccessCommands(pod);
    print([...describeServer(fetched, ttlMs), '', ...access].map(formatLine).join(''));
    await watchApiServer(api, server, ttlMs, signal);
    print(formatLine('The TTL has expired: removing this API server and its data.'));
    return EXIT.ok;
  },
});

function describeServer({ manifest }: Receipt, ttlMs: number): string[] {
  const { name, cluster, revision, startedAt } = manifest;
  return [
    `An API server with the data of ${name} is ready: cluster ${cluster.name}, revision ${revision}, ${formatWhen(startedAt)}.`,
    `It is read-only, and runs for ${formatDuration(ttlMs / 1000)}.`,
  ];
}

/** Lists an operator's commands. The third needs a second terminal, because port-forward keeps the first. */
function listAccessCommands({ name, namespace }: NonNullable<PodSettings['pod']>): string[] {
  const kubectl = `kubectl --namespace ${namespace}`;
  const file = `${name}.kubeconfig`;
  return [
    `  (umask 077; ${kubectl} exec ${name} --container browse -- etcd-upkeep kubeconfig > ${file})`,
    `  ${kubectl} port-forward pod/${name} ${FORWARDED_PORT}:${SERVER_PORT}`,
    `  kubectl --kubeconfig ${file} get namespaces    # in another terminal`,
    '',
    `If port ${FORWARDED_PORT} is in use: add --port N to kubeconfig, and forward N instead.`,
  ];
}

const ACCESS_ELSEWHERE =
  'To get a kubeconfig, run etcd-upkeep kubeconfig on the same machine. --port N sets its port.';

const POLL_MS = 2000;

/**
 * Waits until the time is over. kubelet restarts an API server that ended.
 * @throws Failure `backup` if the server does not respond for longer than its timeout
 */
async function watchApiServer(
  api: Api,
  server: ApiServer,
  ttlMs: number,
  signal: AbortSignal,
): Promise<void> {
  let respondedAt = performance.now();
  for await (const _ of poll({ timeoutMs: ttlMs, pauseMs: Math.min(POLL_MS, ttlMs), signal })) {
    if (await isResponding(api)) respondedAt = performance.now();
    else if (performance.now() - respondedAt > server.timeoutMs)
      throw new Failure(
        'backup',
        'drill-not-ready',
        `the API server has not responded for ${formatDuration(server.timeoutMs / 1000)}${await readLastLogLines(server, signal)}`,
      );
  }
}

async function isResponding(api: Api): Promise<boolean> {
  try {
    return (await api.getOnce('/readyz/ping')).status === 200;
  } catch (error) {
    if (error instanceof NoResponse) return false;
    throw error;
  }
}
