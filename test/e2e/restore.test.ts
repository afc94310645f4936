import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseBackupName } from '../../src/backup/catalog.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { type StartedControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { type Host, startNetwork } from '../support/kubernetes/network.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { flipBit } from '../support/util/chunks.ts';
import { waitUntil } from '../support/util/wait.ts';
import { PAUSE } from './images.ts';
import { type Informer, startInformer } from './informer.ts';
import {
  AFTER,
  assertControllersWork,
  backUpAndChange,
  BUILD,
  CHECK,
  createConfigMap,
  createPrograms,
  DISARM,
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

/** One control-plane node, restored by the runbook's own commands. */

const PKI = '/etc/kubernetes/pki/etcd';

const stack = new AsyncDisposableStack();
let plane: StartedControlPlane;
let host: Host;
let runbook: Runbook;
/** The path of the first backup. */
let backup: string;
/** An informer that stays connected during all tests. */
let informer: Informer;
/** The revisions from before the restore. */
let old: Awaited<ReturnType<typeof readRevisions>>;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 1, ...IMAGES }));
  host = getHost(plane);
  runbook = await readRunbook(await createPrograms(stack));
  await apply(plane, deployment('web', 1));
  await waitForReplicas('web', 1);
  await backUpAndChange(plane);
  backup = await findNewestBackup(host);
  await plane.kubectl('scale', 'deployment', 'web', '--replicas=3');
  await waitForReplicas('web', 3);
  const client = await plane.authority.client({ name: 'informer', organization: 'system:masters' });
  informer = stack.use(startInformer(plane.url, { ca: plane.authority.ca, ...client }));
  await waitUntil('the informer has listed', () => informer.names.has('made-later'));
  old = await readRevisions(plane);
});

after(() => stack.disposeAsync());

test('if the backup is damaged or missing, the runbook fails before anything is stopped', async () => {
  const pids = await controlPlanePids();
  const mend = await damageBackup();
  await assert.rejects(async () => {
    await unpack(backup);
    await follow(BUILD);
  }, /corrupt|checksum|sha256/i);
  await mend();
  await assert.rejects(unpack('/var/backups/none.db.zst'), /No such file/);
  await assert.rejects(follow(BUILD), /SHA256SUMS/);
  await assert.rejects(follow(STOP), /failed \(1\)/);
  await assert.rejects(follow(SWAP), /No such file/);
  assert.equal(await controlPlanePids(), pids);
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later']);
  await host.inside('rm', '-rf', '/var/lib/etcd/restored');
});

test('if the disk is full or the WAL is in another directory, the runbook fails before anything is built', async () => {
  await unpack(backup);
  const inOwnMounts = { inside: (...command: string[]) => host.inside('unshare', '--mount', ...command) };
  await assert.rejects(
    runbook.follow(inOwnMounts, BUILD, { edit: withFullDisk }),
    /failed \(1\)[^]*snapshot\.db.*$/,
  );
  await assert.rejects(follow(BUILD, withWalDir), /failed \(1\)[^]*--wal-dir.*$/);
  await host.inside('test', '!', '-e', '/var/lib/etcd/restored');
});

test('the runbook does not truncate a snapshot that is already at its destination', async () => {
  const first = await snapshotHash();
  await unpack('/var/restore/snapshot.db');
  assert.equal(await snapshotHash(), first);
});

test('the runbook restores the backup, and stops nothing until the new data is built', async () => {
  const pids = await controlPlanePids();
  await unpack(backup);
  await follow(BUILD);
  assert.equal(await controlPlanePids(), pids, 'nothing was stopped so far');
  await assertNotRestored();
  await swap();
  await follow(CHECK);
});

test('a second restore stops nothing if the new data is not built again', async () => {
  const pids = await controlPlanePids();
  await assert.rejects(follow(STOP), /failed \(1\)/);
  assert.equal(await controlPlanePids(), pids);
});

test('the check and the remedy for NOSPACE work with an alias or a function that sets the certificates', async () => {
  const flags = `--cacert=${PKI}/ca.crt --cert=${PKI}/server.crt --key=${PKI}/server.key`;
  for (const shell of [
    `shopt -s expand_aliases; alias etcdctl='etcdctl ${flags}'`,
    `etcdctl() { command etcdctl ${flags} "$@"; }`,
  ])
    for (const heading of [CHECK, DISARM]) await follow(heading, (script) => `${shell}\n${script}`);
});

test('with another certificatesDir, the check passes after pki is set', async () => {
  const move = `mkdir /run/certs; mount --bind ${PKI} /run/certs; mount -t tmpfs none ${PKI}`;
  await host.inside('sh', '-ec', move);
  try {
    await assert.rejects(follow(CHECK), /context deadline exceeded/);
    await follow(CHECK, (script) => script.replace(/^pki=\S+/m, 'pki=/run/certs'));
  } finally {
    await host.inside('umount', PKI);
  }
});

test('after the restore, objects created since the backup are gone, and deleted objects are back', async () => {
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  await waitForReplicas('web', 1);
});

test('after the restore, a request for an old revision is refused as expired', async () => {
  const now = await readRevisions(plane);
  assert.ok(now.resourceVersion > old.resourceVersion && now.etcd > old.etcd, JSON.stringify({ old, now }));
  assert.match(await watchFrom(old.resourceVersion), /too old resource version|Expired|"code":410/);
  const revision = `--rev=${old.etcd}`;
  const watch = plane.etcdctl('watch', '--prefix', '/registry/', revision).catch(String);
  assert.match(await watch, /required revision has been compacted/);
});

test('a connected informer relists after the restore and misses nothing', async () => {
  await waitUntil('the informer has relisted', () => informer.expired === 1);
  await waitUntil('it knows what is there', () => informer.names.has('deleted-later'));
  assert.ok(!informer.names.has('made-later'));
  await createConfigMap(plane, 'made-after');
  await waitUntil('the informer has the event', () => informer.names.has('made-after'));
});

test('controllers, the scheduler and a kubelet that was not restarted resume after the restore', async () => {
  await assertControllersWork(plane, 'new');
  await plane.kubectl('scale', 'deployment', 'web', '--replicas=2');
  await waitForReplicas('web', 2);
});

test('the next backup is of the restored cluster, in the directory of its new ID', async () => {
  await follow(AFTER);
  const files = await listFiles(join(host.folder, 'backups/etcd-upkeep'));
  const names = files.flatMap((file) => parseBackupName(file.split('/').at(-1) ?? '') ?? []);
  assert.equal(names.length, 2, files.join(', '));
  assert.equal(new Set(files.map((file) => dirname(file))).size, 2);
  assert.ok(
    names.some(({ revision }) => revision > old.etcd),
    files.join(', '),
  );
});

test('the runbook rolls back to the previous data, and revisions still only increase', async () => {
  const now = await readRevisions(plane);
  await unpack((await host.inside('sh', '-c', 'ls /var/lib/etcd/member-before-restore-*/snap/db')).trim());
  await follow(BUILD, (script) => script.replace('snapshot restore', '$& --skip-hash-check'));
  await assertNotRestored();
  await swap();
  await follow(CHECK);
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later']);
  assert.ok((await readRevisions(plane)).etcd > now.etcd);
  await waitUntil('the informer was told', () => informer.expired === 2 && informer.names.has('made-later'));
  await waitForReplicas('web', 3);
});

test('without --bump-revision and --mark-compacted, watchers get no error and miss changes', async () => {
  const known = await readRevisions(plane);
  const flags = / --bump-revision \S+ --mark-compacted/;
  await follow(UNPACK, (script) => {
    assert.match(script, flags);
    return setUnpackVariables(backup, [host]).edit(script.replace(flags, ''));
  });
  await follow(BUILD);
  await swap();
  assert.ok((await readRevisions(plane)).resourceVersion < known.resourceVersion);
  assert.equal(await watchFrom(known.resourceVersion), '', 'it is told nothing at all');
  // A refused informer retries twice a second. At most one more request means that the new API server accepted it.
  const { asked } = informer;
  await sleep(3000);
  assert.ok(informer.asked <= asked + 1, 'it was not refused');
  await createConfigMap(plane, 'unseen');
  await sleep(5000);
  assert.ok((await listConfigMaps(plane)).includes('unseen'));
  assert.equal(informer.expired, 2);
  assert.ok(!informer.names.has('unseen'));
});

test('the runbook also restores a node whose disk is empty', async () => {
  await host.inside('sh', '-c', 'kill -KILL $(pgrep -x etcd) && rm -r /var/lib/etcd/member');
  await host.inside('find', '/var/restore', '-mindepth', '1', '-delete');
  await unpack(await findNewestBackup(host));
  await follow(BUILD);
  await swap();
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept', 'made-after']);
});

test('if another hostPath is mounted at --data-dir, the check fails for the wrong directory, and the runbook finds the right one', async () => {
  await reconfigureEtcd(`cp -a /var/lib/etcd /var/restore/moved
    sed -i 's| path: /var/lib/etcd$| path: /var/restore/moved|' etcd.yaml`);
  await unpack(backup);
  await follow(BUILD, (script) => script.replace(/^DATA=$/m, 'DATA=/var/lib/etcd'));
  await swap();
  await assertNotRestored();

  await unpack(backup);
  await follow(BUILD);
  await swap();
  await follow(CHECK);
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
});

for (const [cause, key] of Object.entries({ history: 'same', 'live data': 'key-$((++count))' }))
  test(`after the restore of a database that ${cause} has filled, the check fails until its remedy is followed`, async () => {
    await setQuota(32e6);
    const fill = `count=0; while etcdctl put ${key} < <(head -c 500000 /dev/urandom); do :; done
      etcdctl snapshot save /var/restore/full.db`;
    await follow(DISARM, (script) => script.replace(/^command etcdctl defrag[^]*disarm$/m, () => fill));
    await unpack('/var/restore/full.db');
    await follow(BUILD);
    await swap();
    await assert.rejects(follow(CHECK), /database space exceeded/);
    if (cause === 'live data') await setQuota(64e6);
    await follow(DISARM);
    await follow(CHECK);
    await createConfigMap(plane, cause.replace(' ', '-'));
  });

test('the tests have run every command of the runbook, except the first and the third (see restore-command.test.ts)', () => {
  assert.deepEqual(runbook.headings(), [AFTER, UNPACK, BUILD, STOP, SWAP, START, CHECK, DISARM]);
});

const follow = (heading: string, edit?: (script: string) => string) =>
  runbook.follow(host, heading, edit && { edit });

const assertNotRestored = () => assert.rejects(follow(CHECK), /failed \(1\)[^]*NOT RESTORED[^"]*$/);

/** Stops the control plane, runs a script that can edit `etcd.yaml`, and starts the control plane. */
async function reconfigureEtcd(script: string): Promise<void> {
  await follow(STOP, (block) => block.replace(/^.*restored.*$/m, ''));
  const prepare = 'while pgrep -x etcd; do sleep 1; done; cd /etc/kubernetes/stopped-for-restore';
  await host.inside('sh', '-ec', `${prepare}; ${script}`);
  await follow(START);
  await waitForApiServer(plane);
}

const setQuota = (bytes: number) =>
  reconfigureEtcd(
    `sed -i '/--quota-backend/d; /--data-dir/{p;s/--.*/--quota-backend-bytes=${bytes}/}' etcd.yaml`,
  );

const withFullDisk = (script: string) => `mount -t tmpfs -o size=64k tmpfs /var/lib/etcd\n${script}`;

const withWalDir = (script: string) => script.replace('flag wal-dir', 'flag data-dir');

const snapshotHash = () => host.inside('sha256sum', '/var/restore/snapshot.db');

const unpack = (file: string) => runbook.follow(host, UNPACK, setUnpackVariables(file, [host]));

async function swap(): Promise<void> {
  for (const heading of [STOP, SWAP, START]) await follow(heading);
  await waitForApiServer(plane);
}

/** The events that a watch of ConfigMaps from that revision gets within three seconds, or the error. */
function watchFrom(revision: number): Promise<string> {
  const query = `watch=1&resourceVersion=${revision}&timeoutSeconds=3`;
  return plane.kubectl('get', '--raw', `/api/v1/namespaces/default/configmaps?${query}`).catch(String);
}

const controlPlanePids = () => host.inside('pgrep', '-x', 'etcd|kube-apiserver');

/** Pods that do nothing, on the control plane. */
function deployment(name: string, count: number): object {
  const labels = { app: name };
  const containers = [{ name, image: PAUSE, imagePullPolicy: 'Never' }];
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name, namespace: 'default' },
    spec: {
      replicas: count,
      selector: { matchLabels: labels },
      template: {
        metadata: { labels },
        spec: { containers, tolerations: [{ operator: 'Exists' }], terminationGracePeriodSeconds: 1 },
      },
    },
  };
}

/** Waits until exactly that many pods of the Deployment run. */
async function waitForReplicas(name: string, count: number): Promise<void> {
  const object = `deployment/${name}`;
  await plane.kubectl('wait', object, `--for=jsonpath={.status.readyReplicas}=${count}`, '--timeout=60s');
  await plane.kubectl('wait', object, `--for=jsonpath={.status.replicas}=${count}`, '--timeout=60s');
}

/** Changes a byte in the middle of the backup, and returns a function that reverts it. */
async function damageBackup(): Promise<() => Promise<void>> {
  const folder = join(host.folder, 'backups/etcd-upkeep');
  const [name = ''] = (await listFiles(folder)).filter((file) => !file.endsWith('.json'));
  const path = join(folder, name);
  const intact = await readFile(path);
  await writeFile(path, flipBit(intact, intact.length * 4));
  return () => writeFile(path, intact);
}
