import {
  getTotalBytes,
  isMostlyLeases,
  LEASES_ADVICE,
  listGroups,
  OTHER,
  type Usage,
} from '../../bolt/usage/usage.ts';
import type { Code } from '../../codes.ts';
import type { Config } from '../../config/config.ts';
import { isAtNoSpace } from '../../etcd/alarms.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { escapeControls, formatMebibytes, formatPercent, pluralize } from '../../util/format.ts';
import { explainLaterShortening, getKubeApiserverWindow } from './compact.ts';
import type { Policy } from './decision.ts';
import { estimateKeptDeletions } from './history.ts';
import { createPlan } from './plan.ts';
import { predictRun } from './predict.ts';
import {
  adviseOnQuota,
  describeQuotaConflict,
  findFullestMember,
  formatUsageCommand,
  type FullestMember,
  IN_A_JOB,
  isTooFullToDisarm,
  NEARLY_FULL_USAGE,
  getWarningUsage,
  TARGET_USAGE,
  THEN_DISARM,
} from './quota.ts';

// Says what to do about a full database, and which settings keep a run from freeing it: for a run, `check` and the guard.

/** Says which setting keeps the history of a full database, and how to remove it; undefined if none does. */
export function adviseOnKeptHistory(
  cluster: ClusterStatus,
  { backup, compaction }: Policy,
): string | undefined {
  if (cluster.revision === cluster.compactRevision) return undefined;
  const { enabled, retention, shortenWhenFull } = compaction;
  const off = [
    ...(backup.enabled ? [] : ['BACKUP_ENABLED']),
    ...(shortenWhenFull ? [] : ['COMPACTION_SHORTEN_WHEN_FULL']),
  ];
  const kept = getKubeApiserverWindow(cluster);
  const keepsRetention = off.length > 0 && (typeof retention !== 'number' || retention > kept);
  const noRetention = `COMPACTION_RETENTION=0, which removes all history${backup.enabled ? '' : ' without a backup'}`;
  if (!enabled) {
    const settings = `COMPACTION_ENABLED=true${keepsRetention ? ` ${noRetention}` : ''}`;
    return formatAdvice('all of the history', 'COMPACTION_ENABLED', settings);
  }
  if (off[0] === undefined) return undefined;
  if (keepsRetention) return formatAdvice('all of COMPACTION_RETENTION', off[0], noRetention);
  if (kept === 0 || !isAtNoSpace(cluster)) return undefined;
  const settings = off.map((variable) => `${variable}=true`).join(' ');
  return formatAdvice(`the ${pluralize(kept, 'revision')} that kube-apiserver keeps`, off[0], settings);
}

const formatAdvice = (history: string, variable: string, settings: string): string =>
  `A run keeps ${history}, because ${variable} is false. If that may be why etcd stays full, start a run with ${settings} ${IN_A_JOB}`;

/** Says what a run would do if a setting turns the defragmentation off; undefined if none does. */
export function explainDisabledDefrag(
  cluster: ClusterStatus,
  policy: Policy,
): { reason: string; remedy: string } | undefined {
  const plan = createPlan(cluster, policy);
  if (plan.steps.defragment.code !== 'step-disabled') return undefined;
  const variable = policy.defrag.enabled ? 'DEFRAG_SINGLE_MEMBER' : 'DEFRAG_ENABLED';
  const effect = predictRun(cluster, plan, policy).steps.compact.do
    ? 'compact, so that etcd can reuse the pages, but not shrink the file'
    : 'neither compact nor shrink the file';
  return {
    reason: `${variable} is false: a run would ${effect}`,
    remedy: `To shrink the file, start a run with ${variable}=true`,
  };
}

/** The sentences for all settings that keep a run from freeing space. Empty with default values. */
export const listSettingAdvice = (cluster: ClusterStatus, policy: Policy): string[] =>
  [
    adviseOnKeptHistory(cluster, policy),
    explainLaterShortening(cluster, policy),
    explainDisabledDefrag(cluster, policy)?.remedy,
  ].filter((advice) => advice !== undefined);

const NO_DEFRAG = 'Do not run etcdctl defrag, which can grow the file';

export const explainDeletion = ({ compactRevKey }: ClusterStatus): string =>
  compactRevKey.kind === 'known'
    ? 'Deleted objects take space until kube-apiserver compacts them: if you delete any, wait ten minutes before the next run'
    : `Deleted objects take space until they are compacted: a run with COMPACTION_RETENTION=0 removes all history ${IN_A_JOB}`;

/**
 * The advice for a run that has come too early after a deletion; undefined if deleted objects are not why the file stays large.
 * @param inspected the cluster at the start of the run, and `usage` what its backup has counted
 */
export function adviseOnRecentDeletion(
  cluster: ClusterStatus,
  inspected: ClusterStatus,
  config: Config,
  usage: Usage | undefined,
): string | undefined {
  const fullest = findFullestMember(cluster, config);
  const kept = fullest ? estimateKeptDeletions(fullest, inspected, usage) : 0;
  const goal = (fullest?.usage ?? 0) >= TARGET_USAGE ? TARGET_USAGE : getWarningUsage(config);
  if (!fullest || kept === 0 || fullest.status.dbSizeInUse - kept >= goal * fullest.quotaBytes)
    return undefined;
  const step =
    cluster.compactRevKey.kind === 'known'
      ? `Wait ten minutes for kube-apiserver's compaction, and start another run. If clients replace that much all the time, ${adviseOnQuota(config)}`
      : `Start a run with COMPACTION_RETENTION=0, which removes all history ${IN_A_JOB}`;
  const settings = listSettingAdvice(cluster, config);
  return [`Objects that are already gone still take about ${formatMebibytes(kept)}`, step, ...settings].join(
    '. ',
  );
}

/** What to do about nearly full files that a defragmentation would grow. */
export const adviseOnGrowth = (cluster: ClusterStatus, config: Config): string =>
  [
    NO_DEFRAG,
    `Delete objects (${formatUsageCommand(config)} shows the largest), or ${adviseOnQuota(config)}`,
    explainDeletion(cluster),
    ...listSettingAdvice(cluster, config),
  ].join('. ');

/** What a run at NOSPACE has seen of a member that is still full, or nearly full. */
export interface FullMember extends FullestMember {
  /** The result of `estimateReturningHistory`. */
  returningBytes: number;
  /** The result of the defragment step for this member. */
  outcome: { defragmented: boolean; code?: Code | undefined; reason?: string } | undefined;
}

/**
 * What to do about that member, whether or not NOSPACE was disarmed.
 * @param usage what this run's backup has counted
 */
export function adviseOnFullMember(
  full: FullMember,
  cluster: ClusterStatus,
  config: Config,
  usage: Usage | undefined,
): string {
  const { member, status, quotaBytes, outcome, returningBytes } = full;
  const excess = Math.max(0, status.dbSize - TARGET_USAGE * quotaBytes);
  const conflict = describeQuotaConflict([member], cluster, config);
  const reported = cluster.quotas[member.id];
  // Only the setting is in the way, so nothing has to be deleted or raised.
  if (conflict && reported && !isTooFullToDisarm(status.dbSize, reported))
    return `${conflict}. ${adviseOnHistory(config, usage, excess) ?? 'Then run again'}`;
  const mayGrow = outcome?.code === 'quota-nearly-full';
  const isUnmeasured = mayGrow && !config.backup.checkStructure;
  const keepsHistory = adviseOnKeptHistory(cluster, config) !== undefined;
  // For a file below the target, an excess of 0 would make even a little kept history look like the cause.
  const bytesToFree = excess || Infinity;
  return [
    isUnmeasured && !keepsHistory
      ? `Start a run with BACKUP_CHECK_STRUCTURE=true, which measures whether a defragmentation helps. If it does not, delete objects, or ${adviseOnQuota(config)}`
      : (explainFullFile(full) ?? adviseOnSpace(cluster, config, usage, bytesToFree)),
    isUnmeasured && keepsHistory
      ? 'Also set BACKUP_CHECK_STRUCTURE=true: without it, that run can grow the file beyond its quota'
      : undefined,
    explainDisabledDefrag(cluster, config)?.remedy,
    mayGrow ? NO_DEFRAG : undefined,
    // History that a setting keeps is already in use.
    describeExcess(full, keepsHistory ? 0 : returningBytes, usage?.total.liveBytes ?? 0),
    isTooFullToDisarm(status.dbSize, { kind: 'known', bytes: quotaBytes }) ? THEN_DISARM : undefined,
  ]
    .filter((sentence) => sentence !== undefined)
    .join('. ');
}

/** Includes the history that returns, unless even deleting all `liveBytes` would not make room for it. */
function describeExcess(
  { status, quotaBytes }: FullMember,
  returningBytes: number,
  liveBytes: number,
): string | undefined {
  const targetBytes = TARGET_USAGE * quotaBytes;
  const withHistory = status.dbSizeInUse + returningBytes;
  const expectedBytes = Math.max(status.dbSize, withHistory - targetBytes < liveBytes ? withHistory : 0);
  const excess = expectedBytes - targetBytes;
  if (excess <= 0) return undefined;
  const growth = expectedBytes - status.dbSize;
  const history =
    growth > 0
      ? ` with the ${formatMebibytes(growth)} of history that will return if clients keep writing as they did`
      : '';
  return `The file has to shrink by ${formatMebibytes(excess)}, to stay below ${formatPercent(TARGET_USAGE)} of the quota${history}`;
}

/** Undefined unless another run may shrink the file without a deletion. */
function explainFullFile({ status, quotaBytes, outcome }: FullMember): string | undefined {
  const { dbSize, dbSizeInUse } = status;
  const isDecided =
    outcome?.defragmented || outcome?.code === 'quota-nearly-full' || outcome?.code === 'step-not-needed';
  const crosses = (usage: number): boolean =>
    dbSizeInUse < usage * quotaBytes && dbSize >= usage * quotaBytes;
  if (isDecided || !(crosses(TARGET_USAGE) || crosses(NEARLY_FULL_USAGE))) return undefined;
  const why =
    outcome?.code === 'etcd-version-unsafe' ? outcome.reason : 'see why the defragment step did not';
  return `A defragmentation frees ${formatMebibytes(dbSize - dbSizeInUse)}: ${why}`;
}

/**
 * What frees space, by what this run's backup was seen to hold.
 * @param excess the bytes by which the file has to shrink
 */
export function adviseOnSpace(
  cluster: ClusterStatus,
  config: Config,
  usage: Usage | undefined,
  excess = Infinity,
): string {
  if (usage && isMostlyLeases(usage)) return `It has ${usage.leases?.count} leases: ${LEASES_ADVICE}`;
  // Without a count, removing the history comes first: it shows whether anything has to be deleted.
  const kept = usage === undefined && adviseOnKeptHistory(cluster, config);
  if (kept) return `Do not delete anything yet. ${kept}`;
  return (
    adviseOnHistory(config, usage, excess) ??
    `Delete what is not needed${describeLargest(usage)}, or ${adviseOnQuota(config)}`
  );
}

/** The resource or prefix, and the namespace, with the most live data; empty without a count. */
function describeLargest(usage: Usage | undefined): string {
  const [group] = usage ? listGroups(usage).toSorted((a, b) => b.liveBytes - a.liveBytes) : [];
  if (!usage || !group || group.resource === OTHER) return '';
  const main = usage.namespaces.find(
    ({ namespace, liveBytes }) =>
      namespace !== '' && namespace !== OTHER && liveBytes > usage.total.liveBytes / 3,
  );
  const namespace = main ? `, and ${formatMebibytes(main.liveBytes)} in the namespace ${main.namespace}` : '';
  return escapeControls(
    ` (the backup has ${formatMebibytes(group.liveBytes)} of ${group.resource}${namespace})`,
  );
}

/** Undefined unless history is what fills the database. */
function adviseOnHistory(
  { compaction }: Policy,
  usage: Usage | undefined,
  excess: number,
): string | undefined {
  const values = usage?.total;
  if (values === undefined) return undefined;
  // Unless a setting keeps it, the history in the backup has been compacted since.
  const isKept = !compaction.enabled || !compaction.shortenWhenFull;
  if (values.historyBytes <= values.liveBytes && !(isKept && values.historyBytes > excess)) return undefined;
  const history = `${formatMebibytes(values.historyBytes)} of ${formatMebibytes(getTotalBytes(values))} in values`;
  const shorten = compaction.shortenWhenFull ? '' : ' or set COMPACTION_SHORTEN_WHEN_FULL=true';
  const remedy = compaction.enabled ? `lower COMPACTION_RETENTION${shorten}` : 'set COMPACTION_ENABLED=true';
  return `History takes ${history}, so do not delete anything: ${remedy}, and run again`;
}
