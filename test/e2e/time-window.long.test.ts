import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startNode } from '../support/kubernetes/node.ts';
import { install, NAMESPACE, readJobLog, runJob, upgrade } from './release.ts';

test('with a duration, the runs of a release compact on a real node, also with backups off', async (t) => {
  await using node = await startNode({ apiServerArgs: ['--etcd-compaction-interval=0'] });
  const values = { suspend: true, compaction: { retention: '20s' } };
  await install(node, { values });
  const marks: number[] = [];
  for (const index of [0, 1, 2]) {
    if (index === 2)
      await upgrade(node, { values: { ...values, backup: { enabled: false, skipConfirmed: true } } });
    if (index > 0) await sleep(20_000);
    const { report } = await readJobLog(node, await runJob(node, `run-${index}`));
    t.diagnostic(`${report.summary} ${report.steps.compact.reason}`);
    const start = marks.at(-1);
    assert.deepEqual([report.exitCode, report.warnings, report.compaction?.target], [0, [], start]);
    marks.push(Object(await node.etcd.etcdctlJson('get', 'etcd-upkeep/timeline')).kvs[0].mod_revision);
    if (start === undefined) continue;
    await node.etcd.etcdctl('get', 'key', `--rev=${start}`);
    await assert.rejects(node.etcd.etcdctl('get', 'key', `--rev=${start - 1}`), /compacted/);
  }
  await node.kubectl('-n', NAMESPACE, 'create', 'configmap', 'still-works');
});
