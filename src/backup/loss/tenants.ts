import { countTenants, MAX_TENANTS, type Tenant } from '../../bolt/usage/tenants.ts';
import type { Usage } from '../../bolt/usage/usage.ts';
import { APPLICATION_RESOURCES } from '../../util/etcd-keys.ts';

// Selects the counts of tenants that two backups can be compared by. What is unknown never suggests a loss.

type Resources = Tenant['resources'];

/** Lists the tenants of a backup; undefined if it has none. */
export function listTenants(usage: Usage): Tenant[] | undefined {
  const { kubernetesPrefixes = [], prefixes = [], objectPrefix = '' } = usage;
  // Backups of earlier versions list only their largest prefixes.
  const tenants =
    usage.tenants ??
    countTenants(
      kubernetesPrefixes.map((prefix) => ({ prefix, isPartial: true })),
      prefixes,
    );
  // A tenant is not gone if OBJECT_PREFIX has been set to its prefix.
  return tenants.length > 0
    ? [...tenants, { prefix: objectPrefix, resources: [], isPartial: true }]
    : undefined;
}

/** Selects the resources of the current tenants that the previous backup has counted too. */
export const selectKnownResources = (previous: Tenant[] = [], current: Tenant[] = []): Resources =>
  current.flatMap(({ prefix, resources }) => {
    const earlier = previous.find((one) => one.prefix === prefix);
    if (earlier === undefined) return [];
    if (!earlier.isPartial) return resources;
    return resources.filter(({ resource }) => earlier.resources.some((one) => one.resource === resource));
  });

/** Whether a tenant has no object left. A full list may only have omitted it. */
export const isAnyTenantGone = (previous: Tenant[] = [], current?: Tenant[]): boolean =>
  current !== undefined &&
  current.length <= MAX_TENANTS &&
  previous.some(
    ({ prefix, resources }) => resources.length > 0 && !current.some((one) => one.prefix === prefix),
  );

/** Lists the applications in both backups: for each tenant, and then for all of them together. */
export function pairApplications(
  previous: Tenant[] = [],
  current: Tenant[] | undefined,
): [before: Resources, after: Resources][] {
  if (current === undefined) return [];
  const pairs = previous.flatMap(({ prefix, resources }) => {
    const later = current.find((one) => one.prefix === prefix);
    const isKnown = later ? !later.isPartial : current.length <= MAX_TENANTS;
    return isKnown ? { before: resources, after: later?.resources ?? [] } : [];
  });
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
