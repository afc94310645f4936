import assert from 'node:assert/strict';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { type Authority, createAuthority } from '../support/tls/pki.ts';
import { assertCommandEnded, assertCommandRefused } from '../support/process/run-command.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { startEchoServer } from '../support/run/canaries.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { assertMentions } from '../support/util/mentions.ts';
import type { Code } from '../../src/codes.ts';

// client/errors.test.ts has the invalid server certificates.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const cluster = stack.use(await startCluster({ tls: true }));
const plain = stack.use(await startCluster());
const web = stack.use(await startEchoServer(200, () => '<html>'));
const { authority, ca } = cluster.pki ?? assert.fail('the cluster has no certificates');
const stranger = await createAuthority(join(cluster.folder, 'stranger'), 'stranger');

async function withClient(issuer: Authority, options: Parameters<Authority['client']>[0]) {
  const { cert, key } = await issuer.client(options);
  return { ...cluster.env, ETCDCTL_CERT: cert, ETCDCTL_KEY: key };
}

/** Asserts that a run and the guard exit with 3 and this code, without an OpenSSL dump. */
async function assertUnreachable(env: Record<string, string>, code: Code, name: string): Promise<void> {
  const result = await runInNewStore(env);
  const { error = '' } = assertRunEnded(result, 3, 'failed', code);
  assertMentions(error, name);
  assert.doesNotMatch(error, /\n|routines|openssl|--use-system-ca|20\d\d-/);
  assert.deepEqual(await listFiles(result.store), []);
  await assertCommandRefused(['guard'], env, 3, code, name);
}

const REJECTED = {
  'is missing': { ETCDCTL_ENDPOINTS: cluster.endpoints, ETCDCTL_CACERT: ca },
  'is from another CA': await withClient(stranger, { name: 'alien' }),
  'has expired': await withClient(authority, { name: 'expired', validity: 'expired' }),
  'is not valid yet': await withClient(authority, { name: 'early', validity: 'not-yet-valid' }),
  'lacks the clientAuth usage': await withClient(authority, { name: 'server-only', usages: ['serverAuth'] }),
};
for (const [what, env] of Object.entries(REJECTED))
  test(`a client certificate that ${what}: exit 3`, () =>
    assertUnreachable(env, 'etcd-client-cert-rejected', 'ETCDCTL_CERT'));

test('a CA that did not sign the server certificate: exit 3', () =>
  assertUnreachable({ ...cluster.env, ETCDCTL_CACERT: stranger.ca }, 'etcd-ca-untrusted', 'ETCDCTL_CACERT'));

for (const version of ['3.4', '3.7'] as const) {
  test(`a revoked client certificate, etcd ${version}: exit 3, and the error names the certificate`, async () => {
    const list = join(cluster.folder, `${version}.crl`);
    await stranger.revoke([], list);
    await using strict = await startCluster({ tls: true, version, extraArgs: [`--client-crl-file=${list}`] });
    const pki = strict.pki ?? assert.fail('the cluster has no certificates');
    await pki.authority.revoke([pki.client.cert], list);
    // etcd closes the connection without a reason, as it does for plain text.
    await assertUnreachable(strict.env, 'etcd-endpoint-unusable', 'ETCDCTL_CERT');
  });
}

for (const [what, url, name] of [
  ['https for an http member', plain.endpoints.replace('http:', 'https:'), 'TLS'],
  ['http for an https member', cluster.endpoints.replace('https:', 'http:'), 'https'],
  ['a web server', `http://${web.host}`, 'gRPC'],
] as const) {
  const env = { ...(url.startsWith('https') && cluster.env), ETCDCTL_ENDPOINTS: url };
  test(`an endpoint that is ${what}: exit 3`, () => assertUnreachable(env, 'etcd-endpoint-unusable', name));
}

for (const tls of [true, false])
  test(`the port of --listen-client-http-urls is named as a cause, ${tls ? 'with' : 'without'} TLS`, async () => {
    await using split = await startCluster({ tls, httpElsewhere: true });
    const env = { ...split.env, ETCDCTL_ENDPOINTS: split.member(0).httpUrl };
    await assertUnreachable(env, 'etcd-endpoint-unusable', '--listen-client-http-urls');
  });

test("Node's warning about an IP address as TLS server name does not reach the log", async () => {
  const result = await runInNewStore(cluster.env, { isCold: true });
  assertRunEnded(result, 0, 'nothing-needed');
  assert.doesNotMatch(result.stdout, /DEP0123|ServerName/);
});

const hasIpv6 = Object.values(networkInterfaces())
  .flat()
  .some((one) => one?.address === '::1');

test('an endpoint on 127.0.0.1 also finds an etcd that listens on ::1', { skip: !hasIpv6 }, async () => {
  await using ipv6 = await startCluster({ tls: true, host: '[::1]' });
  const endpoint = ipv6.endpoints.replace('[::1]', '127.0.0.1');
  // The fallback must not wait for the timeout.
  const env = { ...ipv6.env, ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_DIAL_TIMEOUT: '1h' };
  assert.deepEqual(
    assertRunEnded(await runInNewStore(env), 0, 'nothing-needed').warningCodes.filter(
      (code) => code === 'etcd-endpoint-unusable',
    ),
    [],
  );
  for (const command of ['guard', 'check', 'status'])
    assertCommandEnded(await runInNewStore(env, { args: [command] }), 0);
  await assertUnreachable({ ...env, ETCDCTL_CACERT: stranger.ca }, 'etcd-ca-untrusted', '[::1]');
});
