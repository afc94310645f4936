import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { read } from '../support/docs/pages.ts';
import { startControlPlane } from '../support/kubernetes/control-plane.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { raiseNoSpace } from './accident.ts';
import { placeOn } from './full-release.ts';
import { completeJob, install, parseJobLog, upgrade } from './release.ts';
import {
  BACKUP_PROMPT,
  changeAfterBackup,
  CONFIRM_PROMPT,
  createPrograms,
  getHost,
  IMAGES,
  installNodeScript,
  listConfigMaps,
  typeRestore,
} from './restore-setup.ts';

/** The node script after one run with the defaults, and a move to a PVC. The tests build on each other. */

const VOLUME = '/var/backups/volume';
const DEFAULT_STORE = '/var/backups/etcd-upkeep';
const [, SECTION = ''] = /^### Backups on a PVC$([^]*?)^#/m.exec(read('docs/restore.md')) ?? [];

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const plane = stack.use(await startControlPlane(stack.use(await startNetwork()), { size: 1, ...IMAGES }));
const host = getHost(plane);
const programs = await createPrograms(stack);
const env = [`PATH=/usr/local/sbin:${programs}:${process.env.PATH}`, 'KUBECONFIG=/etc/kubernetes/admin.conf'];
const run = (script: string) => host.inside('env', ...env, 'bash', '-ec', `exec 2>&1\n${script}`);
const findCommand = (pattern: RegExp): string => pattern.exec(SECTION)?.[0] ?? assert.fail(`${pattern}`);

const values = { suspend: true, lockTtl: '5s', clusterName: 'shop', nodeScript: { enabled: true } };
await install(plane, { values });
const trial = parseJobLog(await completeJob(plane, 'trial')).report.backup?.name ?? assert.fail();
await run(`mkdir ${VOLUME}; mount -t tmpfs none /mnt`);
const onAnyNode = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'Exists' }] };
await apply(plane, {
  apiVersion: 'v1',
  kind: 'PersistentVolume',
  metadata: { name: 'backups' },
  spec: {
    accessModes: ['ReadWriteOnce'],
    capacity: { storage: '1Gi' },
    local: { path: VOLUME },
    nodeAffinity: { required: { nodeSelectorTerms: [onAnyNode] } },
  },
});
await upgrade(plane, { values: { ...values, backup: { persistence: { enabled: true, size: '1Gi' } } } });
await changeAfterBackup(plane);
await installNodeScript(host);

async function assertRefused(command: string): Promise<void> {
  assert.match(await run(`etcd-upkeep ${command} || echo "code $?"`), /\[store-not-found\]\ncode 4\n$/);
}

test("no command reads the trial's backup, with the settings of a run or of place.sh", async () => {
  for (const command of ['list', 'verify', 'fleet', 'fetch latest /run/a.db']) await assertRefused(command);
  for (const source of ['latest', '--before 2999-01-01T00:00', '20200101T000000Z-1.db.zst'])
    await assertRefused(`restore ${source} --replace-healthy --yes`);
  await placeOn(host, programs);
  await assertRefused('restore latest --replace-healthy --yes');
});

test('a named backup, a path, a named store and the second store are still read', async () => {
  await run(`etcd-upkeep verify ${trial}; etcd-upkeep fetch ${trial} /run/trial.db`);
  await run(`etcd-upkeep restore ${trial} --into /var/restore/named`);
  await run(`etcd-upkeep restore ${DEFAULT_STORE}/shop/${trial} --into /var/restore/trial`);
  assertMentions(await run(`etcd-upkeep list --store ${DEFAULT_STORE}`), trial);
  const copy = await run(`BACKUP_COPY_STORE=${VOLUME} etcd-upkeep restore latest --into /var/restore/copy`);
  assertMentions(copy, `${VOLUME}/shop`);
});

test("a run ends NOSPACE, and stores its backup on the node's disk", async () => {
  await raiseNoSpace(plane, host);
  assertMentions(await plane.etcdctl('alarm', 'list'), 'NOSPACE');
  const { report } = parseJobLog(await run('etcd-upkeep run'));
  assert.equal(await plane.etcdctl('alarm', 'list'), '');
  await run(`test -s ${DEFAULT_STORE}/shop/${report.backup?.name}`);
});

test("the manual's steps restore the backup on the PVC, and --accept and --undo need no store", async () => {
  assertMentions(await run(findCommand(/kubectl describe .*/)), VOLUME);
  await run(`mkdir /mnt/backups; ${findCommand(/mount --bind [^`]+/).replace('PATH', VOLUME)}`);
  await run(findCommand(/etcd-upkeep list .*/));
  const args = findCommand(/(?<=etcd-upkeep restore ).*/).split(' ');
  await using terminal = typeRestore(host, ...args, '--replace-healthy');
  await terminal.answer(BACKUP_PROMPT, '');
  await terminal.answer(CONFIRM_PROMPT, 'yes');
  await terminal.expectExit(0);
  await run(`${findCommand(/umount [^`]+/)}; etcd-upkeep restore --accept`);
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
  await run('etcd-upkeep restore --undo --yes');
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later']);
});
