import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import { createAgeKey } from '../support/backups/age.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { type Host, startNetwork } from '../support/kubernetes/network.ts';
import { createAuthority } from '../support/tls/pki.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { CLIENT_ENV, startEtcdHosts } from './etcd-hosts.ts';
import {
  AFTER,
  assertControllersWork,
  backUpAndChange,
  BUILD,
  CHECK,
  copyUnpacked,
  createPrograms,
  findNewestBackup,
  getHost,
  IMAGES,
  listConfigMaps,
  readRevisions,
  setUnpackVariables,
  START,
  STOP,
  SWAP,
  UNPACK,
  waitForApiServer,
} from './restore-setup.ts';
import { readRunbook, type Runbook } from './runbook.ts';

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
  programs = await createPrograms(stack);
  const authority = await createAuthority(join(folder, 'pki'));
  const etcd = stack.use(await startEtcdHosts(network, authority, 'Debian'));
  members = etcd.hosts;
  const endpoints = etcd.endpoints;
  const options = { size: 1, ...IMAGES, etcd: { endpoints, authority }, folder };
  plane = stack.use(await startControlPlane(network, options));
  controlPlane = getHost(plane);
  runbook = await readRunbook(programs);
  const key = await createAgeKey(join(controlPlane.folder, 'restore'), 'backup-key.txt');
  const backup = { ageRecipients: [key.recipient] };
  await backUpAndChange(plane, { backup, etcd: { endpoints: endpoints.split(',') } });
});

after(() => stack.disposeAsync());

test('the runbook restores three external members together, and then Kubernetes', async () => {
  const old = await readRevisions(plane);
  await runbook.follow(
    controlPlane,
    UNPACK,
    setUnpackVariables(await findNewestBackup(controlPlane), members),
  );
  await copyUnpacked(controlPlane, members);
  await onMembers(BUILD);
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later'], 'nothing was stopped so far');
  await runbook.follow(controlPlane, STOP);
  await onMembers(SWAP, (script) => `systemctl stop etcd\n${script}`);
  for (const member of members) await member.inside('systemctl', 'start', '--no-block', 'etcd');
  await runbook.follow(controlPlane, START);
  await waitForApiServer(plane);
  await onMembers(CHECK, (script) => `export ${CLIENT_ENV}\n${script}`);

  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  const now = await readRevisions(plane);
  assert.ok(now.resourceVersion > old.resourceVersion && now.etcd > old.etcd, JSON.stringify({ old, now }));
});

test('the restored data still belongs to the etcd user', async () => {
  for (const member of members) {
    assert.equal((await member.inside('stat', '--format=%U', '/var/lib/etcd/member/snap/db')).trim(), 'etcd');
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
