import { withCode } from '../../errors.ts';
import type { Connection } from '../client/connection.ts';
import { FIRST_KEY, readLocalRange } from '../client/keys.ts';
import { toEtcdError } from '../errors.ts';

export const NO_KEYS_WARNING = withCode(
  'etcd-empty',
  'etcd has no keys, so a backup of it is empty. Check ETCDCTL_ENDPOINTS. If your data is in the v2 API (old Patroni, ' +
    'flannel), no snapshot contains it: migrate to v3, or use ETCDCTL_API=2 etcdctl backup',
);

/** All keys except our own, such as the lock. `0` is the character after the slash. */
const USER_RANGES = [
  { key: FIRST_KEY, range_end: Buffer.from('etcd-upkeep/') },
  { key: Buffer.from('etcd-upkeep0'), range_end: FIRST_KEY },
];

/** Whether the member is known to have no keys except our own. */
export async function hasNoKeys(connection: Connection): Promise<boolean> {
  try {
    for (const range of USER_RANGES)
      if ((await readLocalRange(connection, { ...range, count_only: true })).count > 0) return false;
    return true;
  } catch (error) {
    toEtcdError(error); // throws if the run was ended
    return false;
  }
}
