import { loadConfig } from '../../../src/config/config.ts';
import { Connection } from '../../../src/etcd/client/connection.ts';
import { type FakeResponses, type FakeEtcd, startFakeEtcd } from './fake-etcd.ts';

export interface FakeMember extends AsyncDisposable {
  readonly connection: Connection;
  readonly server: FakeEtcd;
}

/** Connects to a fake server that sends these responses. */
export async function connectFake(
  responses: FakeResponses,
  env: Record<string, string> = {},
  signal: AbortSignal = new AbortController().signal,
): Promise<FakeMember> {
  const server = await startFakeEtcd(responses);
  const settings = loadConfig({ ETCDCTL_ENDPOINTS: server.url, ...env }).etcd;
  const connection = new Connection(server.url, settings, signal);
  return {
    connection,
    server,
    [Symbol.asyncDispose]: async () => {
      connection.close();
      await server[Symbol.asyncDispose]();
    },
  };
}
