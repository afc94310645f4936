import type { CommandContext } from '../cli/output.ts';
import type { Config, Configuration } from '../config/config.ts';
import { type Diagnostic, EXIT, withCode } from '../errors.ts';
import { isAtNoSpace } from '../etcd/alarms.ts';
import type { RoleLock } from '../etcd/lock/role-lock.ts';
import type { Logger } from '../log.ts';
import type { Orders } from '../run/plan/decision.ts';
import { findFullestMember, formatQuotaUsage } from '../run/plan/quota.ts';
import type { Report } from '../run/report.ts';
import { toResourcePath } from '../util/etcd-keys.ts';
import type { Action, ClusterProbe, Observed, Observers, ProbeFacts } from './decide/action.ts';
import { decide } from './decide/decide.ts';
import { findAssessmentLimit, findRecentOutage } from './decide/next.ts';
import { toGuardPolicy, toSizes } from './decide/rescue.ts';
import type { GuardState } from './decide/state.ts';
import * as notices from './notify/notices.ts';
import { findEmptyPrefixes, probeCluster, readModRevision } from './observe/probe.ts';
import type { CheckResult, LogFinding, ProbedResult } from './result.ts';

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

type Check = CheckOptions & { configuration: Ready };
type Decided = Exclude<Action, { name: 'observe' }>;

const QUIET: CheckResult = { kind: 'quiet', exitCode: EXIT.ok };
/** The exit code is that of the run that could not help. */
const STILL_FULL: CheckResult = { kind: 'still-full', exitCode: EXIT.partial };

/**
 * Probes the cluster once, and carries out what `decide` says. Most checks end after the first decision, and cost little: the
 * code for everything else is loaded only then.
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
  const check = { ...options, configuration: { ...given, config: { ...config, warnings } } };
  const sizes = toSizes(probe, config, at);
  const fullest = findFullestMember(probe, config);
  const facts: ProbeFacts = {
    ...sizes,
    clusterId: probe.clusterId,
    revision: Math.max(...probe.members.map(({ status }) => status?.revision ?? 0)),
    quotaBytes: fullest?.quotaBytes ?? 0,
    isAtNoSpace: isAtNoSpace(probe),
    isNearlyFull: isAtNoSpace(probe) || (!!sizes.usage && sizes.usage >= config.guard.quotaUsage),
    isBusy: probe.lock !== undefined,
    blocksJobs: await blocksJobs(config, probe, options),
  };
  const first = { probe, facts, fullest, everyMs: options.everyMs, now: performance.now(), date: new Date() };
  const { action, seen } = await observeUntilDecided(first, check);
  return { ...(await act(action, seen, check)), probe: facts };
}

async function observeUntilDecided(seen: Observed, { state, context, log, configuration }: Check) {
  const situation = { state, seen, policy: toGuardPolicy(configuration.config) };
  using stack = new DisposableStack();
  let { signal } = context;
  const observers: Observers = {
    async isLoopConfirmed() {
      const { confirmWriteLoop } = await import('./observe/write-loop.ts');
      return { isLoopConfirmed: await confirmWriteLoop(situation, context.signal) };
    },
    async assessment() {
      const { assess } = await import('./observe/assess.ts');
      const limitMs = findAssessmentLimit(situation);
      if (limitMs !== undefined) signal = AbortSignal.any([signal, AbortSignal.timeout(limitMs)]);
      return assess(situation, { log, signal, stack });
    },
  };
  for (;;) {
    const action = decide(situation);
    if (action.name !== 'observe') return { action, seen: situation.seen };
    const observe = observers[action.what];
    if (observe === undefined) throw new Error(`${action.what} cannot be observed yet`);
    const { next, ...found } = await observe().catch((error: unknown) => {
      if (!signal.aborted || context.signal.aborted) throw error;
      return { isLate: true, next: {} } as const;
    });
    Object.assign(observers, next);
    situation.seen = { ...situation.seen, ...found, now: performance.now() };
  }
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

async function act(action: Decided, seen: Observed, check: Check): Promise<CheckResult> {
  const { logFinding, log, configuration } = check;
  const { facts, assessment } = seen;
  if (action.name === 'leave') {
    if (action.finding) logFinding('info', action.finding.message, action.finding.reason);
    return QUIET;
  }
  const { reassessUsage, loop } = action;
  const learned = { reassessUsage, loop, backupSpeed: assessment?.backupSpeed };
  if (action.name === 'warn') return { ...warn(action, seen, check), ...learned };
  if (action.name !== 'wait') {
    if (facts.isAtNoSpace) return rescueAtNoSpace(action, check);
    const report = await rescue(action, check);
    const kind = action.name === 'compact' && report.exitCode === EXIT.ok ? 'compaction' : 'run';
    const start = { usage: facts.usage ?? 0, stopsLoop: action.orders.stopsLoop };
    return { ...(await toOutcome(kind, report, check, start)), ...learned };
  }

  const { message = 'a run has to wait', isPosted } = action;
  if (assessment === undefined) {
    log.debug({ reason: action.reason }, message);
    return facts.isAtNoSpace ? STILL_FULL : QUIET;
  }
  const reason = `${formatQuotaUsage(assessment.fullest)}; ${action.reason}`;
  logFinding('info', message, reason);
  const notice = isPosted && notices.toPauseNotice(reason, configuration.config);
  return { kind: 'assessed', exitCode: EXIT.ok, ...learned, ...(notice && { notice }) };
}

function warn(
  action: Action & { name: 'warn' },
  { facts, fullest, cause }: Observed,
  check: Check,
): CheckResult {
  if (fullest === undefined || cause === undefined) {
    check.logFinding('warn', 'how full the databases are is not known', action.reason);
    return { kind: 'unknown-quota', exitCode: EXIT.ok, notice: notices.toUnknownQuotaNotice(action.reason) };
  }
  const { nextStep, lacksGain } = action;
  const reason = `${formatQuotaUsage(fullest)}; ${action.reason}`;
  const { isWriteLoop: _, ...fields } = cause;
  const verdict = lacksGain ? 'a run would not help' : 'the guard starts no run';
  check.log.warn({ reason, ...fields, nextStep }, `a database is nearly full, and ${verdict}`);
  const warning = { member: fullest.member.name || fullest.member.id, usage: fullest.usage, ...cause };
  const notice = notices.toWarningNotice({ ...action, reason }, cause, facts, check.configuration.config);
  return { kind: 'assessed', exitCode: EXIT.ok, warning, notice };
}

type Rescue = { reason: string; orders: Orders };

async function rescueAtNoSpace(action: Rescue, check: Check): Promise<CheckResult> {
  const { configuration, context, log, logFinding } = check;
  const { config } = configuration;
  if (config.dryRun) return toOutcome('run', await rescue(action, check), check, { isNewOutage: false });
  const { rescueFullCluster } = await import('./nospace.ts');
  const result = await rescueFullCluster(toGuardPolicy(config), { ...context, log }, (lock) =>
    rescue(action, check, lock),
  );
  if (result.kind === 'ran') return toOutcome('run-at-nospace', result.report, check, result);
  if (result.kind === 'busy') {
    logFinding('info', 'another run is at work', result.reason);
    return QUIET;
  }
  const notice = notices.toStillFullNotice(result, config);
  logFinding('warn', 'etcd is full, and another run would not help', `${result.reason}. ${notice.nextStep}`);
  return { ...STILL_FULL, notice };
}

/** Starts a run like a scheduled one, with its own report. */
async function rescue({ reason, orders }: Rescue, check: Check, roleLock?: RoleLock): Promise<Report> {
  const { configuration, context, log, state } = check;
  log.warn({ reason }, 'starting a run');
  const { runAndReport } = await import('../run/execute.ts');
  const origin = { isRescue: true, isGuardLoop: state.mode === 'loop', roleLock };
  return runAndReport(configuration, context, log, origin, orders);
}

/** If another run has taken the lock first, that one does the work. */
async function toOutcome(
  kind: CheckResult['kind'],
  report: Report,
  { configuration }: Check,
  start: notices.RescueStart,
): Promise<CheckResult> {
  if (report.outcome === 'busy') return QUIET;
  const notice = await notices.toRescueNotice(report, configuration.config, start);
  return { kind, exitCode: report.exitCode, notice };
}
