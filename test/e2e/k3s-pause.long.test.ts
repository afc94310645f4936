import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startNetwork } from '../support/kubernetes/network.ts';
import { waitUntil } from '../support/util/wait.ts';
import { installK3s, SERVER } from './k3s-servers.ts';
import { listExited, READ_LEADER } from './pause.ts';

const K3S_TLS = ['server-ca.crt', 'client.crt', 'client.key'].map((name) => `${SERVER}/tls/etcd/${name}`);

test('a k3s server exits if it leads the controllers, and its etcd pauses for 20 seconds', async () => {
  await using network = await startNetwork();
  await using one = await installK3s(network, 1, { flags: ['--cluster-init'] });
  await one.shell('systemctl start k3s');
  await waitUntil('a leader', () => one.shell(READ_LEADER).then(Boolean, () => false));
  const config = `server: https://10.0.0.1:6443\ntoken: ${await one.shell(`cat ${SERVER}/token`)}`;
  await using two = await installK3s(network, 2, { config });
  await using three = await installK3s(network, 3, { config });
  for (const server of [two, three]) await server.shell('systemctl start k3s');

  const exited = [
    await listExited(two, 20, K3S_TLS, ['k3s']),
    await listExited(one, 5, K3S_TLS, ['k3s']),
    await listExited(one, 20, K3S_TLS, ['k3s']),
  ];
  assert.deepEqual(exited, [[], [], ['k3s']]);
});
