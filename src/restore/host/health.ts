import { readFile } from 'node:fs/promises';
import { formatError } from '../../errors.ts';
import { readBounded } from '../../util/bounded.ts';
import { createAgents, sendRequest } from '../../util/http.ts';
import type { LocalMember } from './member.ts';
import type { Node } from './paths.ts';
import { toConnectHost } from './processes.ts';
import { readBindAddress, type StaticPod } from './static-pods.ts';

const TIMEOUT_MS = 3000;
const MAX_BYTES = 2 ** 16;

/** The result of a health check. `detail` is the response, or the reason why there was none. */
export interface Health {
  isHealthy: boolean;
  detail: string;
  /** Set if another node has to act before this one can become healthy. */
  awaitsPeers?: boolean;
}

interface Tls {
  ca?: Buffer;
  cert?: Buffer;
  key?: Buffer;
  rejectUnauthorized?: boolean;
}

interface GetOptions {
  timeoutMs: number;
  maxBytes: number;
  signal: AbortSignal;
  body?: string;
  headers?: Record<string, string>;
}

/** Sends one GET request on a new connection, and reads the response. */
export async function sendGet(url: string, tls: Tls, { timeoutMs, maxBytes, ...request }: GetOptions) {
  const agents = createAgents(undefined, tls);
  try {
    const signal = AbortSignal.any([request.signal, AbortSignal.timeout(timeoutMs)]);
    const response = await sendRequest(new URL(url), { ...request, signal }, agents);
    const text = (await readBounded(response, maxBytes, signal)).toString().trim();
    return { status: response.statusCode ?? 0, text, headers: response.headers };
  } finally {
    agents.httpAgent.destroy();
    agents.httpsAgent.destroy();
  }
}

/** Requests a health endpoint. If there is no response, `status` is 0 and `text` is the reason. */
export async function probeEndpoint(
  url: string,
  tls: Tls,
  signal: AbortSignal,
): Promise<{ status: number; text: string }> {
  try {
    return await sendGet(url, tls, { timeoutMs: TIMEOUT_MS, maxBytes: MAX_BYTES, signal });
  } catch (error) {
    signal.throwIfAborted();
    const isTimeout = error instanceof Error && error.name === 'AbortError';
    return { status: 0, text: isTimeout ? `no response within ${TIMEOUT_MS / 1000} s` : formatError(error) };
  }
}

export const readTls = async (node: Node, files: LocalMember['tls']): Promise<Tls> =>
  files === undefined
    ? {}
    : {
        ca: await readFile(node.toLocalPath(files.ca)),
        cert: await readFile(node.toLocalPath(files.cert)),
        key: await readFile(node.toLocalPath(files.key)),
      };

/** Checks that this node's etcd has a leader, and no alarm except NOSPACE. */
export async function checkEtcdHealth(
  node: Node,
  { metricsUrls, clientUrls, tls }: LocalMember,
  signal: AbortSignal,
): Promise<Health> {
  const files = await readTls(node, tls);
  let detail = 'it has no address';
  for (const url of [...metricsUrls, ...clientUrls]) {
    const { status, text } = await probeEndpoint(
      `${url}/health?exclude=NOSPACE`,
      url.startsWith('https:') ? files : {},
      signal,
    );
    if (status === 200) return { isHealthy: text.includes('"health":"true"'), detail: text };
    detail = `${url}: ${text}`;
  }
  return { isHealthy: false, detail };
}

/** Returns the URL of this node's API server. Its advertised address can be a virtual IP that leads to another node. */
export function getApiServerUrl(pod: StaticPod): string {
  const { host, port } = readBindAddress(pod);
  return `https://${toConnectHost(host)}:${port}`;
}

/** Checks whether this node's API server is ready. One that refuses anonymous requests counts as ready. */
export async function checkApiServerHealth(pod: StaticPod, signal: AbortSignal): Promise<Health> {
  // Like kubelet's probe, this does not verify the certificate: kubeadm does not issue it for the loopback address.
  const { status, text } = await probeEndpoint(
    `${getApiServerUrl(pod)}/readyz`,
    { rejectUnauthorized: false },
    signal,
  );
  return { isHealthy: [200, 401, 403].includes(status), detail: text };
}
