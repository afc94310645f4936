import type { LossAlarm } from './decide.ts';

// What an operator reads about a suspected loss.

/** A suspected loss, as the report and the messages show it. */
export interface LossHold {
  backup: string;
  /** True if commands find it only with `--store copy`. */
  isCopy?: boolean | undefined;
  /** What suggests the loss; missing if an earlier run found it. */
  reason?: string;
  /** The node on whose disk the backup is. */
  node?: string;
  /** The backup's directory in the store, if it is not the one of this cluster ID. */
  directory?: string;
  /** Set if the backup is in neither store of this process. */
  isElsewhere?: true;
  /** Set if the backup is no longer on its node, or in the store. */
  isGone?: true;
  /** Set if another node may have a newer backup from before the loss. */
  isUncertain?: true;
  /** The backup's cluster ID, if it may be that of another cluster with the same name. */
  otherId?: string;
  /** A newer backup with another cluster ID that may be the last good one instead. */
  newer?: string;
  /** Set if the cluster has been restored from the backup since. */
  isRestored?: true;
  /** Set if only the rule for applications suggests the loss. */
  isApplicationsOnly?: true;
}

export const toLossHold = ({
  backup,
  place,
  reason,
  node,
  directory,
  isUncertain,
  otherId,
  newer,
  isRestored,
  fall,
}: LossAlarm) => ({
  backup,
  isCopy: place === 'copy',
  ...(reason !== undefined && { reason }),
  ...(node !== undefined && { node }),
  ...(directory !== undefined && { directory }),
  ...(place === 'elsewhere' && { isElsewhere: true as const }),
  ...(place === 'gone' && { isGone: true as const }),
  ...(isUncertain && { isUncertain }),
  ...(otherId !== undefined && { otherId }),
  ...(newer !== undefined && { newer }),
  ...(isRestored && { isRestored }),
  ...(fall?.isApplicationsOnly && { isApplicationsOnly: true as const }),
});

/** How the operator runs commands on this store. */
export interface Invocation {
  /** True in a pod. Commands then go through the kubectl plugin. */
  isInKubernetes?: boolean;
  /** Set if the store has directories of several cluster IDs, so that commands need `--cluster`. */
  among?: { root: string; cluster: string } | undefined;
  /** The cluster's newest backup, if `latest` may be another cluster's. */
  newest?: string | undefined;
  /** Set if the store has no backup from after the loss yet. */
  needsBackup?: boolean;
}

export const formatProgram = ({ isInKubernetes }: Invocation): string =>
  isInKubernetes ? 'kubectl etcd-upkeep' : 'etcd-upkeep';

const formatFlags = ({ isCopy, node }: LossHold, { among }: Invocation, isRelease = false): string =>
  `${isCopy && !(isRelease && node) ? ' --store copy' : ''}${among ? ` --cluster ${among.cluster}` : ''}`;

/** The key file has this name in the installation guide. Outside of Kubernetes, a variable names it. */
const formatIdentity = ({ backup }: LossHold, { isInKubernetes }: Invocation): string =>
  isInKubernetes && backup.endsWith('.age') ? ' --identity backup-key.txt' : '';

/** The command that shows what is gone. `diff` needs both backups on one node. */
export function formatDiffCommand(hold: LossHold, invocation: Invocation = {}): string {
  const { backup, node, directory, isElsewhere, isGone } = hold;
  const { isInKubernetes, among, newest = 'latest' } = invocation;
  const program = formatProgram(invocation);
  if (isGone) return `${program} list${formatFlags(hold, invocation)}`;

  const isBackupFirst = node !== undefined && (isElsewhere || invocation.needsBackup);
  const older = directory && among ? `${among.root}/${directory}/${backup}` : backup;
  const diff = `${program} diff ${older} ${isBackupFirst ? 'latest' : newest}${formatFlags(hold, invocation)}${formatIdentity(hold, invocation)}`;
  if (!isBackupFirst) return diff;
  return isInKubernetes ? `${program} run --node ${node} && ${diff}` : `${program} backup && ${diff}`;
}

export const TURN_OFF_APPLICATIONS =
  'If you delete applications routinely, set BACKUP_LOSS_APPLICATIONS=false (in the chart: backup.lossApplications)';

export interface NextStep {
  what: string;
  command?: string;
}

export function listNextSteps(hold: LossHold, invocation: Invocation = {}): NextStep[] {
  const { isInKubernetes, among } = invocation;
  const { backup, node, directory = among?.cluster, isCopy, isElsewhere, isGone, isUncertain } = hold;
  const program = formatProgram(invocation);
  // Without the plugin, the operator has to go to the node.
  const [onEach, there] = isInKubernetes
    ? ['', '']
    : [', on each node', isElsewhere && node ? `, on ${node}` : ''];

  const find = {
    what: `Find the newest backup from before the loss${onEach}`,
    command: `${program} list${formatFlags({ backup }, invocation)}`,
  };
  const diff = { what: `See what is gone${there}`, command: formatDiffCommand(hold, invocation) };
  const browse = [
    {
      what: 'To recover objects, copy docs/browse/recover.sh from your checkout, then',
      command: `bash recover.sh start ${backup}${directory ? ` --cluster ${directory}` : ''}${formatIdentity(hold, invocation)}`,
    },
    { what: 'Or restore the cluster (docs/restore.md)' },
  ];
  // The flag comes first: a command that is cut off must not end the operator's own hold.
  const release = {
    what: `Then end the alarm${there}`,
    command: `${program} release --loss-only ${backup}${formatFlags(hold, invocation, true)}`,
  };
  if (hold.isRestored)
    return [{ ...release, what: `If the restored data is correct, end the alarm${there}` }];

  const canBrowse = isInKubernetes && !isGone && !(isCopy && node === undefined);
  return [
    ...(isUncertain || isGone ? [find] : []),
    ...(isGone ? [] : [diff]),
    ...(canBrowse ? browse : [{ what: 'Recover or restore what you need' }]),
    ...(hold.isApplicationsOnly ? [{ what: TURN_OFF_APPLICATIONS }] : []),
    // Nothing holds a backup that is gone from a shared store, so the next run has no alarm.
    ...(isGone && node === undefined ? [] : [release]),
  ];
}

/** Each command has its own line, so that it can be pasted. */
export const formatNextSteps = (steps: readonly NextStep[]): string[] =>
  steps.flatMap(({ what, command }) => (command ? [`${what}:`, `  ${command}`] : `${what}.`));

const adviseOnLoss = (hold: LossHold, invocation: Invocation): string =>
  listNextSteps(hold, invocation)
    .map(({ what, command }) => (command ? `${what}: ${command}` : what))
    .join('. ');

function describeRole({ isUncertain, otherId, newer }: LossHold): string {
  if (newer) return ` (older than ${newer})`;
  const role = isUncertain ? 'a good backup' : 'the last good backup';
  if (otherId) return ` (${role}, if this cluster had the ID ${otherId})`;
  return isUncertain ? '' : ` (${role})`;
}

export function summarizeLoss(hold: LossHold, isDryRun = false): string {
  const { backup, isCopy, reason, node, directory, isGone, isUncertain } = hold;
  const places = [...(node ? [` on the node ${node}`] : []), ...(isCopy ? [' in the second store'] : [])];
  const held = `${isDryRun && reason ? 'would be' : 'is'} held${places.join(' and')}${directory ? ` in the directory ${directory}` : ''}`;
  const doubt = isUncertain ? ', but another node may have a newer backup from before the loss' : '';
  const restored = hold.isRestored ? ' and has been restored since' : '';
  const state = isGone
    ? `is no longer ${node ? `on the node ${node}` : 'in the store'}`
    : `${held}${restored}${doubt}`;
  return `data loss is suspected${reason ? `: ${reason}` : ''} after ${backup}${describeRole(hold)}, which ${state}`;
}

/** The problem, and then the next steps. */
export const explainLoss = (hold: LossHold, invocation: Invocation = {}, isDryRun = false): string =>
  `${summarizeLoss(hold, isDryRun)}. ${isDryRun && hold.reason ? 'Take a backup first. ' : ''}${adviseOnLoss(hold, invocation)}`;
