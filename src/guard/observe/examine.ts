import { listGroups } from '../../bolt/usage/usage.ts';
import type { Config } from '../../config/config.ts';
import type { Connection } from '../../etcd/client/connection.ts';
import { KeyReader } from '../../etcd/client/key-reader.ts';
import { getPrefixEnd } from '../../etcd/client/keys.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { explainDisabledDefrag, listSettingAdvice } from '../../run/plan/advice.ts';
import { createPlan, type Plan } from '../../run/plan/plan.ts';
import { MAX_USAGE } from '../../run/plan/quota.ts';
import { OWN_PREFIX } from '../../util/etcd-keys.ts';
import type { Pace } from '../decide/pace.ts';
import {
  decideRescue,
  type Estimate,
  mayWaitForLoop,
  type RescueDecision,
  toLoopDecision,
  WAIT_FOR_LOOP,
} from '../decide/rescue.ts';
import type { SteadyFacts } from '../decide/steady.ts';
import { type Cause, findCause } from '../estimate/cause.ts';
import { applyPaces, measureGrowth } from '../estimate/growth.ts';
import { estimatePackingGain, estimateRefilledBytes, isCleanedUp } from '../estimate/refill.ts';
import { estimateSpace, type PastBackup, type Revisions } from '../estimate/space.ts';
import { findTopResource } from '../estimate/top-resource.ts';
import { takeCensus } from './census.ts';
import { sampleKeys } from './sample.ts';

interface Examination extends SteadyFacts {
  /** To the fullest member. */
  connection: Connection;
  cluster: ClusterStatus;
  config: Config;
  past: PastBackup | undefined;
  sinceRescueMs?: number | undefined;
  /** The time since a rescue on any node has stopped a write loop. */
  sinceLoopMs?: number | undefined;
  /** The probe's size in use, as a part of the quota. The check examines once when that passes GUARD_QUOTA_USAGE. */
  inUse?: number | undefined;
  /** Whether a write loop will fill etcd soon. */
  isLooping?: (() => Promise<boolean>) | undefined;
  /** The paces from the last probes until now. */
  readPaces?: () => Promise<Pace[]>;
  /** Gets whatever fails, or does not fit into the limits. The decision is then made without that part. */
  onError: (error: unknown, leftOut: string) => undefined;
}

/** For all requests, and the pauses between them. During a flood, two thirds of it are pauses. */
const TIME_LIMIT_MS = 60_000;
const FREE_PAGES = 'the free pages of the file';

/** Reads the fullest member to decide whether a run helps. A warning comes with its cause. */
export async function examineMember(examination: Examination): Promise<RescueDecision & { cause?: Cause }> {
  const { connection, cluster, fullest, grownUsage, config, past, sinceRescueMs, now, onError } = examination;
  const { objectPrefix } = config;
  const { status } = fullest;
  let looping: Promise<boolean> | undefined;
  const isLooping = (): Promise<boolean> | undefined => (looping ??= examination.isLooping?.());
  const { sinceLoopMs = Infinity, inUse = 0 } = examination;
  // The pause after a write loop ends early if other writes have taken the room.
  const hasRoom = inUse < config.guard.quotaUsage;
  if (sinceLoopMs < config.guard.minPauseMs && fullest.usage < MAX_USAGE && (hasRoom || (await isLooping())))
    return toLoopDecision(sinceLoopMs);

  const reader = new KeyReader(connection, { timeLimitMs: TIME_LIMIT_MS });
  const leaveOut = (part: string) => (error: unknown) => onError(error, part);
  const isUnchanged =
    (await hasOnlyOwnWrites(reader, past?.rescueRevision).catch(
      leaveOut('the writes since the last rescue'),
    )) ?? false;
  const plan = createPlan(cluster, config);
  const disabledDefrag = explainDisabledDefrag(cluster, config)?.reason;
  const packingGain = estimatePackingGain(status, cluster, past);
  async function decide(estimate: Estimate): Promise<RescueDecision> {
    const decided = decideRescue(cluster, config, plan.problems, {
      fullest,
      grownUsage,
      estimate: { ...estimate, packingGain },
      now,
      sinceRescueMs,
      isUnchanged,
      disabledDefrag,
    });
    const mayWait = decided.kind === 'run' && mayWaitForLoop(fullest, estimate, config);
    return mayWait && (await isLooping()) ? WAIT_FOR_LOOP : decided;
  }
  const free = Math.max(0, status.dbSize - status.dbSizeInUse);
  const refilledBytes = estimateRefilledBytes(status, cluster, past, config);
  const unsampled = await decide({ bytes: free, refilledBytes, includesHistory: true, basis: FREE_PAGES });
  if (unsampled.kind !== 'warn') return unsampled;

  const revisions = planRevisions(cluster, plan);
  const census = await takeCensus(reader, objectPrefix, past, onError).catch(
    leaveOut('the counts and the sample'),
  );
  const sampling = { connection, reader, objectPrefix, revisions, past, onError };
  const sample = census && (await sampleKeys({ ...sampling, census }).catch(leaveOut('the sample')));
  const isKubernetes = cluster.compactRevKey.kind === 'known';
  const space = estimateSpace({
    status,
    revisions,
    isKubernetes,
    past,
    counts:
      census?.byGroup ??
      new Map(past?.usage && listGroups(past.usage).map((one) => [one.resource, one.keys])),
    sample: sample ?? { groups: new Map(), busiest: [], bytesPerRevision: 0 },
  });
  const keepsAll = revisions.target === revisions.compactRevision;
  // A run on a guess is worth it once, because its backup measures the history. Without backups, every check would guess again.
  const mayGuess = config.backup.enabled;
  const decision = await decide({
    bytes: mayGuess ? space.reclaimable : space.sampledReclaimable,
    historyBytes: space.overwritten + space.deleted + (mayGuess ? space.unexplained : 0),
    refilledBytes: census && isCleanedUp(census, revisions, past, config) ? 0 : refilledBytes,
    includesHistory: !mayGuess || keepsAll || isKubernetes || past?.usage !== undefined,
    basis: keepsAll
      ? `${FREE_PAGES}: a run would keep all of the history`
      : `${past?.usage ? `${past.name} and ` : ''}a sample of the keys`,
  });
  if (decision.kind !== 'warn') return decision;
  // An ordinary burst looks like a write loop, so that is worth a warning only once it takes more room.
  if (decision.withheldFor === 'write-loop' && hasRoom && fullest.usage < (grownUsage ?? 0))
    return { ...decision, kind: 'pause' };

  const top = census && (await findTopResource(census, space, sample, past));
  const paces = (await examination.readPaces?.()) ?? [];
  const sinceBackup = census && measureGrowth({ cluster, fullest, census, space, past, now });
  const growth = applyPaces(sinceBackup ?? {}, paces, cluster, performance.now());
  const cause = findCause(space, top, growth, { ...config, isKubernetes });
  if (decision.fallbackStep !== undefined) cause.nextStep ??= decision.fallbackStep;
  if (decision.nextStep !== undefined)
    cause.nextStep = cause.isWriteLoop ? `${decision.nextStep} ${cause.nextStep}` : decision.nextStep;
  else if (cause.nextStep !== undefined)
    for (const advice of listSettingAdvice(cluster, config)) cause.nextStep += ` ${advice}.`;
  // Without backups, the decision has used a minimum.
  const mayHelp = !mayGuess && space.reclaimable - refilledBytes >= config.defrag.minReclaimBytes;
  return { ...decision, cause, lacksGain: decision.lacksGain === true && !mayHelp };
}

function planRevisions({ revision, compactRevision = 0 }: ClusterStatus, plan: Plan): Revisions {
  const target = plan.steps.compact.do ? (plan.compactTarget ?? 0) : 0;
  return { revision, compactRevision, target: Math.max(compactRevision, target) };
}

/** Whether only the run that took its backup at this revision has written since. It updates each of our keys at most once. */
async function hasOnlyOwnWrites(reader: KeyReader, since: number | undefined): Promise<boolean> {
  if (since === undefined) return false;
  const key = Buffer.from(OWN_PREFIX);
  const { kvs, revision } = await reader.request({
    key,
    range_end: getPrefixEnd(key),
    keys_only: true,
  });
  const updates = kvs.filter(({ mod_revision }) => Number(mod_revision) > since).length;
  const lockRelease = 1;
  return revision - since === updates + lockRelease;
}
