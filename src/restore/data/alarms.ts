import { openDatabase } from '../../bolt/database.ts';

/** AlarmType in etcd's rpc.proto. */
const ALARMS = new Map([
  [1, 'NOSPACE'],
  [2, 'CORRUPT'],
]);

/** Describes the alarms in a snapshot, which a restored etcd inherits. Undefined if there are none. */
export async function describeAlarms(snapshot: string): Promise<string | undefined> {
  await using database = await openDatabase(snapshot);
  // Each key is an AlarmMember message, which ends with the type.
  const types = [...(await database.bucket('alarm')).keys()].map((key) => key.charCodeAt(key.length - 1));
  const names = new Set(types.flatMap((type) => ALARMS.get(type) ?? []));
  if (names.size === 0) return undefined;
  const quota = names.has('NOSPACE')
    ? '. If NOSPACE returns, compact and defragment, or raise --quota-backend-bytes'
    : '';
  return (
    `warning: the snapshot has the alarm ${[...names].join(' and ')}, so the restored etcd refuses writes. ` +
    `After its start, run: etcdctl alarm disarm${quota}`
  );
}
