import type { Config } from '../../config/config.ts';
import type { RewrittenKey } from '../../etcd/recent-writes.ts';
import { formatScope } from '../../run/plan/decision.ts';
import { formatUsageCommand, IN_A_JOB } from '../../run/plan/quota.ts';
import { toResourcePath } from '../../util/etcd-keys.ts';
import { escapeControls, formatBytes, pluralize } from '../../util/format.ts';
import type { Space } from './space.ts';
import type { Growth } from './growth.ts';
import { describeTopResource, type TopResource } from './top-resource.ts';

// Says what fills a database, and gives an order only if the cause is clear. A wrong order makes the operator delete good
// objects, or stop a client that the cluster needs.

/** The fields of the warning. */
export interface Cause extends Partial<TopResource> {
  filledBy: string;
  historyBytes?: number;
  rewrittenKeys?: RewrittenKey[];
  /** The remedy, if it is not to delete objects. */
  nextStep?: string;
  /** Whether a client that overwrites keys is the cause. It is not logged. */
  isWriteLoop?: true;
}

/** Overwritten values are the cause from this part of the file on. Live data is if everything else takes less. */
const LARGE_SHARE = 1 / 3;
/** A client that has caused this part is named, even if live data takes more. */
const NOTABLE_SHARE = 0.1;
/** kubelet and the controllers must keep writing these. */
const HEARTBEATS = ['nodes', 'leases', 'masterleases'];
const MAX_NAMED_KEYS = 3;
const MAX_KEY_LENGTH = 300;

export const adviseOnWriter = (isKubernetes: boolean): string =>
  'Stop the client that writes these keys, and delete no objects. ' +
  (isKubernetes
    ? 'kube-apiserver then compacts the history within ten minutes.'
    : `Then start a run with COMPACTION_RETENTION=0, which removes all history ${IN_A_JOB}.`);

const adviseOnMeasuring = (config: Config): string =>
  `Before you delete objects or stop a client, ${config.backup.enabled ? 'take a new backup, and ' : ''}` +
  `see what uses the space with ${formatUsageCommand(config)}.`;

export function findCause(
  space: Space,
  largestGroup: TopResource | undefined,
  growth: Growth,
  config: Config & { isKubernetes: boolean },
): Cause {
  const { objectPrefix, isKubernetes } = config;
  const top = largestGroup && { ...largestGroup, ...growth };
  const { free, live, overwritten, deleted, unexplained, busiest } = space;
  const file = free + live + overwritten + deleted + unexplained;
  const rewrittenKeys = busiest
    .filter(({ bytes }) => bytes >= NOTABLE_SHARE * (busiest[0]?.bytes ?? 0))
    .slice(0, MAX_NAMED_KEYS)
    .map((one) => ({ ...one, key: one.key.slice(0, MAX_KEY_LENGTH) }));
  const isHeartbeat = ({ key }: RewrittenKey): boolean =>
    HEARTBEATS.some((resource) => key.startsWith(objectPrefix + toResourcePath(resource)));
  const historyBytes = Math.round(overwritten + deleted);

  // A new object is often updated once, so a flood has history too.
  const isLoop = rewrittenKeys.some(({ writes }) => writes > 1) && !rewrittenKeys.some(isHeartbeat);
  const namedBytes = rewrittenKeys.reduce((sum, { bytes }) => sum + bytes, 0);
  const isFlood = space.grown >= Math.max(LARGE_SHARE * file, namedBytes);
  if (isLoop && !isFlood && overwritten >= LARGE_SHARE * file) {
    const filledBy = `about ${formatBytes(Math.round(overwritten))} of history, from overwriting ${formatKeys(rewrittenKeys)}`;
    return {
      // The loop's history can still reach the quota between two compactions, so a lack of growth says nothing.
      ...(growth.secondsUntilQuota !== undefined && growth),
      filledBy,
      historyBytes,
      rewrittenKeys,
      nextStep: adviseOnWriter(isKubernetes),
      isWriteLoop: true,
    };
  }
  const hasWriter = overwritten >= NOTABLE_SHARE * file && !rewrittenKeys.every(isHeartbeat);
  if (top && file - live < LARGE_SHARE * file && !hasWriter && !space.shrinking.includes(top.resource))
    return { ...top, filledBy: describeTopResource(top, formatScope(config)) };

  const parts = Object.entries({
    'of live data': live,
    'of history': historyBytes,
    'of free pages': free,
    'that no sample explains': unexplained,
  })
    .filter(([, bytes]) => bytes >= 1)
    .map(([what, bytes]) => `${formatBytes(Math.round(bytes))} ${what}`);
  const largest = top && { ...top, usualCause: undefined };
  const sentences = [
    `about ${parts.join(', ')}`,
    largest && `Largest: ${describeTopResource(largest, formatScope(config))}`,
    rewrittenKeys.length > 0 && `Busiest keys: ${formatKeys(rewrittenKeys)}`,
  ];
  return {
    ...largest,
    filledBy: sentences.filter(Boolean).join('. '),
    historyBytes,
    rewrittenKeys,
    nextStep: adviseOnMeasuring(config),
  };
}

const formatKeys = (keys: readonly RewrittenKey[]): string =>
  keys
    .map(
      ({ key, writes, bytes }) =>
        `${escapeControls(key)} (${pluralize(writes, 'recent write')} of ${formatBytes(Math.round(bytes / writes))})`,
    )
    .join(', ');
