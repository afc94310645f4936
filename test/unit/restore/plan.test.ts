import assert from 'node:assert/strict';
import { createCipheriv } from 'node:crypto';
import { test } from 'node:test';
import { Failure } from '../../../src/errors.ts';
import type { MemberState } from '../../../src/etcd/admin.ts';
import type { RestoreArguments } from '../../../src/restore/arguments.ts';
import type { JoinJournal, RestoreJournal } from '../../../src/restore/journal.ts';
import * as backup from '../../../src/restore/plan/backup.ts';
import { checkEncryptionKeys } from '../../../src/restore/plan/encryption-keys.ts';
import * as diagnosis from '../../../src/restore/plan/diagnosis.ts';
import * as join from '../../../src/restore/plan/join.ts';
import { REPLAY_CLUSTER_ID, type RunningCluster } from '../../../src/restore/plan/members.ts';
import { selectWritableClusters } from '../../../src/restore/plan/phases.ts';
import * as undo from '../../../src/restore/plan/phases.ts';
import * as verify from '../../../src/restore/plan/phases.ts';
import { isProbablyNeedless } from '../../../src/restore/plan/outage.ts';
import { chooseSource, type Sources } from '../../../src/restore/plan/source.ts';
import type { RestorableBackup } from '../../../src/restore/backups.ts';
import type { Ticket } from '../../../src/restore/ticket.ts';
import {
  ALL,
  DATABASE_ALONE,
  fake,
  fakeData,
  fakeDiagnosis,
  MINORITY,
  NOW,
  ONE,
  QUORUM,
  RESTORED,
  SELF,
  THREE,
  TWO,
} from './facts.ts';

/** Expects a sentence. Its wording is in the snapshot. */
const MESSAGE = Symbol('message');

/** Each row has the arguments, and the result or the error code. */
function testTable<Args extends unknown[]>(
  decide: (...args: Args) => unknown,
  rows: Record<string, [NoInfer<Args>, unknown]>,
): void {
  test(decide.name, (t) => {
    const messages: Record<string, unknown> = {};
    for (const [title, [args, expected]] of Object.entries(rows)) {
      let result: unknown;
      try {
        result = decide(...args);
        if (expected === MESSAGE && typeof result === 'string') [messages[title], result] = [result, MESSAGE];
      } catch (error) {
        if (!(error instanceof Failure)) throw error;
        [messages[title], result] = [`${error.kind}: ${error.message}`, error.errorCode];
      }
      assert.deepEqual({ title, result }, { title, result: expected });
    }
    if (Object.keys(messages).length > 0) t.assert.snapshot(messages);
  });
}

const flags = (given: Partial<RestoreArguments> = {}) =>
  fake<RestoreArguments>({ replaceHealthy: false, ...given });
const journal = (fields: Partial<JoinJournal> = {}) =>
  fake<JoinJournal>({ method: 'join', peers: [TWO], ...fields });
const corrupt = (memberId: string) => ({ alarms: [{ type: 'CORRUPT' as const, memberId }] });
const peerAt = (revision: number) => ({ peer: TWO, revision });
const HEALTHY = fakeDiagnosis({ isHealthy: true, clusters: [QUORUM], healthyCluster: QUORUM });
const BROKEN = { ...HEALTHY, isHealthy: false };
const ALONE = fakeDiagnosis({ isHealthy: true, peers: [] }, fakeData({ members: [ONE] }));
const TICKET = fake<Ticket>({ etcd: '3.6', bumpRevision: 500 });

testTable(diagnosis.refuseHealthy, {
  'no quorum': [[fakeDiagnosis({ clusters: [MINORITY] })], undefined],
  'a healthy member': [[ALONE], 'restore-cluster-healthy'],
  'healthy peers': [[BROKEN], 'restore-join-instead'],
  'unidentified peers': [
    [{ ...BROKEN, healthyCluster: { ...QUORUM, problem: 'TLS' } }],
    'restore-join-instead',
  ],
  'healthy peers with older data': [[{ ...BROKEN, olderRevision: 1 }], 'restore-newer-data'],
});

testTable(diagnosis.refuseNewerPeer, {
  'no running peer': [[fakeData(), undefined, false], undefined],
  'a newer peer': [[fakeData(), peerAt(101), false], 'restore-newer-data'],
  'with --replace-healthy': [[fakeData(), peerAt(101), true], undefined],
  'the WAL makes up the difference': [[fakeData({}, 1), peerAt(101), false], undefined],
  'CORRUPT blocks the WAL': [[fakeData(corrupt('1'), 1), peerAt(101), false], 'restore-newer-data'],
});

testTable(diagnosis.findReasonToRejoin, {
  'a healthy cluster': [[HEALTHY], undefined],
  'only this member is broken': [[BROKEN], MESSAGE],
  'the peers have older data': [[{ ...BROKEN, olderRevision: 1 }], undefined],
  'CORRUPT for this member': [[fakeDiagnosis({ clusters: [QUORUM] }, fakeData(corrupt('1')))], MESSAGE],
  'CORRUPT for a peer': [
    [fakeDiagnosis({ clusters: [QUORUM] }, fakeData(corrupt('2')))],
    'restore-join-instead',
  ],
  'CORRUPT for this member, whose WAL is damaged': [
    [fakeDiagnosis({ clusters: [QUORUM], own: { problem: 'WAL', members: ALL, ...corrupt('1') } })],
    MESSAGE,
  ],
  'CORRUPT without a quorum': [[fakeDiagnosis({ clusters: [MINORITY] }, fakeData(corrupt('1')))], undefined],
});

function backupAt(revision: number, fields: Partial<RestorableBackup> = {}): RestorableBackup {
  const takenAt = '2026-12-22T02:00:00Z';
  const facts = { cluster: { id: 'old', name: 'prod' }, startedAt: takenAt, revision, keys: 9 };
  return fake({
    name: `backup-${revision}`,
    takenAt,
    revision,
    clusterId: 'old',
    facts: fake<RestorableBackup['facts']>(facts),
    ...fields,
  });
}

const isDataLost = (found: diagnosis.Diagnosis, ...backups: RestorableBackup[]) =>
  diagnosis.mayHaveLostData(found) && diagnosis.isBehindBackups(found, backups);

testTable(isDataLost, {
  'no backup': [[ALONE], false],
  'below all backups': [[ALONE, backupAt(101)], true],
  'at the revision of one': [[ALONE, backupAt(200), backupAt(100)], false],
  'below the one from before the loss': [
    [ALONE, backupAt(100), backupAt(200, { isBeforeLoss: true, isProposed: true })],
    true,
  ],
  'one of several members': [[HEALTHY, backupAt(101)], false],
});

const proposeSource = (own: Sources['own'], peer: number, ...backups: RestorableBackup[]) =>
  chooseSource({ own, best: peer > 0 ? peerAt(peer) : undefined, backups });
const UNDONE = { clusterId: 'undone' };

const findNewerRevision = (cluster: typeof QUORUM, peer: number, ...all: RestorableBackup[]) =>
  diagnosis.findNewerData(cluster, 360, all, peerAt(peer))?.revision;
const EMPTIED = { ...RESTORED, id: 'old' };

testTable(findNewerRevision, {
  'no backup': [[QUORUM, 0], undefined],
  'at the newest backup': [[QUORUM, 0, backupAt(360)], undefined],
  'behind only the newest backup': [[EMPTIED, 0, backupAt(19_536), backupAt(300)], 19_536],
  'two members have started empty': [[QUORUM, 0, backupAt(19_536)], 19_536],
  'a run has backed up the empty cluster': [
    [EMPTIED, 0, backupAt(350), backupAt(900, { isBeforeLoss: true, isProposed: true })],
    900,
  ],
  'emptied after a restore': [[EMPTIED, 0, backupAt(900, { clusterId: 'new' }), backupAt(300)], 900],
  'after an undone restore': [[QUORUM, 900, backupAt(900, UNDONE), backupAt(300)], undefined],
  'alone, and behind a running member': [[EMPTIED, 900], 900],
  'restored, and ahead of both': [[RESTORED, 300, backupAt(200)], undefined],
});

testTable(proposeSource, {
  'newer than the backup': [[fakeData(), 100, backupAt(99)], 'member'],
  'as old as the backup': [[fakeData(), 0, backupAt(100)], 'backup'],
  'newer only with the WAL': [[fakeData({}, 1), 0, backupAt(100)], 'member'],
  'a newer peer': [[fakeData(), 101, backupAt(99)], 'peer'],
  'damaged, with a newer peer': [['damaged', 101, backupAt(99)], 'peer'],
  'empty, without a backup': [[fakeData({ revision: 1 }), 0], 'backup'],
  'written after an undone restore': [[fakeData(), 0, backupAt(900, UNDONE), backupAt(99)], 'member'],
  'written before it': [
    [fakeData({ modifiedAt: new Date(0) }), 0, backupAt(900, UNDONE), backupAt(99)],
    'backup',
  ],
  'a database that is newer than both': [[DATABASE_ALONE, 99, backupAt(99)], 'database'],
  'a database, without a backup': [[DATABASE_ALONE, 0], 'database'],
  'a database as old as a peer': [[DATABASE_ALONE, 100, backupAt(99)], 'peer'],
  'a database as old as the backup': [[DATABASE_ALONE, 0, backupAt(100)], 'backup'],
  'an emptied database': [
    [DATABASE_ALONE, 0, backupAt(4), backupAt(350, { isProposed: true, isBeforeLoss: true })],
    'backup',
  ],
  'a database with its own CORRUPT': [[{ ...DATABASE_ALONE, ...corrupt('1') }, 0, backupAt(99)], 'backup'],
  "a database with a peer's CORRUPT": [[{ ...DATABASE_ALONE, ...corrupt('2') }, 0, backupAt(99)], 'database'],
  'a database whose stale WAL was written after an undone restore': [
    [{ ...DATABASE_ALONE, modifiedAt: NOW }, 0, backupAt(900, { ...UNDONE, isProposed: true }), backupAt(99)],
    'database',
  ],
  'a database of a replaced cluster': [[DATABASE_ALONE, 0, backupAt(900, UNDONE), backupAt(99)], 'backup'],
});

const FOREIGN = { isSameCluster: false, isInUse: false, currentRevision: 9 };
const facts = (fields: Partial<backup.BackupComparison> = {}) =>
  fake<backup.BackupComparison>({
    member: SELF,
    inBackup: ALL,
    inCurrent: [ONE],
    compared: FOREIGN,
    ...fields,
  });
const checkOrigin = (fields: Partial<backup.BackupComparison>) =>
  backup.refuseOtherCluster(facts(fields), 'NAME', 'DIR');

testTable(checkOrigin, {
  'the same cluster': [[{ inCurrent: ALL, compared: { ...FOREIGN, isSameCluster: true } }], undefined],
  'another cluster': [[{ inCurrent: ALL }], 'restore-other-cluster'],
  'a member that lost its data and started alone': [[{}], undefined],
  'the same, but in use': [[{ compared: { ...FOREIGN, isInUse: true } }], 'restore-other-cluster'],
  'the same, but not in the backup': [[{ inBackup: [TWO] }], 'restore-other-cluster'],
});

const chooseMembers = (fields: Partial<backup.BackupComparison>, given: Partial<RestoreArguments>) =>
  Object.values(backup.chooseMembers(facts(fields), flags(given))).map((all) =>
    all.map(({ name }) => name).join(),
  );

testTable(chooseMembers, {
  'the current voters': [
    [{ inCurrent: [ONE, TWO, { ...THREE, isLearner: true }], inBackup: [ONE] }, {}],
    ['cp-1,cp-2', 'cp-1'],
  ],
  'lost data': [
    [{ inBackup: [ONE, TWO] }, {}],
    ['cp-1,cp-2', 'cp-1,cp-2'],
  ],
  'a new address': [
    [{ inCurrent: [], inBackup: [TWO, THREE] }, {}],
    ['cp-1', 'cp-2,cp-3'],
  ],
  '--another-cluster': [
    [{ inBackup: [TWO, THREE] }, { anotherCluster: true }],
    ['cp-1', ''],
  ],
  '--initial-cluster without this node': [[{}, { initialCluster: 'a=http://a:2380' }], 'argument-invalid'],
});

testTable(backup.refuseOldEtcd, {
  'a newer patch release': [['NAME', '3.6.9', '3.6.4'], undefined],
  'an unknown local version': [['NAME', '3.7.0', undefined], undefined],
  'a newer minor release': [['NAME', '3.7.0', '3.6.4'], 'restore-version-mismatch'],
});

testTable(backup.chooseRevision, {
  'a first restore': [[100, NOW], +NOW],
  'a second one at once': [[+NOW, NOW], +NOW + 1e7],
  'a clock that is far behind': [[2 * +NOW, NOW], 2 * +NOW + 1e9],
});

type Keys = [name: string, byte: number][];

/**
 * Checks a value that is encrypted with the key `one`, whose secret consists of ones.
 * @returns whether there is a warning
 */
function checkKeys(resource: string, config: string | Record<string, Keys> | undefined): boolean {
  const iv = Buffer.alloc(16);
  const cipher = createCipheriv('aes-256-cbc', Buffer.alloc(32, 1), iv);
  const value = Buffer.concat([
    Buffer.from('k8s:enc:aescbc:v1:one:'),
    iv,
    cipher.update('k8s\0'),
    cipher.final(),
  ]);
  const toEntry = ([name, keys]: [string, Keys]) => {
    const aescbc = {
      keys: keys.map(([key, byte]) => ({ name: key, secret: Buffer.alloc(32, byte).toString('base64') })),
    };
    return { resources: [name], providers: [{ aescbc }] };
  };
  const text =
    typeof config === 'object' ? JSON.stringify({ resources: Object.entries(config).map(toEntry) }) : config;
  const used = [{ resource, keyName: 'aescbc:one', path: `/registry/${resource}/a/b`, value }];
  return checkEncryptionKeys(used, text && 'FILE', text ?? '') !== undefined;
}

const RIGHT: Keys = [['one', 1]];

testTable(checkKeys, {
  'one of two secrets with that name': [['secrets', { secrets: [['one', 2], ...RIGHT] }], false],
  'another secret': [['secrets', { secrets: [['one', 2]] }], 'restore-keys-missing'],
  'another name': [['secrets', { secrets: [['two', 1]] }], 'restore-keys-missing'],
  'no configuration': [['secrets', undefined], 'restore-keys-missing'],
  "the key of Secrets only in another resource's entry": [['secrets', { configmaps: RIGHT }], true],
  'ConfigMaps with their key': [['configmaps', { configmaps: RIGHT }], false],
  'ConfigMaps with another secret': [['configmaps', { configmaps: [['one', 2]] }], true],
  'ConfigMaps that are no longer listed': [['configmaps', { secrets: RIGHT }], true],
  'ConfigMaps without a configuration': [['configmaps', undefined], true],
  'ConfigMaps with a file that is not YAML': [['configmaps', 'a: b: c'], true],
  'a wildcard': [['configmaps', { '*.*': RIGHT }], false],
  'a built-in resource of a group': [['deployments', { 'deployments.apps': RIGHT }], false],
  'a custom resource': [['pandas.example.com', { 'pandas.example.com': RIGHT }], false],
});

const joins = (waitsForRestore: boolean, fields: Partial<JoinJournal> = {}) => ({
  waitsForRestore,
  fields: { isHostGiven: false, acceptsOlder: false, ...fields },
});
const FORCED = flags({ replaceHealthy: true });

testTable(join.decideJoin, {
  'a broken member': [[SELF, BROKEN, flags()], joins(false)],
  'a healthy member': [[SELF, HEALTHY, flags()], joins(true)],
  '--replace-healthy': [[SELF, HEALTHY, FORCED], joins(false, { oldClusterId: 'old', oldMemberId: '1' })],
  'a host': [
    [SELF, BROKEN, { ...FORCED, host: 'a' }],
    joins(false, { isHostGiven: true, acceptsOlder: true }),
  ],
  'a ticket': [[SELF, HEALTHY, flags(), TICKET], joins(false, { ticket: TICKET })],
  'a ticket of etcd 3.5': [[SELF, BROKEN, flags(), { ...TICKET, etcd: '3.5' }], 'restore-version-mismatch'],
  'a new machine': [[{ ...SELF, isUnprovisioned: true }, ALONE, flags()], 'restore-no-etcd'],
  'no known peer': [[SELF, ALONE, flags()], 'argument-invalid'],
  '--force-new-cluster': [
    [{ ...SELF, forcesNewCluster: true }, BROKEN, flags()],
    'restore-node-misconfigured',
  ],
});

testTable(join.findTicketDoubt, {
  'a broken member': [[BROKEN, TICKET], undefined],
  'one node has stopped': [[{ ...HEALTHY, clusters: [MINORITY] }, TICKET], undefined],
  'no node has stopped': [[HEALTHY, TICKET], 'all-running'],
  'restored data': [
    [
      { ...HEALTHY, clusters: [MINORITY] },
      { ...TICKET, bumpRevision: 100 },
    ],
    'used',
  ],
});

testTable(join.refuseOldMember, {
  'an older cluster': [['3.6.4', '3.5.0'], undefined],
  'a newer cluster': [['3.5.9', '3.6.0'], 'restore-version-mismatch'],
  'no learners': [['3.3.9', '3.3.0'], 'restore-version-mismatch'],
});

/** @returns the revision of the cluster that a member with revision 100 joins, or what is missing */
function chooseCluster(
  fields: Partial<JoinJournal>,
  ...all: [RunningCluster, number, Partial<MemberState>?][]
) {
  const clusters = all.map(([cluster]) => cluster);
  const found = all
    .filter(([cluster]) => join.listJoinable(clusters, journal(fields)).includes(cluster))
    .map(([cluster, revision, more]) => ({ cluster, state: fakeData({ ...cluster, revision, ...more }) }));
  const chosen = join.chooseCluster(SELF, journal(fields), clusters, found, 100);
  return typeof chosen === 'string' ? chosen : chosen.state.revision;
}

testTable(chooseCluster, {
  'the newest cluster': [[{}, [QUORUM, 100], [RESTORED, 2e12]], 2e12],
  'no quorum': [[{}, [MINORITY, 100]], MESSAGE],
  'the cluster that is being replaced': [[{ oldClusterId: 'old' }, [QUORUM, 100]], MESSAGE],
  'a second reset with its ID': [[{ oldClusterId: 'new', oldMemberId: '1' }, [RESTORED, 2e12]], 2e12],
  'a copy that applies its WAL': [[{}, [{ ...RESTORED, id: REPLAY_CLUSTER_ID }, 2e12]], MESSAGE],
  'a single member that was not restored': [[{}, [RESTORED, 200]], MESSAGE],
  'the same as the host': [[{ isHostGiven: true }, [RESTORED, 200]], 200],
  'an older host': [[{ isHostGiven: true }, [QUORUM, 99]], MESSAGE],
  'the same with --replace-healthy': [[{ isHostGiven: true, acceptsOlder: true }, [QUORUM, 99]], 99],
  'below the ticket': [[{ ticket: TICKET }, [QUORUM, 499]], MESSAGE],
  'an inherited alarm': [[{}, [RESTORED, 2e12, corrupt('9')]], MESSAGE],
  'CORRUPT for a peer': [[{}, [QUORUM, 100, corrupt('2')]], MESSAGE],
  'CORRUPT for this member': [[{}, [QUORUM, 100, corrupt('1')]], 100],
});

const findReservedPlace = (cluster: Partial<RunningCluster>) =>
  join.findReservedPlace(SELF, [{ ...MINORITY, ...cluster }])?.state.clusterId;
const NOT_STARTED = [{ ...ONE, clientUrls: [] }, TWO, THREE];

testTable(findReservedPlace, {
  'a first node that waits for this member': [[{ id: 'new', members: NOT_STARTED }], 'new'],
  'a cluster in which it has run': [[{ id: 'new' }], undefined],
  // etcd 3.5 goes through its first member list again, which has no client URLs yet.
  'a copy that applies its WAL': [[{ id: REPLAY_CLUSTER_ID, members: NOT_STARTED }], undefined],
});

testTable(selectWritableClusters, {
  'a quorum': [[[QUORUM, MINORITY], '', 2], [QUORUM]],
  'the restored cluster itself': [[[RESTORED], 'new', 2], []],
  'format 1 needs every member': [[[MINORITY], 'new', 1], [MINORITY]],
});

const compareState = (state: Partial<MemberState>) =>
  verify.compareState(SELF, journal({ revision: 100 }), fakeData(), fakeData(state));

testTable(compareState, {
  'as restored': [[{}], undefined],
  'another cluster': [[{ clusterId: 'new' }], 'restore-not-verified'],
  'another member': [[{ memberId: '2' }], 'restore-not-verified'],
  'a lower revision': [[{ revision: 99 }], 'restore-not-verified'],
  'still a learner': [[{ members: [{ ...ONE, isLearner: true }, TWO] }], 'restore-not-verified'],
});

testTable(verify.compareAlarms, { 'an alarm': [[corrupt('1').alarms], 'restore-not-verified'] });

testTable(undo.describeBlocker, {
  'the old cluster': [[fakeData(), [QUORUM]], undefined],
  'another cluster with the same voters': [[fakeData(), [{ ...QUORUM, id: 'new' }]], undefined],
  'another cluster with other voters': [[fakeData(), [RESTORED]], MESSAGE],
  'the same without a quorum': [[fakeData(), [{ ...RESTORED, members: [ONE, TWO] }]], undefined],
});

testTable(undo.needsOldData, {
  'before the start': [[journal({ phase: 'swap' })], false],
  'not accepted, and nothing before it': [[journal({ phase: 'look', hadNoData: true })], false],
  accepted: [[journal({ phase: 'done', hadNoData: true })], true],
});

testTable(undo.isMemberRemoved, {
  'a rejoin': [[journal({ isRejoin: true, clusterId: 'old' }), fakeData(), [RESTORED]], true],
  'a rejoin that removed nothing': [
    [journal({ isRejoin: true, clusterId: 'old' }), fakeData(), [QUORUM]],
    false,
  ],
  'a join of a restored cluster': [[journal({ clusterId: 'new' }), fakeData(), [RESTORED]], false],
});

const recovery = (fields: Partial<RestoreJournal> = {}) =>
  fake<RestoreJournal>({ method: 'from-member', phase: 'replay', ...fields });

testTable(undo.doubtOldData, {
  'intact data': [[journal(), fakeData(), []], undefined],
  'a damaged WAL': [[journal(), DATABASE_ALONE, [QUORUM]], 'DAMAGE'],
  'an unfinished recovery': [[recovery(), fakeData(), [MINORITY]], MESSAGE],
  'the old cluster is back': [[recovery(), fakeData(), [QUORUM]], undefined],
  'the old cluster was healthy': [[recovery({ replacesQuorum: true }), fakeData(), []], undefined],
  'a finished recovery': [[recovery({ phase: 'done' }), fakeData(), []], undefined],
});

testTable(undo.refuseReturnedCluster, {
  'the old cluster is back': [
    [recovery({ replacesQuorum: false, phase: 'wait' }), [QUORUM]],
    'restore-second-cluster',
  ],
  '--replace-healthy': [[recovery({ replacesQuorum: true }), [QUORUM]], undefined],
  'another restored node': [[recovery({ replacesQuorum: false }), [RESTORED]], undefined],
  'an earlier version has waited for it': [
    [recovery({ phase: 'start' }), [QUORUM]],
    'restore-second-cluster',
  ],
  'an earlier version still waits for it': [[recovery({ phase: 'wait' }), [QUORUM]], undefined],
});

const isNeedless = (own: Sources['own'], ...clusters: RunningCluster[]) =>
  isProbablyNeedless(fakeDiagnosis({ clusters }), own);

testTable(isNeedless, {
  'intact data': [[fakeData()], true],
  'the others have a quorum': [[fakeData(), QUORUM], true],
  'a removed member': [[fakeData(), { ...QUORUM, members: [TWO, THREE] }], false],
  'another node was restored': [[fakeData(), RESTORED], false],
  'a damaged WAL': [[DATABASE_ALONE], false],
  'a damaged database': [['damaged'], false],
});
