import assert from 'node:assert/strict';
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { describeStatefulSet, findDistribution } from '../../../src/restore/distributions.ts';
import { findK3sServer } from '../../../src/restore/host/k3s-server.ts';
import { refuseChangedDataDirectory } from '../../../src/restore/preflight/data-directory.ts';
import { openTarget } from '../../../src/restore/target.ts';
import { read } from '../../support/docs/pages.ts';
import { formatInitialCluster } from '../../support/etcd/cluster-layout.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { etcdutl } from '../../support/tools/tools.ts';
import { createHost, formatPod, type HostFiles } from './host-files.ts';
import { failOn } from './operator.ts';

test('k0s and kOps get their own procedure, unless the node has another etcd', async () => {
  const program = { '/usr/local/bin/k0s': '' };
  const controller = { '/var/lib/k0s/pki/etcd/ca.crt': '' };
  const set = { '/var/log/pods/db_store-0_0123-abcd/etcd/0.log': '' };
  const apiServer = {
    '/etc/kubernetes/manifests/kube-apiserver.manifest': formatPod('kube-apiserver', {
      command: ['/go-runner'],
    }),
  };
  const kops = {
    '/etc/kubernetes/manifests/etcd-main-a.manifest': formatPod('etcd-manager', { command: ['/go-runner'] }),
    '/etc/kubernetes/pki/etcd-manager-main/etcd-clients-ca.crt': '',
  };
  const etcd = {
    '/etc/kubernetes/manifests/etcd.yaml': formatPod('etcd', { command: ['etcd', '--data-dir=/data'] }),
  };
  const cases: [HostFiles, string | undefined][] = [
    [program, 'k0s'],
    [{ ...controller, ...set }, 'k0s'],
    [{ ...program, ...set }, 'a StatefulSet'],
    [{ ...controller, ...etcd }, undefined],
    [{ ...program, ...apiServer }, undefined],
    [{ ...kops, ...apiServer }, 'kOps'],
  ];
  for (const [files, name] of cases) {
    await using node = await createHost(files);
    assert.equal((await findDistribution(node))?.name, name, Object.keys(files).join());
  }
});

const RKE2 = {
  '/usr/local/lib/systemd/system/rke2-server.service': '[Service]\nExecStart=/usr/local/bin/rke2 server',
};
const RKE2_CONFIG = '/etc/rancher/rke2/config.yaml';

test('a unit of RKE2 that is not enabled makes a new server, but not of an agent or beside another etcd', async () => {
  await using fresh = await createHost(RKE2);
  assert.equal((await findDistribution(fresh))?.name, 'rke2');

  await using agent = await createHost({ ...RKE2, '/var/lib/rancher/rke2/agent/kubelet.kubeconfig': '' });
  await assert.rejects(findDistribution(agent), { errorCode: 'restore-no-etcd' });

  const etcd = formatPod('etcd', { command: ['etcd', '--data-dir=/data'] });
  await using kubeadm = await createHost({
    ...RKE2,
    [RKE2_CONFIG]: '[',
    '/etc/kubernetes/manifests/etcd.yaml': etcd,
  });
  assert.equal(await findDistribution(kubeadm), undefined);

  await using worker = await createHost({ ...RKE2, '/etc/kubernetes/kubelet.conf': '' });
  assert.equal(await findDistribution(worker), undefined);
});

test('the printed steps use the configured paths, also without systemd', async () => {
  for (const [more, snapshots] of [
    ['', '/data/server/db/snapshots'],
    ['etcd-snapshot-dir: /snapshots', '/snapshots'],
  ]) {
    await using node = await createHost({
      [RKE2_CONFIG]: `data-dir: /data/\n${more}`,
      '/data/server/token': '',
    });
    const found = (await findDistribution(node)) ?? assert.fail();
    assert.equal(found.snapshots, snapshots);
    assert.doesNotMatch(found.describe('/f'), /\/var\/lib/);
  }
});

test('paths that a reset would not use are refused', async () => {
  for (const config of [
    'data-dir: relative',
    'etcd-arg: [log-level=info, wal-dir=/wal]',
    'etcd-arg+: --data-dir=/etcd',
  ]) {
    await using node = await createHost({ ...RKE2, [RKE2_CONFIG]: config });
    await assert.rejects(findK3sServer(node, 'rke2'), { errorCode: 'restore-layout-unsupported' }, config);
  }
});

test("a mount point as etcd's directory is refused before the plan", async () => {
  await using node = await createHost({ ...RKE2, [RKE2_CONFIG]: 'node-ip: 127.0.0.1\ndata-dir: /data' });
  await using _disk = await mountTmpfs(node.toLocalPath('/data/server/db/etcd'), 'size=1m');
  await failOn(node, 2, 'restore-layout-unsupported', 'latest', '--yes', '--start');
});

test("a bind mount as etcd's directory is refused for a join too", async () => {
  await using node = await createHost({ ...RKE2, [RKE2_CONFIG]: 'node-ip: 127.0.0.1\ndata-dir: /data' });
  const data = node.toLocalPath('/data/server/db/etcd');
  await mkdir(data, { recursive: true });
  await runProgram('mount', ['--bind', data, data]);
  try {
    await failOn(node, 2, 'restore-layout-unsupported', '--join', '127.0.0.2', '--yes');
  } finally {
    await runProgram('umount', [data]);
  }
});

test('the steps for a StatefulSet end in one cluster with a higher revision, even if a volume is empty', async () => {
  const [, script = ''] = /^```sh\n(.*?)^```$/ms.exec(read('docs/restore-distributions.md')) ?? [];
  assert.ok(describeStatefulSet('db', 'store')('/f').replaceAll(/^ {2}/gm, '').includes(script));
  await using cluster = await startCluster({ size: 3 });
  const { folder, members } = cluster;
  await symlink(await etcdutl(), join(folder, 'etcdutl'));
  const shared = {
    PATH: `${folder}:${process.env.PATH}`,
    FILE: join(folder, 'snapshot.db'),
    MEMBERS: formatInitialCluster(members),
    NOW: String(Date.now()),
  };
  await cluster.etcdctl('put', 'key', 'then');
  await cluster.member(0).etcdctl('snapshot', 'save', shared.FILE);
  await cluster.etcdctl('put', 'key', 'now');
  await Promise.all(members.map((member) => member.kill()));
  await rm(join(cluster.member(2).dataDir, 'member'), { recursive: true });

  for (const { dataDir: DATA, name: NAME, peerUrl: PEER_URL } of members)
    await runProgram('sh', ['-c', script], { env: plainEnv({ ...shared, DATA, NAME, PEER_URL }) });
  await Promise.all(members.map((member) => member.start()));

  await cluster.member(0).etcdctl('put', 'later', 'shared');
  for (const member of members) {
    assert.equal(await member.etcdctl('get', 'key', 'm', '--print-value-only'), 'then\nshared\n');
    assert.ok((await member.status()).revision > Number(shared.NOW));
  }
});

// Last, because this process keeps the lock on the directory's inode, which another directory could get.
test("after the prompt, a server's other data-dir is refused, and its other settings can change", async ({
  signal,
}) => {
  await using node = await createHost({ ...RKE2, [RKE2_CONFIG]: 'node-ip: 127.0.0.1\ndata-dir: /data' });
  const caller = { signal, note: () => undefined, access: {}, isInteractive: true };
  const target = await openTarget(node, caller, await findK3sServer(node, 'rke2'));
  await writeFile(node.toLocalPath(RKE2_CONFIG), 'node-ip: 127.0.0.1\ndata-dir: /data/\ndebug: true');
  await refuseChangedDataDirectory(target);
  await writeFile(node.toLocalPath(RKE2_CONFIG), 'node-ip: 127.0.0.1\ndata-dir: /other');
  await assert.rejects(refuseChangedDataDirectory(target), { errorCode: 'restore-node-misconfigured' });
});
