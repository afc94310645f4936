import { constants } from 'node:fs';
import { dirname } from 'node:path';
import { getTotalBytes, listGroups, type Usage } from '../bolt/usage/usage.ts';
import { formatWithCode } from '../cli/output.ts';
import type { Code } from '../codes.ts';
import { openRegular } from '../util/bounded.ts';
import {
  alignColumns,
  escapeControls,
  formatBytes,
  formatMebibytes,
  formatSeconds,
  pluralize,
  stringifyJson,
  wrapLines,
} from '../util/format.ts';
import type { MemberReport, Report, Sizes } from './report.ts';
import type { ObjectsReport } from './state.ts';

/** The report for people, without the steps: `RunView` has shown them. @param width of the terminal */
export function formatReportTable(report: Report, width = Infinity): string {
  const columns = Object.entries(MEMBER_COLUMNS).filter(([head]) => width >= WIDE || !ONLY_WIDE.has(head));
  const members = report.members.map((member) => columns.map(([, cell]) => cell(member, report)));
  const memberLines = alignColumns([columns.map(([head]) => head), ...members], width);
  const paragraphs = [listDetails(report), listProblems(report), listResult(report)].map((lines) =>
    lines.flatMap((line) => wrapLines(escapeControls(line), width - 2).join('\n  ')),
  );
  return [members.length === 0 ? [] : memberLines, ...paragraphs]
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
  const { backup, copy, leaderTransfer, usage, objects, forecast } = report;
  const lines = [
    backup && `backup ${backup.store}/${backup.name}`,
    copy?.status === 'done' ? `copy in ${copy.store}` : undefined,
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
  return [
    ...report.warnings.map((text, index) => formatWithCode(`warning: ${text}`, report.warningCodes[index])),
    ...report.problems.map((text, index) => formatWithCode(`problem: ${text}`, report.problemCodes[index])),
    ...listErrors(report).map((text) => formatWithCode(`error: ${text}`, report.errorCode)),
  ];
}

/** Leaves out an error that the row of its step has shown. */
function listErrors({ error, configuration = [], steps }: Report): string[] {
  if (configuration.length > 0) return configuration.map(({ variable, message }) => `${variable} ${message}`);
  return error === undefined || Object.values(steps).some(({ reason }) => reason === error) ? [] : [error];
}

const listResult = ({
  summary,
  outcome,
  exitCode,
  errorCode,
  durationMs,
  reclaimedBytes,
}: Report): string[] => [
  `${outcome} (exit code ${exitCode}) after ${formatSeconds(durationMs / 1000)}, ${formatMebibytes(reclaimedBytes)} reclaimed`,
  summary,
  ...(errorCode === undefined ? [] : [`For the fix, run: etcd-upkeep help ${errorCode}`]),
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

const MAX_TERMINATION_BYTES = 4096;
const MAX_TERMINATION_CODES = 6;

const listFirstCodes = (codes: readonly Code[]): Code[] =>
  [...new Set(codes)].slice(0, MAX_TERMINATION_CODES);

/** The outcome for `kubectl get pod`, as JSON. kubelet keeps at most 4096 bytes. */
export function formatTerminationMessage(report: Report): string {
  const short = {
    summary: report.summary,
    outcome: report.outcome,
    exitCode: report.exitCode,
    ...(report.cluster !== undefined && { cluster: report.cluster }),
    ...(report.backup && { backup: report.backup.name, revision: report.backup.revision }),
    ...(report.compaction?.to !== undefined && { compactRevision: report.compaction.to }),
    reclaimedBytes: report.reclaimedBytes,
    steps: Object.fromEntries(Object.entries(report.steps).map(([name, { status }]) => [name, status])),
    error: report.error ?? '',
    problems: report.problems.join('; '),
    errorCode: report.errorCode,
    problemCodes: listFirstCodes(report.problemCodes),
    warningCodes: listFirstCodes(report.warningCodes),
  };
  let text = stringifyJson(short);
  // The summary has its own limit, and stays complete.
  for (let length = 1024; length >= 1 && Buffer.byteLength(text) > MAX_TERMINATION_BYTES; length /= 2) {
    const [error, problems] = [short.error, short.problems].map((value) => value.slice(0, length));
    text = stringifyJson({ ...short, error, problems });
  }
  return text;
}

/**
 * Writes the termination message to the file that kubelet reads. It writes to regular files only: a pipe may have no reader,
 * and `/dev/stdout` is the log. Outside of a pod there is no such file. It is not created in /dev.
 */
export async function writeTerminationMessage(report: Report, path: string): Promise<void> {
  const create = dirname(path) === '/dev' ? 0 : constants.O_CREAT;
  try {
    await using file = await openRegular(path, constants.O_WRONLY | create, 0o644);
    // Not with O_TRUNC, which empties the file before `openRegular` has checked it.
    await file.truncate();
    await file.writeFile(formatTerminationMessage(report));
  } catch {
    // By contract skipped if it cannot be written: the report's log line has all of it.
  }
}
