import assert from 'node:assert/strict';
import { mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import { createAgeKey } from '../support/backups/age.ts';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { type Host, startNetwork } from '../support/kubernetes/network.ts';
import { createAuthority } from '../support/tls/pki.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { startEtcdHosts } from './etcd-hosts.ts';
import { createJob, install, waitForJob } from './release.ts';
import {
  AFTER,
  assertControllersWork,
  BUILD,
  listConfigMaps,
  createConfigMap,
  KUBEADM_ETCD,
  findNewestBackup,
  readRevisions,
  copyUnpacked,
  START,
  STOP,
  SWAP,
  TAGS,
  UNPACK,
  setUnpackVariables,
  waitForApiServer,
  writePrograms,
} from './restore-setup.ts';
import { type Runbook, readRunbook } from './runbook.ts';

/** Three members on machines of their own, as systemd units, and a control plane elsewhere; encrypted backups. */

const stack = new AsyncDisposableStack();
let plane: ControlPlane;
let controlPlane: Host;
let members: Host[];
let programs: string;
let runbook: Runbook;

before(async () => {
  const network = stack.use(await startNetwork());
  const { path: folder } = stack.use(await scratchFolder('external'));
  programs = join(folder, 'programs');
  await mkdir(programs);
  const authority = await createAuthority(join(folder, 'pki'));
  const etcd = stack.use(await startEtcdHosts(network, { folder, authority, programs }));
  members = etcd.hosts;
  const endpoints = etcd.endpoints;
  const options = { size: 1, image: KUBEADM_ETCD, tags: TAGS, etcd: { endpoints, authority }, folder };
  plane = stack.use(await startControlPlane(network, options));
  const [first] = plane.hosts;
  assert.ok(first);
  controlPlane = first;
  await writePrograms(programs);
  runbook = await readRunbook(programs);
  const key = await createAgeKey(join(controlPlane.folder, 'restore'), 'backup-key.txt');
  const backup = { ageRecipients: [key.recipient] };
  const values = { suspend: true, lockTtl: '5s', backup, etcd: { endpoints: endpoints.split(',') } };
  await install(plane, { values });
  await createConfigMap(plane, 'kept');
  await createConfigMap(plane, 'deleted-later');
  await createJob(plane, 'run');
  const { type, message } = await waitForJob(plane, 'run');
  assert.equal(type, 'Complete', message);
  await plane.kubectl('delete', 'configmap', 'deleted-later');
  await createConfigMap(plane, 'made-later');
});

after(() => stack.disposeAsync());

test('the runbook restores three external members together, and then Kubernetes', async (t) => {
  const old = await readRevisions(plane);
  await runbook.follow(
    controlPlane,
    UNPACK,
    setUnpackVariables(await findNewestBackup(controlPlane), members),
  );
  await copyUnpacked(controlPlane, members);
  await onMembers(BUILD);
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later'], 'nothing was stopped so far');
  const stoppedAt = Date.now();
  await runbook.follow(controlPlane, STOP);
  await onMembers(SWAP, (script) => `systemctl stop etcd\n${script}`);
  for (const member of members)
    await member.inside(join(programs, 'systemctl'), 'start', '--no-block', 'etcd');
  await runbook.follow(controlPlane, START);
  await waitForApiServer(plane);
  t.diagnostic(`no API server for ${((Date.now() - stoppedAt) / 1000).toFixed(1)} s`);

  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  const now = await readRevisions(plane);
  assert.ok(now.resourceVersion > old.resourceVersion && now.etcd > old.etcd, JSON.stringify({ old, now }));
});

test('the restored data still belongs to the etcd user', async () => {
  for (const member of members) {
    assert.equal((await member.inside('stat', '--format=%u', '/var/lib/etcd/member/snap/db')).trim(), '2379');
  }
});

test('controllers resume, and the next backup goes to the directory of the new cluster ID', async () => {
  await assertControllersWork(plane, 'new');
  await runbook.follow(controlPlane, AFTER);
  const files = await listFiles(join(controlPlane.folder, 'backups/etcd-upkeep'));
  assert.equal(new Set(files.map((file) => dirname(file))).size, 2, files.join(', '));
});

test('if the shared snapshot file fails its check, the runbook leaves the member running', async () => {
  const [first] = members;
  assert.ok(first);
  await rm(join(first.folder, 'restore/snapshot.db'));
  await assert.rejects(runbook.follow(first, BUILD), /snapshot.db: FAILED/);
  await assert.rejects(runbook.follow(first, SWAP), /No such file/);
  await first.inside('pgrep', '-x', 'etcd');
});

async function onMembers(heading: string, edit = (script: string) => script): Promise<void> {
  await Promise.all(members.map((host) => runbook.follow(host, heading, { edit })));
}
