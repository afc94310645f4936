import { countTenants, MAX_TENANTS, type Tenant } from '../../bolt/usage/tenants.ts';
import type { Usage } from '../../bolt/usage/usage.ts';
import { APPLICATION_RESOURCES } from '../../util/etcd-keys.ts';

// Selects the counts of tenants that two backups can be compared by. What is unknown never suggests a loss.

type Resources = Tenant['resources'];

/** Lists the tenants of a backup, and then OBJECT_PREFIX: a tenant is not gone if that has been set to its prefix. */
export function listTenants(usage: Usage): Tenant[] {
  const { kubernetesPrefixes = [], prefixes = [], objectPrefix = '' } = usage;
  // Backups of earlier versions list only their largest prefixes.
  const tenants =
    usage.tenants ??
    countTenants(
      kubernetesPrefixes.map((prefix) => ({ prefix, isPartial: true })),
      prefixes,
    );
  return [...tenants, { prefix: objectPrefix, resources: [], isPartial: true }];
}

/** Selects the resources of the current tenants that the previous backup has counted too. */
export const selectKnownResources = (previous: Tenant[] = [], current: Tenant[] = []): Resources =>
  current.flatMap(({ prefix, resources }) => {
    const earlier = previous.find((one) => one.prefix === prefix);
    if (earlier === undefined) return [];
    if (!earlier.isPartial) return resources;
    return resources.filter(({ resource }) => earlier.resources.some((one) => one.resource === resource));
  });

/** Pairs the resources of each earlier tenant with its current ones, if those are known. */
const pairTenants = (
  previous: Tenant[] = [],
  current?: Tenant[],
): { before: Resources; after: Resources }[] =>
  previous.flatMap(({ prefix, resources }) => {
    const later = current?.find((one) => one.prefix === prefix);
    const isKnown = later ? !later.isPartial : current !== undefined && current.length <= MAX_TENANTS;
    return isKnown ? { before: resources, after: later?.resources ?? [] } : [];
  });

export const isAnyTenantGone = (previous?: Tenant[], current?: Tenant[]): boolean =>
  pairTenants(previous, current).some(({ before, after }) => before.length > 0 && after.length === 0);

/** Lists the applications in both backups: for each tenant, and then for all of them together. */
export function pairApplications(
  previous?: Tenant[],
  current?: Tenant[],
): [before: Resources, after: Resources][] {
  const pairs = pairTenants(previous, current);
  return [...pairs.map((pair) => [pair]), pairs].map((some) => [
    sumApplications(some.flatMap(({ before }) => before)),
    sumApplications(some.flatMap(({ after }) => after)),
  ]);
}

const sumApplications = (resources: Resources): Resources =>
  APPLICATION_RESOURCES.map((resource) => ({
    resource,
    keys: resources.reduce((sum, one) => sum + (one.resource === resource ? one.keys : 0), 0),
  }));
