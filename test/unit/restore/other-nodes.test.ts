import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeMissingHistory } from '../../../src/backup/loss/compare.ts';
import type { BackupFacts, NodeRecord } from '../../../src/backup/loss/formats.ts';
import { readRecorded } from '../../../src/backup/loss/nodes.ts';
import type { RangeResult } from '../../../src/etcd/client/keys.ts';
import { formatJoinCommand } from '../../../src/etcd/join-command.ts';
import { explainNewerBackup } from '../../../src/repository/doubt.ts';
import { findLostWrites } from '../../../src/restore/plan/source.ts';
import { listOddMembers } from '../../../src/run/turns.ts';
import { fake, NOW } from './facts.ts';

function takeAt(hoursAgo: number, node: string, fields: Partial<BackupFacts> = {}): BackupFacts {
  const startedAt = new Date(NOW.getTime() - hoursAgo * 3_600_000).toISOString();
  return fake({
    name: `${startedAt.replaceAll(/[-:]|\.\d+/g, '')}-1.db`,
    startedAt,
    node,
    cluster: { name: 'prod', id: '1' },
    revision: 100,
    raftAppliedIndex: 100,
    keys: 1,
    ...fields,
  });
}

const toRecord = (newest: BackupFacts, losses: NodeRecord['losses'] = []) =>
  fake<NodeRecord>({ format: 1, newest, first: newest, losses });
const [OLD, FRESH] = [takeAt(216, 'cp-2'), takeAt(10, 'cp-2')];
const ELSEWHERE = takeAt(5, 'cp-1');
const LATEST = takeAt(1, 'cp-3');
const loss = (state: 'open' | 'ended', { name, node } = OLD, { startedAt } = ELSEWHERE) => [
  fake<NodeRecord['losses'][0]>({ backup: name, node: String(node), state, noticedAt: startedAt }),
];

const hoursAgo = (hours: number): Date => new Date(NOW.getTime() - hours * 3_600_000);

interface View {
  newest?: { facts: BackupFacts; overdueAfterMs?: number } | undefined;
  records?: NodeRecord[];
  before?: Date;
  /** The revision at which each Node was created. The backups have revision 100. */
  nodes?: Record<string, number>;
}

const REINSTALLED = { 'cp-1': 101, 'cp-2': 1 };

const VIEWS: Record<string, [View, 'cp-1' | 'unknown' | undefined]> = {
  'etcd is down, and the backup is overdue': [{}, 'unknown'],
  'the same with a monthly schedule': [
    { newest: { facts: OLD, overdueAfterMs: 800 * 3_600_000 } },
    undefined,
  ],
  'etcd is down, and the backup is of last night': [{ newest: { facts: FRESH } }, undefined],
  'the same with hourly backups': [{ newest: { facts: FRESH, overdueAfterMs: 135 * 60_000 } }, 'unknown'],
  'a record shows a newer one': [{ newest: { facts: FRESH }, records: [toRecord(ELSEWHERE)] }, 'cp-1'],
  'this node has none': [{ newest: undefined, records: [toRecord(ELSEWHERE)] }, 'cp-1'],
  'the records show that an overdue one is the newest': [{ records: [toRecord(OLD)] }, undefined],
  'the records are those of a restored backup': [{ records: [toRecord(takeAt(240, 'cp-1'))] }, 'unknown'],
  "this node's newer backup was deleted": [{ records: [toRecord(FRESH)] }, undefined],
  'the newer one was copied here': [
    { newest: { facts: ELSEWHERE }, records: [toRecord(ELSEWHERE)] },
    undefined,
  ],
  'the newer one is from after a loss': [{ records: [toRecord(ELSEWHERE, loss('open'))] }, undefined],
  "the other node's clock was a year ahead": [
    { newest: { facts: FRESH }, records: [toRecord(takeAt(-8760, 'cp-1'))] },
    undefined,
  ],
  'that loss names an older backup, because etcd has lost its records': [
    { newest: { facts: FRESH }, records: [toRecord(ELSEWHERE, loss('open', takeAt(34, 'cp-1')))] },
    undefined,
  ],
  'the last one before a loss is newer': [
    { records: [toRecord(LATEST, loss('open', ELSEWHERE, LATEST))] },
    'cp-1',
  ],
  'both are from after a loss': [
    { newest: { facts: FRESH }, records: [toRecord(ELSEWHERE, loss('open', OLD, FRESH))] },
    'cp-1',
  ],
  'the newer one has a lower revision': [
    { newest: { facts: FRESH }, records: [toRecord({ ...ELSEWHERE, revision: 22 })] },
    undefined,
  ],
  'that loss was released': [{ records: [toRecord(ELSEWHERE, loss('ended'))] }, 'cp-1'],
  'its Node is older than it': [
    { records: [toRecord(ELSEWHERE)], nodes: { 'cp-1': 100, 'cp-2': 1 } },
    'cp-1',
  ],
  'its node was reinstalled': [
    { records: [toRecord(OLD), toRecord(ELSEWHERE)], nodes: REINSTALLED },
    undefined,
  ],
  'the node with the last one before a loss was reinstalled': [
    { records: [toRecord(ELSEWHERE), toRecord(LATEST, loss('open', ELSEWHERE, LATEST))], nodes: REINSTALLED },
    undefined,
  ],
  'all Nodes were deleted': [{ records: [toRecord(OLD), toRecord(ELSEWHERE)], nodes: {} }, 'cp-1'],
  'it is from before the given time': [{ records: [toRecord(ELSEWHERE)], before: NOW }, 'cp-1'],
  "this node's was current at the given time": [
    { records: [toRecord(ELSEWHERE)], before: hoursAgo(200) },
    undefined,
  ],
  'the same without etcd': [{ before: hoursAgo(200) }, undefined],
  "this node's was overdue at the given time": [
    { records: [toRecord(ELSEWHERE)], before: hoursAgo(30) },
    'unknown',
  ],
  'the same, but only this node had runs since': [
    { records: [toRecord(FRESH)], before: hoursAgo(30) },
    undefined,
  ],
  'this node has none, and the last one before a loss is from before the given time': [
    {
      newest: undefined,
      records: [toRecord(takeAt(216, 'cp-4')), toRecord(LATEST, loss('open', ELSEWHERE, LATEST))],
      before: hoursAgo(2),
    },
    'cp-1',
  ],
  'this node has none, and another had a run after the given time': [
    { newest: undefined, records: [toRecord(LATEST)], before: hoursAgo(2) },
    'unknown',
  ],
  'the same, and a third has one from before that time': [
    { newest: undefined, records: [toRecord(ELSEWHERE), toRecord(LATEST)], before: hoursAgo(2) },
    'unknown',
  ],
  'this node has none, and the only other one is overdue': [
    { newest: undefined, records: [toRecord(takeAt(216, 'cp-1'))] },
    'unknown',
  ],
  'the given time is next year': [{ newest: { facts: FRESH }, before: hoursAgo(-8760) }, undefined],
  'the last one before a loss is from after the given time': [
    { records: [toRecord(LATEST, loss('open', ELSEWHERE, LATEST))], before: hoursAgo(200) },
    undefined,
  ],
};

for (const [name, [view, expected]] of Object.entries(VIEWS))
  test(`a newer backup on another node: ${name}`, async () => {
    const { newest, records = [], nodes = {}, before } = { newest: { facts: OLD }, ...view };
    const read = async ({
      key,
      range_end: end,
    }: {
      key?: Buffer | undefined;
      range_end?: Buffer | undefined;
    }) => {
      const created = nodes[String(key).replace('/registry/minions/', '')];
      const stored = records.map((record, at) => ({
        key: Buffer.from(`${String(key)}${at}`),
        value: Buffer.from(JSON.stringify(record)),
      }));
      const kvs = end ? stored : created ? [{ create_revision: String(created) }] : [];
      return fake<RangeResult>({ kvs: kvs.map((one) => fake(one)) });
    };
    const recorded = await readRecorded(read, OLD.cluster, {
      node: 'cp-2',
      objectPrefix: '/registry/',
      now: NOW,
    });
    const doubt = explainNewerBackup(newest && { ...newest.facts, ...newest }, recorded, NOW, before)?.text;
    assert.equal(doubt && (doubt.includes('etcd-upkeep list') ? 'unknown' : 'cp-1'), expected);
    if (expected === 'cp-1') assert.ok(doubt?.includes(ELSEWHERE.name), doubt);
  });

test('a member stays outvoted until a run finds no difference', () => {
  const named = takeAt(50, 'cp-2', { oddMembers: ['3'] });
  assert.deepEqual(listOddMembers([named, OLD], []), ['3']);
  assert.deepEqual(listOddMembers([OLD], [toRecord(named)]), ['3']);
  assert.deepEqual(listOddMembers([takeAt(26, 'cp-2', { oddMembers: [] }), named], []), ['3']);
  assert.deepEqual(listOddMembers([named], [toRecord(ELSEWHERE)]), []);
  assert.deepEqual(listOddMembers([OLD], [toRecord(named, loss('open'))]), []);
});

test('a lower revision is a loss, unless runs take turns among the members of one cluster', () => {
  const usual = { cluster: { name: 'prod', id: 'a' }, keys: 1000, keysWithoutLease: 1000 };
  const previous = takeAt(26, 'cp-1', {
    ...usual,
    revision: 35,
    memberId: '1',
    oddMembers: [],
    raftAppliedIndex: 40,
  });
  const isLoss = (fields: Partial<BackupFacts>) =>
    describeMissingHistory(
      previous,
      takeAt(2, 'cp-1', { ...usual, revision: 8, memberId: '2', ...fields }),
    ) !== undefined;
  assert.deepEqual([{ oddMembers: [] }, { oddMembers: ['1'] }].map(isLoss), [false, false]);
  const others = [
    {},
    { oddMembers: [], memberId: '1' },
    { oddMembers: [], cluster: { name: 'prod', id: 'b' } },
  ];
  assert.deepEqual(others.map(isLoss), [true, true, true]);

  const lock = fake<NonNullable<BackupFacts['lock']>>({});
  const [later, earlier] = [previous.raftAppliedIndex + 1, previous.raftAppliedIndex - 1];
  const ends = [
    { lock, raftAppliedIndex: later },
    { lock, raftAppliedIndex: earlier },
    { raftAppliedIndex: later },
  ];
  assert.deepEqual(ends.map(isLoss), [false, true, true]);

  const turn = takeAt(2, 'cp-1', { ...usual, revision: 8, memberId: '2', oddMembers: [] });
  const followsVote = (odd: string) => describeMissingHistory({ ...previous, oddMembers: [odd] }, turn);
  assert.deepEqual([Boolean(followsVote('2')), Boolean(followsVote('3'))], [false, true]);
});

test('the printed join has only a host that is safe to paste', () => {
  const urls = ['https://10.0.0.1:2380', 'http://[::1]:2380', 'http://a:7001', 'http://$(id):2380', 'no URL'];
  assert.deepEqual(
    urls.map((url) =>
      formatJoinCommand({ peerUrls: [url] })
        .split(' ')
        .at(-1),
    ),
    ['10.0.0.1', '::1', 'a:7001', 'HOST', 'HOST'],
  );
});

function isDamaged(memberId: string, oddMembers?: string[]): boolean {
  const facts = takeAt(1, 'cp-1', {
    memberId: '1',
    raftAppliedIndex: 10,
    revision: 8,
    ...(oddMembers && { oddMembers }),
  });
  const own = { clusterId: 'a', memberId, appliedIndex: 20, revision: 5 };
  const backup = { clusterId: 'a', facts };
  return findLostWrites(fake(own), [fake(backup)]) !== undefined;
}

test("a backup's revision shows lost writes only for its own member, or one that agreed with it", () => {
  assert.deepEqual([isDamaged('2'), isDamaged('1', []), isDamaged('2', ['3'])], [true, true, true]);
  assert.deepEqual([isDamaged('2', []), isDamaged('3', ['3'])], [false, false]);
});
