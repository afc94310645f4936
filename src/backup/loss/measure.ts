import { OTHER, OTHER_KEYS } from '../../bolt/usage/usage.ts';
import type { BackupFacts } from './formats.ts';

// Measures a loss by the keys that nothing recreates.

/** Controllers create and delete these routinely. Events are not listed, because no key with a lease counts. */
export const ROUTINE_RESOURCES: readonly string[] = [
  'pods',
  'jobs',
  'replicasets',
  'endpoints',
  'endpointslices',
  'leases',
  // These come and go with Pods and Jobs.
  'ciliumendpoints.cilium.io',
  'policyreports.wgpolicyk8s.io',
  'pipelineruns.tekton.dev',
  'taskruns.tekton.dev',
  'workflows.argoproj.io',
];

type Resources = NonNullable<BackupFacts['resources']>;
type KeyCounts = Pick<BackupFacts, 'keys' | 'keysWithoutLease' | 'events' | 'expendableKeys' | 'resources'>;

const isRoutine = ({ resource }: Resources[number]): boolean => ROUTINE_RESOURCES.includes(resource);

/** The nodes' records in etcd repeat the counts, so the list is short. */
const MAX_LASTING = 8;

/** Selects the routine resources, and the most numerous other ones. */
export function selectResources(all: Readonly<Resources>): Resources {
  const named = all
    .filter(({ resource, keys }) => keys > 0 && ![OTHER, OTHER_KEYS, 'events'].includes(resource))
    .map(({ resource, keys }) => ({ resource, keys }))
    .toSorted((a, b) => b.keys - a.keys);
  return [...named.filter((one) => !isRoutine(one)).slice(0, MAX_LASTING), ...named.filter(isRoutine)];
}

/** Counts the keys that have no lease, and that the guard may not delete. */
export const countKeys = ({ keys, keysWithoutLease, events = 0, expendableKeys = 0 }: KeyCounts): number =>
  Math.max(0, (keysWithoutLease ?? keys - events) - expendableKeys);

const countRoutineKeys = ({ resources = [] }: KeyCounts): number =>
  resources.filter(isRoutine).reduce((sum, { keys }) => sum + keys, 0);

/** Counts the keys that are expected in the next backup. */
export const countLastingKeys = (counts: KeyCounts): number =>
  Math.max(0, countKeys(counts) - countRoutineKeys(counts));

/** In a smaller database, deleting half of the keys is routine. */
export const MIN_KEYS = 100;

/**
 * Describes a fall in the number of lasting keys that suggests a loss; undefined if there is none.
 * @param threshold the fraction of the keys that may be gone
 */
export function describeMissingKeys(
  previous: KeyCounts,
  current: KeyCounts,
  threshold: number,
): string | undefined {
  // Both are counted in the same way. Backups of earlier versions can leave out only their Events.
  const remaining =
    previous.keysWithoutLease === undefined
      ? current.keys - (previous.events === undefined ? 0 : (current.events ?? 0))
      : (current.keysWithoutLease ?? current.keys);
  // Without objects, the database was not Kubernetes', or OBJECT_PREFIX was wrong.
  const hasObjects = Boolean(previous.resources?.length) && current.resources !== undefined;
  const [before, after] = hasObjects
    ? [countLastingKeys(previous), Math.max(0, remaining - countRoutineKeys(current))]
    : [countKeys(previous), remaining];
  if (before < MIN_KEYS || before - after <= threshold * before) return undefined;

  const fallen = listFallen(previous.resources, current.resources, after);
  const names = fallen.length > 0 ? ` (fewer ${fallen.join(', ')})` : '';
  return `the number of ${hasObjects ? 'lasting keys' : 'keys'} fell from ${before} to ${after}${names}`;
}

const MAX_NAMED = 3;

/** Names the lasting resources that have lost the most objects. */
function listFallen(previous: Resources = [], current: Resources | undefined, total: number): string[] {
  const lasting = current?.filter((one) => !isRoutine(one));
  // The most that a resource can have without being listed.
  const unlisted = lasting ? (lasting[MAX_LASTING - 1]?.keys ?? 0) : total;
  return previous
    .filter((one) => !isRoutine(one))
    .map(({ resource, keys }) => ({
      resource,
      fall: keys - (lasting?.find((one) => one.resource === resource)?.keys ?? unlisted),
    }))
    .filter(({ fall }) => fall > 0)
    .toSorted((a, b) => b.fall - a.fall)
    .slice(0, MAX_NAMED)
    .map(({ resource }) => resource);
}
