import { createHash } from 'node:crypto';
import { EXIT, formatError, isBug, isFailure } from '../errors.ts';
import { isAtNoSpace } from '../etcd/alarms.ts';
import { readDataChange } from '../etcd/client/keys.ts';
import { type ClusterClient, discover } from '../etcd/cluster/discover.ts';
import { inspect } from '../etcd/cluster/inspect.ts';
import { tryEachVoter } from '../etcd/cluster/members.ts';
import { PAUSE_ROLE_PREFIX, RoleLock, Roles } from '../etcd/lock/role-lock.ts';
import { type ClusterStatus, type DataChange, getVoters } from '../etcd/types.ts';
import type { RunContext } from '../run/context.ts';
import { listSettingAdvice } from '../run/plan/advice.ts';
import type { Decision } from '../run/plan/decision.ts';
import { findDiskProblem } from '../run/plan/defragment.ts';
import { createPlan } from '../run/plan/plan.ts';
import { getQuota, isTooFullToDisarm, MAX_USAGE } from '../run/plan/quota.ts';
import type { StepName, StepStatus } from '../run/plan/steps.ts';
import type { Report } from '../run/report.ts';
import { formatDuration, formatMebibytes } from '../util/format.ts';
import type { GuardPolicy } from './decide/rescue.ts';

// At NOSPACE every node may have a guard, and each check may be a new process. So the lock, and the record of a run that could
// not help, are kept in etcd.

type Context = Pick<RunContext, 'holder' | 'log' | 'signal'>;

type NoSpaceResult =
  | { kind: 'ran'; report: Report; isNewOutage: boolean }
  /** `advice`: the result of `listSettingAdvice`. */
  | { kind: 'wait' | 'busy'; reason: string; advice?: string[] };

/**
 * Starts a run on a cluster at NOSPACE, unless another run is in progress, or the last one has shown that it cannot help.
 * @throws Failure `unreachable`, `configuration`; EtcdError
 */
export async function rescueFullCluster(
  config: GuardPolicy,
  context: Context,
  run: (lock: RoleLock) => Promise<Report>,
): Promise<NoSpaceResult> {
  const { holder, log, signal } = context;
  using client = await discover(config.etcd, signal);
  const first = await decideOnCluster(client, await readStatus(client, config), config);
  if (first.kind !== 'run') return first;
  const lock = new RoleLock(client, { ...config.lock, waitMs: 0, holder, log, signal });
  try {
    await lock.acquire();
    // Another run may have ended meanwhile. A member that it was defragmenting is missing in the first client.
    using current = await discover(config.etcd, signal);
    const before = await readStatus(current, config);
    const decision = await decideOnCluster(current, before, config);
    if (decision.kind !== 'run') return decision;
    const report = await run(lock);
    await recordPause(current, config, report, {
      revision: before.revision,
      attempts: decision.attempts,
    }).catch((error: unknown) => {
      if (isBug(error)) throw error;
      log.warn({ reason: formatError(error) }, 'result not recorded, the next check may repeat the run');
    });
    return { kind: 'ran', report, isNewOutage: decision.isNewOutage === true };
  } catch (error) {
    if (isFailure(error, 'locked')) return { kind: 'busy', reason: error.message };
    throw error;
  } finally {
    await lock.release();
  }
}

const readStatus = (client: ClusterClient, config: GuardPolicy): Promise<ClusterStatus> =>
  inspect(client, { consistencyCheck: false, dataDir: config.etcd.dataDir });

const readClock = (): number => Math.floor(new Date().getTime() / 1000);

async function decideOnCluster(
  client: ClusterClient,
  cluster: ClusterStatus,
  config: GuardPolicy,
): Promise<RepeatDecision | { kind: 'busy'; reason: string }> {
  if (!isAtNoSpace(cluster)) return { kind: 'busy', reason: 'NOSPACE was disarmed meanwhile' };
  const fingerprint = fingerprintCluster(cluster, config);
  const pauses = await listPauses(new Roles(client));
  const pause = pauses.find((one) => one.fingerprint === fingerprint);
  // A run that disarms NOSPACE deletes the records. After a disarm by hand, compactions pass them.
  const isNewOutage = pauses.every(({ revision }) => revision < (cluster.compactRevision ?? 0));
  if (pause === undefined) return { kind: 'run', attempts: 1, isNewOutage };
  const notableBytes = findNotableBytes(cluster, config);
  const range = { from: pause.revision, to: cluster.revision, maxBytes: notableBytes };
  const change = await tryEachVoter(client, undefined, (connection) => readDataChange(connection, range));
  const decision = decideRepeat(pause, change, { notableBytes, now: readClock() });
  return decision.kind === 'wait' ? { ...decision, advice: listSettingAdvice(cluster, config) } : decision;
}

/** Lists the recorded pauses, the newest first. */
async function listPauses(roles: Roles): Promise<RescuePause[]> {
  return (await roles.list(PAUSE_ROLE_PREFIX))
    .flatMap((role) => parsePause(role.slice(PAUSE_ROLE_PREFIX.length)) ?? [])
    .toSorted((a, b) => b.at - a.at);
}

/** Guards with different settings, and a member that comes and goes, have a record each. */
const MAX_PAUSES = 5;

/** Records a run that has left NOSPACE on. A run that failed before it had a backup is not recorded: another node's may work. */
async function recordPause(
  client: ClusterClient,
  config: GuardPolicy,
  { exitCode, steps }: Report,
  { revision, attempts }: Pick<RescuePause, 'revision' | 'attempts'>,
): Promise<void> {
  if (steps.disarm.status === 'done' || (exitCode !== EXIT.ok && exitCode !== EXIT.partial)) return;
  const cluster = await readStatus(client, config);
  if (!isAtNoSpace(cluster)) return;
  const pause: RescuePause = {
    at: readClock(),
    // What was deleted during the run is a change that the next check has to see.
    revision: Math.max(revision, cluster.compactRevision ?? 0),
    fingerprint: fingerprintCluster(cluster, config),
    attempts,
    isFinal: isFinalResult(steps, cluster, config),
  };
  const roles = new Roles(client);
  const earlier = await listPauses(roles);
  const kept = earlier.filter((one) => one.fingerprint !== pause.fingerprint).slice(0, MAX_PAUSES - 1);
  for (const old of earlier)
    if (!kept.includes(old)) await roles.delete(`${PAUSE_ROLE_PREFIX}${formatPause(old)}`);
  await roles.add(`${PAUSE_ROLE_PREFIX}${formatPause(pause)}`);
}

/** What is recorded about a run that has left a cluster at NOSPACE. */
interface RescuePause {
  /** When the run ended, in seconds since 1970. */
  at: number;
  /** The run has dealt with all changes up to this revision. */
  revision: number;
  /** The result of `fingerprintCluster` after the run. */
  fingerprint: string;
  /** How many runs in a row have not helped. */
  attempts: number;
  /** Whether the same run would certainly end the same way. Otherwise a step has failed, perhaps by chance. */
  isFinal: boolean;
}

const formatPause = ({ at, revision, fingerprint, attempts, isFinal }: RescuePause): string =>
  [at, revision, fingerprint, attempts, isFinal ? 'full' : 'failed'].join('/');

function parsePause(text: string): RescuePause | undefined {
  const [, at, revision, fingerprint, attempts, kind] =
    /^(\d+)\/(\d+)\/(\w+)\/(\d+)\/(\w+)$/.exec(text) ?? [];
  if (fingerprint === undefined) return undefined;
  const numbers = { at: Number(at), revision: Number(revision), attempts: Number(attempts) };
  return { ...numbers, fingerprint, isFinal: kind === 'full' };
}

const toStatus = (decision: Decision): StepStatus => (decision.do ? 'done' : decision.status);

/** A hash of everything except the data that decides what a run can do: alarms, members, quotas, settings and the plan. */
function fingerprintCluster(cluster: ClusterStatus, config: GuardPolicy): string {
  const { steps, members, window } = createPlan(cluster, config);
  const facts = [
    [...new Set(cluster.alarms.map(({ type }) => type))].toSorted(),
    cluster.compactRevision,
    [steps.compact, steps.defragment, steps.disarm].map(toStatus),
    // The number of revisions in a duration changes with each deletion.
    window.windowFrom === 'COMPACTION_RETENTION' ? config.compaction.retention : window.window,
    config.guard.expendable,
    // What else can keep a run from deleting those objects.
    ...(config.guard.expendable.length > 0
      ? [
          MAX_USAGE, // a record of a version with another limit does not apply
          config.backup.checkStructure,
          config.compaction.shortenWhenFull,
          getVoters(cluster).some((member) => findDiskProblem(member, cluster, config)),
        ]
      : []),
    members
      .toSorted((a, b) => a.member.id.localeCompare(b.member.id))
      .map(({ member, decision }) => {
        const quota = getQuota(member, cluster, config);
        return [member.id, quota, toStatus(decision), isTooFullToDisarm(member.status?.dbSize ?? 0, quota)];
      }),
  ];
  return createHash('sha256').update(JSON.stringify(facts)).digest('hex').slice(0, 16);
}

/** How many bytes the largest file has to lose before NOSPACE is disarmed; 0 if none has to, or if no quota is known. */
function findMissingBytes(cluster: ClusterStatus, config: GuardPolicy): number {
  const missing = getVoters(cluster).map((member) => {
    const quota = getQuota(member, cluster, config);
    return quota.kind === 'known' ? (member.status?.dbSize ?? 0) - MAX_USAGE * quota.bytes : 0;
  });
  return Math.max(0, ...missing);
}

/** Whether a run that has left NOSPACE on would end the same way again, given the cluster's status after that run. */
function isFinalResult(
  steps: Record<StepName, { status: StepStatus }>,
  cluster: ClusterStatus,
  config: GuardPolicy,
): boolean {
  const plan = createPlan(cluster, config);
  const isExpected = (step: 'compact' | 'defragment' | 'disarm', isRefusalPlanned = false): boolean => {
    const { status } = steps[step];
    if (status === 'refused') return isRefusalPlanned || toStatus(plan.steps[step]) === 'refused';
    return status !== 'failed';
  };
  const hasRefusedMember = plan.members.some(({ decision }) => toStatus(decision) === 'refused');
  return (
    isExpected('compact') &&
    isExpected('defragment', hasRefusedMember) &&
    isExpected('disarm', findMissingBytes(cluster, config) > 0)
  );
}

/**
 * How many deleted bytes are worth a run at once. Half of what is missing, because data can take twice its size in the file.
 * If that is unknown, 1 % of the file.
 */
function findNotableBytes(cluster: ClusterStatus, config: GuardPolicy): number {
  const largest = Math.max(...getVoters(cluster).map(({ status }) => status?.dbSize ?? 0));
  return findMissingBytes(cluster, config) / 2 || largest / 100;
}

/** `attempts`: how many runs in a row will not have helped if this one does not. */
type RepeatDecision =
  | { kind: 'run'; attempts: number; isNewOutage?: boolean }
  | { kind: 'wait'; reason: string; advice?: string[] };

/**
 * Writes and large deletions start a run at once. Keys that expire with their lease do not, until they add up: Events do that all
 * the time. After other small deletions, and after a failed step, the time between runs doubles: 0, 1, 2, 4 minutes.
 * @param now seconds since 1970
 */
function decideRepeat(
  { at, attempts, isFinal }: RescuePause,
  { hasWrites, deletedBytes, onlyLeasedKeys }: DataChange,
  { notableBytes, now }: { notableBytes: number; now: number },
): RepeatDecision {
  if (hasWrites || deletedBytes >= notableBytes) return { kind: 'run', attempts: 1, isNewOutage: hasWrites };
  const ago = `the last rescue ended ${formatDuration(Math.max(0, now - at))} ago`;
  const deleted =
    deletedBytes === 0 ? 'nothing has changed' : `only ${formatMebibytes(deletedBytes)} was deleted`;
  if (isFinal && onlyLeasedKeys)
    return { kind: 'wait', reason: `${ago} and could not disarm NOSPACE; ${deleted} since` };
  const doublings = isFinal ? attempts - 2 : attempts - 1;
  // The absolute value keeps a clock that is ahead from prolonging the pause.
  const left = (doublings < 0 ? 0 : 60 * 2 ** doublings) - Math.abs(now - at);
  if (left <= 0) return { kind: 'run', attempts: attempts + 1 };
  const result = isFinal ? 'could not disarm NOSPACE' : 'a step failed';
  return {
    kind: 'wait',
    reason: `${ago} and ${result}; ${deleted} since. The next run starts in ${formatDuration(left)}`,
  };
}
