import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect, createServer as createTcpServer, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import { after, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { ServerCredentials } from '@grpc/grpc-js';
import { loadConfig } from '../../../src/config/config.ts';
import { Connection } from '../../../src/etcd/client/connection.ts';
import { retryRepeatable } from '../../../src/etcd/client/responses.ts';
import { readMetrics, countOpenCalls } from '../../../src/etcd/client/status.ts';
import { GrpcSession } from '../../../src/etcd/grpc/session.ts';
import { createCaFiles } from '../../support/tls/ca-files.ts';
import { type FakeEtcd, HEADER, startFakeEtcd } from '../../support/etcd/fake-etcd.ts';
import { freePort } from '../../support/util/free-port.ts';
import type { KeyPair } from '../../support/tls/pki.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { MIB } from '../../support/util/units.ts';

const folder = await scratchFolder('tls');
const files = await createCaFiles(folder.path);
after(() => folder[Symbol.asyncDispose]());

function connectTo(url: string, ca: string): Connection {
  const settings = loadConfig({ ETCDCTL_ENDPOINTS: url, ETCDCTL_CACERT: ca }).etcd;
  return new Connection(url, settings, new AbortController().signal);
}

async function startTlsMember({ cert, key }: KeyPair): Promise<FakeEtcd> {
  const pair = { cert_chain: await readFile(cert), private_key: await readFile(key) };
  return startFakeEtcd(
    { unary: { 'KV/Range': () => ({ header: HEADER, count: '7' }) } },
    ServerCredentials.createSsl(null, [pair]),
  );
}

async function readCount(connection: Connection): Promise<string> {
  const { count } = await connection.call((options) => connection.rpc.range({ key: Buffer.of(0) }, options));
  return count;
}

test('a connection still works after its member gets a certificate from the next CA', async () => {
  const [before, next] = files.slice(1);
  assert.ok(before && next);
  await using old = await startTlsMember(before.server);
  await using renewed = await startTlsMember(next.server);
  let current = old;
  const sockets: Socket[] = [];
  const address = createTcpServer((client) => {
    const upstream = connect(Number(new URL(current.url).port), '127.0.0.1');
    sockets.push(client, upstream);
    for (const socket of [client, upstream]) socket.on('error', () => undefined);
    client.pipe(upstream).pipe(client);
  });
  const port = await freePort();
  await once(address.listen(port, '127.0.0.1'), 'listening');
  const connection = connectTo(`https://127.0.0.1:${port}`, next.path);
  assert.equal(await readCount(connection), '7');
  current = renewed;
  for (const socket of sockets) socket.destroy();
  assert.equal(await retryRepeatable(() => readCount(connection)), '7');
  assert.deepEqual([old.calls.length, renewed.calls.length], [1, 1]);
  connection.close();
  address.close();
});

test('NODE_TLS_REJECT_UNAUTHORIZED=0, set for another server, does not apply to etcd', async () => {
  const [own, other] = files;
  assert.ok(own && other);
  await using member = await startTlsMember(other.server);
  const connection = connectTo(member.url, own.path);
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0';
  try {
    await assert.rejects(readCount(connection), /certificate|issuer/);
    await assert.rejects(GrpcSession.connect(connection), /certificate|issuer/);
  } finally {
    delete process.env.NODE_TLS_REJECT_UNAUTHORIZED;
    connection.close();
  }
  assert.deepEqual(member.calls, []);
});

for (const { name, path, server } of files) {
  describe(`with ${name} in ETCDCTL_CACERT`, () => {
    test(`gRPC calls and snapshot sessions succeed with ${name} in ETCDCTL_CACERT`, async () => {
      await using member = await startTlsMember(server);
      const connection = connectTo(member.url, path);
      assert.equal(await readCount(connection), '7');
      (await GrpcSession.connect(connection)).close();
      connection.close();
    });

    test(`/metrics can be read with ${name} in ETCDCTL_CACERT`, async () => {
      const pair = { cert: await readFile(server.cert), key: await readFile(server.key) };
      const member = createTlsServer(pair, (_request, response) => response.end('a_metric 5\n'));
      const port = await freePort();
      await once(member.listen(port, '127.0.0.1'), 'listening');
      const connection = connectTo(`https://127.0.0.1:${port}`, path);
      assert.deepEqual([...(await readMetrics(connection))], [['a_metric', 5]]);
      connection.close();
      member.closeAllConnections();
      member.close();
    });
  });
}

/** Longer than any machine needs. The timeout test uses its own value. */
const PATIENCE_MS = 60_000;
const TIMEOUT_MS = 1_000;
const LINE = 'etcd_server_quota_backend_bytes 8589934592\n';

interface Member extends AsyncDisposable {
  read(signal?: AbortSignal): Promise<ReadonlyMap<string, number>>;
  openSnapshots(): Promise<number | undefined>;
}

/** A member whose `/metrics` are what `answer` writes. */
async function startMember(
  answer: (response: ServerResponse) => void,
  timeoutMs = PATIENCE_MS,
): Promise<Member> {
  const server = createServer((_request, response) => answer(response));
  const port = await freePort();
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  const endpoint = `http://127.0.0.1:${port}`;
  const env = { ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_COMMAND_TIMEOUT: `${timeoutMs}ms` };
  const settings = loadConfig(env).etcd;
  const connection = (signal = new AbortController().signal) => new Connection(endpoint, settings, signal);
  return {
    read: (signal) => readMetrics(connection(signal)),
    openSnapshots: () => countOpenCalls(connection(), 'Snapshot'),
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections();
      server.close();
    },
  };
}

/** Writes the same text repeatedly, with a pause in between, until the client disconnects. */
function endless(text: string, pauseMs = 0) {
  const sent = { bytes: 0 };
  async function* pieces() {
    for (;;) {
      sent.bytes += text.length;
      yield text;
      if (pauseMs > 0) await sleep(pauseMs);
    }
  }
  const sendTo = (response: ServerResponse): void => void Readable.from(pieces()).pipe(response);
  return { sent, sendTo };
}

describe("a member's metrics", { concurrency: 3 }, () => {
  test('member metrics are parsed as numbers, and other values are omitted', async () => {
    await using member = await startMember((response) => {
      response.end(`# HELP\n${LINE}a_b NaN\nc_d +Inf\ne_f{x="y"} 3\ng_h 1.5e+3\ni_j zero\n`);
    });
    const metrics = await member.read();
    assert.deepEqual(
      [...metrics],
      [
        ['etcd_server_quota_backend_bytes', 8_589_934_592],
        ['g_h', 1500],
      ],
    );
  });

  test('member metrics give the number of open snapshot streams, however the earlier streams ended', async () => {
    const snapshot =
      'grpc_method="Snapshot",grpc_service="etcdserverpb.Maintenance",grpc_type="server_stream"';
    const lines = [
      `grpc_server_started_total{${snapshot}} 9`,
      `grpc_server_started_total{${snapshot.replace('Snapshot', 'Status')}} 4000`,
      `grpc_server_handled_total{grpc_code="OK",${snapshot}} 6`,
      `grpc_server_handled_total{grpc_code="Unknown",${snapshot}} 1`,
    ];
    await using member = await startMember((response) => response.end(`${lines.join('\n')}\n`));
    assert.equal(await member.openSnapshots(), 2);
    await using silent = await startMember((response) => response.writeHead(404).end());
    assert.equal(await silent.openSnapshots(), undefined);
  });

  for (const status of [200, 404]) {
    test(`an endless metrics response (status ${status}) is not read to its end`, async () => {
      const { sent, sendTo } = endless('x'.repeat(65_536));
      await using member = await startMember((response) => sendTo(response.writeHead(status)));
      assert.equal((await member.read()).size, 0);
      const { bytes } = sent;
      assert.ok(bytes < 32 * MIB, `${bytes} bytes were taken`);
      await sleep(200);
      assert.ok(sent.bytes < bytes + MIB, 'the connection is closed');
    });
  }

  test('a slow metrics response times out', async () => {
    const { sendTo } = endless(LINE, 100);
    await using member = await startMember(sendTo, TIMEOUT_MS);
    assert.equal((await member.read()).size, 0);
  });

  test('a metrics request is aborted when the run ends', async () => {
    await using member = await startMember(() => {});
    const ended = new AbortController();
    const reading = member.read(ended.signal);
    ended.abort(new Error('the end'));
    await assert.rejects(reading, /the end/);
  });
});
