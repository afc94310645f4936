import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { openS3Store } from '../../../src/storage/s3/store.ts';
import type { Store } from '../../../src/storage/store.ts';
import { NAME, neverAbort, isStoreError } from '../../support/stores/file-store.ts';
import { freePort } from '../../support/util/free-port.ts';
import {
  respondByteByByte,
  PROXY_PASSWORD,
  startHttpProxy,
  respondEndlessly,
} from '../../support/proxies/http-proxy.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { buildAwsEnv, type S3Server, startS3 } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { withEnv } from '../../support/process/env.ts';

const folder = await scratchFolder('proxy');
const authority = await createAuthority(folder.path);
const plain = await startS3();
const secure = await startS3({ tls: await authority.server({ name: 's3', hosts: ['s3.test'] }) });
// Node knows a proxy's CA from NODE_EXTRA_CA_CERTS alone.
const proxyAuthority = await createAuthority(join(folder.path, 'proxy'));
const certificate = await proxyAuthority.server({ name: 'proxy' });
setDefaultCACertificates([...getCACertificates(), await readFile(proxyAuthority.ca, 'utf8')]);
after(async () => {
  await plain[Symbol.asyncDispose]();
  await secure[Symbol.asyncDispose]();
  await folder[Symbol.asyncDispose]();
});

/** By a name that only the proxy knows. */
const named = ({ url }: S3Server): string => url.replace('127.0.0.1', 's3.test');

async function withStore(env: Record<string, string>, use: (store: Store) => Promise<void>): Promise<void> {
  using _ = withEnv(env);
  const { store } = loadStoreSettings({
    ...process.env,
    BACKUP_STORE: 's3://backups/etcd?forcePathStyle=true',
  });
  assert.ok(store.kind === 's3');
  await use(openS3Store({ config: store, cluster: 'prod', signal: neverAbort() }));
}

const writes = async (store: Store): Promise<void> => {
  await store.prepare();
  const pending = await store.create(NAME);
  await pending.write(Buffer.alloc(6 * 2 ** 20));
  await pending.flush();
  assert.equal((await store.list()).length, 1);
  await store.remove(NAME);
};

describe('a store behind a proxy', () => {
  test('S3 is reached through a proxy over http, with a password', async () => {
    await using proxy = await startHttpProxy({ auth: true });
    await withStore(buildAwsEnv(named(plain), { HTTP_PROXY: proxy.url }), writes);
    assert.ok(proxy.asked.every((asked) => / http:\/\/s3\.test:\d+\/backups/.test(asked)));
    assert.ok(proxy.asked.length > 3);
  });

  test('S3 is reached through a proxy over https, with the CA in AWS_CA_BUNDLE', async () => {
    await using proxy = await startHttpProxy({ auth: true });
    const env = buildAwsEnv(named(secure), { https_proxy: proxy.url, AWS_CA_BUNDLE: authority.ca });
    await withStore(env, writes);
    assert.match(proxy.asked[0] ?? '', /^CONNECT s3\.test:\d+$/);
    await withStore({ ...env, AWS_CA_BUNDLE: '' }, (store) =>
      assert.rejects(
        store.prepare(),
        isStoreError('unreachable', /certificate is not trusted.*AWS_CA_BUNDLE/),
      ),
    );
  });

  for (const [scheme, tls] of [['http'], ['https', certificate]] as const) {
    test(`S3 is reached through an ${scheme}:// proxy that opens the tunnel byte by byte`, async () => {
      await using proxy = await startHttpProxy({ opens: respondByteByByte, tls });
      const warnings: Error[] = [];
      const listen = (warning: Error) => void warnings.push(warning);
      process.on('warning', listen);
      await withStore(
        buildAwsEnv(named(secure), { HTTPS_PROXY: proxy.url, AWS_CA_BUNDLE: authority.ca }),
        writes,
      );
      process.off('warning', listen);
      assert.deepEqual(warnings, []);
    });

    test(`an endless response of an ${scheme}:// proxy in front of S3 is refused`, async () => {
      await using proxy = await startHttpProxy({ opens: respondEndlessly, tls });
      await withStore(
        buildAwsEnv(named(secure), { HTTPS_PROXY: proxy.url, AWS_CA_BUNDLE: authority.ca }),
        (store) =>
          assert.rejects(
            store.prepare(),
            isStoreError('unreachable', /proxy in HTTPS_PROXY refused the connection/),
          ),
      );
    });
  }

  test('S3 is reached without the proxy if it is in NO_PROXY or on loopback', async () => {
    const env = { HTTP_PROXY: `http://127.0.0.1:${await freePort()}` };
    await withStore(buildAwsEnv(plain.url, env), writes);
    await withStore(buildAwsEnv('http://s3.invalid', { ...env, NO_PROXY: 'invalid' }), (store) =>
      assert.rejects(
        store.prepare(),
        isStoreError('unreachable', /host name cannot be resolved|DNS did not return/),
      ),
    );
  });

  for (const [scheme, server, variable] of [
    ['http', plain, 'HTTP_PROXY'],
    ['https', secure, 'HTTPS_PROXY'],
  ] as const) {
    test(`a dead proxy, or one that refuses the password, is named for S3 over ${scheme}`, async () => {
      const base = { AWS_CA_BUNDLE: authority.ca };
      const dead = {
        ...base,
        [variable]: `http://me:${encodeURIComponent(PROXY_PASSWORD)}@127.0.0.1:${await freePort()}`,
      };
      await withStore(buildAwsEnv(named(server), dead), (store) =>
        assert.rejects(store.prepare(), (error: unknown) => {
          assert.ok(!String(error).includes('pass'), String(error));
          return isStoreError(
            'unreachable',
            new RegExp(
              `could not list s3://backups/.*the proxy in ${variable} could not be reached \\(ECONNREFUSED\\).*NO_PROXY`,
            ),
          )(error);
        }),
      );
      const nameless = { ...base, [variable]: 'http://proxy.invalid:3128' };
      await withStore(buildAwsEnv(named(server), nameless), (store) =>
        assert.rejects(
          store.prepare(),
          isStoreError('unreachable', new RegExp(`the proxy in ${variable} could not be reached`)),
        ),
      );
      await using proxy = await startHttpProxy({ auth: true });
      const wrong = { ...base, [variable]: proxy.url.replace('me:', 'you:') };
      await withStore(buildAwsEnv(named(server), wrong), (store) =>
        assert.rejects(store.prepare(), (error: unknown) => {
          assert.ok(!String(error).includes('pass%2F'), String(error));
          assert.match(String(error), /proxy .*(requires a user and a password).*407/);
          return true;
        }),
      );
    });
  }

  test('STS is reached through the proxy, and the metadata service is not', async () => {
    await using proxy = await startHttpProxy();
    const token = join(folder.path, 'token');
    await writeFile(token, 'x.y');
    const keys = {
      AWS_ACCESS_KEY_ID: '',
      AWS_SECRET_ACCESS_KEY: '',
      HTTP_PROXY: proxy.url,
      HTTPS_PROXY: proxy.url,
    };
    const role = {
      ...keys,
      AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/x',
      AWS_WEB_IDENTITY_TOKEN_FILE: token,
      AWS_ENDPOINT_URL_STS: `http://sts.test:${await freePort()}`,
    };
    await withStore(buildAwsEnv(named(plain), role), (store) =>
      assert.rejects(store.prepare(), isStoreError('unreachable', /credentials server.*STS/)),
    );
    assert.match(proxy.asked[0] ?? '', /^POST http:\/\/sts\.test:/);
    const before = proxy.asked.length;
    const metadata = {
      ...keys,
      AWS_EC2_METADATA_DISABLED: 'false',
      AWS_EC2_METADATA_SERVICE_ENDPOINT: 'http://metadata.invalid',
    };
    await withStore(buildAwsEnv(named(plain), metadata), (store) =>
      assert.rejects(
        store.prepare(),
        isStoreError('access', /metadata service of this machine returned none/),
      ),
    );
    assert.equal(proxy.asked.length, before);
  });

  test('a dead proxy is reported as a fault of reaching STS, not the bucket', async () => {
    const token = join(folder.path, 'token');
    await writeFile(token, 'x.y');
    const role = {
      AWS_ACCESS_KEY_ID: '',
      AWS_SECRET_ACCESS_KEY: '',
      AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/x',
      AWS_WEB_IDENTITY_TOKEN_FILE: token,
      AWS_ENDPOINT_URL_STS: 'https://sts.test',
      HTTPS_PROXY: `http://127.0.0.1:${await freePort()}`,
    };
    await withStore(buildAwsEnv(named(secure), role), (store) =>
      assert.rejects(
        store.prepare(),
        isStoreError(
          'unreachable',
          /credentials for the bucket.*the proxy in HTTPS_PROXY could not be reached/,
        ),
      ),
    );
  });
});

test('AWS_DEFAULT_REGION is the region where AWS_REGION is not set', async () => {
  await withStore(buildAwsEnv(plain.url, { AWS_REGION: '', AWS_DEFAULT_REGION: 'us-east-1' }), writes);
});
