import assert from 'node:assert/strict';
import { after, beforeEach, test } from 'node:test';
import { explainCode } from '../../src/codes.ts';
import { recoverAndFill } from '../support/etcd/fragmented-members.ts';
import { hasHistoryAt } from '../support/etcd/read-keys.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { countCalls, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { listLoggedMembers } from '../support/run/log-lines.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { waitUntil } from '../support/util/wait.ts';

// What a run reports of a step that stops halfway, compared with etcd's own log and state.

const proxied = await startProxiedCluster({
  size: 3,
  // A few such names fill a summary.
  nameMember: (index) => `ip-10-120-131-2${index}.eu-central-1.compute.internal`,
});
const { cluster } = proxied;
after(() => proxied[Symbol.asyncDispose]());
beforeEach(() => recoverAndFill(proxied));

const countMentions = (text: string, part: string): number => text.split(part).length - 1;

async function countDefragmentations(): Promise<number> {
  const logs = await Promise.all(cluster.members.map((member) => member.log(Infinity)));
  return countMentions(logs.join(), 'finished defragmenting directory');
}

for (const [count, event] of [
  [2, 'a member stops'],
  [1, 'a signal arrives'],
] as const)
  test(`if ${event} after ${count} of 3 defragmentations, the summary has that number once`, async (t) => {
    const before = await countDefragmentations();
    await using hook = await startWebhook();
    await using job = await startJob(proxied.env({ ...hook.env, DEFRAG_WAIT: '3s', DEFRAG_TIMEOUT: '5s' }));
    const listDone = () => listLoggedMembers(job.lines, 'member defragmented').map(String);
    await waitUntil('the defragmentations', () => listDone().length === count);
    const waiting = cluster.members.find(({ name }) => !listDone().includes(name)) ?? assert.fail();
    if (event === 'a signal arrives') job.kill('SIGTERM');
    else await waiting.kill();

    const result = await job.finished;
    const report =
      count === 2 ? assertRunEnded(result, 5, 'partial') : assertRunEnded(result, 143, 'aborted');
    t.diagnostic(`${report.summary}\n${report.steps.defragment.reason}`);
    assert.equal((await countDefragmentations()) - before, count);
    for (const text of [report.summary, report.steps.defragment.reason])
      assert.equal(countMentions(text, `${count} of 3`), 1);
    if (event === 'a signal arrives') return;
    assertSteps(report, { defragment: ['refused', 'member-unreachable'] });
    // A chat message has brackets in addresses, so that they do not become links.
    const chat = hook.take()[0]?.text.replaceAll(/\[(.)]/g, '$1') ?? assert.fail();
    assertMentions(chat, report.summary, explainCode('member-unreachable').remedy);
    for (const text of [report.summary, chat, result.terminationMessage ?? '']) {
      assertMentions(text, waiting.name, proxied.proxy(waiting.id).url);
      for (const name of listDone()) assert.equal(countMentions(text, name), 0, text);
    }
  });

test('if a member stops during the compaction, the report has the revision at which the history starts', async (t) => {
  // The first of the step's three requests has reached two members.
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
  for (const text of [report.summary, report.steps.compact.reason])
    assert.equal(countMentions(text, `revision ${to}`), 1);
});
