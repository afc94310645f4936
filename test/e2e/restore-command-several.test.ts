import assert from 'node:assert/strict';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { type Host, startNetwork } from '../support/kubernetes/network.ts';
import { scratchFolder } from '../support/scratch-folder.ts';
import { createJob, install, jobEnd } from './release.ts';
import {
  assertControllersWork,
  configMaps,
  createConfigMap,
  installNodeScript,
  KUBEADM_ETCD,
  revisions,
  TAGS,
  writePrograms,
} from './restore-site.ts';

/** Three control-plane nodes, restored by the one command and its ticket. Only the first one has the backup. */

const stack = new AsyncDisposableStack();
let plane: ControlPlane;
let programs: string;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 3, image: KUBEADM_ETCD, tags: TAGS }));
  programs = stack.use(await scratchFolder('programs')).path;
  await writePrograms(programs);
  const nodeSelector = { 'kubernetes.io/hostname': 'cp-1' };
  await install(plane, { values: { suspend: true, lockTtl: '5s', nodeSelector } });
  await createConfigMap(plane, 'kept');
  await createConfigMap(plane, 'deleted-later');
  await createJob(plane, 'run');
  const { type, message } = await jobEnd(plane, 'run');
  assert.equal(type, 'Complete', message);
  await plane.kubectl('delete', 'configmap', 'deleted-later');
  await createConfigMap(plane, 'made-later');
  for (const host of plane.hosts) await installNodeScript(host);
});

after(() => stack.disposeAsync());

const restore = (host: Host, ...args: string[]): Promise<string> =>
  host.inside(
    'env',
    `PATH=${programs}:${process.env.PATH}`,
    '/usr/local/sbin/etcd-upkeep',
    'restore',
    ...args,
  );

/** What is /var/restore/snapshot.db on the machine. */
const fileOf = ({ folder }: Host): string => join(folder, 'restore/snapshot.db');

test('three nodes go back together, and their members hold the same', async () => {
  const [first, ...others] = plane.hosts;
  assert.ok(first);
  const said = await restore(first, 'latest', '--replace-healthy', '--yes');
  const [, ticket = ''] = /--ticket (\S+)/.exec(said) ?? [];
  const [, snapshot = ''] = /copy (\/\S+) of this node/.exec(said) ?? [];
  await first.inside('cp', snapshot, '/var/restore/snapshot.db');
  for (const host of others) {
    await copyFile(fileOf(first), fileOf(host));
    await restore(host, '/var/restore/snapshot.db', '--ticket', ticket, '--yes');
  }
  await Promise.all(plane.hosts.map((host) => restore(host, '--start')));
  assert.deepEqual(await configMaps(plane), ['deleted-later', 'kept']);
  await Promise.all(plane.hosts.map((host) => restore(host, '--accept')));
  await assertControllersWork(plane, 'new');
  const { etcd: revision } = await revisions(plane);
  const answer = await plane.etcdctl('endpoint', 'hashkv', `--rev=${revision}`, '--write-out=fields');
  const hashes = answer.match(/^"Hash" : \d+$/gm) ?? [];
  assert.equal(hashes.length, 3);
  assert.equal(new Set(hashes).size, 1, hashes.join(', '));
});
