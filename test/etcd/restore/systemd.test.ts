import assert from 'node:assert/strict';
import { rename, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { createHost } from './host-files.ts';
import { FORCE, startInteractiveRestore } from './operator.ts';

test('an etcd of systemd is restored, and where systemctl cannot be called the operator does it', async () => {
  await using cluster = await startCluster();
  const member = cluster.member(0);
  await using node = await createHost({
    '/var/lib/etcd': '-> /data',
    '/data/.keep': '',
    '/etc/systemd/system/etcd.service':
      '[Service]\nEnvironmentFile=-/etc/default/etcd\nExecStart=/usr/bin/etcd --name=${NAME} --data-dir /var/lib/etcd\n',
    '/etc/systemd/system/etcd.service.d/urls.conf': `[Service]\nEnvironment="ETCD_LISTEN_CLIENT_URLS=${member.clientUrl}" ETCD_INITIAL_ADVERTISE_PEER_URLS=${member.peerUrl}\n`,
    '/etc/default/etcd': `NAME="${member.name}"\nETCD_LISTEN_PEER_URLS=${member.listenPeerUrl}\n`,
  });
  const file = join(node.root, 'saved.db');
  await cluster.etcdctl('put', 'key', 'then');
  await cluster.etcdctl('snapshot', 'save', file);
  await cluster.etcdctl('put', 'key', 'now');
  await member.stop();
  await rename(join(member.dataDir, 'member'), join(node.root, 'data/member'));
  await symlink(join(node.root, 'data/member'), join(member.dataDir, 'member'));
  await member.start();

  await using terminal = await startInteractiveRestore(node, file, ...FORCE);
  await terminal.expect(/systemctl stop etcd/);
  await member.stop();
  await terminal.expect(/systemctl start etcd/);
  await member.start();
  await terminal.expectExit(0);
  assert.equal((await cluster.etcdctl('get', 'key', '--print-value-only')).trim(), 'then');
});
