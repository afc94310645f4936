import assert from 'node:assert/strict';
import { test } from 'node:test';
import { passBurst, startAfterNight } from '../../support/etcd/burst.ts';
import { getReport } from '../../support/run/report.ts';
import { assertMentions } from '../../support/util/mentions.ts';

test('on the day of a defragmentation, the guard stops a burst with a compaction alone', async (t) => {
  await using steady = await startAfterNight(60);
  const otherNode = { BACKUP_STORE: `${steady.cluster.folder}/other-node` };
  const check = await passBurst(t, steady, 40, otherNode);
  assert.deepEqual([check.isRefused, check.pauses, check.backups], [false, 0, 1]);

  const { steps, summary } = getReport(check);
  assert.deepEqual([steps.compact.status, steps.defragment.code], ['done', 'step-not-needed']);
  assert.equal(check.messages.length, 1);
  for (const text of [summary, check.messages[0]?.text]) assertMentions(text, 'compacted', '24 hours');
  assert.doesNotMatch(`${check.stdout}${check.messages[0]?.text}`, /DEFRAG_ENABLED/);
});
