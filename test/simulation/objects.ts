/** What a cluster stores. It is never changed in place, so a backup can share it. */
export interface Objects {
  /** What people have created, in groups of the same age. Nothing recreates these. */
  own: readonly { id: number; resource: string; keys: number }[];
  /** Set if the database belongs to an application other than Kubernetes. */
  isPlain: boolean;
  /** What the application creates when it starts. */
  builtIn: number;
  /** Preview environments, each with a Deployment and an Ingress. Nobody misses them. */
  previews?: number;
  /** What controllers create and delete all day, by resource. */
  workload: Readonly<Record<string, number>>;
}

const OWN_RESOURCES = [
  'secrets',
  'configmaps',
  'persistentvolumeclaims',
  'deployments',
  'certificates.cert-manager.io',
];
export const WORKLOAD_RESOURCES = ['pods', 'jobs', 'replicasets', 'endpointslices', 'events'];

const sum = (counts: readonly number[]): number => counts.reduce((total, count) => total + count, 0);

export const countOwn = ({ own }: Objects): number => sum(own.map(({ keys }) => keys));

let groups = 0;

export const addOwn = (objects: Objects, keys: number): Objects => ({
  ...objects,
  own: [
    ...objects.own,
    ...OWN_RESOURCES.map((resource) => ({
      id: (groups += 1),
      resource,
      keys: Math.ceil(keys / OWN_RESOURCES.length),
    })),
  ],
});

export const keepOwn = (objects: Objects, fraction: number): Objects => ({
  ...objects,
  own: objects.own.map((group) => ({ ...group, keys: Math.ceil(group.keys * fraction) })),
});

/** In Kubernetes, ten applications. */
const getMinimum = ({ isPlain }: Objects): number => (isPlain ? 100 : 10 * OWN_RESOURCES.length);

/** Whether an operator would want `before` back: most of what people had created is gone, whatever was created since. */
export function isMissed(before: Objects, after: Objects): boolean {
  const left = new Map(after.own.map(({ id, keys }) => [id, keys]));
  const gone = sum(before.own.map(({ id, keys }) => Math.max(0, keys - (left.get(id) ?? 0))));
  return gone >= getMinimum(before) && gone > countOwn(before) / 2;
}

export const countWithoutWorkload = (objects: Objects): number =>
  countOwn(objects) + objects.builtIn + 2 * (objects.previews ?? 0);

/** Whether fewer than half as many objects exist, new ones included. Only Kubernetes' built-in keys can be told from the others. */
export function isHalved(before: Objects, after: Objects): boolean {
  const count = before.isPlain ? countWithoutWorkload : countOwn;
  return count(before) >= getMinimum(before) && count(after) < count(before) / 2;
}

export function countByResource({ own, builtIn, workload, previews = 0 }: Objects): Record<string, number> {
  const counts: Record<string, number> = {
    ...workload,
    clusterroles: builtIn,
    deployments: previews,
    ingresses: previews,
  };
  for (const { resource, keys } of own) counts[resource] = (counts[resource] ?? 0) + keys;
  return counts;
}

export const countAll = (objects: Objects): number => sum(Object.values(countByResource(objects)));
