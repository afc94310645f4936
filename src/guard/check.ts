import type { Config, Configuration } from '../config/config.ts';
import { type Diagnostic, EXIT, withCode } from '../errors.ts';
import type { RoleLock } from '../etcd/lock/role-lock.ts';
import { findEmptyPrefixes, probeCluster, type ClusterProbe } from './probe.ts';
import type { Logger } from '../log.ts';
import { type ProbeDecision, decideOnProbe, toRescueConfig } from './decide.ts';
import { createNotice, type Notice } from './notices.ts';
import { formatQuotaUsage } from '../run/plan/quota.ts';
import type { Report } from '../run/report.ts';
import { toResourcePath } from '../util/etcd-keys.ts';
import type { CommandContext } from '../cli/output.ts';

/** A configuration without problems. */
type Ready = Extract<Configuration, { ok: true }>;

/**
 * What a check led to: nothing; nothing because the quota is unknown; a read of the store that led to nothing; nothing because
 * a run cannot help at NOSPACE; or a run, below the quota or at NOSPACE.
 */
export interface CheckResult {
  kind: 'quiet' | 'unknown-quota' | 'assessed' | 'still-full' | 'run' | 'run-at-nospace';
  exitCode: number;
  /** What people should hear about. */
  notice?: Notice;
}

/** Logs what a check found, and why nothing was done. */
export type LogFinding = (level: 'info' | 'warn', found: string, reason: string) => void;

interface CheckOptions {
  context: CommandContext;
  log: Logger;
  logFinding: LogFinding;
  /** Logs a warning about the settings or the cluster. */
  logWarning: (warning: Diagnostic) => void;
  /** Whether to open the store if a database is above GUARD_QUOTA_USAGE. */
  mayAssess: boolean;
  /** Whether to start a run at NOSPACE; false for a while after a backup has failed. */
  mayRunAtNoSpace: boolean;
}

const MAKE_ROOM =
  'See what uses the space with etcd-upkeep usage. Delete what is not needed, or raise --quota-backend-bytes.';

const QUIET: CheckResult = { kind: 'quiet', exitCode: EXIT.ok };
/** The exit code is that of the run that could not help. */
const STILL_FULL: CheckResult = { kind: 'still-full', exitCode: EXIT.partial };

/**
 * Probes the cluster once, and acts on the result. Most checks end after the first decision, and cost little: the code for everything else is
 * loaded only then.
 * @throws Failure `unreachable`, `configuration`; EtcdError
 */
export async function checkAndAct(
  given: Ready,
  options: CheckOptions,
): Promise<CheckResult & Pick<ClusterProbe, 'clusterId'>> {
  const { config } = given;
  const { signal } = options.context;
  const probe = await probeCluster(config.etcd, config.quotaBytes, signal);
  for (const found of probe.warnings) options.logWarning(found);
  const warning = await checkExpendable(config, probe, signal);
  if (warning !== undefined) options.logWarning(warning);
  const warnings = [...config.warnings, ...(warning === undefined ? [] : [warning])];
  const configuration = { ...given, config: toRescueConfig({ ...config, warnings }) };
  return { ...(await act(decideOnProbe(probe, config), configuration, options)), clusterId: probe.clusterId };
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

async function act(
  decision: ProbeDecision,
  configuration: Ready,
  options: CheckOptions,
): Promise<CheckResult> {
  const { context, log, logFinding, mayAssess } = options;
  switch (decision.kind) {
    case 'busy':
      logFinding('info', 'another run is at work', decision.reason);
      return QUIET;
    case 'quiet':
      logFinding('info', 'no run is needed', decision.reason);
      return QUIET;
    case 'unknown-quota':
      logFinding('warn', 'how full the databases are is not known', decision.reason);
      return {
        kind: 'unknown-quota',
        exitCode: EXIT.ok,
        notice: createNotice(
          'unknown-quota',
          withCode('quota-unknown', `The guard does not know how full etcd is: ${decision.reason}`),
          'Set QUOTA_BYTES (etcd.quotaBytes in the chart).',
          EXIT.ok,
        ),
      };
    case 'full':
      return actAtNoSpace(decision.reason, configuration, options);
    case 'assess': {
      if (!mayAssess) return QUIET;
      const { assessRescue } = await import('./assess.ts');
      const { kind, reason } = await assessRescue(
        configuration.config,
        decision.fullest,
        log,
        context.signal,
      );
      if (kind === 'run') return toOutcome('run', await rescue(configuration, options, reason));
      if (kind === 'pause')
        logFinding('info', 'no second run so soon', `${formatQuotaUsage(decision.fullest)}; ${reason}`);
      if (kind !== 'warn') return { kind: 'assessed', exitCode: EXIT.ok };
      const summary = `etcd is nearly full, and a run would not help: ${formatQuotaUsage(decision.fullest)}; ${reason}`;
      return {
        kind: 'assessed',
        exitCode: EXIT.ok,
        notice: createNotice('nearly-full', withCode('quota-nearly-full', summary), MAKE_ROOM, EXIT.ok),
      };
    }
    default:
      return decision satisfies never;
  }
}

async function actAtNoSpace(
  reason: string,
  configuration: Ready,
  options: CheckOptions,
): Promise<CheckResult> {
  const { config } = configuration;
  const { context, log, logFinding } = options;
  if (!options.mayRunAtNoSpace) return STILL_FULL;
  if (config.dryRun) return toOutcome('run', await rescue(configuration, options, reason));
  const { rescueFullCluster } = await import('./nospace.ts');
  const result = await rescueFullCluster(config, { ...context, log }, (lock) =>
    rescue(configuration, options, reason, lock),
  );
  if (result.kind === 'ran') return toOutcome('run-at-nospace', result.report);
  if (result.kind === 'busy') {
    logFinding('info', 'another run is at work', result.reason);
    return QUIET;
  }
  const advice =
    "That run's report says what to do: usually, delete what is not needed, or raise --quota-backend-bytes";
  logFinding('warn', 'etcd is full, and another run would not help', `${result.reason}. ${advice}`);
  const summary = `etcd is full, and another run would not help: ${result.reason}`;
  return {
    ...STILL_FULL,
    notice: createNotice('still-full', withCode('etcd-still-full', summary), MAKE_ROOM, EXIT.partial),
  };
}

/** Starts a run like a scheduled one, with its own report. */
async function rescue(
  configuration: Ready,
  { context, log }: CheckOptions,
  reason: string,
  roleLock?: RoleLock,
): Promise<Report> {
  log.warn({ reason }, 'starting a run');
  const { runAndReport } = await import('../run/execute.ts');
  return runAndReport(configuration, context, log, { isRescue: true, roleLock });
}

/** If another run has taken the lock first, that one does the work. */
async function toOutcome(kind: CheckResult['kind'], report: Report): Promise<CheckResult> {
  const { outcome, exitCode, deleted = [], suspectedLosses = [] } = report;
  if (outcome === 'busy') return QUIET;
  const { toNotification } = await import('../run/notification.ts');
  const { summary, nextStep = MAKE_ROOM, codes = [], report: short } = toNotification(report, 'guard');
  const isAtNoSpace = kind === 'run-at-nospace';
  // The checks that follow find the same problem.
  const isStillFull = isAtNoSpace && exitCode === EXIT.partial && report.steps.disarm.status !== 'done';
  const lost = suspectedLosses.flatMap(({ backup, reason }) => (reason === undefined ? [] : backup));
  const key =
    isStillFull && lost.length === 0 ? 'still-full' : [kind, exitCode, deleted.length > 0, ...lost].join(' ');
  const why = isAtNoSpace ? 'etcd was full (NOSPACE)' : 'etcd was nearly full';
  const notice = {
    key,
    summary: `${why}, so the guard started a rescue. ${summary}`,
    nextStep,
    codes,
    report: short,
  };
  return { kind, exitCode, notice };
}
