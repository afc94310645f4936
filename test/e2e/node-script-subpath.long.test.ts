import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startControlPlane } from '../support/kubernetes/control-plane.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { placeOn } from './full-release.ts';
import { completeJob, install, parseJobLog, upgrade } from './release.ts';
import { changeAfterBackup, createPrograms, getHost, IMAGES, listConfigMaps } from './restore-setup.ts';

/** The node script with a store that is a subPath, and that moves after place.sh. The tests build on each other. */

const VOLUME = '/var/backups/volume';
const HOST_PATH = { hostPath: { path: '/var/backups/data', type: 'DirectoryOrCreate' } };

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const plane = stack.use(await startControlPlane(stack.use(await startNetwork()), { size: 1, ...IMAGES }));
const host = getHost(plane);
const programs = await createPrograms(stack);
const run = (script: string) =>
  host.inside('env', `PATH=/usr/local/sbin:${process.env.PATH}`, 'bash', '-ec', `exec 2>&1\n${script}`);

const storeOn = (volume: object, mount: object) => ({
  values: {
    suspend: true,
    lockTtl: '5s',
    nodeScript: { enabled: true },
    backup: { hostPath: '' },
    extraVolumes: [{ name: 'data', ...volume }],
    extraVolumeMounts: [{ name: 'data', mountPath: '/backups', ...mount }],
  },
});
const backUp = async (job: string): Promise<string> =>
  parseJobLog(await completeJob(plane, job)).report.backup?.name ?? assert.fail();

async function assertRefused(): Promise<void> {
  for (const command of ['list', 'restore latest --replace-healthy --yes'])
    assert.match(await run(`etcd-upkeep ${command} || echo "code $?"`), /\[store-not-found\]\ncode 4\n$/);
}

// kubelet names a PVC's subPath after the PV. This one has the name of the hostPath volume, so both paths look the same.
await run(`mkdir ${VOLUME}`);
const [accessModes, size] = [['ReadWriteOnce'], { storage: '1Gi' }];
const onAnyNode = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'Exists' }] };
await apply(plane, {
  apiVersion: 'v1',
  kind: 'PersistentVolume',
  metadata: { name: 'data' },
  spec: {
    accessModes,
    capacity: size,
    local: { path: VOLUME },
    nodeAffinity: { required: { nodeSelectorTerms: [onAnyNode] } },
  },
});
await apply(plane, {
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name: 'data', namespace: 'kube-system' },
  spec: { accessModes, resources: { requests: size } },
});

test('a subPath of a hostPath is read after place.sh and a run', async () => {
  await install(plane, storeOn(HOST_PATH, { subPath: 'etcd' }));
  await placeOn(host, programs);
  const name = await backUp('first');
  assertMentions(await run('etcd-upkeep list'), name);
});

const MOVES = {
  'a PVC': storeOn({ persistentVolumeClaim: { claimName: 'data' } }, { subPath: 'etcd' }),
  'another hostPath': storeOn({ hostPath: { path: VOLUME } }, { subPath: 'etcd' }),
  'a subPathExpr': storeOn(HOST_PATH, { subPathExpr: '$(NODE_NAME)' }),
  'another subPath': storeOn(HOST_PATH, { subPath: 'other/' }),
};
for (const [index, [title, options]] of Object.entries(MOVES).entries())
  test(`after a move to ${title}, the old directory is not read`, async () => {
    await upgrade(plane, options);
    await backUp(`moved-${index}`);
    await assertRefused();
  });

test('place.sh does not take a subPathExpr for its whole volume', async () => {
  await upgrade(plane, MOVES['a subPathExpr']);
  await placeOn(host, programs);
  await assertRefused();
});

test('after place.sh has run again, the new directory is restored', async () => {
  await upgrade(plane, MOVES['another subPath']);
  await placeOn(host, programs);
  await changeAfterBackup(plane);
  await run('etcd-upkeep restore latest --replace-healthy --yes');
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
});
