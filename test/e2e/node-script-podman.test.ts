import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { RELEASED_STORE, ZSTD } from '../support/backups/released-store.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { readSandbox } from '../support/kubernetes/sandbox.ts';
import type { Command } from '../support/process/component.ts';
import { plainEnv } from '../support/process/run-program.ts';
import { openTerminal } from '../support/process/terminal.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { IMAGE } from './images.ts';
import { CONFIRM_PROMPT } from './restore-setup.ts';

/** A machine with podman and no containerd. A container of podman with CRI-O's annotations stands for a past run. */

const RENAMED = 'localhost/renamed:1';
const ENGINE = `[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
lock_type = "file"
`;

test('the node script works with podman', async () => {
  await using network = await startNetwork();
  await using scratch = await scratchFolder('podman');
  const folder = scratch.path;
  const folders = {
    '/var/lib/containers': join(folder, 'containers'),
    '/var/restore': join(folder, 'restore'),
  };
  await using host = await network.addHost({ name: 'cp-1', address: '10.0.0.1', folder, folders });
  await cp(RELEASED_STORE, join(folder, 'store'), { recursive: true });
  await writeFile(join(folder, 'containers.conf'), ENGINE);
  const env = [`PATH=/usr/local/sbin:${process.env.PATH}`, `CONTAINERS_CONF=${folder}/containers.conf`];
  const run = (script: string): Promise<string> =>
    host.inside('env', ...env, 'sh', '-ec', `exec 2>&1; cd /var/restore\n${script}`);
  const archive = readSandbox().archives.find((path) => path.includes('/etcd-upkeep-'));
  await run(
    `podman load --quiet --input ${archive}; podman tag ${IMAGE} ${RENAMED}; podman untag ${RENAMED} ${IMAGE}`,
  );
  await run(
    `podman run --rm --network none --pull never ${RENAMED} node-script >script; sh script --install`,
  );

  assert.match(await run(`BACKUP_STORE=${folder}/store etcd-upkeep list`), /kubeadm[^]*\.db\.zst/);

  const annotations = Object.entries({
    'container.name': 'etcd-upkeep',
    'pod.namespace': 'kube-system',
    'cri-o.ImageName': RENAMED,
  }).map(([name, value]) => `--annotation io.kubernetes.${name}=${value}`);
  const store = `--env BACKUP_STORE=file:///backups --volume ${folder}/store:/backups`;
  await run(`podman run --network none ${annotations.join(' ')} ${store} ${RENAMED} --version`);
  assert.match(await run(`etcd-upkeep fetch ${ZSTD} a.db; test -s a.db`), /renamed:1.* \d\d:\d\d UTC/);
  assert.match(await run('etcd-upkeep verify missing || echo "code $?"'), /code [24]\n$/);
  const command = ['env', ...env, 'etcd-upkeep', 'delete', ZSTD] satisfies Command;
  await using terminal = openTerminal(host.machine.inside(command), plainEnv());
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  await terminal.expectExit(0);
  assert.ok(!existsSync(join(folder, 'store/prod', ZSTD)));
  assert.doesNotMatch(await run('podman ps --all; ls /run/etcd-upkeep'), /etcd-upkeep-node/);
});
