import { startAzure } from '../../support/stores/azure-server.ts';
import type { Fault } from '../../support/proxies/fault-proxy.ts';
import { testConformance, type Root } from '../conformance.ts';
import { openAzure } from './setup.ts';

testConformance('Azure Blob Storage', startRoot);

const FOLDER = 'etcd/prod/';

/** What is written through the store goes through a proxy, which can answer in the server's place. */
async function startRoot(): Promise<Root> {
  const server = await startAzure();
  const { proxy } = server;

  const answering = (fault: Fault) => async (work: () => Promise<void>) => {
    proxy.fail(({ operation }) => (/^(put|block|commit)$/.test(operation) ? fault : undefined));
    await work();
    proxy.reset();
  };

  return {
    open: (options) => openAzure(proxy.url, options),
    remains: async () =>
      (await server.names())
        .filter((name) => name.startsWith(FOLDER))
        .map((name) => name.slice(FOLDER.length)),
    put: (path, content) => server.put(`etcd/${path}`, content),
    clear: async () => {
      await server.clear();
      proxy.reset();
    },
    faults: {
      access: answering({ kind: 'answer', status: 403, code: 'AuthorizationPermissionMismatch' }),
      'no-space': answering({ kind: 'answer', status: 409, code: 'AccountLimitExceeded' }),
    },
    [Symbol.asyncDispose]: server[Symbol.asyncDispose],
  };
}
