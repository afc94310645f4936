import { type Diagnostic, withCode } from '../errors.ts';
import { RESTORE_PREFIX } from '../util/etcd-keys.ts';
import { getAt, getList, getString, tryParseJson } from '../util/json.ts';

// The keys that a restore leaves in etcd. They are also in later backups, so each names the cluster or member that it is for.

export const LINEAGE_KEY = `${RESTORE_PREFIX}/lineage`;
/** Has the cluster ID and the member ID of the last node that accepted a restore. */
export const ACCEPTED_KEY = `${RESTORE_PREFIX}/accepted`;
/** Exists while the controllers of the member's node wait for --accept. */
export const toPausedKey = (memberId: string): string => `${RESTORE_PREFIX}/paused/${memberId}`;
/** The range of these keys. `0` is the character after the slash. */
export const RESTORE_RANGE = { from: `${RESTORE_PREFIX}/`, below: `${RESTORE_PREFIX}0` };

/** The last restore of a cluster. */
export interface Lineage {
  /** The ID that the cluster has had since. */
  clusterId: string;
  /** The IDs of the clusters that this restore and earlier ones replaced, newest first. */
  predecessors: string[];
  restoredAt: string;
  /** The name of the restored backup; missing if the data came from a file or a member. */
  backup?: string;
  /** Describes that backup for a run that cannot read it: its cluster name, its node, its keys without a lease, and its objects. */
  source?: { cluster: string; node?: string; keys: number; resources?: { resource: string; keys: number }[] };
}

/** What a restore replaces, and with which backup. */
export type RestoreOrigin = Pick<Lineage, 'predecessors' | 'backup' | 'source'>;

export const MAX_PREDECESSORS = 20;
const MAX_NAME_LENGTH = 100;
export const isId = (id: unknown): id is string => typeof id === 'string' && /^[0-9a-f]{1,16}$/.test(id);

/** Reads a lineage from parsed JSON. @returns undefined if it is invalid, or belongs to none of these clusters */
export function parseLineage(value: unknown, ...clusterIds: readonly string[]): Lineage | undefined {
  const clusterId = getString(value, 'clusterId');
  const at = new Date(getString(value, 'restoredAt'));
  if (!clusterIds.includes(clusterId) || Number.isNaN(at.getTime())) return undefined;
  const predecessors = getList(value, 'predecessors').filter(isId).slice(0, MAX_PREDECESSORS);
  const backup = getString(value, 'backup').slice(0, MAX_NAME_LENGTH);
  const source = parseSource(getAt(value, 'source'));
  return {
    clusterId,
    predecessors,
    restoredAt: at.toISOString(),
    ...(backup !== '' && { backup }),
    ...(source && { source }),
  };
}

const MAX_HOST_LENGTH = 253;
export const MAX_RESOURCES = 50;
export const MAX_RESOURCE_LENGTH = 1024;

const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && Number(value) >= 0;

function parseSource(value: unknown): Lineage['source'] {
  const keys = getAt(value, 'keys');
  if (!isCount(keys)) return undefined;
  const resources = getList(value, 'resources')
    .slice(0, MAX_RESOURCES)
    .flatMap((one) => {
      const count = getAt(one, 'keys');
      return isCount(count)
        ? { resource: getString(one, 'resource').slice(0, MAX_RESOURCE_LENGTH), keys: count }
        : [];
    });
  const node = getString(value, 'node').slice(0, MAX_HOST_LENGTH);
  return {
    cluster: getString(value, 'cluster').slice(0, MAX_HOST_LENGTH),
    ...(node !== '' && { node }),
    keys,
    ...(resources.length > 0 && { resources }),
  };
}

/** Like `parseLineage`, for the value of `LINEAGE_KEY`. */
export const parseLineageKey = (value: string | undefined, ...clusterIds: readonly string[]) =>
  parseLineage(tryParseJson(value ?? ''), ...clusterIds);

/** @param keys the keys in `RESTORE_RANGE` */
export const listPauseWarnings = (
  keys: readonly string[],
  members: readonly { id: string; name: string }[],
): Diagnostic[] =>
  members
    .filter(({ id }) => keys.includes(toPausedKey(id)))
    .map(({ id, name }) =>
      withCode(
        'restore-not-accepted',
        `the controllers on ${name || id} are stopped: its restore was not accepted. If the data is correct, run ` +
          'etcd-upkeep restore --accept on that node',
      ),
    );
