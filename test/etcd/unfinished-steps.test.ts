import assert from 'node:assert/strict';
import { after, beforeEach, test } from 'node:test';
import { splitAdvice } from '../../src/run/summary.ts';
import { recoverAndFill } from '../support/etcd/fragmented-members.ts';
import { hasHistoryAt } from '../support/etcd/read-keys.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { countCalls, findMember, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { listLoggedMembers } from '../support/run/log-lines.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { waitUntil } from '../support/util/wait.ts';

// What a run reports of a step that stops halfway, compared with etcd's own log and state.

const proxied = await startProxiedCluster({ size: 3 });
const { cluster } = proxied;
after(() => proxied[Symbol.asyncDispose]());
beforeEach(() => recoverAndFill(proxied));

async function countDefragmentations(): Promise<number> {
  const logs = await Promise.all(cluster.members.map((member) => member.log(Infinity)));
  return logs.join().split('finished defragmenting directory').length - 1;
}

for (const [count, event] of [
  [2, 'a member stops'],
  [1, 'a signal arrives'],
] as const)
  test(`if ${event} after ${count} of 3 defragmentations, the summary has that number`, async (t) => {
    const before = await countDefragmentations();
    await using job = await startJob(proxied.env({ DEFRAG_WAIT: '3s', DEFRAG_TIMEOUT: '5s' }));
    const listDone = () => listLoggedMembers(job.lines, 'member defragmented').map(String);
    await waitUntil('the defragmentations', () => listDone().length === count);
    if (event === 'a signal arrives') job.kill('SIGTERM');
    else await findMember(proxied, listDone()[0] ?? '').kill();

    const result = await job.finished;
    const report =
      count === 2 ? assertRunEnded(result, 5, 'partial') : assertRunEnded(result, 143, 'aborted');
    t.diagnostic(`${report.summary}\n${report.steps.defragment.reason}`);
    assert.equal((await countDefragmentations()) - before, count);
    assertMentions(report.summary, `${count} of 3`);
    if (event === 'a signal arrives') return;
    assertSteps(report, { defragment: ['refused', 'member-unreachable'] });
    assertMentions(splitAdvice(report.steps.defragment.reason)[0], '2 of 3', ...listDone());
  });

test('if a member stops during the compaction, the report has the revision at which the history starts', async (t) => {
  // The first of the step's three compactions has reached two members.
  proxied.before('KV/Compact', async (name) => {
    if (countCalls(proxied, 'KV/Compact') === 3)
      await (await cluster.followers()).find((one) => one.name !== name)?.kill();
  });
  const report = assertRunEnded(await runJob(proxied.env()), 5, 'partial');
  t.diagnostic(`${report.summary}\n${report.steps.compact.reason}`);
  assertSteps(report, { compact: 'refused' });
  const to = report.compaction?.to ?? assert.fail();
  await recoverAndFill(proxied);
  assert.deepEqual([await hasHistoryAt(cluster, to - 1), await hasHistoryAt(cluster, to)], [false, true]);
  for (const text of [report.summary, splitAdvice(report.steps.compact.reason)[0]])
    assertMentions(text, `revision ${to}`);
});
