import type { LostResponse } from '../../support/proxies/call-proxy.ts';
import type { Fault } from '../fault.ts';

/** The calls whose lost responses matter most, because they change something. */
const METHODS = [
  'KV/Compact',
  'KV/Txn',
  'KV/Put',
  'Lease/LeaseGrant',
  'Lease/LeaseRevoke',
  'Maintenance/Defragment',
  'Maintenance/MoveLeader',
  'Maintenance/Alarm',
  'Maintenance/Snapshot',
  'Maintenance/Status',
  'Cluster/MemberList',
];

export const RESPONSE_FAULTS: Record<string, Fault> = {
  'answers of etcd lost': {
    fits: ({ callsSeen }) => callsSeen,
    begin({ testbed }, random) {
      const method = random.pick(METHODS);
      const how = random.pick<LostResponse>(['cut', 'cancel', 'goaway']);
      let left = random.pick([1, 1, 1, 2, 5]);
      for (const proxy of testbed.calls.values())
        proxy.before(method, () => {
          left -= 1;
          return left >= 0 ? how : undefined;
        });
      return () => {
        left = 0;
      };
    },
  },
};
