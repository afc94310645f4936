import { join } from 'node:path';
import { findLockHolder } from './processes.ts';
import type { Target } from '../target.ts';

/**
 * Watches the process of an etcd that is not ready yet.
 * @returns a function to poll. It returns a message if etcd has exited since the previous call
 */
export function watchEtcd({ node, data, pods }: Target): () => Promise<string | undefined> {
  const pod = pods.get('etcd');
  let process: string | undefined;
  let since = 0;
  return async () => {
    const holder = await findLockHolder(node, join(data, 'member/snap/db'));
    if (holder === process) return undefined;
    const hadProcess = process !== undefined;
    const seconds = Math.round((performance.now() - since) / 1000);
    process = holder;
    since = performance.now();
    if (!hadProcess) return undefined;
    const ended = `etcd ended after ${seconds} s, before it was ready`;
    const probe = pod?.probe;
    // The measured time can be up to one probe period shorter than the limit.
    if (pod === undefined || probe === undefined || seconds < probe.seconds - probe.period)
      return `${ended}. See its log`;
    return (
      `${ended}: the ${probe.name} in ${node.toHostPath(node.manifests)}/${pod.file} gives it ${probe.seconds} s. If it needs more, ` +
      'raise failureThreshold there'
    );
  };
}
