import type { Config } from '../../config/config.ts';
import { type ClusterStatus, formatMember, type Member } from '../../etcd/types.ts';
import { pluralize } from '../../util/format.ts';
import { explainLaterShortening, getKubeApiserverWindow } from './compact.ts';
import type { Policy } from './decision.ts';
import { filterAlarms } from './health.ts';
import { createPlan } from './plan.ts';
import { predictRun } from './predict.ts';
import { adviseOnQuota, formatUsageCommand } from './quota.ts';

// Names the settings that keep a run from freeing a full database, for the advice of a run, `check` and the guard.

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
  if (kept === 0 || filterAlarms(cluster, 'NOSPACE').length === 0) return undefined;
  const settings = off.map((variable) => `${variable}=true`).join(' ');
  return formatAdvice(`the ${pluralize(kept, 'revision')} that kube-apiserver keeps`, off[0], settings);
}

const formatAdvice = (history: string, variable: string, settings: string): string =>
  `A run keeps ${history}, because ${variable} is false. If that may be why etcd stays full, start a run with ${settings}`;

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

/**
 * What to do about nearly full members that were not defragmented, because their files would or could grow.
 * @param isUncertain whether a compaction has changed the pages since the backup
 */
export function adviseOnGrowth(
  members: readonly Member[],
  cluster: ClusterStatus,
  config: Config,
  isUncertain: boolean,
): string {
  const remedy = `objects (${formatUsageCommand(config)} shows the largest), or ${adviseOnQuota(config)}`;
  return [
    `This run did not defragment ${members.map(formatMember).join(', ')}`,
    `Do not run etcdctl defrag, which ${isUncertain ? 'could' : 'would'} do the same`,
    isUncertain
      ? `Start another run, because the backup is from before a compaction. If that run warns too, delete ${remedy}`
      : `Delete ${remedy}`,
    cluster.compactRevKey.kind === 'known'
      ? 'Deleted objects take space until kube-apiserver compacts them'
      : 'Deleted objects take space until they are compacted: a run with COMPACTION_RETENTION=0 removes all history',
    ...listSettingAdvice(cluster, config),
  ].join('. ');
}
