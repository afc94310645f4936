import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { freePort } from '../util/free-port.ts';
import type { JobResult } from '../process/run-job.ts';

/** A unique secret that can be recognized in any encoding in which it leaks. */
export interface Canary {
  readonly value: string;
  readonly variable: string;
}

export const createCanary = (variable: string, more = ''): Canary => ({
  value: `c4N${randomBytes(9).toString('hex')}${more}`,
  variable,
});

/** Starts a server that refuses every request and echoes its URL, headers and body. */
export async function startEchoServer(status: number, formatBody: (all: string) => string) {
  const bodies: string[] = [];
  const server = createServer((request, response) => {
    let body = '';
    request.setEncoding('utf8').on('data', (part: string) => {
      body += part;
    });
    request.on('end', () => {
      bodies.push(body);
      const all = `${request.url} ${JSON.stringify(request.headers)}`;
      response.writeHead(status, { 'content-type': 'application/xml' }).end(formatBody(all));
    });
  });
  const port = await freePort();
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  return {
    host: `127.0.0.1:${port}`,
    bodies,
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections();
      server.close();
      await once(server, 'close');
    },
  };
}

type Output = Pick<JobResult, 'code' | 'stdout' | 'stderr'> & { terminationMessage?: string | undefined };

/** All output of a run, and what can be derived from it: decoded from base64 and URL encoding, and rejoined. */
function readable({ stdout, stderr, terminationMessage = '' }: Output, more: readonly string[]): string {
  const texts = [stdout, stderr, terminationMessage, ...more].join('\n');
  const plain = texts.replaceAll(/\\[ntr"]/g, (escape) => (escape === '\\"' ? '"' : ''));
  const tokens = plain.match(/[A-Za-z0-9+/]{12,}/g) ?? [];
  const decoded = tokens.flatMap((token) =>
    [0, 1, 2, 3].map((from) => Buffer.from(token.slice(from), 'base64').toString('latin1')),
  );
  const unescaped = plain.replaceAll(/%([0-9A-Fa-f]{2})/g, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
  return [texts, plain, unescaped, texts.replaceAll(/\s/g, ''), ...decoded].join('\n');
}

export function assertNoLeak(
  result: Output,
  canaries: readonly Canary[],
  more: readonly string[] = [],
): void {
  const all = readable(result, more);
  for (const { value, variable } of canaries) {
    // Half of a secret also counts as a leak.
    const half = value.slice(0, Math.ceil(value.length / 2));
    const at = all.indexOf(half);
    assert.equal(at, -1, `${variable} leaked: ...${all.slice(Math.max(0, at - 300), at + 100)}`);
  }
}

/** Ways to mistype a URL that contains a password. */
export const MALFORMED_URLS: readonly (readonly [string, (secret: string) => string])[] = [
  ['nothing wrong', (secret) => `http://user:${secret}@127.0.0.1:1/path`],
  ['no scheme', (secret) => `user:${secret}@127.0.0.1:1`],
  ['one slash', (secret) => `https:/user:${secret}@127.0.0.1:1`],
  ['no slash', (secret) => `https:user:${secret}@127.0.0.1:1`],
  ['no colon', (secret) => `https//user:${secret}@127.0.0.1:1`],
  ['no name of a scheme', (secret) => `://user:${secret}@127.0.0.1:1`],
  ['backslashes', (secret) => `https:\\\\user:${secret}@127.0.0.1:1`],
  ['quotes', (secret) => `"https://user:${secret}@127.0.0.1:1"`],
  ['a blank before', (secret) => ` https://user:${secret}@127.0.0.1:1`],
  ['a blank within', (secret) => `https://user:${secret} @127.0.0.1:1`],
  ['a line break', (secret) => `https://user:${secret}@127.0.0.1:1\n`],
  ['a broken line', (secret) => `https://user:${secret.slice(0, 10)}\n${secret.slice(10)}@127.0.0.1:1`],
  ['written twice', (secret) => `https://user:${secret}@ahttps://user:${secret}@a`],
  ['another @', (secret) => `https://user:p@${secret}@127.0.0.1:1`],
  ['a slash in it', (secret) => `https://user:p/${secret}@127.0.0.1:1`],
  ['no host', (secret) => `https://user:${secret}`],
  ['an encoded @', (secret) => `https://user:${secret}%40127.0.0.1:1`],
  ['neither scheme nor host', (secret) => `user:${secret}`],
  ['a token alone', (secret) => `https://${secret}@127.0.0.1:1`],
  ['in its query', (secret) => `https://127.0.0.1:1/?token=${secret}`],
  ['in its fragment', (secret) => `https://127.0.0.1:1/#token=${secret}`],
  ['another scheme', (secret) => `s4://user:${secret}@bucket/prefix`],
  ['a % that is none', (secret) => `s3://user:${secret}%zz@bucket/%zz`],
];

const ADDRESSES = [
  'ETCDCTL_ENDPOINTS',
  'METRICS_PUSHGATEWAY_URL',
  'HEARTBEAT_URL',
  'BACKUP_STORE',
  'AWS_ENDPOINT_URL_S3',
  'AWS_ENDPOINT_URL',
  'HTTPS_PROXY',
  'http_proxy',
];
const SECRETS = ['ETCDCTL_PASSWORD', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN', 'ETCDCTL_PASSWORDS'];

/** An environment in which every URL is mistyped in that way and holds a secret, plus other secrets. */
export function buildMalformedEnv(written: (secret: string) => string): {
  env: Record<string, string>;
  canaries: Canary[];
} {
  const canaries = [...ADDRESSES, ...SECRETS].map((variable) => createCanary(variable));
  const secrets = canaries.map(({ variable, value }) => [
    variable,
    ADDRESSES.includes(variable) ? written(value) : value,
  ]);
  const env = { ...Object.fromEntries(secrets), ETCDCTL_USER: 'root', DRY_RUN: 'maybe', CLUSTER_NAME: 'a/b' };
  return { env, canaries };
}
