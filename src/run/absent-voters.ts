import type { Code } from '../codes.ts';
import type { Config } from '../config/config.ts';
import { type ClusterClient, discover } from '../etcd/cluster/discover.ts';
import { readMembers } from '../etcd/cluster/members.ts';
import { formatMember, getVoters } from '../etcd/types.ts';
import { createMinuteThrottle, pause } from '../util/async.ts';
import type { RunContext } from './context.ts';

/** What a member shows while it or its node restarts. */
const TRANSIENT: ReadonlySet<Code | undefined> = new Set<Code>([
  'member-unreachable',
  'member-lagging',
  'cluster-no-leader',
]);
const PAUSE_MS = 2_000;

/**
 * Connects to the cluster, and waits up to MEMBER_WAIT for voting members that are briefly away. Otherwise a restart would cost
 * a day's maintenance. Whoever needs an answer or a backup now does not wait.
 * @throws Failure `unreachable`, `configuration`
 */
export async function awaitVoters(
  config: Config,
  { isRescue, log, recorder, signal }: RunContext,
): Promise<ClusterClient> {
  const waitMs = isRescue || config.isBackupOnly || config.dryRun ? 0 : config.memberWaitMs;
  const deadline = performance.now() + waitMs;
  const shouldLog = createMinuteThrottle();
  for (;;) {
    using stack = new DisposableStack();
    const client = stack.use(await discover(config.etcd, signal));
    const members = performance.now() < deadline ? await readMembers(client, signal) : [];
    const absent = getVoters({ members }).filter(({ problem }) => TRANSIENT.has(problem?.code));
    if (absent.length === 0) {
      stack.move();
      return client;
    }
    const names = absent.map(formatMember).join(', ');
    recorder.showProgress(`waiting for ${names}`);
    if (shouldLog()) log.warn({ member: names }, 'cluster is not well yet, waiting for it');
    await pause(PAUSE_MS, signal);
  }
}
