import { formatError } from '../../errors.ts';
import { buildTlsOptions, type TlsSettings } from '../../etcd/client/tls.ts';
import { explainSelfSigned, stripBoilerplate } from '../../etcd/errors.ts';
import { pause } from '../../util/async.ts';
import { readBounded } from '../../util/bounded.ts';
import { createAgents, isConnectError, sendRequest } from '../../util/http.ts';
import { type AccessSource, chooseAccess, listAliases, readTls } from './access.ts';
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
  failure?: ProbeFailure | undefined;
}

/** Why a probe got no response. `rejected`, such as a TLS error, says nothing about the server's health. */
type ProbeFailure = 'closed' | 'timeout' | 'rejected';

/** If there is no response, `status` is 0 and `text` is the reason. */
interface Probe {
  status: number;
  text: string;
  failure?: ProbeFailure;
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

/** Requests a health endpoint. */
export async function probeEndpoint(
  url: string,
  tls: Tls,
  signal: AbortSignal,
  timeoutMs = TIMEOUT_MS,
): Promise<Probe> {
  try {
    return await sendGet(url, tls, { timeoutMs, maxBytes: MAX_BYTES, signal });
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof Error && error.name === 'AbortError')
      return { status: 0, text: `no response within ${timeoutMs / 1000} s`, failure: 'timeout' };
    const text = explainSelfSigned(stripBoilerplate(formatError(error)));
    return { status: 0, text, failure: isConnectError(error) ? 'closed' : 'rejected' };
  }
}

/** Checks that this node's etcd has a leader, and no alarm except NOSPACE. */
export async function checkEtcdHealth(target: AccessSource & { signal: AbortSignal }): Promise<Health> {
  const { node, member, signal } = target;
  const own = { ...(await readTls(node, member.tls)), aliases: listAliases(target) };
  const chosen = await chooseAccess(target, member.clientUrls).catch(() => undefined);
  const probes: (Probe & { url: string })[] = [];
  for (const url of [...member.metricsUrls, ...member.clientUrls]) {
    const probe = await probeEtcd(url, [chosen?.tls ?? own, own], signal);
    if (probe.status === 200)
      return { isHealthy: probe.text.includes('"health":"true"'), detail: probe.text };
    probes.push({ ...probe, url });
  }

  const find = (failure?: ProbeFailure) => probes.find((one) => one.failure === failure);
  // etcd opens its client ports first, and an address that the node has lost can time out.
  const closed = probes.slice(member.metricsUrls.length).find(({ failure }) => failure === 'closed');
  const found =
    find(undefined) ?? (find('timeout') ? (closed ?? find('timeout')) : (find('rejected') ?? closed));
  return {
    isHealthy: false,
    detail: found ? `${found.url}: ${found.text}` : 'it has no address',
    failure: found?.failure,
  };
}

/** An etcd that exits also ends a connection. After this time, its port is closed. */
export const EXIT_MS = 250;

/** Requests etcd's health. If the connection is rejected, it tries the second certificate, and then the first one again. */
export async function probeEtcd(
  url: string,
  [first, second = first]: TlsSettings[],
  signal: AbortSignal,
): Promise<Probe> {
  const send = (tls: TlsSettings): Promise<Probe> =>
    probeEndpoint(
      `${url}/health?exclude=NOSPACE`,
      url.startsWith('https:') ? buildTlsOptions(url, tls) : {},
      signal,
    );
  for (const tls of [first, second]) {
    const probe = await send(tls);
    if (probe.failure !== 'rejected') return probe;
  }
  await pause(EXIT_MS, signal);
  return send(first);
}

/** Returns the URL of this node's API server. Its advertised address can be a virtual IP that leads to another node. */
export function getApiServerUrl(pod: StaticPod): string {
  const { host, port } = readBindAddress(pod);
  return `https://${toConnectHost(host)}:${port}`;
}

/** A starting API server answers 403 until it has read its RBAC rules, which usually takes under a second. */
const FORBIDDEN_MS = 15_000;
/** As in kubeadm's probe. /readyz waits up to 4 s for each etcd that has no quorum. */
const READYZ_TIMEOUT_MS = 15_000;

interface ApiServerHealth extends Health {
  /** Whether only the etcd of --etcd-servers-overrides fails its checks. A restore does not repair that one. */
  failsOnlyOverrides: boolean;
  /** Whether it has refused the anonymous probe, which then says nothing about its state. */
  isRefused: boolean;
}

/**
 * Watches this node's API server. One that refuses anonymous requests counts as ready, because its state cannot be read.
 * @returns a function to poll
 */
export function watchApiServer(pod: StaticPod, signal: AbortSignal): () => Promise<ApiServerHealth> {
  const url = `${getApiServerUrl(pod)}/readyz`;
  let forbiddenSince: number | undefined;
  return async () => {
    // Like kubelet's probe, this does not verify the certificate: kubeadm does not issue it for the loopback address.
    const { status, text } = await probeEndpoint(
      url,
      { rejectUnauthorized: false },
      signal,
      READYZ_TIMEOUT_MS,
    );
    const now = performance.now();
    forbiddenSince = status === 403 ? (forbiddenSince ?? now) : undefined;
    const isForbidden = now - (forbiddenSince ?? now) >= FORBIDDEN_MS;
    // The response has a line for each of about 40 checks.
    const failed = text.match(/^\[-].*/gm);
    return {
      isHealthy: status === 200 || status === 401 || isForbidden,
      detail: status === 0 ? text : `/readyz answers ${status}: ${failed?.join(', ') ?? text}`,
      failsOnlyOverrides: failed?.every((line) => line.startsWith('[-]etcd-override-')) ?? false,
      isRefused: status === 401 || status === 403,
    };
  };
}
