import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fill } from '../support/etcd/fill.ts';
import { startNode } from '../support/kubernetes/node.ts';
import { createExt4Disk, WITH_LOOP } from '../support/stores/ext4-disk.ts';
import { MIB } from '../support/util/units.ts';
import { waitUntil } from '../support/util/wait.ts';
import { completeJob, install, parseJobLog } from './release.ts';

test("runs replace older backups, and stay above a real kubelet's threshold", WITH_LOOP, async () => {
  await using disk = await createExt4Disk(40 * 1024 * MIB);
  await using node = await startNode({ disk: disk.path });
  await fill(node.etcd, { prefix: '/ballast/', keys: 200, valueBytes: 100_000 });
  await install(node, { values: { suspend: true, backoffLimit: 0 } });
  const run = async (night: number) => parseJobLog(await completeJob(node, `night-${night}`)).report;
  const { storedBytes = 0 } = (await run(0)).backup ?? {};
  await disk.leaveFree(0.15 * disk.size + 4.7 * storedBytes);

  for (let night = 1; night < 10; night += 1) {
    const { warningCodes, backups } = await run(night);
    assert.deepEqual([warningCodes.includes('store-full'), backups], [true, Math.min(4, night + 1)]);
  }
  const hasHadPressure = async () =>
    (await node.kubectl('get', 'events', '--output=jsonpath={..reason}')).includes('NodeHasDiskPressure');
  assert.equal(await hasHadPressure(), false);

  // The room for the next backup was all that kept kubelet quiet.
  await disk.leaveFree((await disk.readFree()) - 2 * storedBytes);
  await waitUntil('the node has disk pressure', hasHadPressure, 120_000);
});
