import { RESOURCES } from '../ordinary/floods.ts';
import type { Cluster } from './cluster.ts';
import { compactLikeApiServer } from './compaction.ts';
import { fill } from './fill.ts';
import { waitForStableSize } from './stable-size.ts';

const VALUES = { valueBytes: 300, compressible: true };
export const FLOODED_NAMESPACE = 'team-75';

/** Writes some objects of the usual resources, and a few Events in each of 100 namespaces. */
export async function fillNamespaces(cluster: Cluster): Promise<void> {
  for (const path of RESOURCES)
    await fill(cluster, { ...VALUES, prefix: `/registry/${path}/team-00/app-`, keys: 100 });
  for (let team = 0; team < 100; team += 1)
    await fill(cluster, {
      ...VALUES,
      prefix: `/registry/events/team-${String(team).padStart(2, '0')}/app.`,
      keys: 10,
    });
}

/** Floods the 76th namespace with Events. @returns the variable with which the cluster is at 84 % of its quota */
export async function floodWithEvents(cluster: Cluster, events: number) {
  for (let pod = 0; pod < 20; pod += 1) {
    const prefix = `/registry/events/${FLOODED_NAMESPACE}/checkout-${pod}-x2x9q.18a3c0de4f`;
    await fill(cluster, { ...VALUES, prefix, keys: events / 20 });
  }
  await compactLikeApiServer(cluster);
  return chooseQuota(cluster);
}

export async function chooseQuota(cluster: Cluster, usage = 0.84) {
  await waitForStableSize(cluster);
  const size = Math.max(...(await cluster.status()).map(({ dbSize }) => dbSize));
  return { QUOTA_BYTES: String(Math.round(size / usage)) };
}
