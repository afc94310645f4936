import { countApplications, OTHER, OTHER_KEYS } from '../../bolt/usage/usage.ts';
import { MAX_RESOURCES } from '../../etcd/restore-keys.ts';
import { APPLICATION_RESOURCES } from '../../util/etcd-keys.ts';
import { ALWAYS_LISTED, isRoutine, ROUTINE_RESOURCES } from '../../util/routine-resources.ts';
import type { BackupFacts, Loss } from './formats.ts';
import { isAnyTenantGone, pairApplications, selectKnownResources } from './tenants.ts';

// Measures a loss in two ways: by all keys that nothing recreates, and by the applications, which Kubernetes' own keys and
// those of add-ons can outnumber. An unknown resource may be valuable, so it counts.

const ROLLOUTS = 'rollouts.argoproj.io';
/** A record that lacks one of these is from before 0.5.2. */
const LISTED_BY_0_5_2 = APPLICATION_RESOURCES.filter((name) => name !== ROLLOUTS);

type Resources = NonNullable<BackupFacts['resources']>;
type KeyCounts = Pick<
  BackupFacts,
  'keys' | 'keysWithoutLease' | 'events' | 'expendableKeys' | 'resources' | 'tenants'
>;

const findKeys = (resources: Readonly<Resources> | undefined, name: string): number | undefined =>
  resources?.find(({ resource }) => resource === name)?.keys;

/** The nodes' records in etcd repeat the counts, so the list is short. */
const MAX_LASTING = 8;

/** Selects the most numerous lasting resources, those of applications (also with 0 keys, if that is known), and the routine ones. */
export function selectResources(all: Readonly<Resources>, applications = countApplications(all)): Resources {
  const named = all
    .filter(({ resource, keys }) => keys > 0 && ![OTHER, OTHER_KEYS, 'events'].includes(resource))
    .map(({ resource, keys }) => ({ resource, keys }))
    .toSorted((a, b) => b.keys - a.keys);
  if (named.length === 0) return [];
  const selected = [
    ...named.filter((one) => !isRoutine(one)).slice(0, MAX_LASTING),
    ...(applications ?? []),
    ...named.filter(({ resource }) => APPLICATION_RESOURCES.includes(resource)),
    ...ALWAYS_LISTED.map((resource) => ({ resource, keys: 0 })),
    ...named.filter(isRoutine),
  ];
  return [...new Map(selected.map((one) => [one.resource, one])).values()].slice(0, MAX_RESOURCES);
}

/** Counts the keys that have no lease, and that the guard may not delete. */
export const countKeys = ({ keys, keysWithoutLease, events = 0, expendableKeys = 0 }: KeyCounts): number =>
  Math.max(0, (keysWithoutLease ?? keys - events) - expendableKeys);

const countRoutineKeys = (resources: Resources = []): number =>
  resources.filter(isRoutine).reduce((sum, { keys }) => sum + keys, 0);

/** Counts the keys that are expected in the next backup. */
export const countLastingKeys = (counts: KeyCounts): number =>
  Math.max(
    0,
    countKeys(counts) -
      countRoutineKeys(counts.resources) -
      countRoutineKeys(counts.tenants?.flatMap(({ resources }) => resources)),
  );

/** In a smaller database, deleting half of the keys is routine. */
export const MIN_KEYS = 100;

export interface LossRules {
  /** The fraction of the keys that may be gone. With 0, nothing is compared, and only the recorded losses count. */
  threshold: number;
  /** Turns off the rule for applications. */
  ignoresApplications?: boolean;
}

/** Describes a fall in the number of lasting keys or of applications that suggests a loss; undefined if there is none. */
export const describeMissingKeys = (
  previous: KeyCounts,
  current: KeyCounts,
  { threshold, ignoresApplications }: LossRules,
): string | undefined =>
  describeFallOfTotal(previous, current, threshold) ??
  (ignoresApplications ? undefined : describeFallOfApplications(previous, current, threshold));

/** Undefined if the counts suggest no loss. */
export function measureFall(previous: KeyCounts, current: KeyCounts, rules: LossRules): Loss['fall'] {
  if (describeMissingKeys(previous, current, rules) === undefined) return undefined;
  const isApplicationsOnly = describeFallOfTotal(previous, current, rules.threshold) === undefined;
  return {
    keys: Math.max(0, countLastingKeys(previous) - countLastingKeys(current)),
    ...(isApplicationsOnly && { isApplicationsOnly }),
  };
}

export function describeFallOfTotal(
  previous: KeyCounts,
  current: KeyCounts,
  threshold: number,
): string | undefined {
  // Both are counted in the same way. Backups of earlier versions can leave out only their Events.
  const remaining =
    previous.keysWithoutLease === undefined
      ? current.keys - (previous.events === undefined ? 0 : (current.events ?? 0))
      : (current.keysWithoutLease ?? current.keys);
  // Without objects, the database was not Kubernetes'. One entry of `tenants` is always OBJECT_PREFIX.
  const hasObjects =
    Boolean(previous.resources?.length || previous.tenants?.[1]) && current.resources !== undefined;
  const routine = countRoutineKeys([
    ...selectComparable(previous.resources, current.resources),
    ...selectKnownResources(previous.tenants, current.tenants),
  ]);
  const [before, after] = hasObjects
    ? [countLastingKeys(previous), Math.max(0, remaining - routine)]
    : [countKeys(previous), remaining];
  if (before < MIN_KEYS || before - after <= threshold * before) {
    // Nothing recreates the Pods and Jobs of a tenant that is gone, so all keys of the tenants count too.
    const { tenants, ...totals } = previous;
    return isAnyTenantGone(tenants, current.tenants)
      ? describeFallOfTotal(totals, current, threshold)
      : undefined;
  }

  const names = formatFallen(listFallen(previous.resources, current.resources, after));
  return `the number of ${hasObjects ? 'lasting keys' : 'keys'} fell from ${before} to ${after}${names}`;
}

/** Leaves out the routine objects that a record of an earlier version may have omitted, so that they count on both sides. */
function selectComparable(previous: Resources = [], current: Resources = []): Resources {
  const isEarlier = LISTED_BY_0_5_2.some((name) => findKeys(previous, name) === undefined);
  // A record begins with the most numerous resources that its version took for lasting.
  const maxOmitted = Math.min(...previous.slice(0, MAX_LASTING).map(({ keys }) => keys));
  return current.flatMap(({ resource, keys }) => {
    if (ROUTINE_RESOURCES.includes(resource) || findKeys(previous, resource) !== undefined)
      return { resource, keys };
    if (ALWAYS_LISTED.includes(resource)) return { resource, keys: Math.max(0, keys - maxOmitted) };
    return isEarlier ? [] : { resource, keys };
  });
}

const MAX_NAMED = 3;
const WORKLOADS = ['deployments', 'statefulsets', 'virtualmachines.kubevirt.io'];
/** Deleting fewer objects of a resource is routine. */
const MIN_OBJECTS = 5;
/** More than an add-on usually has. Argo CD has seven. */
const MIN_WORKLOADS = 8;

/** The tenants are not named, because warnings reach heartbeat monitors and chats. */
const describeFallOfApplications = (
  previous: KeyCounts,
  current: KeyCounts,
  threshold: number,
): string | undefined =>
  describeFallOfWorkloads('workloads', previous.resources, current.resources, threshold) ??
  pairApplications(previous.tenants, current.tenants)
    .map((pair) => describeFallOfWorkloads('workloads below another prefix', ...pair, threshold))
    .find(Boolean);

/**
 * One resource alone can fall in a cleanup, such as Helm's Secrets or a pipeline's PVCs, so workloads must be gone too. Half of the
 * threshold is enough for them, because those of add-ons remain.
 */
function describeFallOfWorkloads(
  what: string,
  previous: Resources | undefined,
  current: Resources | undefined,
  threshold: number,
): string | undefined {
  const counts = APPLICATION_RESOURCES.flatMap((resource) => {
    const [before, after] = [findKeys(previous, resource), findKeys(current, resource)];
    return before === undefined || after === undefined ? [] : { resource, before, after };
  });
  const sum = (resources: string[]) =>
    counts
      .filter(({ resource }) => resources.includes(resource))
      .reduce((a, b) => ({ before: a.before + b.before, after: a.after + b.after }), { before: 0, after: 0 });
  // Rollouts can add an alarm, but those that remain must not hide the loss of other workloads.
  const workloads = [sum([...WORKLOADS, ROLLOUTS]), sum(WORKLOADS)].find((one) =>
    hasFallen(one, MIN_WORKLOADS, threshold / 2),
  );
  const fallen = counts.filter((one) => hasFallen(one, MIN_OBJECTS, threshold));
  if (fallen.length === 0 || workloads === undefined) return undefined;

  const names = fallen
    .filter((one) => !isRoutine(one))
    .slice(0, MAX_NAMED)
    .map(({ resource }) => resource);
  return `the number of ${what} fell from ${workloads.before} to ${workloads.after}${formatFallen(names)}`;
}

const hasFallen = (
  { before, after }: { before: number; after: number },
  min: number,
  fraction: number,
): boolean => before - after >= min && before - after > fraction * before;

const formatFallen = (names: string[]): string => (names.length > 0 ? ` (fewer ${names.join(', ')})` : '');

/** Names the lasting resources that have lost the most objects. */
function listFallen(previous: Resources = [], current: Resources | undefined, total: number): string[] {
  const lasting = current?.filter((one) => !isRoutine(one));
  // The most that a resource can have without being listed.
  const unlisted = lasting ? (lasting[MAX_LASTING - 1]?.keys ?? 0) : total;
  return previous
    .filter((one) => !isRoutine(one))
    .map(({ resource, keys }) => ({
      resource,
      fall: keys - (findKeys(lasting, resource) ?? unlisted),
    }))
    .filter(({ fall }) => fall > 0)
    .toSorted((a, b) => b.fall - a.fall)
    .slice(0, MAX_NAMED)
    .map(({ resource }) => resource);
}
