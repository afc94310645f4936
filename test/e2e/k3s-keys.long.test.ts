import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startNetwork } from '../support/kubernetes/network.ts';
import { createSecret, installK3s, type K3sHost } from './k3s-servers.ts';

// Two real k3s servers with a data-dir, and with etcd on its own disk. Their encryption key was rotated after the backup.
// Each test continues with the state that the previous one has left.

const dataDir = '/var/data/k3s';
const config = 'token: password\n';
const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const network = stack.use(await startNetwork());
const one = stack.use(
  await installK3s(network, 1, { dataDir, config, env: 'NODE_NAME=server-1', flags: ['--cluster-init'] }),
);
const two = stack.use(
  await installK3s(network, 2, { dataDir, config, flags: ['--server=https://10.0.0.1:6443'] }),
);
const readKeys = (server: K3sHost) => server.shell(`cat ${dataDir}/server/cred/encryption-config.json`);

await one.shell('systemctl start k3s');
await createSecret(one, 'before');
await one.etcdctl('snapshot save /var/restore/saved.db');
const oldKeys = await readKeys(one);
// k3s records a rotation on its Node, which only the agent would create.
const node = {
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name: one.name, labels: { agent: 'none' }, annotations: { agent: 'none' } },
};
await one.shell(`echo '${JSON.stringify(node)}' | kubectl create --filename=-
  for stage in prepare rotate; do k3s secrets-encrypt $stage --force --data-dir=${dataDir}; done
  systemctl restart k3s`);
await two.shell('systemctl start k3s');
await createSecret(two, 'after');
const newKeys = await readKeys(two);

test('a server with newer keys joins the restored one, and takes its keys', async () => {
  assert.notEqual(newKeys, oldKeys);
  await Promise.all([
    one.restore('etcd-upkeep restore /var/restore/saved.db --replace-healthy --yes --start'),
    two.restore('etcd-upkeep restore --join --replace-healthy --yes'),
  ]);
  for (const server of [one, two]) {
    assert.deepEqual([await server.listSecrets(), await readKeys(server)], [['before'], oldKeys]);
    assert.equal(await server.shell('ls /var/lib/rancher'), '');
  }
});

test('--undo puts the newer keys back', async () => {
  await Promise.all([one, two].map((server) => server.restore('etcd-upkeep restore --undo --yes')));
  for (const server of [one, two])
    assert.deepEqual([await server.listSecrets(), await readKeys(server)], [['after', 'before'], newKeys]);
});

test('an unfinished join is undone, although k3s has marked its member as removed', async () => {
  const isStarting = `grep -qs '"phase": "start"' ${dataDir}/server/db/restore/journal.json`;
  await Promise.all([
    one.restore('etcd-upkeep restore /var/restore/saved.db --replace-healthy --yes --start'),
    two.watch(() =>
      two.shell(`etcd-upkeep restore --join --replace-healthy --yes &
        until ${isStarting}; do kill -0 $!; sleep 0.1; done; kill -KILL $!`),
    ),
  ]);
  // The undo removes the new member. Whether k3s then writes this file before it is stopped is a race.
  await two.shell(`until systemctl start k3s; do sleep 1; done; touch ${dataDir}/server/db/etcd/tombstone`);
  await Promise.all([one, two].map((server) => server.restore('etcd-upkeep restore --undo --yes')));
  assert.deepEqual(await two.listSecrets(), ['after', 'before']);
});

test('a server that keeps exiting ends the wait with its fatal line, and joins after the repair', async () => {
  const join = 'etcd-upkeep restore --join --yes';
  await two.shell('systemctl stop k3s; echo "cluster-cidr: wrong" >>/etc/rancher/k3s/config.yaml');
  await one.restore('etcd-upkeep restore --from-member --replace-healthy --yes');
  assert.match(await two.restore(join, 3), /cluster-cidr.*\[restore-not-ready\]/);

  await two.shell('sed -i /cluster-cidr/d /etc/rancher/k3s/config.yaml');
  await two.restore(join);
  assert.deepEqual(await two.listSecrets(), ['after', 'before']);
  assert.equal(
    await two.shell(`find ${dataDir}/server/cred ${dataDir}/server/tls ! -newermt 2000-01-01`),
    '',
  );
});
