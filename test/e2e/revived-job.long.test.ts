import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startControlPlane } from '../support/kubernetes/control-plane.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { putLock } from '../support/run/lock.ts';
import { poll } from './api.ts';
import { NAMESPACE } from './release.ts';
import { backUpAndChange, createPrograms, getHost, IMAGES, installNodeScript } from './restore-setup.ts';

test('kubectl etcd-upkeep runs explains the Job that a restore revives', async () => {
  await using stack = new AsyncDisposableStack();
  const plane = stack.use(await startControlPlane(stack.use(await startNetwork()), { size: 1, ...IMAGES }));
  const host = getHost(plane);
  const path = `PATH=${await createPrograms(stack)}:/usr/local/sbin:${process.env.PATH}`;
  // While the run waits for this lock, kubelet has time to report its pod as running.
  await putLock(plane, 'a dead run', 30);
  await backUpAndChange(plane, { lockTtl: '60s' });
  await installNodeScript(host);
  // As the CronJob's history limit does.
  await plane.kubectl('-n', NAMESPACE, 'delete', 'job/run', '--cascade=foreground');

  await host.inside('env', path, 'etcd-upkeep', 'restore', 'latest', '--replace-healthy', '--yes');
  await poll('an explained failure', async () => {
    assert.match(await host.inside('env', path, 'kubectl', 'etcd-upkeep', 'runs'), / 137 .*restore/);
    return true;
  });
});
