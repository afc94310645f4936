import assert from 'node:assert/strict';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { startControlPlane } from '../support/kubernetes/control-plane.ts';
import { GATEWAY, startNetwork } from '../support/kubernetes/network.ts';
import { putLock } from '../support/run/lock.ts';
import { poll } from './api.ts';
import { addBallast, installFullRelease, placeOn } from './full-release.ts';
import { NAMESPACE } from './release.ts';
import { changeAfterBackup, createPrograms, getHost, IMAGES } from './restore-setup.ts';

test('kubectl etcd-upkeep runs explains the Job that a restore revives', async () => {
  await using stack = new AsyncDisposableStack();
  const plane = stack.use(await startControlPlane(stack.use(await startNetwork()), { size: 1, ...IMAGES }));
  const host = getHost(plane);
  const programs = await createPrograms(stack);
  const path = `PATH=${programs}:/usr/local/sbin:${process.env.PATH}`;
  const { keyFile } = await installFullRelease(stack, plane, GATEWAY, { lockTtl: '60s' });
  await copyFile(keyFile, join(host.folder, 'restore/backup-key.txt'));
  await addBallast(plane);
  // While the run waits for this lock, kubelet has time to report its pod as running.
  await putLock(plane, 'a dead run', 30);
  await changeAfterBackup(plane);
  await placeOn(host, programs);
  // As the CronJob's history limit does.
  await plane.kubectl('-n', NAMESPACE, 'delete', 'job/run', '--cascade=foreground');
  // kubelet collects garbage once a minute. Until then, a revived pod finds its container, and shows that one's result.
  const filter = 'labels."io.kubernetes.pod.name"~=^run-';
  await poll('the containers are gone', async () => {
    return (await host.inside('ctr', '-n', 'k8s.io', 'containers', 'ls', '--quiet', filter)).trim() === '';
  });

  await host.inside('env', path, 'etcd-upkeep', 'restore', 'latest', '--replace-healthy', '--yes');
  await poll('an explained failure', async () => {
    assert.match(await host.inside('env', path, 'kubectl', 'etcd-upkeep', 'runs'), / 137 .*restore/);
    return true;
  });
});
