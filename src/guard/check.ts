import type { CommandContext } from '../cli/output.ts';
import type { Config, Configuration } from '../config/config.ts';
import { type Diagnostic, EXIT, withCode } from '../errors.ts';
import { isAtNoSpace } from '../etcd/alarms.ts';
import type { RoleLock } from '../etcd/lock/role-lock.ts';
import type { Logger } from '../log.ts';
import { allowsShortening } from '../run/plan/compact.ts';
import { findFullestMember, formatQuotaUsage, type FullestMember } from '../run/plan/quota.ts';
import type { Report } from '../run/report.ts';
import { toResourcePath } from '../util/etcd-keys.ts';
import { formatDuration } from '../util/format.ts';
import {
  canStopLoopLater,
  computeLead,
  findAssessmentLimit,
  findGrownUsage,
  findRecentOutage,
  hasRefilled,
  isAboutToFill,
  mayAssess,
  mayRunUrgently,
} from './decide/next.ts';
import type { GuardState } from './decide/state.ts';
import { decideOnProbe, type ProbeDecision, toLoopConfig, toRescueConfig, toSizes } from './decide/rescue.ts';
import {
  createNotice,
  type RescueStart,
  toPauseNotice,
  toRescueNotice,
  toStillFullNotice,
  toWarningNotice,
} from './notify/notices.ts';
import { type ClusterProbe, findEmptyPrefixes, probeCluster, readModRevision } from './observe/probe.ts';
import type { CheckResult, LogFinding, ProbedResult, ProbeFacts } from './result.ts';

/** A configuration without problems. */
type Ready = Extract<Configuration, { ok: true }>;

interface CheckOptions {
  context: CommandContext;
  log: Logger;
  /** What the earlier checks of this process have found. */
  state: GuardState;
  everyMs: number;
  /** `NAMESPACE/NAME` of this check's Kubernetes Job. */
  job: string | undefined;
  logFinding: LogFinding;
  /** Logs a warning about the settings or the cluster. */
  logWarning: (warning: Diagnostic) => void;
}

interface Probed extends CheckOptions {
  probe: ClusterProbe;
  facts: ProbeFacts;
}

const QUIET: CheckResult = { kind: 'quiet', exitCode: EXIT.ok };
/** The exit code is that of the run that could not help. */
const STILL_FULL: CheckResult = { kind: 'still-full', exitCode: EXIT.partial };

/**
 * Probes the cluster once, and acts on the result. Most checks end after the first decision, and cost little: the code for everything else is
 * loaded only then.
 * @throws Failure `unreachable`, `configuration`; EtcdError
 */
export async function checkAndAct(given: Ready, options: CheckOptions): Promise<ProbedResult> {
  const { config } = given;
  const { state, context } = options;
  const { signal } = context;
  const probe = await probeCluster(config.etcd, config.quotaBytes, signal);
  const at = performance.now();
  for (const found of probe.warnings) options.logWarning(found);
  // etcd counts all of those objects, so a check that stays does that only once.
  const isRepeat = state.mode === 'stay' && state.probe !== undefined;
  const warning = isRepeat ? undefined : await checkExpendable(config, probe, signal);
  if (warning !== undefined) options.logWarning(warning);
  const warnings = [...config.warnings, ...(warning === undefined ? [] : [warning])];
  const configuration = { ...given, config: toRescueConfig({ ...config, warnings }) };
  const decision = decideOnProbe(probe, config);
  const sizes = toSizes(probe, config, at);
  const facts: ProbeFacts = {
    ...sizes,
    clusterId: probe.clusterId,
    revision: Math.max(...probe.members.map(({ status }) => status?.revision ?? 0)),
    quotaBytes: findFullestMember(probe, config)?.quotaBytes ?? 0,
    isAtNoSpace: isAtNoSpace(probe),
    isNearlyFull: isAtNoSpace(probe) || (!!sizes.usage && sizes.usage >= config.guard.quotaUsage),
    isBusy: decision.kind === 'busy',
    blocksJobs: await blocksJobs(config, probe, options),
  };
  return { ...(await act(decision, configuration, { ...options, probe, facts })), probe: facts };
}

/** Without their leaders, no Job starts. Each renews a Lease of this name every two seconds, unless it needs no election. */
const CONTROLLERS = ['kube-controller-manager', 'kube-scheduler'];

async function blocksJobs(config: Config, probe: ClusterProbe, options: CheckOptions): Promise<boolean> {
  const { job, state, context } = options;
  const target = { endpoint: probe.endpoint, settings: config.etcd, signal: context.signal };
  const read = (key: string) => readModRevision(target, config.objectPrefix + key);
  // If another etcd is full, such as one for Events, Kubernetes still starts checks.
  if (isAtNoSpace(probe)) return job !== undefined && (await read(`jobs/${job}`)) !== 0;
  const outage = findRecentOutage(state, performance.now());
  if (outage === undefined) return false;
  const renewals = await Promise.all(CONTROLLERS.map((name) => read(`leases/kube-system/${name}`)));
  return renewals.some((revision = outage) => revision > 0 && revision <= outage);
}

/** A misspelled name in GUARD_EXPENDABLE would otherwise show only when the cluster is full. @returns a warning */
async function checkExpendable(
  config: Config,
  { endpoint }: ClusterProbe,
  signal: AbortSignal,
): Promise<Diagnostic | undefined> {
  const { expendable } = config.guard;
  if (expendable.length === 0) return undefined;
  const toPrefix = (resource: string): string => `${config.objectPrefix}${toResourcePath(resource)}`;
  const empty = await findEmptyPrefixes(
    { endpoint, settings: config.etcd, signal },
    expendable.map(toPrefix),
  );
  if (empty.length === 0) return undefined;
  const names = expendable.filter((resource) => empty.includes(toPrefix(resource)));
  return withCode(
    'config-suspicious',
    `GUARD_EXPENDABLE lists ${names.join(', ')}, but etcd has no keys under ${empty.join(', ')}. Use the name of the ` +
      'resource as etcd-upkeep usage shows it',
  );
}

async function act(decision: ProbeDecision, configuration: Ready, options: Probed): Promise<CheckResult> {
  const { logFinding } = options;
  switch (decision.kind) {
    case 'busy':
      logFinding('info', 'another run is at work', decision.reason);
      return QUIET;
    case 'quiet':
      logFinding('info', 'no run is needed', decision.reason);
      return QUIET;
    case 'unknown-quota': {
      logFinding('warn', 'how full the databases are is not known', decision.reason);
      const problem = withCode(
        'quota-unknown',
        `The guard does not know how full etcd is: ${decision.reason}`,
      );
      const notice = createNotice(
        'unknown-quota',
        problem,
        'Set QUOTA_BYTES (etcd.quotaBytes in the chart).',
      );
      return { kind: 'unknown-quota', exitCode: EXIT.ok, notice };
    }
    case 'full':
      return actAtNoSpace(decision.reason, configuration, options);
    case 'assess':
      return (
        (await stopWriteLoop(decision.fullest, configuration, options)) ??
        actNearQuota(decision.fullest, configuration, options)
      );
  }
}

/** Removes now what a rescue would remove at NOSPACE. @returns undefined unless history is about to fill etcd */
async function stopWriteLoop(
  fullest: FullestMember,
  configuration: Ready,
  options: Probed,
): Promise<CheckResult | undefined> {
  const { state, probe, facts, everyMs, context } = options;
  const config = toLoopConfig(configuration.config, probe);
  if (!isAboutToFill(state, facts, everyMs) || !allowsShortening(config)) return undefined;
  const leadMs = computeLead(state, facts, everyMs);
  const { confirmWriteLoop } = await import('./observe/write-loop.ts');
  if (!(await confirmWriteLoop(config, leadMs, context.signal))) return undefined;
  const reason = `${formatQuotaUsage(fullest)}, and history would fill it within ${formatDuration(leadMs / 1000)}`;
  const report = await rescue({ ...configuration, config }, options, reason);
  return { ...(await toOutcome('run', report, config, fullest)), isAfterLoop: true };
}

async function actNearQuota(
  fullest: FullestMember,
  configuration: Ready,
  options: Probed,
): Promise<CheckResult> {
  const { config } = configuration;
  const { state, facts, context, log, logFinding } = options;
  if (!mayAssess(state, fullest.usage, config, performance.now()) && !hasRefilled(state, facts, config))
    return QUIET;
  const { assessRescue } = await import('./observe/assess.ts');
  const seen = {
    fullest,
    grownUsage: findGrownUsage(state, fullest.usage),
    probes: [state.probe ?? facts, facts],
    canStopLoop:
      config.compaction.enabled &&
      allowsShortening(config) &&
      canStopLoopLater(state, facts, options.everyMs),
  };
  const limitMs = seen.canStopLoop ? findAssessmentLimit(state, facts, options.everyMs) : Infinity;
  const limit = AbortSignal.any(limitMs < Infinity ? [AbortSignal.timeout(limitMs)] : []);
  const signal = AbortSignal.any([context.signal, limit]);
  const assessment = await assessRescue(config, seen, log, signal).catch((error: unknown) => {
    if (!limit.aborted || context.signal.aborted) throw error;
  });
  if (assessment === undefined) return QUIET; // the next probe is due
  const { kind, reason, reassessUsage, backupSpeed, isAfterLoop, ...found } = assessment;
  if (kind === 'run' || kind === 'compact') {
    const chosen = { ...config, defrag: { ...config.defrag, withheldFor: found.withheldFor } };
    const report = await rescue({ ...configuration, config: chosen }, options, reason);
    return { ...(await toOutcome('run', report, chosen, fullest)), reassessUsage, backupSpeed };
  }
  if (kind === 'quiet') {
    logFinding('info', 'no run is needed', reason);
    return QUIET;
  }
  if (kind === 'pause') {
    logFinding('info', found.withheldFor ? 'a run has to wait' : 'no second run so soon', reason);
    // Without growth, the message of the last rescue has said it all. A write loop grows the file during that rescue.
    const hasGrown = !isAfterLoop && fullest.usage >= (seen.grownUsage ?? Infinity);
    return {
      kind: 'assessed',
      exitCode: EXIT.ok,
      backupSpeed,
      isAfterLoop,
      isWaiting: found.withheldFor === 'write-loop',
      ...(hasGrown && { notice: toPauseNotice(reason, config) }),
    };
  }
  const notice = toWarningNotice({ reason, ...found }, fullest, config);
  return { kind: 'assessed', exitCode: EXIT.ok, reassessUsage, backupSpeed, warning: found.warning, notice };
}

async function actAtNoSpace(
  reason: string,
  configuration: Ready,
  options: CheckOptions,
): Promise<CheckResult> {
  const { config } = configuration;
  const { context, log, logFinding } = options;
  if (!mayRunUrgently(options.state, performance.now())) return STILL_FULL;
  if (config.dryRun)
    return toOutcome('run', await rescue(configuration, options, reason), config, { isNewOutage: false });
  const { rescueFullCluster } = await import('./nospace.ts');
  const result = await rescueFullCluster(config, { ...context, log }, (lock) =>
    rescue(configuration, options, reason, lock),
  );
  if (result.kind === 'ran') return toOutcome('run-at-nospace', result.report, config, result);
  if (result.kind === 'busy') {
    logFinding('info', 'another run is at work', result.reason);
    return QUIET;
  }
  const notice = toStillFullNotice(result, config);
  logFinding('warn', 'etcd is full, and another run would not help', `${result.reason}. ${notice.nextStep}`);
  return { ...STILL_FULL, notice };
}

/** Starts a run like a scheduled one, with its own report. */
async function rescue(
  configuration: Ready,
  { context, log, state }: CheckOptions,
  reason: string,
  roleLock?: RoleLock,
): Promise<Report> {
  log.warn({ reason }, 'starting a run');
  const { runAndReport } = await import('../run/execute.ts');
  return runAndReport(configuration, context, log, {
    isRescue: true,
    isGuardLoop: state.mode === 'loop',
    roleLock,
  });
}

/** If another run has taken the lock first, that one does the work. */
async function toOutcome(
  kind: 'run' | 'run-at-nospace',
  report: Report,
  config: Config,
  start: RescueStart,
): Promise<CheckResult> {
  if (report.outcome === 'busy') return QUIET;
  const { exitCode } = report;
  const isCompaction = config.defrag.withheldFor !== undefined && exitCode === EXIT.ok;
  return {
    kind: isCompaction ? 'compaction' : kind,
    exitCode,
    notice: await toRescueNotice(report, config, start),
  };
}
