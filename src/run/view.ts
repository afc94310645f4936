import { formatNextSteps } from '../backup/loss/advice.ts';
import { getTotalBytes, listGroups, type Usage } from '../bolt/usage/usage.ts';
import { formatWithCode } from '../cli/output.ts';
import type { Log } from '../log.ts';
import {
  alignColumns,
  escapeControls,
  formatBytes,
  formatDuration,
  formatMebibytes,
  formatSeconds,
  pluralize,
  wrapLines,
} from '../util/format.ts';
import type { Screen } from '../util/screen.ts';
import { STEP_NAMES, STEP_STATUSES } from './plan/steps.ts';
import type { MemberReport, Sizes } from './facts.ts';
import type { Report } from './report.ts';
import { splitAdvice } from './summary.ts';
import type { ObjectsReport, StepReport } from './state.ts';

const NAME_WIDTH = Math.max(...STEP_NAMES.map(({ length }) => length));
const STATUS_WIDTH = Math.max(...STEP_STATUSES.map(({ length }) => length));

/** How often a step in progress is shown: a terminal overwrites one line, a log gets a new one. */
const TERMINAL_INTERVAL_MS = 500;
const LOG_INTERVAL_MS = 5_000;

/** Shows a run to a person: a row for each step, the progress of the current one, and the report. */
export class RunView {
  readonly #screen: Screen;
  readonly #redact: (text: string) => string;
  /** The log of a pod has no width, but is usually read in a terminal. */
  readonly #width: number;
  /** How the reader starts etcd-upkeep. */
  readonly #program: string;
  #hasHeader = false;
  #progress = '';

  constructor(screen: Screen, redact: (text: string) => string, program: string) {
    this.#program = program;
    this.#screen = screen;
    this.#redact = redact;
    this.#width = screen.columns ?? 80;
  }

  /** Shows the elapsed time and the progress of a step until the result is disposed. */
  trackStep(name: string): Disposable {
    const screen = this.#screen;
    const began = performance.now();
    this.#progress = '';
    const show = (): void => {
      const elapsed = formatDuration((performance.now() - began) / 1000);
      const text = this.#progress === '' ? elapsed : `${elapsed}, ${this.#progress}`;
      if (!screen.isInteractive) return this.#printRow(name, 'running', text);
      this.#printHeader();
      screen.showStatus(this.#formatRow(name, 'running', text, Infinity));
    };
    const timer = setInterval(show, screen.isInteractive ? TERMINAL_INTERVAL_MS : LOG_INTERVAL_MS).unref();
    return {
      [Symbol.dispose]: () => {
        clearInterval(timer);
        screen.clearStatus();
      },
    };
  }

  showProgress(text: string): void {
    this.#progress = text;
  }

  showStep(name: string, { status, code, reason, durationMs }: StepReport): void {
    const duration = durationMs < 1000 ? '' : ` (${formatDuration(durationMs / 1000)})`;
    this.#printRow(name, status, `${formatWithCode(reason, code)}${duration}`);
  }

  showReport(report: Report): void {
    this.#screen.print(formatReportTable(report, this.#width, this.#program));
  }

  /** Returns a log for the steps, whose `info` lines become the progress of the current step. */
  wrapLog(log: Log): Log {
    return {
      trace: log.trace.bind(log),
      debug: log.debug.bind(log),
      info: (fields: unknown, message?: string) => this.showProgress(describeProgress(fields, message)),
      warn: (fields: unknown, message?: string) => {
        // The copy has a row of its own.
        if (!('copy' in Object(fields))) log.warn(fields, message);
      },
      error: log.error.bind(log),
      fatal: log.fatal.bind(log),
    };
  }

  #printRow(name: string, status: string, text: string): void {
    this.#printHeader();
    this.#screen.print(this.#formatRow(name, status, text, this.#width));
  }

  #printHeader(): void {
    if (!this.#hasHeader) this.#screen.print(this.#formatRow('STEP', 'STATUS', 'DETAILS', this.#width));
    this.#hasHeader = true;
  }

  #formatRow(name: string, status: string, text: string, width: number): string {
    const row = [name.padEnd(NAME_WIDTH), status.padEnd(STATUS_WIDTH), escapeControls(this.#redact(text))];
    return alignColumns([row], width).join('\n');
  }
}

function describeProgress(fields: unknown, message = String(fields)): string {
  const { percent, bytes, megabytesPerSecond, member }: Record<string, unknown> = Object(fields);
  if (typeof percent === 'number')
    return `${percent} %, ${formatBytes(Number(bytes))}, ${Number(megabytesPerSecond)} MB/s`;
  return typeof member === 'string' ? `${message}: ${member}` : message;
}

/** The report for people, without the steps: `RunView` has shown them. @param width of the terminal */
export function formatReportTable(report: Report, width = Infinity, program = 'etcd-upkeep'): string {
  const columns = Object.entries(MEMBER_COLUMNS).filter(([head]) => width >= WIDE || !ONLY_WIDE.has(head));
  const members = report.members.map((member) => columns.map(([, cell]) => cell(member, report)));
  const memberLines = alignColumns([columns.map(([head]) => head), ...members], width);
  const paragraphs = [listDetails(report), listProblems(report), listResult(report, program)].map((lines) =>
    lines.flatMap((line) => wrapLines(escapeControls(line), width - 2).join('\n  ')),
  );
  return [members.length === 0 ? [] : memberLines, ...paragraphs.toSpliced(-1, 0, listLossSteps(report))]
    .flatMap((lines) => (lines.length === 0 ? [] : ['', ...lines]))
    .join('\n');
}

const MEMBER_COLUMNS: Record<string, (member: MemberReport, report: Report) => string> = {
  MEMBER: ({ name, id }) => name || id,
  ROLE: ({ role }) => role,
  VERSION: ({ version }) => version ?? '-',
  SIZE: ({ before }) => formatSize(before, 'dbSize'),
  'IN USE': ({ before }) => formatSize(before, 'dbSizeInUse'),
  'SIZE AFTER': ({ after }) => formatSize(after, 'dbSize'),
  'IN USE AFTER': ({ after }) => formatSize(after, 'dbSizeInUse'),
  DOWNTIME: ({ unavailableSeconds }) => (unavailableSeconds === undefined ? '-' : `${unavailableSeconds} s`),
  DEFRAGMENTED: ({ defragmented, code, reason }, { outcome, steps }) => {
    if (defragmented) return 'yes';
    // The row of the step has shown that reason.
    if (reason === steps.defragment.reason) return 'no';
    // A dry run sees the sizes before the compaction.
    if (outcome === 'dry-run') return `now: ${reason}`;
    return code === 'step-not-needed' ? reason : `no: ${reason}`;
  },
};

/** A narrower terminal has no room for the columns in `ONLY_WIDE`. */
const WIDE = 120;
const ONLY_WIDE = new Set(['VERSION', 'IN USE', 'IN USE AFTER']);

const formatSize = (sizes: Sizes | undefined, which: keyof Sizes): string =>
  sizes === undefined ? '-' : formatMebibytes(sizes[which]);

function listDetails(report: Report): string[] {
  const { firstBackup, backup, copy, leaderTransfer, usage, objects, forecast } = report;
  const lines = [
    ...[firstBackup, backup].map(
      (one) => one && `backup ${one.node ? `${one.node}:${one.hostPath}` : `${one.store}/${one.name}`}`,
    ),
    copy?.status === 'done'
      ? `copy in ${copy.store}${copy.unencrypted ? `: ${copy.reason}` : ''}`
      : undefined,
    leaderTransfer && `${leaderTransfer.to} became the leader, because ${leaderTransfer.reason}`,
    leaderTransfer?.note,
    usage && formatUsageLine(usage),
    ...(objects && objects.total > 0
      ? [`${pluralize(objects.total, 'object')}: ${formatLargestResources(objects)}`, objects.note]
      : []),
    forecast?.kind === 'days'
      ? `the data will reach the quota in ${pluralize(forecast.days, 'day')} (based on ${forecast.runs} backups)`
      : undefined,
  ];
  return lines.filter((line) => line !== undefined);
}

function listProblems(report: Report): string[] {
  // The first warnings are those about the losses. `listLossSteps` has their advice.
  const losses = report.outcome === 'dry-run' ? 0 : (report.suspectedLosses?.length ?? 0);
  const warnings = report.warnings.map((text, index) => (index < losses ? splitAdvice(text)[0] : text));
  return [
    ...warnings.map((text, index) => formatWithCode(`warning: ${text}`, report.warningCodes[index])),
    ...report.problems.map((text, index) => formatWithCode(`problem: ${text}`, report.problemCodes[index])),
    ...listErrors(report).map((text) => formatWithCode(`error: ${text}`, report.errorCode)),
  ];
}

/** These lines are never wrapped, so that the commands can be pasted. */
const listLossSteps = ({ outcome, suspectedLosses = [] }: Report): string[] =>
  suspectedLosses
    .flatMap(({ nextSteps }) => (outcome === 'dry-run' ? [] : formatNextSteps(nextSteps)))
    .map((line) => escapeControls(line));

/** Leaves out an error that the row of its step has shown. */
function listErrors({ error, configuration = [], steps }: Report): string[] {
  if (configuration.length > 0) return configuration.map(({ variable, message }) => `${variable} ${message}`);
  return error === undefined || Object.values(steps).some(({ reason }) => reason === error) ? [] : [error];
}

const listResult = ({ outcome, exitCode, errorCode, ...report }: Report, program: string): string[] => [
  `${outcome} (exit code ${exitCode}) after ${formatSeconds(report.durationMs / 1000)}, ${formatMebibytes(report.reclaimedBytes)} reclaimed`,
  report.summary,
  ...(errorCode === undefined ? [] : [`For the fix, run: ${program} help ${errorCode}`]),
];

const formatLargestResources = ({ byResource }: ObjectsReport): string =>
  formatFirstFew(Object.entries(byResource).map(([name, count]) => `${count} ${name}`));

/** What fills the database, in one line. */
function formatUsageLine(usage: Usage): string {
  const { total } = usage;
  const sizes = listGroups(usage).map((each) => `${each.resource} ${formatBytes(getTotalBytes(each))}`);
  const all = `${formatBytes(getTotalBytes(total))} in values, ${formatBytes(total.historyBytes)} of them history`;
  return sizes.length === 0 ? all : `${all}: ${formatFirstFew(sizes)}`;
}

/** How many resources one line names. */
const NAMED = 5;

const formatFirstFew = (largest: readonly string[]): string =>
  `${largest.slice(0, NAMED).join(', ')}${largest.length > NAMED ? ', ...' : ''}`;
