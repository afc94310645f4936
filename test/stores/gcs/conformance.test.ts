import type { Fault } from '../../support/proxies/fault-proxy.ts';
import { startGcs } from '../../support/stores/gcs-server.ts';
import { testConformance, type Root } from '../conformance.ts';
import { openGcs } from './setup.ts';

testConformance('Google Cloud Storage', startRoot);

const FOLDER = 'etcd/prod/';

/** What is written through the store goes through a proxy, which can answer in the server's place. */
async function startRoot(): Promise<Root> {
  const server = await startGcs();
  const { proxy } = server;

  const answering = (fault: Fault) => async (work: () => Promise<void>) => {
    proxy.fail(({ operation }) => (/^(put|begin|part)$/.test(operation) ? fault : undefined));
    await work();
    proxy.reset();
  };

  return {
    open: (options) => openGcs(proxy.url, options),
    remains: async () =>
      [...(await server.names()), ...server.unfinished()]
        .filter((name) => name.startsWith(FOLDER))
        .map((name) => name.slice(FOLDER.length))
        .toSorted(),
    put: (path, content) => server.put(`etcd/${path}`, content),
    clear: async () => {
      await server.clear();
      proxy.reset();
    },
    faults: {
      access: answering({ kind: 'answer', status: 403, code: 'forbidden' }),
      'no-space': answering({ kind: 'answer', status: 403, code: 'quotaExceeded' }),
    },
    [Symbol.asyncDispose]: server[Symbol.asyncDispose],
  };
}
