import assert from 'node:assert/strict';
import { open } from 'node:fs/promises';
import { after, test } from 'node:test';
import { putLock } from '../support/run/lock.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { poll } from './api.ts';
import { startNodeDisks } from './node-disks.ts';
import { NAMESPACE, upgrade } from './release.ts';
import { getHost } from './restore-setup.ts';

// What the plugin says of drills, and of a node that has just died, on three kubeadm nodes. Each test continues with the state
// that the previous one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const values = { clusterName: 'production', suspend: true };
const { first, plane, paste } = await startNodeDisks(stack, values);
const kube = (...args: string[]) => plane.kubectl(`--namespace=${NAMESPACE}`, ...args);

const backUp = async (): Promise<string> =>
  /\d{8}T\d{6}Z-\d+\.db\.zst/.exec(await paste('kubectl etcd-upkeep run --node cp-1'))?.[0] ?? assert.fail();

async function readStatus() {
  const text = await paste('kubectl etcd-upkeep status | tail -n 3');
  const { lastDrill, verdict } = JSON.parse(
    await paste('kubectl etcd-upkeep status -o json 2>/dev/null | tr -d " \\n"'),
  );
  assertMentions(text, lastDrill.result); // The first call comes before the drill's Job has ended.
  return [lastDrill.result, verdict.needsAction, verdict.code];
}

test('status needs an action from a failed drill until the next one has passed', async () => {
  const name = await backUp();
  assert.deepEqual(await readStatus(), ['off', false, undefined]);
  await upgrade(plane, { values: { ...values, drill: { enabled: true } } });
  await paste('kubectl etcd-upkeep drill');
  assert.deepEqual(await readStatus(), ['passed', false, undefined]);

  await using file = await open(`${first.folder}/backups/etcd-upkeep/production/${name}`, 'r+');
  await file.write('XXXX', 5000);
  await paste('kubectl etcd-upkeep drill', 4);
  assert.deepEqual(await readStatus(), ['failed', true, 'backup-damaged']);
  assertMentions(
    await paste('kubectl etcd-upkeep runs'),
    'drill: passed',
    'drill: failed',
    '[backup-damaged]',
  );

  await backUp();
  await paste('kubectl etcd-upkeep drill');
  assert.deepEqual(await readStatus(), ['passed', false, undefined]);
  await paste('kubectl etcd-upkeep runs');
});

test('list and runs notice a node that has just lost its power', async () => {
  await kube('cordon', 'cp-1', 'cp-2');
  // The run waits for this lock, so its pod is still running when the node dies.
  await putLock(plane, 'a dead run', 3600);
  await kube('create', 'job', 'stuck', '--from=cronjob/etcd-upkeep');
  await poll('a running pod', async () =>
    (await kube('get', 'pods', '-l=job-name=stuck')).includes('Running'),
  );
  await getHost(plane, 2).cutPower();
  await poll('the lock is gone', () => plane.etcdctl('del', 'etcd-upkeep/lock'));

  const [during, afterwards] = [
    await paste('kubectl etcd-upkeep list'),
    await paste('kubectl etcd-upkeep list'),
  ];
  assert.deepEqual(during.split('\n').length, afterwards.split('\n').length);
  for (const listed of [during, afterwards]) assertMentions(listed, 'cp-3 is not ready', '.db.zst');
  assert.match(await paste('kubectl etcd-upkeep runs'), / stuck +cp-3 +- .*not ready/);

  await kube('uncordon', 'cp-1');
  await kube('taint', 'node', 'cp-3', 'node.kubernetes.io/out-of-service=nodeshutdown:NoExecute');
  await poll('another pod', async () =>
    (await kube('get', 'pods', '-l=job-name=stuck', '-o=wide')).includes('cp-1'),
  );
  assert.match(await paste('kubectl etcd-upkeep runs'), / stuck .*earlier attempt[^]* stuck +cp-1 /);
});
