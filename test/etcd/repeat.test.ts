import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setAlarm } from '../support/etcd/alarm.ts';
import { fillWithHistory, fillWithLiveData } from '../support/etcd/fill.ts';
import { floodUntilFull } from '../support/etcd/nearly-full.ts';
import { type Fault, fillAlmost, fillDuringRun } from '../support/run/filled-run.ts';
import { assertMentions } from '../support/util/mentions.ts';

describe('if NOSPACE begins during a run', { concurrency: 2 }, () => {
  const FILLS: Record<string, Fault> = {
    'keeps it on': ({ cluster }) => fillWithHistory(cluster),
    'leaves just enough room to disarm it': fillAlmost,
  };
  for (const [what, fill] of Object.entries(FILLS))
    test(`the run takes a second backup, and removes the history that ${what}`, async () => {
      const { code, report, reports, messages, isFull, copies, usage, stdout } = await fillDuringRun(fill);
      assert.deepEqual([code, isFull, reports, copies, messages.length], [0, false, 1, 2, 1], stdout);
      assert.ok(usage < 0.7, stdout);
      assert.ok(Number(report.firstBackup?.revision) < Number(report.backup?.revision));
      assert.equal(report.steps.disarm.status, 'done');
      assert.ok(report.members.every(({ defragmented }) => defragmented));
      assert.ok(!report.warningCodes.includes('quota-nearly-full'));
      assertMentions(messages[0]?.text, 'NOSPACE began during the run');
    });

  test('the run stops waiting for DEFRAG_WAIT, and repeats nothing if it has made room', async () => {
    const { code, repeats, report, messages, isFull } = await fillDuringRun(
      ({ cluster }) => setAlarm(cluster, 'NOSPACE'),
      { env: { DEFRAG_WAIT: '10m' }, beforeDefragmentation: 1 },
    );
    assert.deepEqual([code, isFull, repeats, messages.length], [0, false, 0, 1]);
    assert.equal(report.firstBackup, undefined);
  });

  test('the run repeats its steps only once if live data has filled etcd', async () => {
    const { code, repeats, messages, isFull } = await fillDuringRun(({ cluster }) =>
      fillWithLiveData(cluster),
    );
    assert.deepEqual([code, isFull, repeats, messages.length], [5, true, 1, 1]);
    assertMentions(messages[0]?.text, 'Delete what is not needed', 'MiB of configmaps', 'Then start a run');
  });

  test('the run repeats nothing with ALARM_DISARM=false, and the chat hears of the outage', async () => {
    const { repeats, messages, isFull } = await fillDuringRun(({ cluster }) => floodUntilFull(cluster), {
      env: { ALARM_DISARM: 'false' },
    });
    assert.deepEqual([isFull, repeats, messages.length], [true, 0, 1]);
  });
});
