import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import {
  backUpAndChange,
  getHost,
  IMAGES,
  installNodeScript,
  listConfigMaps,
  waitForEtcdPod,
} from './restore-setup.ts';

/** kubelet does not stop the pods whose manifests the restore moves away. */

const stack = new AsyncDisposableStack();
let plane: ControlPlane;
const shell = (script: string) => getHost(plane).inside('sh', '-ec', script);

before(async () => {
  plane = stack.use(await startControlPlane(stack.use(await startNetwork()), { size: 1, ...IMAGES }));
  await backUpAndChange(plane);
  await installNodeScript(getHost(plane));
});

after(() => stack.disposeAsync());

test('restore succeeds while kubelet tries to delete the mirror pod of a stopped etcd', async () => {
  await waitForEtcdPod(plane);
  await shell(`cd /etc/kubernetes; mkdir stopped-for-restore; mv manifests/etcd.yaml stopped-for-restore
    while pgrep -x etcd; do sleep 1; done; sleep 5`);
  await shell('/usr/local/sbin/etcd-upkeep restore latest --yes');
  assert.deepEqual(await listConfigMaps(plane), ['deleted-later', 'kept']);
});

test('restore --undo stops the containers itself if kubelet does nothing', async () => {
  await shell(`pkill -STOP kubelet
    (while pgrep -x etcd; do sleep 1; done; pkill -CONT kubelet) >/dev/null 2>&1 &
    /usr/local/sbin/etcd-upkeep restore --undo --yes`);
  assert.deepEqual(await listConfigMaps(plane), ['kept', 'made-later']);
});
