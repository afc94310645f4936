import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createAgents, sendRequest } from '../../src/util/http.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertCommandEnded } from '../support/process/run-command.ts';
import { startHttpProxy } from '../support/proxies/http-proxy.ts';
import { startS3 } from '../support/stores/s3-server.ts';
import { createCaFiles } from '../support/tls/ca-files.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { share } from './fixtures.ts';

// A host name can end in a dot. Servers in Go refuse such a TLS server name.

await import('../support/process/loopback-dns.ts');
const folder = share(await scratchFolder('final-dot'));
const withHost = (url: string, host: string) => url.replace('127.0.0.1', host);

for (const { name, pem, server } of await createCaFiles(folder.path))
  test(`HTTPS with ${name} accepts a final dot, also through a proxy, and still checks the name`, async (t) => {
    await using s3 = await startS3({ tls: server });
    await using proxy = await startHttpProxy();
    for (const https of [undefined, { variable: 'HTTPS_PROXY', url: proxy.url }]) {
      const agents = createAgents({ https, direct: '' }, { ca: pem });
      const send = (host: string) =>
        sendRequest(new URL(withHost(s3.url, host)), { signal: t.signal }, agents);
      for (const host of ['s3.test.', 's3.test', '127.0.0.1'])
        assert.equal((await send(host)).resume().statusCode, 403);
      await assert.rejects(send('other.test.'), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
    }
  });

test('an etcd endpoint can have a final dot, and its name is still checked', async () => {
  // etcd 3.5 reports its quota only over HTTPS.
  await using cluster = await startCluster({ tls: true, version: '3.5' });
  const nodeArgs = ['--import=./test/support/process/loopback-dns.ts'];
  const run = (command: string, host: string) =>
    runJob(
      {
        ...cluster.env,
        ETCDCTL_ENDPOINTS: withHost(cluster.endpoints, host),
        DISCOVER_MEMBERS: 'false',
        BACKUP_STORE: `${folder.path}/backups`,
      },
      { args: [command], nodeArgs },
    );
  for (const command of ['check', 'status', 'guard', 'run']) {
    const { stdout, stderr } = assertCommandEnded(await run(command, 'localhost.'), 0);
    assert.doesNotMatch(stdout + stderr, /quota-unknown|alert/);
  }
  assertCommandEnded(await run('status', 'other.test.'), 3);
});
