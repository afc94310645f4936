import { mapConcurrently } from '../../util/async.ts';
import { classifyAddresses, isLoopback } from './addresses.ts';
import { readListedMembers, readWalState, withDiskTimeout } from './data-directory.ts';
import { type Dialer, isResponder, MAX_PARALLEL_DIALS, type Responder, type Responders } from './dialer.ts';
import { isUnanswered } from './first-contact.ts';

/**
 * Finds the members at the addresses in the data directory, if the one on this machine is down or does not listen on loopback. That
 * directory can be stale, or belong to another etcd. So it counts only if a silent endpoint is that of its member, and the cluster
 * still lists the member.
 */
export async function findListedMembers(dialer: Dialer, given: Responders): Promise<Responder[]> {
  const { dataDir, discoverMembers, endpoints } = dialer.settings;
  if (dataDir === undefined || !discoverMembers) return [];
  const read = async () => [await readWalState(dataDir.path), await readListedMembers(dataDir.path)] as const;
  const [owner, members = []] = (await withDiskTimeout(read).catch(() => undefined)) ?? [];
  const own = members.find(({ id }) => id === owner?.memberId);
  if (owner === undefined || own === undefined) return [];

  const ownUrls = classifyAddresses(own, endpoints).endpoints;
  const isSilent = [...given].some(
    ([endpoint, result]) => isUnanswered(result) && ownUrls.some((url) => leadsTo(endpoint, url)),
  );
  if (!isSilent) return [];

  const listed = members.flatMap((member) => classifyAddresses(member, endpoints).endpoints);
  const dialed = await mapConcurrently(listed, MAX_PARALLEL_DIALS, (url) =>
    dialer.dialAdvertised(url, false),
  );
  return dialed
    .filter(isResponder)
    .filter(
      (one) => one.status.clusterId === owner.clusterId && one.members?.some(({ id }) => id === own.id),
    );
}

/** Whether an endpoint is the address of a member on this machine, or its port on loopback. */
const leadsTo = (endpoint: string, advertised: string): boolean =>
  endpoint === advertised || (isLoopback(endpoint) && new URL(endpoint).port === new URL(advertised).port);
