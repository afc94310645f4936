import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { mock, test } from 'node:test';
import { createEnvironmentReader } from '../../../src/config/environment.ts';
import { readProxies } from '../../../src/config/sinks.ts';
import { createAgents, sendRequest } from '../../../src/util/http.ts';

// These addresses are not the test's own, so no connection may begin.
const connect = mock.method(Socket.prototype, 'connect', () => assert.fail('not connected'));

async function usesProxy(url: string, NO_PROXY: string): Promise<boolean> {
  const proxy = 'http://proxy.invalid';
  const proxies = readProxies(createEnvironmentReader({ HTTP_PROXY: proxy, HTTPS_PROXY: proxy, NO_PROXY }));
  connect.mock.resetCalls();
  const signal = AbortSignal.timeout(60_000);
  await assert.rejects(sendRequest(new URL(url), { signal }, createAgents(proxies)), /not connected/);
  const [options]: unknown[] = connect.mock.calls.flatMap((call) => call.arguments).flat();
  return Object(options).host === 'proxy.invalid';
}

for (const [NO_PROXY, direct, proxied] of [
  ['fd00::/8', '[fd12:3456::1]', '[fe00::1]'],
  ['example.com, FD00:10:96::/112', '[fd00:10:96::a]', '[fd00:10:96::1:a]'],
  ['fd00:0:0::0001', '[fd00::1]', '[fd00::2]'],
  ['[fd00::1]', '[fd00::1]', '[fd00::2]'],
  ['[fd00::1]:9000', '[fd00::1]:9000', '[fd00::1]:9001'],
  ['::/0', '[fd00::1]', '192.0.2.1'],
  ['0.0.0.0/0', '192.0.2.1', '[fd00::1]'],
  ['192.0.2.0/25', '192.0.2.127', '192.0.2.128'],
  ['fd00::/129,fd00::/,fd00::/x,/8,192.0.2.0/33,fe80::1%eth0/64', '[::1]', '[fd00::]'],
] as const)
  test(`with NO_PROXY=${NO_PROXY}, ${direct} is reached directly, and ${proxied} is not`, async () => {
    for (const scheme of ['http', 'https']) {
      assert.equal(await usesProxy(`${scheme}://${direct}`, NO_PROXY), false);
      assert.equal(await usesProxy(`${scheme}://${proxied}`, NO_PROXY), true);
    }
  });
