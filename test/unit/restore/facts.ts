import type { ClusterMember } from '../../../src/etcd/admin.ts';
import type { MemberData, RecoverableData } from '../../../src/restore/data/member-data.ts';
import type { LocalMember } from '../../../src/restore/host/member.ts';
import type { Diagnosis } from '../../../src/restore/plan/diagnosis.ts';
import type { RunningCluster } from '../../../src/restore/plan/members.ts';
import type { Target } from '../../../src/restore/target.ts';

// The facts of the node cp-1, a member of the cluster `old` with cp-2 and cp-3.

/** Builds an object with only the fields that a decision reads. */
// oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the other fields are not read
export const fake = <T>(fields: Partial<NoInfer<T>>): T => fields as T;

const fakeMember = (n: number): ClusterMember => ({
  id: `${n}`,
  name: `cp-${n}`,
  peerUrls: [`https://192.0.2.${n}:2380`],
  clientUrls: [`https://192.0.2.${n}:2379`],
  isLearner: false,
});

export const [ONE, TWO, THREE] = [fakeMember(1), fakeMember(2), fakeMember(3)];
export const ALL = [ONE, TWO, THREE];
export const NOW = new Date('2026-12-22T12:00:00Z');
export const SELF = fake<LocalMember>({
  name: 'cp-1',
  peerUrls: ONE.peerUrls.join(),
  version: '3.6.4',
  clientUrls: [],
  dataDir: '/var/lib/etcd',
});

/** A cluster that has a quorum without this node. */
export const QUORUM: RunningCluster = { id: 'old', members: ALL, running: [TWO, THREE] };
export const MINORITY: RunningCluster = { ...QUORUM, running: [TWO] };
/** The cluster of a restored cp-2. */
export const RESTORED: RunningCluster = { id: 'new', members: [TWO], running: [TWO] };

type Data = MemberData & RecoverableData;

export const fakeData = (fields: Partial<Data> = {}, pendingEntries = 0): Data =>
  fake({
    clusterId: 'old',
    memberId: '1',
    revision: 100,
    members: ALL,
    alarms: [],
    wal: fake<MemberData['wal']>({ pendingEntries }),
    modifiedAt: new Date('2026-12-22T11:00:00Z'),
    ...fields,
  });

/** A database whose WAL is damaged. */
export const DATABASE_ALONE = fake<RecoverableData>({
  database: '/var/lib/etcd/member/snap/db',
  clusterId: 'old',
  revision: 100,
  alarms: [],
  memberId: '1',
  damage: 'DAMAGE',
});

export const fakeDiagnosis = (fields: Partial<Diagnosis> = {}, data = fakeData()): Diagnosis =>
  fake({
    hasData: true,
    own: { data, members: data.members, alarms: data.alarms },
    isHealthy: false,
    peers: [TWO, THREE],
    clusters: [],
    silent: [],
    ...fields,
  });

export const fakeTarget = (member = SELF, pods: Target['pods'] = new Map()): Target =>
  fake({
    member,
    pods,
    node: fake<Target['node']>({
      toHostPath: String,
      manifests: '/etc/kubernetes/manifests',
      stopped: '/etc/kubernetes/stopped-for-restore',
    }),
    home: '/var/lib/etcd',
    access: {},
    signal: new AbortController().signal,
  });
