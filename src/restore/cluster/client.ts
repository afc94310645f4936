import { AdminClient } from '../../etcd/admin.ts';
import { ignoreEtcdError } from '../../etcd/errors.ts';
import { poll } from '../../util/async.ts';
import { chooseAccess } from '../host/access.ts';
import { ACCESS_ADVICE, unverifiableError } from '../plan/errors.ts';
import { probeEtcd } from '../host/health.ts';
import type { Target } from '../target.ts';
import { hasQuorum, listClientUrls, type RunningCluster } from '../plan/members.ts';

/**
 * Sends requests to the first of these client URLs that responds.
 * @throws EtcdError
 */
export async function withClient<T>(
  target: Target,
  urls: readonly string[],
  work: (client: AdminClient) => Promise<T>,
  timeoutMs?: number,
): Promise<T> {
  using client = await AdminClient.connect(urls, await chooseAccess(target, urls), target.signal, timeoutMs);
  return await work(client);
}

/** Like `withClient`, for requests that may fail. @returns undefined if one does */
export const tryWithClient = <T>(...args: Parameters<typeof withClient<T>>): Promise<T | undefined> =>
  withClient(...args).catch((error: unknown) => {
    args[0].signal.throwIfAborted();
    return ignoreEtcdError(error);
  });

/** Like `tryWithClient`, for writes. @returns whether all of them succeeded */
export const tryWrite = async (
  target: Target,
  urls: readonly string[],
  write: (client: AdminClient) => Promise<void>,
): Promise<boolean> =>
  (await tryWithClient(target, urls, (client) => write(client).then(() => true))) ?? false;

/** How long an election may take. If the broken member was the leader, the others report no leader meanwhile. */
const ELECTION_MS = 10_000;
const POLL_MS = 500;

/**
 * Whether the cluster has a quorum without this node, and no alarm but NOSPACE. With a quorum, it counts as healthy unless a
 * member reports an alarm, or reports a problem for longer than an election takes.
 */
export async function isHealthyCluster(
  target: Target,
  cluster: RunningCluster,
  electionMs = ELECTION_MS,
): Promise<boolean> {
  if (!hasQuorum(cluster)) return false;
  for await (const _ of poll({ timeoutMs: electionMs, pauseMs: POLL_MS, signal: target.signal })) {
    const responses = await probeCluster(target, cluster);
    const problems = responses.filter(({ text }) => text.includes('"health":"false"'));
    if (problems.length === 0 || responses.some(({ status }) => status === 200)) return true;
    if (problems.some(({ text }) => text.includes('"ALARM'))) break;
  }
  return false;
}

async function probeCluster(target: Target, cluster: RunningCluster) {
  const urls = listClientUrls(cluster);
  const { tls } = await chooseAccess(target, urls);
  return Promise.all(urls.map((url) => probeEtcd(url, [tls], target.signal)));
}

/** @throws Failure `refused` if every member rejects the connections that a join needs */
export async function checkClusterAccess(target: Target, cluster: RunningCluster): Promise<void> {
  const urls = listClientUrls(cluster);
  if (await tryWithClient(target, urls, async () => true)) return;
  const probes = await probeCluster(target, cluster);
  if (probes[0] && probes.every(({ failure }) => failure === 'rejected'))
    throw unverifiableError(`${urls[0]}: ${probes[0].text}`, ACCESS_ADVICE);
}
