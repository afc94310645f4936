import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { parse } from 'yaml';
import type { Node } from '../support/kubernetes/node.ts';

export type ClusterAccess = Pick<Node, 'env' | 'kubectl'>;

export const TIMEOUT_MS = 180_000;

/** Reads from the API server with the kubeconfig's credentials. For polling: each start of kubectl costs 0.1 CPU seconds. */
export async function getText({ env }: ClusterAccess, path: string): Promise<string> {
  const { clusters, users } = parse(await readFile(env['KUBECONFIG'] ?? '', 'utf8'));
  const [[{ cluster }], [{ user }]] = [clusters, users];
  const options = {
    ca: atob(cluster['certificate-authority-data']),
    cert: atob(user['client-certificate-data']),
    key: atob(user['client-key-data']),
    signal: AbortSignal.timeout(TIMEOUT_MS / 3),
  };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(`${cluster.server}${path}`, options, resolve).on('error', reject);
  });
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`GET ${path}: ${response.statusCode} ${body}`);
  return body;
}

export const getObject = async <T>(node: ClusterAccess, path: string): Promise<T> =>
  JSON.parse(await getText(node, path));

/**
 * Repeats `attempt` until it returns a truthy value. An error counts as "not yet", and is the cause of the timeout.
 * It pauses three times as long as an attempt takes, which leaves the CPU to what it waits for.
 */
export async function poll<T>(what: string, attempt: () => Promise<T | false | undefined>): Promise<T> {
  const deadline = Date.now() + TIMEOUT_MS;
  let cause: unknown;
  while (Date.now() < deadline) {
    const began = Date.now();
    try {
      const result = await attempt();
      if (result) return result;
    } catch (error) {
      cause = error;
    }
    await sleep(Math.min(2000, 200 + 3 * (Date.now() - began)));
  }
  throw new Error(`timed out waiting for: ${what}`, { cause });
}
