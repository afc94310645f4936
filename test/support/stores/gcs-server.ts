import type { IncomingHttpHeaders } from 'node:http';
import { type FaultProxy, startFaultProxy } from '../proxies/fault-proxy.ts';
import { freePort } from '../util/free-port.ts';
import { fakeGcs } from '../tools/tools.ts';
import type { Command } from '../process/component.ts';
import { startServerProcess } from '../process/server-process.ts';

export const BUCKET = 'backups';

/** The emulator of Google Cloud Storage, with one bucket in it. */
export interface GcsServer extends AsyncDisposable {
  /** The URL of the emulator itself, bypassing the proxy. */
  readonly url: string;
  /** The proxy through which the store under test reaches the emulator. */
  readonly proxy: FaultProxy<GcsRequest>;
  /** The variables for the job under test. */
  readonly env: Record<string, string>;
  /** The names of all objects, sorted. */
  names(): Promise<string[]>;
  put(name: string, content: string): Promise<void>;
  read(name: string): Promise<Buffer>;
  /** Removes all objects. */
  clear(): Promise<void>;
  /** Uploads that were begun and neither completed nor aborted. */
  unfinished(): string[];
}

/** Points the lookup of an identity at a closed local port. */
const NO_IDENTITY = { GCE_METADATA_HOST: '127.0.0.1:9' };

export async function startGcs(): Promise<GcsServer> {
  const stack = new AsyncDisposableStack();
  try {
    const port = await freePort();
    const url = `http://127.0.0.1:${port}`;
    const proxy = stack.use(await startFaultProxy(url, DIALECT));
    const args = ['-backend=memory', '-scheme=http', '-host=127.0.0.1', `-port=${port}`, '-log-level=error'];
    const command: Command = [await fakeGcs(), ...args, `-external-url=${proxy.url}`];
    stack.use(await startServerProcess('fake-gcs', command, { url, readyPath: '/_internal/healthcheck' }));
    await callApi(`${url}/storage/v1/b`, { method: 'POST', body: JSON.stringify({ name: BUCKET }) });
    const objects = `${url}/storage/v1/b/${BUCKET}/o`;

    const names = async (): Promise<string[]> => {
      const { items = [] }: { items?: { name: string }[] } = Object(await (await callApi(objects)).json());
      return items.map(({ name }) => name).toSorted();
    };
    return {
      url,
      proxy,
      env: { ...NO_IDENTITY, STORAGE_EMULATOR_HOST: proxy.url },
      names,
      put: async (name, content) => {
        const query = `uploadType=media&name=${encodeURIComponent(name)}`;
        await callApi(`${url}/upload/storage/v1/b/${BUCKET}/o?${query}`, { method: 'POST', body: content });
      },
      read: async (name) =>
        Buffer.from(await (await callApi(`${objects}/${encodeURIComponent(name)}?alt=media`)).arrayBuffer()),
      clear: async () => {
        for (const name of await names())
          await callApi(`${objects}/${encodeURIComponent(name)}`, { method: 'DELETE' });
      },
      unfinished: () => findUnfinished(proxy.forwarded),
      [Symbol.asyncDispose]: () => stack.disposeAsync(),
    };
  } catch (error) {
    await stack.disposeAsync();
    throw error;
  }
}

async function callApi(url: string, init?: RequestInit): Promise<Response> {
  const response = await fetch(url, init);
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`);
  return response;
}

export interface GcsRequest {
  operation: 'list' | 'look' | 'read' | 'remove' | 'put' | 'begin' | 'part' | 'end' | 'other';
  /** The name of the object; empty for a listing. */
  name: string;
  /** The Content-Range of a part, such as `bytes 0-9/10`. */
  contentRange: string | undefined;
  /** Whether it is the last part. */
  isLast: boolean;
  headers: IncomingHttpHeaders;
  /** How many requests of that operation came before. */
  count: number;
}

const DIALECT = {
  describe: ({ method = '', url = '', headers }, before) => {
    const { pathname, searchParams: query } = new URL(url, 'http://gcs');
    const operation = getOperation(method, pathname, query);
    const contentRange = headers['content-range'];
    return {
      operation,
      name: query.get('name') ?? decodeURIComponent(/\/o\/(.+)$/.exec(pathname)?.[1] ?? ''),
      contentRange,
      isLast: contentRange !== undefined && !contentRange.endsWith('*'),
      headers,
      count: before.filter((one) => one.operation === operation).length,
    };
  },
  error: (code, message, status) => ({
    type: 'application/json',
    text: JSON.stringify({ error: { code: status, message, errors: [{ reason: code, message }] } }),
  }),
} satisfies Parameters<typeof startFaultProxy<GcsRequest>>[1];

function getOperation(method: string, path: string, query: URLSearchParams): GcsRequest['operation'] {
  if (path.startsWith('/upload/')) {
    if (query.has('upload_id')) return method === 'DELETE' ? 'end' : 'part';
    return query.get('uploadType') === 'resumable' ? 'begin' : 'put';
  }
  if (method === 'DELETE') return 'remove';
  if (path.endsWith('/o')) return 'list';
  return query.get('alt') === 'media' ? 'read' : 'look';
}

/** Derives the unfinished uploads from the requests, because neither the emulator nor the service lists them. */
function findUnfinished(requests: readonly GcsRequest[]): string[] {
  const listNames = (wanted: (request: GcsRequest) => boolean) =>
    requests.filter(wanted).map(({ name }) => name);
  const ended = listNames(({ operation, isLast }) => operation === 'end' || (operation === 'part' && isLast));
  return listNames(({ operation }) => operation === 'begin').filter((name) => {
    const at = ended.indexOf(name);
    if (at >= 0) ended.splice(at, 1);
    return at < 0;
  });
}
