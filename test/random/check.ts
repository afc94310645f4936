import type { Report } from '../../src/run/report.ts';
import { getReport } from '../support/run/report.ts';
import type { EndedRun } from './ended-run.ts';
import { checkFinalState } from './final-state.ts';
import { checkGuards } from './incident.ts';
import { checkRetention } from './retention.ts';
import type { Change } from './member-logs.ts';
import type { ForeignChange, Testbed } from './testbed.ts';
import { readStoredBackups, type StoredBackup } from './stored-backups.ts';

/** A store may round times to seconds, and a member logs an operation shortly after it begins. */
const CLOCK_SLACK_MS = 1_100;

/** Returns the violated invariants, as messages. Call it when the cluster is healthy again. */
export async function checkInvariants(testbed: Testbed, run: EndedRun): Promise<string[]> {
  const changes = await testbed.readChanges([...testbed.cluster.members, ...testbed.removed]);
  const before = testbed.stored;
  const stored = await readStoredBackups(testbed.storage, testbed.ledger, testbed.backups);
  testbed.stored = stored;
  const known = [...testbed.backups.values()];
  const own = changes.filter((change) => !testbed.foreign.some((other) => isSame(change, other)));
  const defragmentations = own.filter(({ kind }) => kind === 'defragmentation');
  const reported = [run.result, ...run.others].filter(({ report }) => report !== undefined).map(getReport);
  return [
    ...(await checkFinalState(testbed, run)),
    ...(run.settings.incident ? checkGuards(run) : checkExitCode(run)),
    ...(await checkRetention(testbed, run, before)),
    ...stored.flatMap(({ manifest, faults }) => faults.map((fault) => `backup ${manifest.name}: ${fault}`)),
    ...findDeletedWithoutSuccessor(before, stored),
    ...own.flatMap((change) => withoutBackup(change, run, known)),
    ...findOverlaps(defragmentations),
    ...findMissingWaits(defragmentations, run),
    ...reported.flatMap((report) => findFalseClaims(report, changes, stored, run)),
  ];
}

/** Old backups may go only when there is a new one. */
function findDeletedWithoutSuccessor(
  before: readonly StoredBackup[],
  now: readonly StoredBackup[],
): string[] {
  if (now.some((backup) => !before.includes(backup))) return [];
  return before
    .filter((backup) => !now.includes(backup))
    .map(({ manifest }) => `the backup ${manifest.name} was deleted, and there is no new one`);
}

const isSame = (change: Change, other: ForeignChange): boolean =>
  change.kind === 'compaction'
    ? change.revision === other.revision
    : change.member === other.member &&
      change.begin >= other.begin - CLOCK_SLACK_MS &&
      change.begin <= other.end;

const describeChange = ({ kind, member, begin, revision }: Change): string =>
  `${kind}${revision === undefined ? '' : ` to ${revision}`} of ${member} at ${new Date(begin).toISOString()}`;

/** At NOSPACE the window can shrink to nothing. A run that did not finish its compaction does not report that. */
function mayHaveShrunkWindow({ settings, injected, result, others }: EndedRun): boolean {
  if (settings.incident !== undefined) return true;
  if (!injected.some(({ name, begun }) => begun && name === 'database full')) return false;
  return [result, ...others].some((job) => {
    if (job.report === undefined) return true;
    const { compaction, steps } = getReport(job);
    return compaction?.windowFrom === 'NOSPACE' || ['failed', 'refused'].includes(steps.compact.status);
  });
}

function withoutBackup(change: Change, run: EndedRun, known: readonly StoredBackup[]): string[] {
  const retention = mayHaveShrunkWindow(run) ? 0 : run.settings.retention;
  const before = known.filter(({ storedAt }) => storedAt <= change.begin);
  const isAllowed =
    change.kind === 'compaction'
      ? before.some(({ manifest }) => manifest.revision >= (change.revision ?? 0) + retention)
      : before.some(({ storedAt }) => storedAt >= run.began - CLOCK_SLACK_MS);
  return isAllowed ? [] : [`no backup before the ${describeChange(change)}, window ${retention}`];
}

function findOverlaps(changes: readonly Change[]): string[] {
  return changes.flatMap((change, index) =>
    changes
      .slice(0, index)
      .filter(({ member, end = 0 }) => member !== change.member && end > change.begin)
      .map((other) => `${describeChange(change)} during the ${describeChange(other)}`),
  );
}

/** At NOSPACE, a run waits for a new entry instead. Another run's first member needs no wait. */
function findMissingWaits(changes: readonly Change[], run: EndedRun): string[] {
  const { settings, injected, others, ended } = run;
  if (settings.incident || others.length > 0 || injected.some(({ name }) => name === 'database full'))
    return [];
  const waitMs = Number.parseInt(settings.env.DEFRAG_WAIT ?? '', 10) * 1000;
  return changes
    .filter(({ begin }, index) => begin <= ended && begin - (changes[index - 1]?.end ?? 0) < waitMs)
    .map((change) => `no DEFRAG_WAIT before the ${describeChange(change)}`);
}

function findFalseClaims(
  report: Report,
  changes: readonly Change[],
  stored: readonly StoredBackup[],
  run: EndedRun,
): string[] {
  const { members, steps, backup, compaction } = report;
  const claimed = members.filter(({ defragmented }) => defragmented);
  const hasHappened = (kind: Change['kind'], member: string) =>
    changes.some((change) => change.kind === kind && change.member === member && change.end !== undefined);
  const isStored = stored.some(({ manifest }) => manifest.name === backup?.name);
  // Another client may have compacted further.
  const reached = Math.max(compaction?.to ?? 0, compaction?.target ?? 0);
  const wasCompacted = changes.some(({ revision }) => revision === reached);
  return [
    ...claimed
      .filter(({ name }) => !hasHappened('defragmentation', name))
      .map(({ name }) => `the report says that ${name} was defragmented, and its log does not`),
    ...(steps.compact.status === 'done' && !wasCompacted
      ? [`the report has a compaction to ${reached} that no member logged`]
      : []),
    ...(backup !== undefined && !isStored && run.others.length === 0
      ? [`the backup ${backup.name} of the report is not in the store`]
      : []),
  ];
}

/** The exit codes of a run that changed nothing and has no backup. */
const WITHOUT_BACKUP = [2, 3, 4, 6];

function checkExitCode({ result, injected, signals, others, wasBusy }: EndedRun): string[] {
  const { code, signal, stdout, stderr, lines } = result;
  const printed = stdout.split('\n').filter((line) => line !== '');
  const faults: string[] = [];
  const expect = (isRight: boolean, what: string): void => {
    if (!isRight) faults.push(what);
  };
  if (signals.includes('SIGKILL') && signal === 'SIGKILL') return [];
  // The signal came before the run had started.
  if (signals.length > 0 && signal !== null && stdout === '') return [];
  expect(stderr === '', `it wrote to stderr: ${stderr}`);
  expect(lines.length === printed.length, 'not all of its output are JSON lines');
  if (result.report === undefined) return [...faults, `it ended with ${code ?? signal} and no report`];
  const report = getReport(result);
  const { backup, steps, problems } = report;
  expect(code === report.exitCode, `it ended with ${code}, and the report says ${report.exitCode}`);
  expect(code !== 1 && code !== 2, `it ended with ${code}: ${report.error}`);
  if (code === 143 || code === 130)
    expect(signals.includes(code === 143 ? 'SIGTERM' : 'SIGINT'), `it ended with ${code} without a signal`);
  if (code === 0 || code === 5) expect(backup !== undefined, `it ended with ${code} without a backup`);
  if (WITHOUT_BACKUP.includes(code ?? 0))
    expect(backup === undefined, `it ended with ${code} and tells of a backup`);
  const isBad = Object.values(steps).some(({ status }) => status === 'failed' || status === 'refused');
  if (code === 0) expect(!isBad && problems.length === 0, 'it ended with 0 though something went wrong');
  const isQuiet = !wasBusy && injected.every(({ begun }) => !begun) && others.length === 0;
  if (isQuiet)
    expect(
      code === 0,
      `it ended with ${code} though nothing was done to it: ${report.error ?? JSON.stringify(steps)}`,
    );
  return faults;
}
