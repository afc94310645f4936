import { assessBackups } from '../check/backups.ts';
import { defineCommand, ETCD_FLAGS, OUTPUT } from '../cli/command.ts';
import { ETCD_EXIT_CODES } from '../cli/help.ts';
import {
  type Columns,
  formatLine,
  formatOrDash,
  formatRows,
  formatTable,
  formatWithCode,
} from '../cli/output.ts';
import type { Code } from '../codes.ts';
import { type Config, loadConfig } from '../config/config.ts';
import { EXIT, listCodes, listMessages, toWarningFields } from '../errors.ts';
import { discover } from '../etcd/cluster/discover.ts';
import type { ClusterStatus, Member, Quota } from '../etcd/types.ts';
import { describeComparison, formatMemberById, summarizeComparison } from '../run/plan/health.ts';
import { describePause, estimatePauseSeconds } from '../run/plan/pause.ts';
import { createPlan, listAllWarnings, listMemberDecisions, type Plan } from '../run/plan/plan.ts';
import { type Outcome, predictRun } from '../run/plan/predict.ts';
import { getQuota } from '../run/plan/quota.ts';
import { mapPlannedSteps, REPORTED_STEPS } from '../run/plan/steps.ts';
import { getRole } from '../run/facts.ts';
import { readCluster } from '../run/steps/inspect.ts';
import { formatBytes, formatPercent } from '../util/format.ts';
import {
  chooseVerdict,
  formatAnswer,
  isStoreFull,
  readRecentRescue,
  STORE_TIMEOUT_MS,
} from './status/answer.ts';
import { readLastDrill } from './status/drill.ts';

export const command = defineCommand({
  summary: 'show the members, and what a run would do',
  synopsis: '[-o json]',
  help: `Reads the same variables as a run. Changes neither etcd nor the store.
A step shows maybe ("conditional": true in JSON) if it depends on how much space
the compaction frees, or on the file size that the run measures.
The last lines show a rescue of the past day, the newest backup, and whether
etcd or its backups need an action. The backups do not affect the exit code.
It reads their manifests, but not their data: verify does that.`,
  options: { output: OUTPUT },
  flags: ETCD_FLAGS,
  reportsErrorsOnStdout: true,
  exitCodes: {
    ...ETCD_EXIT_CODES,
    [EXIT.ok]: 'healthy',
    [EXIT.partial]: 'a member is unhealthy, there is an alarm, or a run would refuse a step',
  },
  parse: ({ json }) => ({ json }),
  async run({ json }, { env, print, warn, signal, columns: width }) {
    const config = loadConfig(env);
    using client = await discover(config.etcd, signal);
    const cluster = await readCluster(config, client, signal, { isReadOnly: true });
    const target = { config, env, client, cluster, signal };
    const [backups, isFull, lastRescue] = await Promise.all([
      assessBackups(target, STORE_TIMEOUT_MS),
      isStoreFull(target),
      readRecentRescue(target),
    ]);
    const plan = createPlan(cluster, config);
    const report = buildStatusReport(cluster, plan, config);
    const lastDrill = readLastDrill(env);
    const answer = {
      newestBackup: backups.newest,
      lastRescue,
      lastDrill,
      verdict: chooseVerdict(cluster, plan, config, { ...backups, isFull, lastDrill }),
    };
    for (const warning of config.warnings) warn(warning);
    print(
      json
        ? { ...report, ...answer }
        : `${formatReport(report, cluster, width)}\n${formatAnswer(answer, config, width)}`,
    );
    return isHealthy(report) ? EXIT.ok : EXIT.partial;
  },
});

type StatusReport = ReturnType<typeof buildStatusReport>;

/** Builds the document that `status -o json` prints. Sizes are in bytes. */
export function buildStatusReport(cluster: ClusterStatus, plan: Plan, config: Config) {
  const prediction = predictRun(cluster, plan, config);
  return {
    cluster: { name: config.clusterName ?? cluster.id, id: cluster.id },
    revision: cluster.revision,
    ...(cluster.compactRevision !== undefined && { compactRevision: cluster.compactRevision }),
    /** The result of comparing the voting members' data. */
    consistency: cluster.hashes.kind,
    compared: summarizeComparison(cluster),
    alarms: cluster.alarms.map(({ type, memberId }) => ({
      type,
      member: formatMemberById(cluster, memberId),
    })),
    members: cluster.members.map((member) => describeMember(member, cluster, plan, config)),
    lock: toOutlook(prediction.lock),
    steps: mapPlannedSteps((step) => toOutlook(prediction.steps[step])),
    /** If there is any problem, a run backs up and changes nothing. */
    problems: listMessages(plan.problems),
    problemCodes: listCodes(plan.problems),
    ...toWarningFields(listAllWarnings(plan)),
  };
}

type MemberCondition = ReturnType<typeof describeMember>;

function describeMember(member: Member, cluster: ClusterStatus, plan: Plan, config: Config) {
  const { status } = member;
  const quota = getQuota(member, cluster, config);
  const decision = listMemberDecisions(plan).find((decided) => decided.member.id === member.id);
  return {
    name: member.name,
    id: member.id,
    role: getRole(member, cluster),
    ...(status && {
      version: status.version,
      dbSize: status.dbSize,
      dbSizeInUse: status.dbSizeInUse,
      /** The free share of the file, from 0 to 1. */
      fragmentation: status.dbSize === 0 ? 0 : Math.max(0, 1 - status.dbSizeInUse / status.dbSize),
      ...(quota.kind === 'known' && { quotaUsage: status.dbSize / quota.bytes }),
    }),
    quota,
    /** How long a defragmentation would block the member, at its current size in use. */
    expectedPauseSeconds: estimatePauseSeconds(member, cluster),
    defragment: decision?.defragment ?? false,
    reason: decision?.reason ?? '',
  };
}

interface Outlook {
  would: 'do' | 'skip' | 'refuse';
  /** Set if it depends on the backup, or on how much space the earlier steps free. */
  conditional?: true;
  code?: Code;
  reason: string;
}

function toOutlook(decision: Outcome): Outlook {
  if (decision.do)
    return { would: 'do', ...(decision.conditional && { conditional: true }), reason: decision.reason };
  return {
    would: decision.status === 'skipped' ? 'skip' : 'refuse',
    code: decision.code,
    reason: decision.reason,
  };
}

/** Decides the exit code. An alarm counts even if a run would disarm it: until then the cluster refuses writes. */
export const isHealthy = ({ problems, alarms, steps }: StatusReport): boolean =>
  problems.length === 0 &&
  alarms.length === 0 &&
  Object.values(steps).every(({ would }) => would !== 'refuse');

/** The outlook of a step that the plan does not decide on. */
const IN_EVERY_RUN: Outlook = { would: 'do', reason: 'every run does this' };

function formatReport(report: StatusReport, status: ClusterStatus, width?: number): string {
  const { cluster, revision, compactRevision = 'unknown', consistency, steps } = report;
  const members = report.members.toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  const planned = new Map(Object.entries({ lock: report.lock, ...steps }));
  const stepRows = REPORTED_STEPS.flatMap(({ name, changesCluster }) => {
    const { would, conditional, code, reason } = planned.get(name) ?? IN_EVERY_RUN;
    const isDetailed = name === 'defragment' && would === 'do';
    // If the cluster has problems, they are the reason why each step that would change it is refused.
    const isBlocked = changesCluster && would === 'refuse' && report.problems.length > 0;
    const message = isBlocked ? 'the cluster is unhealthy, see below' : reason;
    return [
      [name, conditional ? 'maybe' : would, formatWithCode(message, code)],
      ...(isDetailed ? members.map(formatDefragmentationRow) : []),
    ];
  });
  const remarks = [
    ...report.warnings.map((text, index) => ['warning', formatWithCode(text, report.warningCodes[index])]),
    ...report.alarms.map(({ type, member }) => ['ALARM', `${type} on ${member}`]),
    ...report.problems.map((text, index) => ['PROBLEM', formatWithCode(text, report.problemCodes[index])]),
  ];
  return [
    formatLine(`${cluster.name}: revision ${revision}, compacted to ${compactRevision}`) +
      formatRows(
        [
          report.compared?.method === 'compaction' ? AGREED_EARLIER : CONSISTENCY_TEXTS[consistency],
          describeComparison(status),
          describePause(status),
        ].flatMap((text) => (text ? [[text]] : [])),
        width,
      ),
    formatTable(MEMBER_COLUMNS, members, width),
    formatRows([['STEP', 'PLAN', 'DETAILS'], ...stepRows], width),
    ...(remarks.length > 0 ? [formatRows(remarks, width)] : []),
  ].join('\n');
}

const CONSISTENCY_TEXTS: Partial<Record<StatusReport['consistency'], string>> = {
  agreed: 'the members that responded have the same data',
  mismatch: 'the members DO NOT have the same data',
};

const AGREED_EARLIER =
  'the members that responded had the same data some minutes ago; their files were not read';

const MEMBER_COLUMNS: Columns<MemberCondition> = {
  MEMBER: ({ name, id }) => name || id,
  ROLE: ({ role }) => role,
  VERSION: ({ version }) => version ?? '-',
  SIZE: ({ dbSize }) => formatOrDash(dbSize, formatBytes),
  'IN USE': ({ dbSizeInUse }) => formatOrDash(dbSizeInUse, formatBytes),
  FRAGMENTED: ({ fragmentation }) => formatOrDash(fragmentation, formatPercent),
  QUOTA: ({ quota }) => formatQuota(quota),
  'OF QUOTA': ({ quotaUsage }) => formatOrDash(quotaUsage, formatPercent),
};

function formatQuota(quota: Quota): string {
  if (quota.kind === 'none') return 'none';
  return quota.kind === 'known' ? formatBytes(quota.bytes) : 'unknown';
}

/** Formats the decision for the member's current size. In a run, the compaction comes first and frees more. */
const formatDefragmentationRow = ({ name, id, defragment, reason }: MemberCondition): string[] => [
  `  ${name || id} now`,
  defragment ? 'do' : 'skip',
  reason,
];
