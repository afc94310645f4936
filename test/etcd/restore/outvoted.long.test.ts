import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loseWrites } from '../../support/etcd/lost-data.ts';
import { runJob } from '../../support/process/run-job.ts';
import { listAdvised } from '../../support/run/diverged.ts';
import { getReport } from '../../support/run/report.ts';
import { startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  buildNodeEnv,
  findAdvised,
  KEY,
  readStatus,
  restoreOn,
  stopEtcd,
  toMember,
} from './operator.ts';
import { useRealApiServer } from './real-api-server.ts';

// Follows "Replace a member" in docs/troubleshooting.md for a member whose revision is ahead.

test('the advised member joins again despite its higher revision, and its kube-apiserver serves the lost Secrets', async (t) => {
  await using cluster = await startFakeCluster(3);
  const [good, odd] = [cluster.node(0), cluster.node(2)];
  await good.etcdctl('put', KEY, 'now');
  const [server, oddServer] = await Promise.all(
    [good, odd].map((node) => useRealApiServer(node, [node.clientUrl])),
  );
  assert.ok(server && oddServer);
  const createSecrets = async (api: typeof server, value: string) => {
    for (let index = 0; index < 20; index += 1)
      await api.kubectl('create', 'secret', 'generic', `lost-${index}`, `--from-literal=a=${value}`);
  };
  await loseWrites(toMember(odd), () => createSecrets(server, 'right'));
  await oddServer.untilReady();
  await createSecrets(oddServer, 'wrong');
  for (const at of [1, 2, 3])
    await oddServer.kubectl('annotate', '--overwrite', 'secrets', '--all', `at=${at}`);
  const revisions = await Promise.all(cluster.nodes.map(async (node) => (await readStatus(node)).revision));
  t.diagnostic(`revisions ${revisions.join()}`);
  assert.ok(Number(revisions[2]) > Number(revisions[0]) + 30);

  const run = async () => getReport(await runJob({ ETCDCTL_ENDPOINTS: odd.clientUrl, ...buildNodeEnv(odd) }));
  const report = await run();
  assert.deepEqual(listAdvised(report), [odd.name]);
  assert.notEqual(report.backup?.member.name, odd.name);
  const listSecrets = (api: typeof server) =>
    api.kubectl('get', 'secrets', '--output=jsonpath={.items[*].data.a}');
  const expected = Array.from({ length: 20 }, () => btoa('right')).join(' ');
  assert.notEqual(await listSecrets(oddServer), expected);

  await stopEtcd(odd);
  await restoreOn(odd, ...findAdvised(report.problems.join('\n'), '--join'), '--yes');

  await assertOneCluster(cluster.nodes, 'now');
  await oddServer.untilReady();
  assert.deepEqual([await listSecrets(server), await listSecrets(oddServer)], [expected, expected]);
  assert.equal((await run()).exitCode, 0);
});
