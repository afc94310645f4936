import assert from 'node:assert/strict';
import type { Cluster, Member } from './cluster.ts';

/** The state that a run without changes must preserve. It is read from each member, so it needs no quorum. */
export interface ClusterState {
  revision: number;
  members: Map<Member, { dbSize: number; hash: HashKV }>;
  memberList: string;
  alarms: string[];
}

interface HashKV {
  hash: unknown;
  compactRevision: unknown;
}

/** Reads the state of the running members. No writes may be in progress. */
export async function captureState(cluster: Cluster): Promise<ClusterState> {
  const running = cluster.members.filter((member) => member.running);
  const statuses = await Promise.all(running.map((member) => member.status()));
  const revision = Math.min(...statuses.map((status) => status.revision));
  const members = new Map<Member, { dbSize: number; hash: HashKV }>();
  for (const [index, member] of running.entries()) {
    members.set(member, { dbSize: statuses[index]?.dbSize ?? 0, hash: await readHash(member, revision) });
  }
  const [first] = running;
  return {
    revision,
    members,
    memberList: (await first?.etcdctl('member', 'list', '--consistency=s')) ?? '',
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
  const now = await captureState(cluster);
  if (!locked) assert.equal(now.revision, before.revision, 'something was written');
  assert.equal(now.memberList, before.memberList);
  assert.deepEqual(now.alarms, before.alarms);
  for (const [member, { dbSize, hash }] of before.members) {
    if (!member.running) continue;
    const after = now.members.get(member);
    assert.ok((after?.dbSize ?? 0) >= dbSize, `${member.name} was defragmented`);
    assert.deepEqual(
      await readHash(member, before.revision),
      hash,
      `${member.name} holds other data or history`,
    );
    const keys = await member.etcdctl('get', '--prefix', 'etcd-upkeep/', '--keys-only', '--consistency=s');
    assert.equal(keys.trim(), '', `a lock was left at ${member.name}`);
  }
}

async function readHash(member: Member, revision: number): Promise<HashKV> {
  const response = await member.etcdctl('endpoint', 'hashkv', `--rev=${revision}`, '-w', 'json');
  const hash = /"hash":(\d+)/.exec(response)?.[1];
  const compactRevision = /"compact_revision":(-?\d+)/.exec(response)?.[1];
  if (hash === undefined) throw new Error(`no hash in ${response}`);
  return { hash, compactRevision };
}
