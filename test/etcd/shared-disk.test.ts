import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { setAlarm } from '../support/etcd/alarm.ts';
import { fill } from '../support/etcd/fill.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { runProgram } from '../support/process/run-program.ts';
import { assertSteps } from '../support/run/assertions.ts';
import { createNode, DATA } from '../support/run/shared-disk.ts';
import { WITH_LOOP } from '../support/stores/ext4-disk.ts';

// shared-disk.long.test.ts has the cases that take a month.

const IS_LIMITED = /^etcd_upkeep_store_limited\S* 1$/m;

test(
  "at kubelet's threshold, a large backup replaces one daily backup, and spares the file of a copy",
  WITH_LOOP,
  async (t) => {
    await using node = await createNode(t);
    await node.passNights(4);
    await node.leave(0.15, 0.5);
    await fill(node.cluster, { ...DATA, prefix: '/registry/secrets/', keys: 3 * DATA.keys });
    await waitForStableSize(node.cluster);
    const directory = join(String(node.env.BACKUP_STORE), 'prod');
    const ofCopy = '.20260301T021500Z-100.db.zst.etcd-upkeep-0123456789abcdef.part';
    const metrics = join(node.cluster.folder, 'metrics');
    await writeFile(join(directory, ofCopy), 'in progress');
    node.wait(24);
    await utimes(join(directory, ofCopy), node.getTime() / 1000, node.getTime() / 1000);

    await mkdir(metrics);
    const env = { METRICS_TEXTFILE: join(metrics, 'upkeep.prom') };
    const { exitCode, limitedBySpace } = await node.run(env);
    assert.deepEqual([exitCode, limitedBySpace], [0, { backups: 4, wanted: 10, isNew: true }]);
    // The weekly rule keeps the oldest.
    assert.deepEqual(await node.listAges(), [4, 2, 1, 0]);
    assert.ok((await readdir(directory)).includes(ofCopy));
    assert.match(await readFile(env.METRICS_TEXTFILE, 'utf8'), IS_LIMITED);

    // A rescue does not end the alert.
    await setAlarm(node.cluster, 'NOSPACE');
    const rescue = await node.run({ ...env, COMPACTION_ENABLED: '', DEFRAG_ENABLED: '' }, 'guard');
    assertSteps(rescue, { backup: 'done', disarm: 'done' });
    assert.match(await readFile(env.METRICS_TEXTFILE, 'utf8'), IS_LIMITED);
  },
);

test('a backup that cannot be replaced fails the step prune', WITH_LOOP, async (t) => {
  await using node = await createNode(t);
  await node.passNights(3);
  await node.leave(0.15, 0.5);
  const directory = join(String(node.env.BACKUP_STORE), 'prod');
  const files = (await readdir(directory)).map((name) => join(directory, name));
  await runProgram('chattr', ['+i', ...files]);
  node.wait(24);
  const report = await node.run();
  await runProgram('chattr', ['-i', ...files]);
  assert.equal(report.exitCode, 5);
  assertSteps(report, { backup: 'done', prune: 'failed' });
  assert.equal((await node.list()).length, 4);
});
