import type { CommandContext } from '../cli/output.ts';
import type { Config, Configuration } from '../config/config.ts';
import { ConfigurationError } from '../config/environment.ts';
import { type Diagnostic, EXIT, formatError, toDiagnostic, toExitCode, withCode } from '../errors.ts';
import type { RoleLock } from '../etcd/lock/role-lock.ts';
import { RAISE_QUOTA } from '../etcd/types.ts';
import type { Logger } from '../log.ts';
import { formatUsageCommand, type FullestMember } from '../run/plan/quota.ts';
import type { Report } from '../run/report.ts';
import type { Notification } from '../sinks/notify.ts';
import { toResourcePath } from '../util/etcd-keys.ts';
import { probeCurrentCluster } from './current-cluster.ts';
import { decideOnProbe, type ProbeDecision, toRescueConfig } from './decide.ts';
import { type ClusterProbe, findEmptyPrefixes } from './probe.ts';

/** A configuration without problems. */
type Ready = Extract<Configuration, { ok: true }>;

export interface CheckResult {
  kind:
    | 'quiet' // No run is needed, or another one is in progress.
    | 'unknown-quota' // No member reports its quota.
    | 'assessed' // The store was read, and no run was started.
    | 'still-full' // NOSPACE is active, and a run cannot help.
    | 'run' // A run was started below the quota.
    | 'run-at-nospace';
  exitCode: number;
  /** The quota usage of the fullest member at the probe, if the check got that far. */
  usage?: number | undefined;
  /** From this usage, the next assessment must not wait. */
  reassessUsage?: number | undefined;
  notice?: Notice;
}

/** A problem for NOTIFY_WEBHOOK_URL. */
export interface Notice extends Pick<Notification, 'summary' | 'nextStep' | 'codes' | 'report'> {
  /** The same in every check that finds this problem, whatever the sizes and times in its summary are. */
  key: string;
}

/** Logs what a check found, and why nothing was done. */
export type LogFinding = (level: 'info' | 'warn', found: string, reason: string) => void;

interface CheckOptions {
  context: CommandContext;
  log: Logger;
  isLoop: boolean;
  logFinding: LogFinding;
  /** Logs a warning about the settings or the cluster. */
  logWarning: (warning: Diagnostic) => void;
  /** Whether to open the store if a database is above GUARD_QUOTA_USAGE. */
  mayAssess: (usage: number) => boolean;
  /** Whether to start a run at NOSPACE; false for a while after a backup has failed. */
  mayRunAtNoSpace: boolean;
}

const adviseOnRoom = (config: Config): string =>
  `Delete what is not needed, or ${RAISE_QUOTA}. ` +
  (config.backup.enabled
    ? 'After a new backup, etcd-upkeep usage shows what uses the space.'
    : `See what uses the space with ${formatUsageCommand(config)}.`);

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
  const probe = await probeCurrentCluster(config.etcd, config.quotaBytes, signal);
  for (const found of probe.warnings) options.logWarning(found);
  const warning = await checkExpendable(config, probe, signal);
  if (warning !== undefined) options.logWarning(warning);
  const warnings = [...config.warnings, ...(warning === undefined ? [] : [warning])];
  const configuration = { ...given, config: toRescueConfig({ ...config, warnings }) };
  const decision = decideOnProbe(probe, config);
  const usage = decision.kind === 'full' ? undefined : decision.fullest?.usage;
  return { ...(await act(decision, configuration, options)), usage, clusterId: probe.clusterId };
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
      return options.mayAssess(decision.fullest.usage)
        ? actNearQuota(decision.fullest, configuration, options)
        : QUIET;
    default:
      return decision satisfies never;
  }
}

async function actNearQuota(
  fullest: FullestMember,
  configuration: Ready,
  options: CheckOptions,
): Promise<CheckResult> {
  const { config } = configuration;
  const { context, log, logFinding } = options;
  const { assessRescue } = await import('./assess.ts');
  const { kind, reason, filledBy, nextStep, isWriteLoop, lacksGain, reassessUsage } = await assessRescue(
    config,
    fullest,
    log,
    context.signal,
  );
  if (kind === 'run') return toOutcome('run', await rescue(configuration, options, reason), config);
  if (kind === 'quiet') {
    logFinding('info', 'no run is needed', reason);
    return QUIET;
  }
  if (kind === 'pause') {
    logFinding('info', 'no second run so soon', reason);
    return { kind: 'assessed', exitCode: EXIT.ok };
  }
  const cause = filledBy === undefined ? '' : `. Filled by: ${filledBy}`;
  // Without backups, the estimate is a minimum.
  const verdict = lacksGain && config.backup.enabled ? 'a run would not help' : 'the guard starts no run';
  const problem = withCode('quota-nearly-full', `etcd is nearly full, and ${verdict}: ${reason}${cause}`);
  // A write loop is another problem, and is not held back as a repeat.
  const key = isWriteLoop ? 'nearly-full history' : 'nearly-full';
  return {
    kind: 'assessed',
    exitCode: EXIT.ok,
    reassessUsage,
    notice: createNotice(key, problem, nextStep ?? adviseOnRoom(config)),
  };
}

async function actAtNoSpace(
  reason: string,
  configuration: Ready,
  options: CheckOptions,
): Promise<CheckResult> {
  const { config } = configuration;
  const { context, log, logFinding } = options;
  if (!options.mayRunAtNoSpace) return STILL_FULL;
  if (config.dryRun) return toOutcome('run', await rescue(configuration, options, reason), config);
  const { rescueFullCluster } = await import('./nospace.ts');
  const result = await rescueFullCluster(config, { ...context, log }, (lock) =>
    rescue(configuration, options, reason, lock),
  );
  if (result.kind === 'ran') return toOutcome('run-at-nospace', result.report, config);
  if (result.kind === 'busy') {
    logFinding('info', 'another run is at work', result.reason);
    return QUIET;
  }
  const settings = result.advice?.join('. ');
  const advice =
    settings || `That run's report says what to do: usually, delete what is not needed, or ${RAISE_QUOTA}`;
  const nextStep = settings
    ? `${settings}. If that does not help, delete what is not needed, or ${RAISE_QUOTA}.`
    : adviseOnRoom(config);
  logFinding('warn', 'etcd is full, and another run would not help', `${result.reason}. ${advice}`);
  const problem = withCode(
    'etcd-still-full',
    `etcd is full, and another run would not help: ${result.reason}`,
  );
  return { ...STILL_FULL, notice: createNotice('still-full', problem, nextStep, EXIT.partial) };
}

/** Starts a run like a scheduled one, with its own report. */
async function rescue(
  configuration: Ready,
  { context, log, isLoop }: CheckOptions,
  reason: string,
  roleLock?: RoleLock,
): Promise<Report> {
  log.warn({ reason }, 'starting a run');
  const { runAndReport } = await import('../run/execute.ts');
  return runAndReport(configuration, context, log, { isRescue: true, isGuardLoop: isLoop, roleLock });
}

/** If another run has taken the lock first, that one does the work. */
async function toOutcome(kind: CheckResult['kind'], report: Report, config: Config): Promise<CheckResult> {
  const { outcome, exitCode, deleted = [], suspectedLosses = [] } = report;
  if (outcome === 'busy') return QUIET;
  const { toNotification } = await import('../run/notification.ts');
  const { summary, nextStep, codes = [], report: short } = toNotification(report, 'guard');
  const isAtNoSpace = kind === 'run-at-nospace';
  // The checks that follow find the same problem.
  const isStillFull = isAtNoSpace && exitCode === EXIT.partial && report.steps.disarm.status !== 'done';
  const lost = suspectedLosses.flatMap(({ backup, reason }) => (reason === undefined ? [] : backup));
  const staysNearlyFull = report.warningCodes.filter((code) => code === 'quota-nearly-full');
  const key =
    isStillFull && lost.length === 0
      ? 'still-full'
      : [kind, exitCode, deleted.length > 0, ...lost, ...staysNearlyFull].join(' ');
  const why = isAtNoSpace ? 'etcd was full (NOSPACE)' : 'etcd was nearly full';
  const message = `${why}, so the guard started a rescue. ${summary}`;
  const findCause = `See whether live data or history has filled it with ${formatUsageCommand(config)}.`;
  return {
    kind,
    exitCode,
    notice: { key, summary: message, nextStep: nextStep ?? findCause, codes, report: short },
  };
}

function createNotice(
  key: string,
  problem: Diagnostic,
  nextStep: string,
  exitCode: number = EXIT.ok,
): Notice {
  const { code, message: summary } = problem;
  return { key, summary, nextStep, codes: [code], report: { summary, exitCode, errorCode: code } };
}

/** The notice of a check that threw an error. */
export function toErrorNotice(error: unknown): Notice {
  const variables = error instanceof ConfigurationError ? error.problems.map(({ variable }) => variable) : [];
  return createNotice(
    ['error', toExitCode(error), ...variables].join(' '),
    withCode(
      toDiagnostic(error).code,
      `The guard cannot check the cluster: ${formatError(error).replaceAll('\n', ' ')}`,
    ),
    'Find the cause with etcd-upkeep check. Until then, the guard cannot free a full etcd.',
    toExitCode(error),
  );
}
