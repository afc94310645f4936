import assert from 'node:assert/strict';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { pino } from 'pino';
import type * as StatusReport from '../../../../src/commands/status.ts';
import type * as Plan from '../../../../src/run/plan/plan.ts';
import type * as ReportFile from '../../../../src/run/report.ts';
import type * as Recorder from '../../../../src/run/recorder.ts';
import type * as StateFile from '../../../../src/run/state.ts';
import type * as Termination from '../../../../src/run/notification.ts';
import type * as Metrics from '../../../../src/run/metrics.ts';
import { buildGauges } from '../../../../src/sinks/prometheus.ts';
import { loadPolicy, fakeThreeMembers } from '../../../support/etcd/cluster-status.ts';
import { REPOSITORY } from '../../../support/util/repository.ts';
import { type Scratch, scratchFolder } from '../../../support/util/scratch-folder.ts';
import { assertMentions } from '../../../support/util/mentions.ts';

const LAST_ROW = "  { name: 'copy', changesCluster: false, unreported: true },\n";
const NEW_ROW =
  "  { name: 'scrub', changesCluster: true, decide: () => ({ do: true, reason: 'the disk is dirty' }) },\n";

describe('a step that is added to the table, and nowhere else', () => {
  let scratch: Scratch;
  let code: Awaited<ReturnType<typeof load>>;

  before(async () => {
    // Within the repository, so that the copy finds its packages.
    await mkdir(join(REPOSITORY, '.cache'), { recursive: true });
    scratch = await scratchFolder('steps', join(REPOSITORY, '.cache'));
    const source = join(scratch.path, 'src');
    await cp(join(REPOSITORY, 'src'), source, { recursive: true });
    await cp(join(REPOSITORY, 'package.json'), join(scratch.path, 'package.json'));
    const table = join(source, 'run/plan/steps.ts');
    const text = await readFile(table, 'utf8');
    assert.ok(text.includes(LAST_ROW), 'the last row of the table is another one');
    await writeFile(table, text.replace(LAST_ROW, LAST_ROW + NEW_ROW));
    code = await load(source);
  });
  after(() => scratch[Symbol.asyncDispose]());

  const planned = () => code.plan.createPlan(fakeThreeMembers(), loadPolicy());
  const state = () => code.state.createRunState('1.2.3', new Date(0));
  const reportOf = (changes: object) =>
    JSON.parse(JSON.stringify(code.report.buildReport({ ...state(), ...changes }, new Date(1))));

  const endOf = (status: string) => {
    const { outcome, exitCode } = reportOf({ steps: { scrub: { status, reason: '', durationMs: 5 } } });
    return [outcome, exitCode];
  };

  test("a new step is in the plan's log line, with its reason", () => {
    const lines: Record<string, unknown>[] = [];
    const note = (line: Record<string, unknown>) => void lines.push(line);
    const log = { trace: note, debug: note, info: note, warn: note, error: note, fatal: note };
    const recorder = new code.recorder.RunRecorder('1.2.3', new Date(0), log);
    recorder.recordPlan(fakeThreeMembers(), planned(), loadPolicy());
    assert.equal(lines.at(-1)?.scrub, 'the disk is dirty');
  });

  test('a new step is in the output of status, which is unhealthy if the step would be refused', () => {
    const report = code.status.buildStatusReport(fakeThreeMembers(), planned(), loadPolicy());
    const steps: Record<string, object> = report.steps;
    assert.deepEqual(steps.scrub, { would: 'do', reason: 'the disk is dirty' });
    assert.equal(code.status.isHealthy(report), true);
    steps.scrub = { would: 'refuse', reason: '' };
    assert.equal(code.status.isHealthy(report), false);
  });

  test('a new step is in the report of a dry run', () => {
    const recorder = new code.recorder.RunRecorder('1.2.3', new Date(0), pino({ level: 'silent' }));
    recorder.recordDryRun(planned());
    const { scrub } = reportOf({ ...recorder.state, dryRun: true }).steps;
    assert.equal(scrub.code, 'dry-run');
    assertMentions(scrub.reason, 'the disk is dirty');
  });

  test('a new step is in the report and the termination message of a run that did not reach it', () => {
    const report = reportOf({ ended: new Error('it broke') });
    assert.deepEqual(Object.keys(report.steps).at(-1), 'scrub');
    assert.equal(report.steps.scrub.code, 'step-not-reached');
    assert.equal(JSON.parse(code.termination.formatTerminationMessage(report)).steps.scrub, 'skipped');
  });

  test('a new step counts for the outcome and the exit code', () => {
    assert.deepEqual(endOf('done'), ['ok', 0]);
    assert.deepEqual(endOf('skipped'), ['nothing-needed', 0]);
    assert.deepEqual(endOf('failed'), ['partial', 5]);
  });

  test('a new step is in the metrics', async () => {
    const report = reportOf({ steps: { scrub: { status: 'done', reason: '', durationMs: 5000 } } });
    const text = await buildGauges(code.metrics.RUN_METRICS, report, 'prod', new Date()).metrics();
    assert.match(text, /etcd_upkeep_step_duration_seconds\{step="scrub",cluster="prod"\} 5\n/);
    assert.match(text, /etcd_upkeep_step_status\{step="scrub",status="done",cluster="prod"\} 1\n/);
  });
});

/** Loads the modules that handle steps from a copy of the sources, with the types of the original. */
async function load(source: string) {
  const file = (path: string): string => pathToFileURL(join(source, path)).href;
  const plan: typeof Plan = await import(file('run/plan/plan.ts'));
  const recorder: typeof Recorder = await import(file('run/recorder.ts'));
  const report: typeof ReportFile = await import(file('run/report.ts'));
  const state: typeof StateFile = await import(file('run/state.ts'));
  const termination: typeof Termination = await import(file('run/notification.ts'));
  const status: typeof StatusReport = await import(file('commands/status.ts'));
  const metrics: typeof Metrics = await import(file('run/metrics.ts'));
  return { plan, recorder, report, state, termination, status, metrics };
}
