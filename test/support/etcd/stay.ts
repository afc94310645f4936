import { startWebhook } from '../run/webhook.ts';
import { fillAged, LARGE } from './aged-data.ts';
import { startCluster } from './cluster.ts';
import { addHistory, QUOTA, SCALED_ETCD, SCALED_SETTINGS } from './nearly-full.ts';

/** One member whose file is by default at 85 % of its quota, of which 60 is live. The guard only warns of it. */
export async function startNearlyFullMember(live = 0.6, file = 0.85) {
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster({ ...SCALED_ETCD, size: 1 }));
  const hook = stack.use(await startWebhook());
  await fillAged(cluster, { sizes: LARGE, inUse: live * QUOTA });
  await addHistory(cluster, file);
  const env = { ...cluster.env, ...SCALED_SETTINGS, ...hook.env, BACKUP_STORE: `${cluster.folder}/store` };
  const owned = stack.move();
  return { cluster, hook, env, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}
