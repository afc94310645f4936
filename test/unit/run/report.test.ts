import assert from 'node:assert/strict';
import { constants } from 'node:fs';
import { mkdir, open, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { pino } from 'pino';
import { CODES, type Code } from '../../../src/codes.ts';
import { ConfigurationError } from '../../../src/config/environment.ts';
import { createRedactor, type Redactor } from '../../../src/util/redact.ts';
import { Failure, type FailureKind, Interrupted, withCode } from '../../../src/errors.ts';
import { STEP_NAMES } from '../../../src/run/plan/steps.ts';
import type { RunOutcome } from '../../../src/run/facts.ts';
import { type Report, buildReport } from '../../../src/run/report.ts';
import { createRunState, type RunState, type StepReport } from '../../../src/run/state.ts';
import { formatTerminationMessage, writeTerminationMessage } from '../../../src/run/notification.ts';
import { formatReportTable, RunView } from '../../../src/run/view.ts';
import { formatLogLine, Screen } from '../../../src/util/screen.ts';
import {
  fakeDownMember,
  toMemberId,
  fakeMember,
  fakeThreeMembers,
  fakeUnstartedMember,
} from '../../support/etcd/cluster-status.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { MIB } from '../../support/util/units.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const START = new Date('2026-03-04T01:00:00Z');
const END = new Date('2026-03-04T01:00:12.500Z');

const reportFor = (changes: Partial<RunState> = {}, redact?: Redactor['data']): Report =>
  buildReport({ ...createRunState('1.2.3', START), ...changes }, END, redact);

const done: StepReport = { status: 'done', reason: 'as planned', durationMs: 1 };
const skipped: StepReport = { status: 'skipped', code: 'step-not-needed', reason: 'no work', durationMs: 0 };
const refused: StepReport = { status: 'refused', code: 'member-busy', reason: 'not safe', durationMs: 1 };
const failed: StepReport = { status: 'failed', code: 'member-slow', reason: 'it broke', durationMs: 1 };
const problems = [withCode('cluster-no-leader', 'one'), withCode('member-lagging', 'two')];
const fail = (kind: FailureKind, message = 'it broke') => new Failure(kind, 'store-failed', message);
const failCopy = (reason: string) =>
  ({ ...failed, status: 'failed', reason, store: 's3://b', copied: 0 }) as const;

const backup = {
  name: '20260304T010000Z-9007199254740991.db.zst.age',
  store: 'file:///backups',
  member: { id: toMemberId('a'), name: 'a' },
  revision: Number.MAX_SAFE_INTEGER,
  rawBytes: 1,
  storedBytes: 1,
  megabytesPerSecond: 1,
  streamSeconds: 1,
  readBackSeconds: 1,
};

const ENDINGS: Record<string, [Partial<RunState>, exitCode: number, RunOutcome, errorCode?: Code]> = {
  'only a backup': [{ steps: { backup: done, prune: done, compact: skipped } }, 0, 'nothing-needed'],
  'only a backup of an unhealthy cluster': [
    { problems, steps: { backup: done } },
    5,
    'partial',
    'cluster-no-leader',
  ],
  'a dry run of an unhealthy cluster': [
    { problems, dryRun: true, steps: { compact: refused } },
    0,
    'dry-run',
  ],
  'a wrong configuration': [{ ended: fail('configuration') }, 2, 'failed', 'store-failed'],
  'no response': [{ ended: fail('unreachable') }, 3, 'failed', 'store-failed'],
  'a failed backup': [{ ended: fail('backup') }, 4, 'failed', 'store-failed'],
  'a failed step': [{ ended: fail('step'), problems }, 5, 'partial', 'store-failed'],
  'a refused step': [{ ended: fail('refused') }, 5, 'partial', 'store-failed'],
  'a held lock': [{ ended: fail('locked') }, 6, 'busy', 'store-failed'],
  SIGTERM: [{ ended: new Interrupted('SIGTERM') }, 143, 'aborted', 'interrupted'],
  SIGINT: [{ ended: new Interrupted('SIGINT') }, 130, 'aborted', 'interrupted'],
  'a bug in a dry run': [{ ended: new TypeError('x'), dryRun: true }, 1, 'failed', 'internal-error'],
  'a bug caused by a Failure': [
    { ended: new Error('x', { cause: fail('step') }) },
    1,
    'failed',
    'internal-error',
  ],
  'a thrown string': [{ ended: 'x' }, 1, 'failed', 'internal-error'],
  'a thrown null': [{ ended: null }, 1, 'failed', 'internal-error'],
};
for (const name of ['prune', 'compact', 'defragment', 'disarm'] as const) {
  if (name !== 'prune') ENDINGS[`${name} done`] = [{ steps: { [name]: done } }, 0, 'ok'];
  ENDINGS[`${name} refused`] = [{ steps: { [name]: refused } }, 5, 'partial', 'member-busy'];
  ENDINGS[`${name} failed`] = [{ steps: { [name]: failed } }, 5, 'partial', 'member-slow'];
}

for (const [name, [state, exitCode, outcome, errorCode]] of Object.entries(ENDINGS))
  test(`a run with ${name} is ${outcome}, with exit code ${exitCode}`, () => {
    const report = reportFor(state);
    assert.deepEqual([report.exitCode, report.outcome, report.errorCode], [exitCode, outcome, errorCode]);
  });

test('the report has every step, and those that were not reached name the last one that stopped', () => {
  const { steps, error } = reportFor({ ended: fail('step'), steps: { prune: refused, compact: failed } });
  assert.deepEqual([Object.keys(steps), error], [STEP_NAMES, 'it broke']);
  for (const step of [steps.defragment, steps.disarm]) {
    assert.partialDeepStrictEqual(step, { status: 'skipped', code: 'step-not-reached', durationMs: 0 });
    assertMentions(step.reason, 'compact');
  }
});

describe('the members', () => {
  test('the reclaimed space is the sum over members that shrank; a member that grew is not subtracted', () => {
    const view = fakeThreeMembers();
    const report = reportFor({
      clusterStatus: view,
      membersAfter: [
        fakeMember('a', { status: { dbSize: 100 * MIB } }),
        fakeMember('b', { status: { dbSize: 700 * MIB } }),
        fakeMember('c', { status: null }), // not seen again: nothing is claimed
      ],
    });
    assert.equal(report.reclaimedBytes, 400 * MIB);
    assert.equal(report.members[2]?.after, undefined);
  });

  test('on a busy etcd, the reclaimed space agrees with the sizes in the table', () => {
    const sizes = { dbSizeBefore: 500 * MIB, dbSizeAfter: 100 * MIB };
    const { members, reclaimedBytes } = reportFor({
      clusterStatus: fakeThreeMembers(),
      members: new Map([[toMemberId('a'), { defragmented: true, reason: 'defragmented', ...sizes }]]),
      membersAfter: [fakeMember('a', { status: { dbSize: 130 * MIB } })],
    });
    assert.equal(reclaimedBytes, Number(members[0]?.before?.dbSize) - 130 * MIB);
  });

  test('a file that is larger after its defragmentation is in the summary, and has reclaimed nothing', () => {
    const id = toMemberId('a');
    const summarize = (dbSizeBefore: number, dbSizeAfter: number) => {
      const sizes = { dbSizeBefore: dbSizeBefore * MIB, dbSizeAfter: dbSizeAfter * MIB };
      const { summary, reclaimedBytes } = reportFor({
        clusterStatus: fakeThreeMembers([fakeMember('a', { status: { dbSize: 98 * MIB } })]),
        members: new Map([[id, { defragmented: true, reason: 'defragmented', ...sizes }]]),
        quotas: new Map([[id, 100 * MIB]]),
      });
      return [summary.includes(`from ${dbSizeBefore}.0 MiB`), reclaimedBytes / MIB];
    };
    assert.deepEqual(summarize(98, 105), [true, 0]);
    assert.deepEqual(summarize(106, 105), [false, 1], 'it grew earlier in the run');
    assert.deepEqual(summarize(102, 105), [true, 0], 'it grew twice');
    assert.deepEqual(summarize(98, 98.5), [false, 0]);
    assert.deepEqual(summarize(300, 105), [false, 195], 'clients had grown it');
  });

  test('a member that is unavailable for over a minute causes a warning', () => {
    const outcome = { defragmented: true, reason: 'defragmented' };
    const report = reportFor({
      clusterStatus: fakeThreeMembers(),
      warnings: [withCode('sink-failed', 'something else')],
      members: new Map([
        [toMemberId('a'), { ...outcome, unavailableSeconds: 60 }],
        [toMemberId('b'), { ...outcome, unavailableSeconds: 60.1 }],
      ]),
    });
    const [a, b, c] = report.members;
    assert.equal(a?.warning, undefined);
    assertMentions(b?.warning, '60.1 s', 'kubelet');
    assert.deepEqual(report.warningCodes, ['sink-failed', 'member-slow']);
    assert.deepEqual(report.warnings, ['something else', b?.warning]);
    assert.equal(c?.unavailableSeconds, undefined);
  });

  test('the report gives the role of a learner, an unresponsive member and one that never started', () => {
    const view = fakeThreeMembers([
      fakeDownMember('b'),
      fakeMember('d', { learner: true }),
      fakeUnstartedMember('e5'),
    ]);
    const { members } = reportFor({ clusterStatus: view });
    assert.deepEqual(
      members.map(({ role }) => role),
      ['leader', 'unknown', 'follower', 'learner', 'unknown'],
    );
    assert.deepEqual([members[1]?.before, members[1]?.code], [undefined, 'member-unreachable']);
  });
});

describe('the termination message', () => {
  test('the termination message is JSON with the fields that an operator needs', () => {
    const report = reportFor({
      cluster: { name: 'prod', id: 'c1' },
      backup,
      compaction: { to: 7, window: 1, windowFrom: 'COMPACTION_RETENTION' },
      steps: { compact: done, defragment: failed },
      problems,
    });
    const message = JSON.parse(formatTerminationMessage(report));
    assert.deepEqual([message.outcome, message.exitCode, message.cluster], ['partial', 5, 'prod']);
    assert.deepEqual([message.backup, message.compactRevision], [backup.name, 7]);
    assert.deepEqual([message.steps.compact, message.steps.defragment], ['done', 'failed']);
    assert.equal(message.problems, 'one; two');
  });

  for (const text of ['\u0000\u001b', '\ud83d', 'x👩‍👩‍👧‍👦', '"\\', '界', 'e\u0301\u0302\u0303'])
    test(`the termination message fits 4096 bytes with the longest codes and endless ${JSON.stringify(text)}`, () => {
      const endless = text.repeat(5_000);
      const longest = CODES.toSorted((a, b) => b.length - a.length);
      const report = reportFor({
        cluster: { name: 'c'.repeat(63) },
        backup,
        steps: { backup: done },
        compaction: { to: Number.MAX_SAFE_INTEGER, window: 1, windowFrom: 'COMPACTION_RETENTION' },
        copy: failCopy(`a${endless}`),
        ended: new Failure('refused', longest[0] ?? assert.fail(), endless),
        problems: longest.map((code) => withCode(code, text.repeat(20))),
        warnings: longest.map((code) => withCode(code, `b${text.repeat(1_000)}`)),
      });
      const message = formatTerminationMessage(report);
      assert.ok(Buffer.byteLength(message) <= 4096, `${Buffer.byteLength(message)} bytes`);
      const parsed = JSON.parse(message);
      assert.deepEqual(Object.entries(parsed)[0], ['summary', report.summary]);
      assert.deepEqual([parsed.exitCode, parsed.backup, parsed.errorCode], [5, backup.name, longest[0]]);
      assert.ok(parsed.error.startsWith(text));
    });

  test('the termination message replaces the content of its file', async () => {
    await using folder = await scratchFolder('termination');
    const path = join(folder.path, 'log');
    await writeFile(path, 'x'.repeat(10_000));
    const report = reportFor();
    await writeTerminationMessage(report, path);
    assert.equal(await readFile(path, 'utf8'), formatTerminationMessage(report));
  });

  test('the termination message is skipped if it cannot be written', async () => {
    await using folder = await scratchFolder('termination');
    await mkdir(join(folder.path, 'a-folder'));
    await writeTerminationMessage(reportFor(), join(folder.path, 'a-folder'));
    await writeTerminationMessage(reportFor(), join(folder.path, 'missing', 'log'));
    await writeTerminationMessage(reportFor(), '/dev/no-such-termination-log');
    await assert.rejects(readFile('/dev/no-such-termination-log'), { code: 'ENOENT' });
  });

  test('the termination message is skipped without blocking if its path is not a regular file', {
    timeout: 20_000,
  }, async () => {
    await using folder = await scratchFolder('termination');
    const pipe = join(folder.path, 'pipe');
    await runProgram('mkfifo', [pipe]);
    await symlink(pipe, join(folder.path, 'link'));
    await writeTerminationMessage(reportFor(), join(folder.path, 'link'));
    // The message is also skipped if the pipe has a reader.
    await using reader = await open(pipe, constants.O_RDWR | constants.O_NONBLOCK);
    await writeTerminationMessage(reportFor(), pipe);
    await assert.rejects(reader.read({ length: 1 }), { code: 'EAGAIN' });
    await writeTerminationMessage(reportFor(), '/dev/full');
  });
});

test('the report table has a row for each member, the details, and the outcome', (t) => {
  const byResource = { events: 90, pods: 30, secrets: 20, leases: 10, nodes: 3, jobs: 1 };
  const report = reportFor({
    clusterStatus: fakeThreeMembers([
      { ...fakeDownMember('b'), name: 'ip-10-0-113-17.eu-central-1.compute.internal' },
    ]),
    membersAfter: [fakeMember('a', { status: { dbSize: 100 * MIB, dbSizeInUse: 90 * MIB } })],
    members: new Map([[toMemberId('a'), { defragmented: true, reason: '', unavailableSeconds: 1.2 }]]),
    steps: { defragment: done },
    backup,
    objects: { total: 154, byResource, resources: [], note: 'a note' },
    forecast: { kind: 'days', days: 45.5, bytesPerDay: MIB, runs: 12 },
  });
  const narrow = formatReportTable(report, 80);
  assert.ok(
    narrow.split('\n').every(({ length }) => length <= 80),
    narrow,
  );
  for (const text of [
    formatReportTable(report),
    narrow,
    formatReportTable(reportFor({ ended: fail('unreachable') })),
  ])
    t.assert.snapshot(text);
});

test('the report starts with a summary in one sentence', (t) => {
  const afterBackup = (steps: RunState['steps'] = {}) => ({ backup, steps: { backup: done, ...steps } });
  const expiry = withCode('certificate-expiring', 'the certificate expires; renew it');
  const copy = failCopy('access denied. Check the key');
  const configuration = ['LOCK_TTL', 'LOCK_WAIT'].map((variable) => ({ variable, message: 'is "x"' }));
  const signal = new Interrupted('SIGTERM');
  const states: Partial<RunState>[] = [
    afterBackup({ compact: done }),
    { ...afterBackup(), warnings: [expiry] },
    { steps: { compact: done } },
    { ...afterBackup({ compact: done }), copy, warnings: [withCode('copy-failed', copy.reason), expiry] },
    afterBackup({ defragment: refused }),
    { ...afterBackup({ prune: refused, compact: failed }), ended: fail('step') },
    { ...afterBackup({ compact: refused }), problems },
    { ended: new ConfigurationError(configuration), configuration },
    { ended: fail('locked', 'a/1 holds the lock. Wait') },
    {
      ...afterBackup({ compact: { ...failed, code: 'interrupted', reason: signal.message } }),
      ended: signal,
    },
    { ended: new TypeError('a\nb') },
    { dryRun: true, plannedSteps: ['backup', 'prune'], steps: { compact: refused } },
    { dryRun: true, plannedSteps: ['compact', 'defragment'], conditionalSteps: ['defragment'] },
    { dryRun: true, ended: fail('unreachable') },
  ];
  assert.equal(Object.keys(reportFor())[0], 'summary');
  t.assert.snapshot(states.map((state) => reportFor(state).summary));
});

test('a summary that is cut inside a secret shows no part of it', () => {
  const secret = 'Zq81-a-rather-long-password';
  const ended = fail('backup', `${'x'.repeat(312)}${secret}`);
  assert.doesNotMatch(reportFor({ ended }, createRedactor([secret]).data).summary, /Zq81/);
});

function createView(isInteractive: boolean) {
  const output: string[] = [];
  const screen = new Screen((text) => output.push(text), isInteractive, 80);
  const view = new RunView(screen, (text) => text.replaceAll('hunter22', '***'), 'etcd-upkeep');
  return { view, log: view.wrapLog(pino({ level: 'silent' })), output };
}

test('in a terminal, progress overwrites one line that fits, and the result replaces it', ({ mock }) => {
  mock.timers.enable({ apis: ['setInterval'] });
  const { view, log, output } = createView(true);
  {
    using _step = view.trackStep('defragment');
    log.info({ member: `hunter22\n${'m'.repeat(100)}` }, 'member defragmenting');
    mock.timers.tick(500);
    view.showStep('defragment', { status: 'done', reason: 'all members', durationMs: 2500 });
  }
  mock.timers.tick(60_000);
  const [header, status = '', result, ...more] = output.join('').split('\r\u001B[K');
  assert.equal(header, 'STEP        STATUS   DETAILS\n');
  assert.match(status, /^defragment {2}running .* s, member defragmenting: \*\*\*<U\+000A>m+$/);
  assert.equal(status.length, 79);
  assert.deepEqual([result, more], ['defragment  done     all members (2.5 s)\n', []]);
});

test('outside of a terminal, progress is a plain line every five seconds', ({ mock }) => {
  mock.timers.enable({ apis: ['setInterval'] });
  const { view, log, output } = createView(false);
  using _step = view.trackStep('backup');
  log.info({ percent: 40, bytes: 2 ** 30, megabytesPerSecond: 85 }, 'backup progress');
  mock.timers.tick(10_000);
  assert.match(output.join(''), /^STEP.*\n(backup +running +[\d.]+ s, 40 %, 1\.0 GiB, 85 MB\/s\n){2}$/);
});

test('a log line as text has the time, the level, the message and its fields', () => {
  const line = {
    level: 'warn',
    time: '2026-11-22T02:17:00.123Z',
    msg: 'lock lost',
    key: 'k',
    reason: 'a\nb',
  };
  assert.equal(formatLogLine(line), '2026-11-22 02:17:00 WARN lock lost: a<U+000A>b (key=k)');
});
