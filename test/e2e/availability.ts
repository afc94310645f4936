import { setTimeout as sleep } from 'node:timers/promises';
import type { Node } from '../support/kubernetes/node.ts';
import { request } from '../support/util/http-request.ts';

const EVERY_MS = 200;
const TIMEOUT_MS = 60_000;
const EVENT = {
  metadata: { generateName: 'still-there-' },
  involvedObject: { kind: 'Namespace', name: 'default', namespace: 'default' },
};

/** Writes to etcd through the API server during `work`. Returns the HTTP status or the error of each write. */
export async function writeDuring({ api }: Node, work: () => Promise<void>): Promise<unknown[]> {
  const client = await api.authority.client({ name: 'writer', organization: 'system:masters' });
  const url = `${api.url}/api/v1/namespaces/default/events`;
  const tls = { ca: api.authority.ca, ...client };
  const headers = { 'content-type': 'application/json' };
  const results: unknown[] = [];
  const done = new AbortController();
  async function write(): Promise<void> {
    while (!done.signal.aborted) {
      const response = request(url, { tls, headers, body: JSON.stringify(EVENT), timeoutMs: TIMEOUT_MS });
      results.push(await response.then(({ status }) => status, String));
      await sleep(EVERY_MS);
    }
  }
  await Promise.all([write(), work().finally(() => done.abort())]);
  return results;
}
