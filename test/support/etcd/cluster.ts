import { type Cluster, createCluster } from './cluster-handle.ts';
import {
  type ClusterOptions,
  formatInitialCluster,
  allocateAddress,
  defineMember,
  prepareLayout,
} from './cluster-layout.ts';
import { callGateway } from './gateway.ts';
import type { Member } from './member.ts';
import type { Access, EtcdAuth } from './etcdctl.ts';
import { restoreInto } from './restore-data.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import type { EtcdVersion } from '../tools/tools.ts';

export type { Cluster } from './cluster-handle.ts';
export type { Member } from './member.ts';

const DEFAULT_VERSION: EtcdVersion = '3.6';

/** Starts a real cluster on this machine and waits until every member is healthy. `await using` ends and removes it. */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const folder = await scratchFolder('cluster', options.dataDir);
  const members: Member[] = [];
  const remove = async () => {
    await Promise.all(members.map((member) => member.kill()));
    await folder[Symbol.asyncDispose]();
  };
  try {
    const layout = await prepareLayout(folder.path, options);
    const indexes = Array.from({ length: options.size ?? 1 }, (_, index) => index);
    const addresses = await Promise.all(indexes.map((index) => allocateAddress(layout, index)));
    const joining = { initialCluster: formatInitialCluster(addresses), state: 'new' } as const;
    for (const address of addresses) {
      const version = getVersion(options, address.index);
      if (options.snapshot) {
        await restoreInto(options.snapshot, version, { ...address, ...joining, token: layout.token });
      }
      members.push(defineMember(layout, address, version, joining));
    }
    await Promise.all(members.map((member) => member.start()));
    if (options.snapshot) layout.access.auth = options.auth; // the snapshot has authentication on
    for (const member of members) member.id = (await member.status()).memberId;
    const cluster = createCluster(layout, members, remove);
    if (options.auth && !options.snapshot) await enableAuth(cluster.member(0), layout.access, options.auth);
    layout.access.auth = options.auth;
    return cluster;
  } catch (error) {
    await remove();
    throw error;
  }
}

function getVersion({ version }: ClusterOptions, index: number): EtcdVersion {
  return (Array.isArray(version) ? version[index] : version) ?? DEFAULT_VERSION;
}

/** Does not use etcdctl, which takes a password as an argument, or on stdin only up to the first space. */
async function enableAuth(
  { clientUrl }: Member,
  access: Access,
  { user, password }: EtcdAuth,
): Promise<void> {
  await callGateway(clientUrl, access, 'auth/user/add', { body: { name: user, password } });
  await callGateway(clientUrl, access, 'auth/role/add', { body: { name: 'root' } });
  await callGateway(clientUrl, access, 'auth/user/grant', { body: { user, role: 'root' } });
  await callGateway(clientUrl, access, 'auth/enable');
}
