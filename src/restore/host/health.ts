import { readFile } from 'node:fs/promises';
import type { IncomingHttpHeaders } from 'node:http';
import { messageOf } from '../../errors.ts';
import { readBounded } from '../../util/bounded.ts';
import { createAgents, sendRequest } from '../../util/http.ts';
import type { LocalMember } from './member.ts';
import type { Node } from './paths.ts';
import type { StaticPod } from './static-pods.ts';

const TIMEOUT_MS = 3000;
const MAX_BYTES = 2 ** 16;

/** What a server answered, or why it did not. */
export interface Health {
  isHealthy: boolean;
  answer: string;
}

interface Tls {
  ca?: Buffer;
  cert?: Buffer;
  key?: Buffer;
}

interface Answer {
  /** 0 if there was none */
  status: number;
  /** or why there was no answer */
  text: string;
  headers: IncomingHttpHeaders;
}

/** Sends one request, and waits 3 s at most. */
export async function ask(url: string, tls: Tls, signal: AbortSignal): Promise<Answer> {
  const agents = createAgents(undefined, tls);
  try {
    const both = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
    const response = await sendRequest(new URL(url), { signal: both }, agents);
    const text = (await readBounded(response, MAX_BYTES, both)).toString();
    return { status: response.statusCode ?? 0, text: text.trim(), headers: response.headers };
  } catch (error) {
    signal.throwIfAborted();
    return { status: 0, text: messageOf(error), headers: {} };
  } finally {
    agents.httpAgent.destroy();
    agents.httpsAgent.destroy();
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

/** Whether etcd of this node takes writes: it has a leader, and no alarm but NOSPACE. */
export async function checkEtcdHealth(
  node: Node,
  { metricsUrls, clientUrls, tls }: LocalMember,
  signal: AbortSignal,
): Promise<Health> {
  const files = await readTls(node, tls);
  let answer = 'it has no address';
  for (const url of [...metricsUrls, ...clientUrls]) {
    const { status, text } = await ask(
      `${url}/health?exclude=NOSPACE`,
      url.startsWith('https:') ? files : {},
      signal,
    );
    if (status === 200) return { isHealthy: text.includes('"health":"true"'), answer: text };
    answer = `${url}: ${text}`;
  }
  return { isHealthy: false, answer };
}

const API_PORT = '6443';

/** Where the API server of this node listens. */
export const apiServerUrl = ({ flag }: StaticPod): string =>
  `https://${flag('advertise-address') ?? '127.0.0.1'}:${flag('secure-port') ?? API_PORT}`;

/** Whether the API server of this node is ready. One that refuses to say it to strangers counts. */
export async function checkApiServerHealth(node: Node, pod: StaticPod, signal: AbortSignal): Promise<Health> {
  const file = pod.flag('client-ca-file');
  const ca = file === undefined ? {} : { ca: await readFile(node.toLocalPath(pod.onNode(file))) };
  const { status, text } = await ask(`${apiServerUrl(pod)}/readyz`, ca, signal);
  return { isHealthy: [200, 401, 403].includes(status), answer: text };
}
