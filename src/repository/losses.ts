import {
  formatNextSteps,
  type Invocation,
  listNextSteps,
  type LossHold,
  summarizeLoss,
} from '../backup/loss/advice.ts';
import { decideLosses, type LossDecision } from '../backup/loss/decide.ts';
import type { Loss, NodeRecord } from '../backup/loss/formats.ts';
import { readStoreKnowledge } from '../backup/loss/gather.ts';
import type { ValidatedBackup } from '../backup/validate.ts';
import type { CommandContext } from '../cli/output.ts';
import { isInKubernetes, loadEtcd, loadLossSettings } from '../config/settings.ts';
import { Failure, formatError, isBug, withCode } from '../errors.ts';
import type { ClusterClient } from '../etcd/cluster/discover.ts';
import { withTimeout } from '../util/async.ts';
import type { ListedRepository } from './open.ts';

// The suspected losses, for commands that work on one store. With backups on node disks, another node may have found a loss that
// this store does not show yet. So these commands also ask etcd, but they work without it.

type Caller = Pick<CommandContext, 'env' | 'note' | 'signal'>;

/** Finds the losses that runs have recorded. In the decision, `first` is the given store. @throws Failure `backup` */
export async function readRecordedLosses(
  repository: ListedRepository,
  caller: Caller,
  alreadyRead: readonly ValidatedBackup[] = [],
): Promise<LossDecision> {
  const records = await readRecords(repository.cluster, caller);
  const first = await readStoreKnowledge(repository, {
    listing: repository.listing,
    alreadyRead,
    losses: records.flatMap(({ losses }) => losses),
  });
  const node = repository.isCopy ? undefined : findNode(caller);
  return decideLosses({ threshold: 0, now: new Date(), first, node, records });
}

export async function readRecords(cluster: string, caller: Caller): Promise<NodeRecord[]> {
  const read = async (client: ClusterClient): Promise<NodeRecord[]> => {
    const { readNodeRecords, selectRecords } = await import('../backup/loss/records.ts');
    return selectRecords(await readNodeRecords(client), cluster, [client.id]);
  };
  const consequence = 'losses that other nodes have found may be missing';
  return (await tryWithEtcd(caller, read, { consequence })) ?? [];
}

/** The kubectl plugin finds the lines that belong to the warning by their indentation. */
export function warnOfLoss(
  hold: LossHold,
  { env, warn, note }: CommandContext,
  invocation: Invocation = {},
): void {
  warn(withCode('data-loss-suspected', summarizeLoss(hold)));
  const steps = listNextSteps(hold, { ...invocation, isInKubernetes: isInKubernetes(env) });
  for (const line of formatNextSteps(steps)) note(`  ${line}`);
}

/** Ends the alarm on the other nodes. */
export async function announceReleases(
  cluster: string,
  losses: readonly Loss[],
  caller: Caller,
): Promise<void> {
  if (losses.length === 0) return;
  const write = async (client: ClusterClient): Promise<void> => {
    const { recordReleases } = await import('../backup/loss/records.ts');
    await recordReleases(client, cluster, losses, new Date());
  };
  const consequence = 'other nodes report the loss until the next run on this node';
  await tryWithEtcd(caller, write, { consequence });
}

/** An invalid rule must not keep anyone from the backups. */
const findNode = ({ env }: Caller): string | undefined =>
  loadLossSettings({ ...env, BACKUP_LOSS_THRESHOLD: undefined, BACKUP_LOSS_APPLICATIONS: undefined }).node;

const ETCD_TIMEOUT_MS = 10_000;
const timeoutError = (): Failure =>
  new Failure('unreachable', 'etcd-unreachable', `it did not respond within ${ETCD_TIMEOUT_MS / 1000} s`);

/** Does nothing unless the store may be a node's disk, and etcd is configured. A failure is noted if it has a consequence. */
export async function tryWithEtcd<T>(
  caller: Caller,
  work: (client: ClusterClient) => Promise<T>,
  { consequence = '', dialLimitMs = ETCD_TIMEOUT_MS / 2 },
): Promise<T | undefined> {
  const { env, note, signal } = caller;
  if (!env.ETCDCTL_ENDPOINTS || findNode(caller) === undefined) return undefined;
  const { discover } = await import('../etcd/cluster/discover.ts');
  const connectAndWork = async (limit: AbortSignal): Promise<T> => {
    const settings = loadEtcd(env);
    // The wait for a member that is down must leave time for the work.
    const dialTimeoutMs = Math.min(settings.dialTimeoutMs, dialLimitMs);
    using client = await discover({ ...settings, dialTimeoutMs }, limit);
    return await work(client);
  };
  try {
    return await withTimeout(ETCD_TIMEOUT_MS, timeoutError, connectAndWork, signal);
  } catch (error) {
    signal.throwIfAborted();
    if (isBug(error)) throw error;
    if (consequence) note(`${consequence}, because etcd cannot be used: ${formatError(error)}`);
    return undefined;
  }
}
