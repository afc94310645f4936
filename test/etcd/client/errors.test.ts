import assert from 'node:assert/strict';
import { once } from 'node:events';
import { appendFile, readFile } from 'node:fs/promises';
import { after, describe, test } from 'node:test';
import { createServer } from 'node:tls';
import { ServerCredentials, status } from '@grpc/grpc-js';
import { loadConfig } from '../../../src/config/config.ts';
import { Failure, Interrupted, formatError } from '../../../src/errors.ts';
import { Connection, type EtcdSettings } from '../../../src/etcd/client/connection.ts';
import { EtcdError, type EtcdErrorCode, mayHaveBeenDone, toEtcdError } from '../../../src/etcd/errors.ts';
import { GrpcSession } from '../../../src/etcd/grpc/session.ts';
import type { Code } from '../../../src/codes.ts';
import { freePort } from '../../support/util/free-port.ts';
import { type Authority, createAuthority, type KeyPair } from '../../support/tls/pki.ts';
import {
  type RefusingServer,
  buildRefusalKey,
  NO_RESPONSE_KEY,
  startRefusingServer,
} from '../../support/etcd/refusing-grpc-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertMentions } from '../../support/util/mentions.ts';

type Tls = NonNullable<EtcdSettings['tls']>;

const settingsWith = (tls: Tls): EtcdSettings => ({
  ...loadConfig({ ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1' }).etcd,
  tls,
});

/** Returns the error that our connection throws for a Range of this key. */
async function catchRange(url: string, key: string, tls: Tls = {}): Promise<unknown> {
  const connection = new Connection(url, settingsWith(tls), new AbortController().signal);
  try {
    await connection.call(
      (options) => connection.rpc.range({ key: Buffer.from(key) }, options),
      key === NO_RESPONSE_KEY ? 100 : 60_000,
    );
  } catch (error) {
    return error;
  } finally {
    connection.close();
  }
  throw new Error('it was not refused');
}

const scratch = await scratchFolder('errors');
after(() => scratch[Symbol.asyncDispose]());
const authority = await createAuthority(scratch.path);
const stranger = await createAuthority(scratch.path, 'stranger');
const client = await authority.client({ name: 'client' });
const refusing = await startRefusingServer();
after(() => refusing[Symbol.asyncDispose]());

describe('errors from etcd', () => {
  const url = `http://127.0.0.1:${refusing.port}`;

  // The status codes and messages from etcd's api/v3rpc/rpctypes/error.go.
  const rows: [number: keyof typeof status, message: string, code: EtcdErrorCode][] = [
    ['OUT_OF_RANGE', 'etcdserver: mvcc: required revision has been compacted', 'compacted'],
    ['OUT_OF_RANGE', 'etcdserver: mvcc: required revision is a future revision', 'future-revision'],
    ['RESOURCE_EXHAUSTED', 'etcdserver: mvcc: database space exceeded', 'no-space'],
    ['DATA_LOSS', 'etcdserver: corrupt cluster', 'corrupt'],
    ['NOT_FOUND', 'etcdserver: requested lease not found', 'lease-not-found'],
    ['FAILED_PRECONDITION', 'etcdserver: cluster has a downgrade job in progress', 'downgrading'],
    ['UNAVAILABLE', 'etcdserver: no leader', 'no-leader'],
    ['UNAVAILABLE', 'etcdserver: leader changed', 'no-leader'],
    ['UNAVAILABLE', 'etcdserver: request timed out, possibly due to previous leader failure', 'no-leader'],
    ['UNAVAILABLE', 'etcdserver: request timed out, possibly due to connection lost', 'no-leader'],
    ['UNAVAILABLE', 'etcdserver: request timed out', 'timeout'],
    ['UNAVAILABLE', 'etcdserver: request timed out, waiting for the applied index took too long', 'timeout'],
    ['DEADLINE_EXCEEDED', 'etcdserver: context deadline exceeded', 'timeout'],
    ['CANCELLED', 'etcdserver: request canceled', 'cancelled'],
    ['FAILED_PRECONDITION', 'etcdserver: not leader', 'not-leader'],
    ['INVALID_ARGUMENT', 'etcdserver: authentication failed, invalid user ID or password', 'access'],
    ['INVALID_ARGUMENT', 'etcdserver: user name is empty', 'access'],
    ['INVALID_ARGUMENT', 'etcdserver: revision of auth store is old', 'token'],
    ['FAILED_PRECONDITION', 'etcdserver: user name not found', 'access'],
    ['FAILED_PRECONDITION', 'etcdserver: authentication is not enabled', 'auth-disabled'],
    ['PERMISSION_DENIED', 'etcdserver: permission denied', 'access'],
    ['PERMISSION_DENIED', 'in words of its own', 'access'],
    ['UNAUTHENTICATED', 'in words of its own', 'access'],
    ['UNAVAILABLE', 'etcdserver: unhealthy cluster', 'unreachable'],
    ['UNAVAILABLE', 'etcdserver: server stopped', 'unreachable'],
    ['RESOURCE_EXHAUSTED', 'etcdserver: too many requests', 'other'],
    ['FAILED_PRECONDITION', 'etcdserver: rpc not supported for learner', 'learner'],
    ['FAILED_PRECONDITION', 'etcdserver: bad leader transferee', 'other'],
    ['UNIMPLEMENTED', 'unknown method HashKV for service etcdserverpb.Maintenance', 'other'],
    ['UNKNOWN', 'something new', 'other'],
    // The wording of etcd 3.4 and 3.5 in Maintenance calls.
    ['UNKNOWN', 'auth: permission denied', 'access'],
    ['UNKNOWN', 'auth: invalid auth token', 'token'],
    ['UNKNOWN', 'auth: revision in header is old', 'token'],
    ['FAILED_PRECONDITION', 'etcdserver: role is not granted to the user', 'other'],
    // The status code decides if another program's message only contains that of etcd.
    ['UNAVAILABLE', 'proxy: etcdserver: no leader, says the certificate', 'unreachable'],
    ['INTERNAL', 'proxy: permission denied (ECONNREFUSED)', 'other'],
  ];
  for (const [number, message, code] of rows) {
    test(`the gRPC error ${number}, ${message}, has the code ${code}`, async () => {
      const error = toEtcdError(await catchRange(url, buildRefusalKey(status[number], message)));
      assert.equal(error.code, code);
      assert.equal(error.message, message);
      assert.equal(Object(error.cause).code, status[number]);
    });
  }

  test('no response before the deadline has the code timeout', async () => {
    const error = toEtcdError(await catchRange(url, NO_RESPONSE_KEY));
    assert.equal(error.code, 'timeout');
  });
});

async function trusting({ ca }: Authority, pair?: KeyPair): Promise<Tls> {
  const own = pair && { cert: await readFile(pair.cert), key: await readFile(pair.key) };
  return { ca: await readFile(ca), ...own };
}

/** Returns the errors of both clients: grpc-js, and the bare HTTP/2 of the snapshot. */
async function catchFromBoth(url: string, tls: Tls = {}): Promise<[viaGrpc: EtcdError, viaHttp2: EtcdError]> {
  const viaGrpc = toEtcdError(await catchRange(url, 'any', tls));
  const endpoint = { endpoint: url, settings: settingsWith(tls) };
  const viaHttp2 = await GrpcSession.connect({ ...endpoint, signal: new AbortController().signal }).then(
    (session) => {
      session.close();
      throw new Error('it was not refused');
    },
    (error: unknown) => error,
  );
  assert.ok(viaHttp2 instanceof EtcdError);
  return [viaGrpc, viaHttp2];
}

function assertUnreachable(errors: readonly EtcdError[], errorCode: Code, ...names: string[]): void {
  for (const error of errors) {
    assert.deepEqual([error.code, error.errorCode], ['unreachable', errorCode], error.message);
    assertMentions(error.message, ...names);
  }
}

/** A server with this certificate that requires a client certificate. */
async function secureServer({ cert, key }: KeyPair): Promise<RefusingServer> {
  const pair = { cert_chain: await readFile(cert), private_key: await readFile(key) };
  return startRefusingServer(ServerCredentials.createSsl(await readFile(authority.ca), [pair], true));
}

describe('connection errors', () => {
  test('a closed port is unreachable', async () => {
    const url = `http://127.0.0.1:${await freePort()}`;
    assertUnreachable(await catchFromBoth(url), 'member-unreachable', 'ECONNREFUSED');
  });

  test('a certificate from an unknown CA is unreachable, and the error names the variable', async () => {
    await using server = await secureServer(await authority.server({ name: 'server' }));
    const url = `https://127.0.0.1:${server.port}`;
    assertUnreachable(
      await catchFromBoth(url, await trusting(stranger, client)),
      'etcd-ca-untrusted',
      'ETCDCTL_CACERT',
    );
  });

  test('the error also names that variable if the server sends its self-signed CA', async () => {
    const pair = await authority.server({ name: 'chain' });
    await appendFile(pair.cert, `\n${await readFile(authority.ca, 'utf8')}`);
    await using server = await secureServer(pair);
    const url = `https://127.0.0.1:${server.port}`;
    assertUnreachable(
      await catchFromBoth(url, await trusting(stranger, client)),
      'etcd-ca-untrusted',
      'ETCDCTL_CACERT',
    );
  });

  test('a certificate that is not valid now, not for servers or for another host is unreachable, and the error says why', async () => {
    // The reasons are those of OpenSSL and Node.
    const pairs: [KeyPair, string][] = [
      [await authority.server({ name: 'expired', validity: 'expired' }), 'certificate has expired'],
      [await authority.server({ name: 'early', validity: 'not-yet-valid' }), 'not yet valid'],
      [await authority.server({ name: 'clients-only', usages: ['clientAuth'] }), 'serverAuth'],
      [await authority.server({ name: 'elsewhere', hosts: ['elsewhere.example'] }), 'altnames'],
    ];
    for (const [pair, why] of pairs) {
      await using server = await secureServer(pair);
      const url = `https://127.0.0.1:${server.port}`;
      assertUnreachable(
        await catchFromBoth(url, await trusting(authority, client)),
        'etcd-server-cert-invalid',
        why,
      );
    }
  });

  test('a missing client certificate is unreachable, and the error says what to set', async () => {
    await using server = await secureServer(await authority.server({ name: 'strict' }));
    const error = toEtcdError(
      await catchRange(`https://127.0.0.1:${server.port}`, 'any', await trusting(authority)),
    );
    assertUnreachable([error], 'etcd-client-cert-rejected', 'ETCDCTL_CERT', 'ETCDCTL_KEY');
  });

  test('no TLS server name is sent to an IP address, because Node refuses to send one', async () => {
    const { cert, key } = await authority.server({ name: 'named' });
    const names: unknown[] = [];
    const server = createServer({ cert: await readFile(cert), key: await readFile(key) }, (socket) => {
      names.push(Reflect.get(socket, 'servername'));
      socket.destroy();
    });
    const port = await freePort();
    await once(server.listen(port, '127.0.0.1'), 'listening');
    const tls = await trusting(authority);
    await catchRange(`https://127.0.0.1:${port}`, 'any', tls);
    await catchRange(`https://localhost:${port}`, 'any', tls);
    server.close();
    assert.deepEqual(new Set(names), new Set([false, 'localhost']));
  });

  test('a host named etcd-tls or certificates does not turn a connection error into a TLS error', () => {
    const unavailable = [
      'No connection established. Last error: Error: connect ECONNREFUSED etcd-tls:2379',
      'Name resolution failed for target dns:etcd-tls:2379',
    ].map((details) => serviceError(status.UNAVAILABLE, details));
    const nodes = [
      Object.assign(new Error('getaddrinfo ENOTFOUND certificates.example'), { code: 'ENOTFOUND' }),
      Object.assign(new Error('getaddrinfo EAI_AGAIN etcd-ssl.example'), { code: 'EAI_AGAIN' }),
    ];
    assertUnreachable([...unavailable, ...nodes].map(toEtcdError), 'member-unreachable');
    const late = toEtcdError(serviceError(status.DEADLINE_EXCEEDED, 'Deadline exceeded at etcd-tls'));
    assert.equal(late.code, 'timeout');
  });
});

/** An error as grpc-js throws it. */
const serviceError = (code: status, details: string): Error =>
  Object.assign(new Error(`${code} ${status[code]}: ${details}`), { code, details });

describe('toEtcdError', () => {
  test('toEtcdError returns an EtcdError unchanged', () => {
    const error = new EtcdError('timeout', 'it took too long');
    assert.equal(toEtcdError(error), error);
    assert.deepEqual([error.name, error.code, error.message], ['EtcdError', 'timeout', 'it took too long']);
  });

  test('toEtcdError rethrows an interruption, a failure of the run, or a bug', () => {
    for (const failure of [
      new Interrupted('SIGTERM'),
      new Failure('backup', 'store-failed', 'why'),
      new TypeError('x'),
    ]) {
      assert.throws(
        () => toEtcdError(failure),
        (error) => error === failure,
      );
    }
  });

  test('toEtcdError includes the cause of an error', () => {
    const cause = Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' });
    const error = new Error('the stream was cut', { cause });
    assert.deepEqual(
      [toEtcdError(error).code, toEtcdError(error).message],
      ['unreachable', 'the stream was cut: read ECONNRESET'],
    );
  });

  test('toEtcdError does not repeat the message when it is applied twice', () => {
    const error = toEtcdError(
      serviceError(status.UNAVAILABLE, 'Name resolution failed for target dns:nowhere:1'),
    );
    assert.equal(formatError(toEtcdError(error)), error.message);
    assert.equal(formatError(error), 'Name resolution failed for target dns:nowhere:1');
  });

  test('toEtcdError wraps a value that is not an Error', () => {
    assert.deepEqual([toEtcdError('why').code, toEtcdError('why').message], ['other', 'why']);
  });
});

describe('the outcome of a failed request', () => {
  const refused: EtcdErrorCode[] = ['access', 'not-leader', 'learner', 'no-space', 'compacted'];
  const unknown: EtcdErrorCode[] = ['unreachable', 'timeout', 'cancelled', 'no-leader', 'other'];

  test('a request had no effect if etcd refused it before it began', () => {
    for (const code of refused) assert.equal(mayHaveBeenDone(code), false, code);
  });

  test('a request may have had an effect if only its response is missing', () => {
    for (const code of unknown) assert.equal(mayHaveBeenDone(code), true, code);
  });
});
