import type { IncomingHttpHeaders } from 'node:http';
import { parseConnectionString } from '../../../src/config/stores/azure-store.ts';
import { createAzureAuthorizer } from '../../../src/storage/azure/credentials.ts';
import { findXmlElements, findXmlText } from '../../../src/storage/azure/xml.ts';
import type { RestRequest } from '../../../src/storage/rest/requests.ts';
import { createAgents } from '../../../src/util/http.ts';
import { neverAbort } from './file-store.ts';
import { type FaultProxy, startFaultProxy } from '../proxies/fault-proxy.ts';
import { freePort } from '../util/free-port.ts';
import { azurite } from '../tools/tools.ts';
import type { Command } from '../process/component.ts';
import { COMPILE_CACHE } from '../process/run-job.ts';
import { startServerProcess } from '../process/server-process.ts';

export const CONTAINER = 'backups';
const ACCOUNT = 'devstoreaccount1';
/** The well-known account key of the emulator. */
export const ACCOUNT_KEY =
  'Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==';

/** The emulator of Azure Blob Storage, with one container in it. */
export interface AzureServer extends AsyncDisposable {
  /** The proxy through which the store under test reaches the emulator. */
  readonly proxy: FaultProxy<AzureRequest>;
  /** The variables for the job under test. */
  readonly env: Record<string, string>;
  /** The names of all blobs, sorted. */
  names(): Promise<string[]>;
  put(name: string, content: string): Promise<void>;
  read(name: string): Promise<Buffer>;
  setTier(name: string, tier: 'Archive' | 'Cool'): Promise<void>;
  /** Removes all blobs. */
  clear(): Promise<void>;
  /** Always empty: uncommitted blocks need no abort. */
  unfinished(): string[];
}

/** The connection string for an emulator at that URL. */
export const buildConnectionString = (url: string, key = ACCOUNT_KEY): string =>
  `AccountName=${ACCOUNT};AccountKey=${key};BlobEndpoint=${url}/${ACCOUNT}`;

export async function startAzure(): Promise<AzureServer> {
  const stack = new AsyncDisposableStack();
  try {
    const port = await freePort();
    const url = `http://127.0.0.1:${port}`;
    const args = ['--blobHost=127.0.0.1', `--blobPort=${port}`, '--silent', '--disableTelemetry'];
    const command: Command = [process.execPath, await azurite(), ...args, '--inMemoryPersistence'];
    stack.use(await startServerProcess('azurite', command, { url, env: COMPILE_CACHE }));
    const proxy = stack.use(await startFaultProxy(url, DIALECT));
    const access = parseConnectionString(buildConnectionString(url));
    const authorizer = createAzureAuthorizer(access, createAgents(undefined));

    async function callApi(method: RestRequest['method'], path: string, more: Partial<RestRequest> = {}) {
      const request = { method, url: new URL(`${access.endpoint}/${CONTAINER}${path}`), ...more };
      const headers = { ...request.headers, ...(await authorizer.getHeaders(request, neverAbort())) };
      const response = await fetch(request.url, { method, headers, body: request.body ?? null });
      const body = Buffer.from(await response.arrayBuffer());
      if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${body.toString()}`);
      return body;
    }

    async function names(): Promise<string[]> {
      const xml = (await callApi('GET', '?restype=container&comp=list')).toString();
      return findXmlElements(xml, 'Blob')
        .map((blob) => findXmlText(blob, 'Name') ?? '')
        .toSorted();
    }

    await callApi('PUT', '?restype=container');
    return {
      proxy,
      env: { AZURE_STORAGE_CONNECTION_STRING: buildConnectionString(proxy.url) },
      names,
      put: async (name, content) => {
        await callApi('PUT', `/${name}`, {
          headers: { 'x-ms-blob-type': 'BlockBlob' },
          body: Buffer.from(content),
        });
      },
      read: (name) => callApi('GET', `/${name}`),
      setTier: async (name, tier) => {
        await callApi('PUT', `/${name}?comp=tier`, { headers: { 'x-ms-access-tier': tier } });
      },
      clear: async () => {
        for (const name of await names()) await callApi('DELETE', `/${name}`);
      },
      unfinished: () => [],
      [Symbol.asyncDispose]: () => stack.disposeAsync(),
    };
  } catch (error) {
    await stack.disposeAsync();
    throw error;
  }
}

export interface AzureRequest {
  operation: 'list' | 'look' | 'read' | 'remove' | 'put' | 'block' | 'commit';
  /** The name of the blob; empty for a listing. */
  name: string;
  /** Path and query, as they were sent. */
  target: string;
  headers: IncomingHttpHeaders;
  /** How many requests of that operation came before. */
  count: number;
}

const DIALECT = {
  describe: ({ method = '', url = '', headers }, before) => {
    const { pathname, searchParams: query } = new URL(url, 'http://azure');
    const operation = getOperation(method, query.get('comp') ?? '');
    return {
      operation,
      target: url,
      name: decodeURIComponent(pathname.split('/').slice(3).join('/')),
      headers,
      count: before.filter((one) => one.operation === operation).length,
    };
  },
  error: (code, message) => ({
    type: 'application/xml',
    text: `<?xml version="1.0" encoding="utf-8"?><Error><Code>${code}</Code><Message>${message}\nRequestId:1</Message></Error>`,
    headers: { 'x-ms-error-code': code },
  }),
} satisfies Parameters<typeof startFaultProxy<AzureRequest>>[1];

function getOperation(method: string, comp: string): AzureRequest['operation'] {
  if (method === 'PUT') return comp === 'block' ? 'block' : comp === 'blocklist' ? 'commit' : 'put';
  if (method === 'DELETE') return 'remove';
  if (method === 'HEAD') return 'look';
  return comp === 'list' ? 'list' : 'read';
}
