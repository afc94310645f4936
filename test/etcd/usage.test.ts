import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { buildReport } from '../../src/run/report.ts';
import { countBackupObjects } from '../../src/run/steps/statistics.ts';
import { createRunState, type RunState } from '../../src/run/state.ts';
import { formatTerminationMessage } from '../../src/run/notification.ts';
import { formatReportTable } from '../../src/run/view.ts';
import { MIB } from '../support/util/units.ts';
import { buildLargestUsage, buildUsage } from '../support/bolt/usage.ts';

const stateWith = (changes: Partial<RunState>): RunState => ({
  ...createRunState('1.2.3', new Date('2026-03-04T01:00:00Z')),
  ...changes,
});
const reportFor = (changes: Partial<RunState>) =>
  buildReport(stateWith(changes), new Date('2026-03-04T01:00:12Z'));

describe('database usage', () => {
  test('the report has the usage, with the ten largest and the ten most revised keys', () => {
    const usage = buildLargestUsage(80);
    const reported = reportFor({ usage }).usage ?? assert.fail('no usage');
    assert.deepEqual(reported.total, usage.total);
    assert.deepEqual([reported.resources.length, reported.namespaces.length], [51, 50]);
    assert.deepEqual(reported.largest, usage.largest.slice(0, 10));
    assert.deepEqual(reported.mostRevised, usage.mostRevised.slice(0, 10));
    assert.equal(reportFor({}).usage, undefined);
  });

  test('the termination message omits the usage, because it has room only for the outcome', () => {
    assert.equal(
      formatTerminationMessage(reportFor({ usage: buildLargestUsage(1024) })),
      formatTerminationMessage(reportFor({})),
    );
  });

  test('the usage is one line of the table', (t) => {
    const others = formatReportTable(reportFor({})).split('\n');
    const lines = [
      buildUsage({ pods: [100 * MIB, 20 * MIB], events: [50 * MIB, 0], secrets: [5 * MIB, MIB] }),
      buildLargestUsage(80),
      buildUsage({}),
      buildUsage({ '\u001b[2Jx': [1, 0] }),
    ].flatMap((usage) => formatReportTable(reportFor({ usage })).split('\n'));
    t.assert.snapshot(lines.filter((line) => !others.includes(line)));
  });
});

test('keys outside the prefix and resources that have only history do not count as objects', () => {
  const { byResource, total } = countBackupObjects(
    buildUsage({
      pods: [10, 0, 5],
      jobs: [0, 99, 0],
      '(other keys)': [7, 0, 3],
      other: [1, 1, 20],
      nodes: [1, 0, 6],
    }),
  );
  assert.deepEqual([Object.fromEntries(byResource), total], [{ pods: 5, nodes: 6 }, 31]);
});
