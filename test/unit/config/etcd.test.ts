import assert from 'node:assert/strict';
import { createPrivateKey, generateKeyPairSync, KeyObject, X509Certificate } from 'node:crypto';
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, basename } from 'node:path';
import { describe, test } from 'node:test';
import { warnAboutKeyUsage } from '../../../src/config/certificates.ts';
import { loadConfig } from '../../../src/config/config.ts';
import { createEnvironmentReader } from '../../../src/config/environment.ts';
import { createAuthority, type KeyPair } from '../../support/tls/pki.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import {
  listProblems,
  listVariables,
  assertRefused,
  assertWarned,
  withValues,
  DIRECTORY,
  writeScratchFile,
} from './support.ts';

const authority = await createAuthority(DIRECTORY);
const { ca } = authority;
const client = await authority.client({ name: 'client' });

describe('endpoints', () => {
  const good: readonly (readonly [string, readonly string[]])[] = [
    ['etcd:2379', ['http://etcd:2379']],
    ['https://a:2379, https://b:2379', ['https://a:2379', 'https://b:2379']],
    ['http://127.0.0.1:80', ['http://127.0.0.1:80']],
    ['https://a:443', ['https://a:443']],
    ['https://[::1]:2379', ['https://[::1]:2379']],
    ['https://[0:0:0:0:0:0:0:1]:2379,https://[::0001]:2379', ['https://[::1]:2379']],
    ['HTTPS://Etcd-0.Example.com:2379', ['https://etcd-0.example.com:2379']],
    ['https://a:2379/', ['https://a:2379']],
    ['a:1,http://A:1,a:2', ['http://a:1', 'http://a:2']],
    ['https://etcd_1.ns.svc.cluster.local.:65535', ['https://etcd_1.ns.svc.cluster.local.:65535']],
  ];
  for (const [text, endpoints] of good) {
    test(`ETCDCTL_ENDPOINTS accepts ${text}`, () =>
      assert.deepEqual(loadConfig({ ETCDCTL_ENDPOINTS: text }).etcd.endpoints, endpoints));
  }

  test('TLS settings exist exactly if the endpoints are https', () => {
    assert.equal(loadConfig({ ETCDCTL_ENDPOINTS: 'http://a:2379' }).etcd.tls, undefined);
    assert.notEqual(loadConfig({ ETCDCTL_ENDPOINTS: 'https://a:2379' }).etcd.tls, undefined);
  });

  const bad = [
    'a',
    ',a:2379',
    ',',
    'a:2379,,b:2379',
    'ftp://a:2379',
    'https:///a:2379',
    'unix:///run/etcd.sock',
    'unixs://x:1',
    'https://a:2379/v3',
    'https://a:2379?x=1',
    'https://a:2379#x',
    'https://u:p@a:2379',
    '::1:2379',
    '[::1',
    '[127.0.0.1]:2379',
    '[fe80::1%eth0]:2379',
    '10.0.0.256:2379',
    '10.0.1:2379',
    'a b:2379',
    'a:2379 b',
    '-a:2379',
    'a..b:2379',
    ':2379',
    'a:0',
    'a:65536',
    'a:x',
    'a:',
    'a:+80',
    'http://a:2379,https://b:2379',
    'a:2379,https://b:2379',
  ];
  test('invalid endpoints are refused, and a password among them is not shown', (t) => {
    const passwords = ['hunter2', ...[' ', ';', ','].map((separator) => `https://a:2379${separator}hunter2`)];
    const quoted = '"https://a:2379","https://b:2379"';
    assertRefused(t, withValues({ ETCDCTL_ENDPOINTS: [...bad, ...passwords, quoted] }), {}, /hunter2/);
  });

  test('every invalid item of ETCDCTL_ENDPOINTS is reported', () => {
    assert.equal(listProblems({ ETCDCTL_ENDPOINTS: ',a,b:2379,c:0' }).length, 3);
  });
});

describe('credentials', () => {
  const good: readonly (readonly [string, string | undefined, string, string])[] = [
    ['root:pw', undefined, 'root', 'pw'],
    ['root:p:w', undefined, 'root', 'p:w'],
    ['root', 'p:w', 'root', 'p:w'],
    ['ro:ot', 'pw', 'ro:ot', 'pw'],
  ];
  for (const [user, given, username, password] of good) {
    test(`etcd credentials are read from ${user} and ${given}`, () => {
      const { etcd } = loadConfig({ ETCDCTL_USER: user, ETCDCTL_PASSWORD: given });
      assert.deepEqual(etcd.credentials, { username, password });
    });
  }

  test('incomplete etcd credentials are refused', (t) =>
    assertRefused(t, withValues({ ETCDCTL_USER: ['root', 'root:', ':pw'], ETCDCTL_PASSWORD: ['pw'] })));

  test('a colon in the name, a line break or quotes cause a warning that shows no credentials', (t) => {
    const colon = { ETCDCTL_USER: 'root:hidden', ETCDCTL_PASSWORD: 'pw' };
    assert.doesNotMatch(JSON.stringify(loadConfig(colon).warnings), /hidden/);
    assertWarned(t, 'config-suspicious', [
      [colon, 'ETCDCTL_USER'],
      [{ ETCDCTL_USER: 'root:pw\n' }],
      [{ ETCDCTL_USER: 'root\n', ETCDCTL_PASSWORD: 'pw' }],
      [{ ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: '"pw"' }],
    ]);
  });
});

/** A file's text with a line break at its end, so that texts can be joined. */
const readPem = (path: string) => `${readFileSync(path, 'utf8').trim()}\n`;
const toEnv = ({ cert, key }: KeyPair) => ({ ETCDCTL_CERT: cert, ETCDCTL_KEY: key });

describe('valid TLS files', () => {
  test('TLS files are loaded, and make an endpoint without a scheme https', () => {
    const config = loadConfig({ ETCDCTL_CACERT: ca, ...toEnv(client), ETCDCTL_ENDPOINTS: 'etcd:2379' });
    assert.deepEqual(config.etcd.endpoints, ['https://etcd:2379']);
    assert.deepEqual(config.etcd.tls, {
      ca: readFileSync(ca),
      cert: readFileSync(client.cert),
      key: readFileSync(client.key),
    });
    assert.deepEqual(config.warnings, []);
  });

  test('a CA alone is accepted, and so are a certificate and its key alone', () => {
    assert.deepEqual(loadConfig({ ETCDCTL_CACERT: ca }).etcd.tls?.cert, undefined);
    assert.deepEqual(loadConfig(toEnv(client)).etcd.tls?.ca, undefined);
  });

  test('a CA bundle with comments, a chain, a combined file and a key in the older format are accepted', () => {
    const bundle = writeScratchFile('bundle', `# ours\r\n${readPem(ca)}\n# theirs\n${readPem(ca)}`);
    const chain = writeScratchFile('chain', readPem(client.cert) + readPem(ca));
    const both = writeScratchFile('both', readPem(client.key) + readPem(client.cert));
    const sec1 = writeScratchFile(
      'sec1',
      createPrivateKey(readPem(client.key)).export({ type: 'sec1', format: 'pem' }),
    );
    for (const files of [{ cert: chain }, { cert: both, key: both }, { key: sec1 }])
      assert.deepEqual(listProblems({ ETCDCTL_CACERT: bundle, ...toEnv({ ...client, ...files }) }), []);
  });

  test('TLS files that were saved on Windows are accepted', () => {
    const utf16 = (path: string) =>
      writeScratchFile(
        `utf16-${basename(path)}`,
        Buffer.from(`\uFEFF${readPem(path).replaceAll('\n', '\r\n')}`, 'utf16le'),
      );
    const marked = writeScratchFile('marked', `\uFEFF${readPem(ca)}`);
    const files = {
      ETCDCTL_CACERT: marked,
      ETCDCTL_CERT: utf16(client.cert),
      ETCDCTL_KEY: utf16(client.key),
    };
    const { tls } = loadConfig(files).etcd;
    assert.deepEqual(
      [tls?.ca, tls?.cert, tls?.key].map((bytes) => bytes?.toString().replaceAll('\r', '')),
      [ca, client.cert, client.key].map(readPem),
    );
  });

  test('a certificate that is not valid now causes a warning, unless its file has a valid one too', async (t) => {
    const expired = await authority.client({ name: 'expired', validity: 'expired' });
    const early = await authority.client({ name: 'early', validity: 'not-yet-valid' });
    assertWarned(t, 'certificate-expiring', [
      [toEnv(expired), 'ETCDCTL_CERT'],
      [toEnv(early), 'ETCDCTL_CERT'],
      [{ ETCDCTL_CACERT: expired.cert }, 'ETCDCTL_CACERT'],
      [{ BACKUP_STORE: 's3://bucket', CLUSTER_NAME: 'prod', AWS_CA_BUNDLE: early.cert }, 'AWS_CA_BUNDLE'],
    ]);
    for (const { cert } of [expired, early]) {
      const ETCDCTL_CACERT = writeScratchFile('renewed', readPem(cert) + readPem(ca));
      assert.deepEqual(loadConfig({ ETCDCTL_CACERT }).warnings, []);
    }
  });

  test('a client certificate causes a warning if it has key usages, but not clientAuth', async (t) => {
    const server = await authority.client({ name: 'server', usages: ['serverAuth'] });
    assertWarned(t, 'etcd-client-cert-rejected', [[toEnv(server), 'ETCDCTL_CERT', 'clientAuth']]);
    const both = await authority.client({ name: 'peer', usages: ['serverAuth', 'clientAuth'] });
    const env = createEnvironmentReader({});
    for (const path of [both.cert, ca])
      warnAboutKeyUsage(env, 'ETCDCTL_CERT', new X509Certificate(readPem(path)));
    assert.deepEqual(env.warnings, []);
  });
});

describe('invalid TLS files', () => {
  test('TLS files must match each other and the endpoints', async (t) => {
    const other = await authority.client({ name: 'other' });
    const http = { ETCDCTL_ENDPOINTS: 'http://a:2379' };
    assertRefused(t, [
      ['ETCDCTL_KEY', { ETCDCTL_CERT: client.cert }],
      ['ETCDCTL_CERT', { ETCDCTL_KEY: client.key }],
      ['ETCDCTL_KEY', toEnv({ ...client, key: other.key })],
      [
        'ETCDCTL_KEY',
        toEnv({ ...client, cert: writeScratchFile('ca-first', readPem(ca) + readPem(client.cert)) }),
      ],
      ['ETCDCTL_CERT', toEnv(await createWeakPair(DIRECTORY))],
      ['ETCDCTL_ENDPOINTS', { ...http, ETCDCTL_CACERT: ca }],
      ['ETCDCTL_ENDPOINTS', { ...http, ...toEnv(client) }],
      ['ETCDCTL_ENDPOINTS', { ETCDCTL_ENDPOINTS: 'a:2379,http://b:2379', ETCDCTL_CACERT: ca }],
    ]);
  });

  test('each of three invalid TLS files is reported, and no endpoint is blamed', () => {
    const env = {
      ETCDCTL_CACERT: '/nowhere/ca',
      ETCDCTL_CERT: DIRECTORY,
      ETCDCTL_KEY: writeScratchFile('empty', ''),
    };
    assert.deepEqual(listVariables({ ...env, ETCDCTL_ENDPOINTS: 'etcd:2379' }), Object.keys(env));
  });

  test('an unusable CA file is refused', (t) => {
    const broken = '-----BEGIN CERTIFICATE-----\nMIIBAAAA\n-----END CERTIFICATE-----\n';
    const files = Object.entries({
      huge: Buffer.alloc(5_000_000),
      blank: '\n',
      text: 'hello',
      truncated: readPem(ca) + readPem(ca).slice(0, 200),
      'no-line-break': readPem(ca).trim() + readPem(ca),
      prefixed: `CA: ${readPem(ca)}`,
      'second-broken': readPem(ca) + broken + readPem(ca),
      broken,
    }).map(([name, content]) => writeScratchFile(name, content));
    const paths = ['/nowhere/ca.crt', join(ca, 'x'), `/${'x'.repeat(300)}`, client.key];
    assertRefused(t, withValues({ ETCDCTL_CACERT: [...paths, ...files] }));
  });

  test('an unusable key file is refused, and a key that is set instead of its path is not shown', (t) => {
    const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 1024 });
    const encrypted = { format: 'pem', cipher: 'aes-128-cbc', passphrase: 'x' } as const;
    const key = readPem(client.key);
    const files = Object.entries({
      public: publicKey.export({ type: 'spki', format: 'pem' }),
      truncated: key.slice(0, 100),
      pkcs8: privateKey.export({ ...encrypted, type: 'pkcs8' }),
      pkcs1: privateKey.export({ ...encrypted, type: 'pkcs1' }),
    }).map(([name, content]) => writeScratchFile(name, content));
    // A file in /proc reports the size 0.
    const values = [DIRECTORY, '/dev/zero', '/proc/version', client.cert, ...files, key, btoa(key)];
    assertRefused(t, withValues({ ETCDCTL_KEY: values }), toEnv(client), /MI[GH]|LS0t/);
  });

  test('the error for an unreadable TLS file names the mode and the owner of the file or its directory', () => {
    const locked = join(DIRECTORY, 'locked');
    mkdirSync(locked, 0o000);
    const key = writeScratchFile('locked.key', readPem(client.key));
    chmodSync(key, 0o000);
    chmodSync(DIRECTORY, 0o755);
    const env = { ETCDCTL_CACERT: join(locked, 'ca.crt'), ...toEnv({ ...client, key }) };
    asNobody(() => {
      assert.deepEqual(listVariables(env), ['ETCDCTL_CACERT', 'ETCDCTL_KEY']);
      const [ofDirectory, ofFile] = listProblems(env);
      assertMentions(ofDirectory?.message, `${locked} `, '0000', `uid ${process.getuid?.()}`);
      assertMentions(ofFile?.message, key, '0000', `uid ${process.getuid?.()}`);
    });
    chmodSync(locked, 0o700);
  });
});

/** Root may read everything, so this runs as another user. */
function asNobody(act: () => void): void {
  const uid = process.geteuid?.();
  if (uid !== 0) return act();
  process.seteuid?.(65_534);
  try {
    act();
  } finally {
    process.seteuid?.(uid);
  }
}

/** A certificate with an RSA key of 1024 bits, which today's OpenSSL refuses to present. */
async function createWeakPair(folder: string): Promise<KeyPair> {
  const algorithm = { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' };
  const keys = await crypto.subtle.generateKey(
    { ...algorithm, modulusLength: 1024, publicExponent: new Uint8Array([1, 0, 1]) },
    true,
    ['sign', 'verify'],
  );
  // Not at the top: pki.ts prepares Reflect for it.
  const { X509CertificateGenerator } = await import('@peculiar/x509');
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: [{ CN: ['weak'] }],
    keys,
    notAfter: new Date(Date.now() + 86_400_000 * 30),
    signingAlgorithm: algorithm,
  });
  const weak = { cert: join(folder, 'weak.crt'), key: join(folder, 'weak.key') };
  writeFileSync(weak.cert, certificate.toString('pem'));
  writeFileSync(weak.key, KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' }));
  return weak;
}
