import assert from 'node:assert/strict';
import type { Cluster, Member } from './cluster.ts';
import { callGateway } from './gateway.ts';

/** The state that a run without changes must preserve. It is read from each member, so it needs no quorum. */
export interface ClusterState {
  revision: number;
  members: Map<Member, { dbSize: number; hash: HashKV }>;
  memberList: string;
  alarms: string[];
}

/** A request for the keys below `etcd-upkeep/` that were written after a revision. */
const selectOwnKeys = (after: number) => ({
  key: btoa('etcd-upkeep/'),
  range_end: btoa('etcd-upkeep0'),
  serializable: true,
  min_mod_revision: after + 1,
});

interface HashKV {
  hash: unknown;
  compactRevision: unknown;
}

/** Reads the state of the running members. No writes may be in progress. */
export async function captureState(cluster: Cluster): Promise<ClusterState> {
  const { sizes, ...state } = await readOverview(cluster);
  const members: ClusterState['members'] = new Map();
  for (const [member, dbSize] of sizes)
    members.set(member, { dbSize, hash: await readHash(member, state.revision) });
  return { ...state, members };
}

async function readOverview(cluster: Cluster) {
  const running = cluster.members.filter((member) => member.running);
  const statuses = await Promise.all(running.map((member) => member.status()));
  return {
    revision: Math.min(...statuses.map((status) => status.revision)),
    sizes: new Map(running.map((member, index) => [member, statuses[index]?.dbSize ?? 0])),
    memberList: (await running[0]?.etcdctl('member', 'list', '--consistency=s')) ?? '',
    alarms: statuses.flatMap(({ errors }) => errors),
  };
}

/**
 * Fails when the run left anything behind: other data, less history, smaller files, other members or alarms, a lock.
 * With `locked` the run may have taken and released its lock, which moves the revision and nothing else.
 */
export async function assertUntouched(
  cluster: Cluster,
  before: ClusterState,
  { locked = false } = {},
): Promise<void> {
  const now = await readOverview(cluster);
  if (!locked) assert.equal(now.revision, before.revision, 'something was written');
  assert.equal(now.memberList, before.memberList);
  assert.deepEqual(now.alarms, before.alarms);
  for (const [member, { dbSize, hash }] of before.members) {
    if (!member.running) continue;
    assert.ok((now.sizes.get(member) ?? 0) >= dbSize, `${member.name} was defragmented`);
    assert.deepEqual(
      await readHash(member, before.revision),
      hash,
      `${member.name} holds other data or history`,
    );
    const { kvs } = await callGateway(member.httpUrl, cluster.access, 'kv/range', {
      body: selectOwnKeys(before.revision),
    });
    assert.equal(kvs, undefined, `a lock was left at ${member.name}`);
  }
}

async function readHash(member: Member, revision: number): Promise<HashKV> {
  const response = await member.etcdctl('endpoint', 'hashkv', `--rev=${revision}`, '-w', 'json');
  const hash = /"hash":(\d+)/.exec(response)?.[1];
  const compactRevision = /"compact_revision":(-?\d+)/.exec(response)?.[1];
  if (hash === undefined) throw new Error(`no hash in ${response}`);
  return { hash, compactRevision };
}
