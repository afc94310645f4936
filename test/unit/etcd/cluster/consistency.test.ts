import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { loadConfig } from '../../../../src/config/config.ts';
import { type HashPolicy, compareMemberHashes } from '../../../../src/etcd/cluster/consistency.ts';
import { discover } from '../../../../src/etcd/cluster/discover.ts';
import { readMembers } from '../../../../src/etcd/cluster/members.ts';
import type { HashAgreement } from '../../../../src/etcd/types.ts';
import { type ListedMember, startFakeMember } from '../../../support/etcd/fake-member.ts';

const LEARNER: ListedMember = { ID: '2', name: 'learner', isLearner: true };
const SECOND: ListedMember = { ID: '2', name: 'second' };

/** Compares hashes with this second member. Also returns whether the first member's hash was requested. */
async function ask(other: ListedMember, policy: HashPolicy): Promise<[HashAgreement, wasAsked: boolean]> {
  await using member = await startFakeMember({ members: [{ ID: '1', name: 'first' }, other] });
  const { etcd } = loadConfig({ ETCDCTL_ENDPOINTS: member.url });
  using client = await discover(etcd, new AbortController().signal);
  const agreement = await compareMemberHashes(
    client,
    { members: await readMembers(client), leaderId: '1' },
    policy,
  );
  return [agreement, member.calls.includes('Maintenance/HashKV')];
}

describe('the hash request', () => {
  test("a member's hash is requested if there is another voting member", async () => {
    const [, wasAsked] = await ask(SECOND, { consistencyCheck: true, hashSingleMember: false });
    assert.equal(wasAsked, true);
  });

  test('the hash of the only voting member is not requested: it would block writes, with nothing to compare', async () => {
    const [agreement, wasAsked] = await ask(LEARNER, { consistencyCheck: true, hashSingleMember: false });
    assert.equal(wasAsked, false);
    const message = 'there is only one voting member';
    assert.deepEqual(agreement, { kind: 'not-checked', message });
  });

  test('the hash of the only voting member is requested if the caller needs it', async () => {
    const [, wasAsked] = await ask(LEARNER, { consistencyCheck: true, hashSingleMember: true });
    assert.equal(wasAsked, true);
  });

  test('no hash is requested with CONSISTENCY_CHECK=false', async () => {
    for (const other of [SECOND, LEARNER]) {
      const [agreement, wasAsked] = await ask(other, { consistencyCheck: false, hashSingleMember: true });
      assert.equal(wasAsked, false);
      assert.deepEqual(agreement, { kind: 'not-checked', message: 'CONSISTENCY_CHECK is false' });
    }
  });
});
