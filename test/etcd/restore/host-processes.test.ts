import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { createServer as createHttpsServer } from 'node:https';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { findControlPlane } from '../../../src/restore/host/find-control-plane.ts';
import { checkEtcdHealth, watchApiServer } from '../../../src/restore/host/health.ts';
import { isInUse } from '../../../src/restore/cluster/verify.ts';
import { findLockHolder } from '../../../src/restore/host/processes.ts';
import { findRunningComponents } from '../../../src/restore/host/control-plane.ts';
import { freePort } from '../../support/util/free-port.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { endProcess, guardProcess } from '../../support/process/process-guard.ts';
import { plainEnv } from '../../support/process/run-program.ts';
import { etcdBinary } from '../../support/tools/tools.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { createHost, formatPod, writeHostFiles } from './host-files.ts';
import { assertRunsOn, FORCE, restoreOn, startSavedNode } from './operator.ts';

const { signal } = new AbortController();

async function listen(port: number, host: string, server: Server = createServer()): Promise<Disposable> {
  await once(server.listen(port, host), 'listening');
  return { [Symbol.dispose]: () => void server.close() };
}

function start(program: string, args: string[]) {
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'ignore'], env: plainEnv() });
  guardProcess(child);
  return { child, [Symbol.asyncDispose]: () => endProcess(child, 'SIGKILL') };
}

test('a listener counts as a component only at its bind address', async () => {
  for (const [bind, other] of [
    ['127.0.0.1', '127.0.0.2'],
    ['::1', '127.0.0.1'],
    ['0.0.0.0', '127.0.0.2'],
  ] as const) {
    const [client, api] = [await freePort(), await freePort()];
    const host = bind.includes(':') ? `[${bind}]` : bind;
    const urls = [
      `--listen-client-urls=http://${host}:${client}`,
      `--listen-peer-urls=http://${host}:${client}`,
    ];
    await using node = await createHost({
      '/etc/kubernetes/manifests/etcd': formatPod('etcd', { args: ['--data-dir=/data', ...urls] }),
      '/etc/kubernetes/manifests/api': formatPod('kube-apiserver', {
        args: [`--bind-address=${bind}`, `--secure-port=${api}`],
      }),
    });
    const target = { ...(await findControlPlane(node)), node, data: node.toLocalPath('/var/lib/etcd') };
    for (const [address, expected] of [
      [other, 0],
      [bind, 2],
    ] as const) {
      using _etcd = await listen(client, address);
      using _api = await listen(api, address);
      assert.equal((await findRunningComponents(target)).size, expected, `${address} for ${bind}`);
    }
  }
});

test('a lock on the same inode number of another file system is not that of the database', async () => {
  await using node = await createHost({});
  await using first = await mountTmpfs(join(node.root, 'first'), 'size=1m');
  await using second = await mountTmpfs(join(node.root, 'second'), 'size=1m');
  const [locked, free] = [join(first.path, 'db'), join(second.path, 'db')];
  for (const path of [locked, free]) await writeFile(path, '');
  const { ino } = await stat(locked);
  assert.equal((await stat(free)).ino, ino);
  await using holder = start('flock', ['--no-fork', locked, 'sh', '-c', 'echo; exec sleep 60']);
  await once(holder.child.stdout, 'data');
  const pid = String(holder.child.pid);
  assert.equal(await findLockHolder(node, locked), pid);
  assert.equal(await findLockHolder(node, free), undefined);

  // btrfs reports another device in /proc/locks than in stat.
  await rm(join(node.root, 'proc'));
  const locks = `1: FLOCK  ADVISORY  WRITE ${pid} 00:fffff:${ino} 0 EOF\n`;
  await writeHostFiles(node.root, { '/proc/locks': locks, [`/proc/${pid}`]: `-> /proc/${pid}` });
  assert.equal(await findLockHolder(node, locked), pid);
  assert.equal(await findLockHolder(node, free), undefined);
});

test('a database that is unlocked for a moment, as in a defragmentation, counts as in use', async () => {
  await using node = await createHost({ '/db': '' });
  const database = join(node.root, 'db');
  const result = isInUse({ node, signal: new AbortController().signal }, database);
  assert.equal(await findLockHolder(node, database), undefined);
  await using _holder = start('flock', ['--no-fork', database, 'sleep', '60']);
  assert.equal(await result, true);
});

test('etcd and the API server are probed over IPv6, and an etcd on other data than configured is refused', async () => {
  const [client, peer, api] = [await freePort(), await freePort(), await freePort()];
  await using node = await createHost({});
  const authority = await createAuthority(node.toLocalPath('/etc/etcd'));
  const { cert, key } = await authority.server({ name: 'etcd', hosts: ['::1'] });
  const formatConfig = (toPath: (path: string) => string): string =>
    JSON.stringify({
      'data-dir': toPath(node.toLocalPath('/var/lib/etcd')),
      'listen-client-urls': `https://[::1]:${client}`,
      'advertise-client-urls': `https://[::1]:${client}`,
      'listen-peer-urls': `http://[::1]:${peer}`,
      'client-transport-security': {
        'trusted-ca-file': toPath(authority.ca),
        'cert-file': toPath(cert),
        'key-file': toPath(key),
      },
    });
  const ignored = `--data-dir=${node.toLocalPath('/ignored')}`;
  await writeHostFiles(node.root, {
    '/real.json': formatConfig((path) => path),
    '/etc/etcd/config': formatConfig(node.toHostPath),
    '/etc/systemd/system/etcd.service': `[Service]\nExecStart=etcd ${ignored} --config-file=/etc/etcd/config`,
    '/etc/kubernetes/manifests/api': formatPod('kube-apiserver', {
      args: ['--bind-address=::1', `--secure-port=${api}`],
    }),
  });
  await using _etcd = start(await etcdBinary('3.6'), [
    ignored,
    `--config-file=${node.toLocalPath('/real.json')}`,
  ]);
  const { member, pods } = await findControlPlane(node);
  await waitUntil(
    'etcd is healthy',
    async () => (await checkEtcdHealth({ node, member, pods, access: {}, signal })).isHealthy,
  );
  const tls = { cert: await readFile(cert), key: await readFile(key) };
  using _api = await listen(
    api,
    '::1',
    createHttpsServer(tls, (_, response) => response.end('ok')),
  );
  assert.ok((await watchApiServer(pods.get('kube-apiserver') ?? assert.fail(), signal)()).isHealthy);

  await findControlPlane(node);
  await writeHostFiles(node.root, { '/etc/etcd/config': formatConfig(() => '/elsewhere') });
  await assert.rejects(findControlPlane(node), {
    errorCode: 'restore-node-misconfigured',
    message: /\/elsewhere/,
  });
  await rm(node.toLocalPath('/var/lib/etcd/member'), { recursive: true });
  await assert.doesNotReject(findControlPlane(node), 'deleted data is a reason for a restore');
});

test('a node with a proxy on a virtual IP, IPv6, a symlinked parent and k3s leftovers is restored and undone', async () => {
  await using node = await startSavedNode();
  await node.pause();
  const edit = async (name: string, change: (text: string) => string): Promise<string> => {
    const text = change(await readFile(join(node.manifests, name), 'utf8'));
    await writeFile(join(node.manifests, name), text);
    return text;
  };
  const { port } = new URL(node.clientUrl);
  await edit('etcd.yaml', (text) =>
    text
      .replace('--listen-client-urls=', `$&http://[::1]:${port},`)
      .replace(' path: /var/lib/etcd', ' path: /srv/link/etcd'),
  );
  const api = await edit('kube-apiserver.yaml', (text) =>
    text.replace(/^( +- )--secure-port/m, '$1--advertise-address=::1\n$1--bind-address=127.0.0.1\n$&'),
  );
  await writeHostFiles(node.root, {
    '/srv/link': '-> /etcd-upkeep-test-disk',
    '/etcd-upkeep-test-disk': '-> var/lib',
    '/var/lib/rancher/k3s/server/token': '',
  });
  using _api = await listen(Number(/--secure-port=(\d+)/.exec(api)?.[1]), '127.0.0.2');
  using _etcd = await listen(Number(port), '127.0.0.2');
  node.resume();
  await node.untilHealthy();
  await restoreOn(node, node.file, ...FORCE);
  await assertRunsOn(node, 'then');
  await restoreOn(node, '--undo', '--yes');
  await assertRunsOn(node, 'now');
  assert.deepEqual(await readdir(join(node.root, 'srv')), ['link']);
});
