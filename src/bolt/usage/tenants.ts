import { APPLICATION_RESOURCES, parseResource } from '../../util/etcd-keys.ts';
import { isRoutine } from '../../util/routine-resources.ts';

// A tenant is a kube-apiserver whose prefix is not OBJECT_PREFIX. Kamaji keeps many of them in one etcd.

/** What the check for a loss of data needs to know of a tenant. */
export interface Tenant {
  prefix: string;
  /** The routine resources, and those of applications. One that is not listed has no keys. */
  resources: { resource: string; keys: number }[];
  /** Set if any resource may have more keys. */
  isPartial?: true;
}

export const MAX_TENANTS = 50;
const MAX_RESOURCES = 25;

/**
 * Counts the objects of the tenants with the most keys.
 * @param groups the keys by prefix, none of them twice
 */
export function countTenants(
  tenants: readonly { prefix: string; isPartial: boolean }[],
  groups: readonly { prefix: string; keys: number }[],
): Tenant[] {
  const byTenant = Map.groupBy(groups, (group) =>
    tenants.find(({ prefix }) => group.prefix.startsWith(prefix)),
  );
  return tenants
    .map((tenant) => {
      const own = byTenant.get(tenant) ?? [];
      return { ...tenant, own, keys: own.reduce((sum, { keys }) => sum + keys, 0) };
    })
    .toSorted((a, b) => b.keys - a.keys)
    .slice(0, MAX_TENANTS)
    .map(({ prefix, isPartial, own }): Tenant => {
      const resources = countResources(prefix, own);
      return {
        prefix,
        resources: resources.slice(0, MAX_RESOURCES),
        ...((isPartial || resources.length > MAX_RESOURCES) && { isPartial: true }),
      };
    });
}

function countResources(
  tenantPrefix: string,
  groups: readonly { prefix: string; keys: number }[],
): Tenant['resources'] {
  const counts = new Map<string, number>();
  for (const { prefix, keys } of groups) {
    const { name } = parseResource(Buffer.from(prefix.slice(tenantPrefix.length)));
    if (keys > 0) counts.set(name, (counts.get(name) ?? 0) + keys);
  }
  return Array.from(counts, ([resource, keys]) => ({ resource, keys }))
    .filter((one) => isRoutine(one) || APPLICATION_RESOURCES.includes(one.resource))
    .toSorted((a, b) => b.keys - a.keys);
}
