import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ArchivedFile } from '../../../src/backup/files.ts';
import type { K3sServer } from '../../../src/restore/host/find-control-plane.ts';
import type { RestorePlan } from '../../../src/restore/plan/backup.ts';
import { expiredTicketError } from '../../../src/restore/plan/join.ts';
import { describeOwnData, describeProposal } from '../../../src/restore/plan/source.ts';
import {
  describeWritableClusters,
  noOldDataError,
  writableClusterError,
} from '../../../src/restore/plan/phases.ts';
import * as text from '../../../src/restore/plan/text.ts';
import type { RestorableBackup } from '../../../src/restore/backups.ts';
import {
  ALL,
  DATABASE_ALONE,
  fake,
  fakeData,
  fakeDiagnosis,
  fakeTarget,
  NOW,
  QUORUM,
  RESTORED,
  SELF,
  THREE,
  TWO,
} from './facts.ts';

const takenAt = '2026-12-22T02:00:00Z';
const KUBEADM = fakeTarget(
  SELF,
  new Map([['kube-apiserver', fake({ file: 'kube-apiserver.yaml', getFlag: () => 'URL,URL' })]]),
);
const NEW_MACHINE = fakeTarget({ ...SELF, isUnprovisioned: true });
const names = { gone: ['newer'], back: Array.from({ length: 11 }, (_, index) => `old-${index}`) };
const backup = { cluster: 'prod', takenAt, etcdVersion: '3.6.4', location: '' };
const resources = [{ resource: 'nodes', gone: 1, back: 11, older: 2 }];
const named = new Map(['nodes', 'persistentvolumes'].map((resource) => [resource, names]));
const PLAN = fake<RestorePlan>({
  snapshot: fake({ name: 'NAME', bytes: 2 ** 30, backup }),
  revision: 90,
  members: ALL,
  validUntil: NOW,
  foreignTokens: ['default/token'],
  compared: fake({ requiredWebhooks: ['policy'], difference: { resources, named } }),
  lostData: true,
  files: [],
});
const DAMAGED = { ...PLAN, hasAlarms: true, lostData: false, foreignTokens: [], notCompared: 'PROBLEM' };
DAMAGED.compared = fake({ requiredWebhooks: [], isKubernetes: true });
const fakeServer = (program: K3sServer['program'], unit: string) => ({
  ...fakeTarget({ ...SELF, unit }),
  data: '/data/server/db/etcd',
  home: '/data/server/db',
  k3s: fake<K3sServer>({ program, directory: '/data/server', kubeconfig: '/etc/admin.yaml' }),
});
const K3S = fakeServer('k3s', 'k3s');
const NEEDS_TOKEN = { ...DAMAGED, files: [fake<ArchivedFile>({ path: '/server/token' })] };

test('the plans', (t) => {
  t.assert.snapshot({
    backup: text.describeBackupPlan(PLAN, KUBEADM, fakeDiagnosis({ silent: [THREE] }), NOW),
    'new machine': text.describeBackupPlan(
      DAMAGED,
      NEW_MACHINE,
      fakeDiagnosis({ hasData: false, peers: [] }),
      NOW,
    ),
    k3s: text.describeBackupPlan(NEEDS_TOKEN, K3S, fakeDiagnosis(), NOW),
    recovery: text.describeRecoveryPlan(
      fakeTarget({ ...SELF, unit: 'etcd' }),
      fakeDiagnosis(),
      fakeData({}, 2),
      NOW,
    ),
    'database alone': text.describeRecoveryPlan(fakeTarget(), fakeDiagnosis(), DATABASE_ALONE, NOW),
    join: text.describeJoinPlan(KUBEADM, fakeDiagnosis({ isHealthy: true })),
    'join of RKE2': text.describeJoinPlan(fakeServer('rke2', 'rke2-server'), fakeDiagnosis()),
    'next steps': [
      text.listNextSteps(KUBEADM, fakeDiagnosis({ silent: [THREE] }), PLAN),
      text.listNextSteps(NEW_MACHINE, fakeDiagnosis(), DAMAGED),
    ],
  });
});

test('the next steps name the age key only after the restore of an encrypted backup', () => {
  const [encrypted = [], plain = []] = ['1.db.zst.age', '1.db.zst'].map((name) =>
    text.listNextSteps(KUBEADM, fakeDiagnosis(), { ...PLAN, snapshot: { ...PLAN.snapshot, name } }),
  );
  assert.match(encrypted.join('\n'), /age key/);
  assert.doesNotMatch(plain.join('\n'), /age key/);
});

test('the diagnosis', (t) => {
  const held = fake<RestorableBackup>({ name: 'NAME', takenAt, revision: 90, isBeforeLoss: true });
  t.assert.snapshot([
    describeOwnData(fakeDiagnosis(), fakeData()),
    describeOwnData(fakeDiagnosis({ peers: [] }), 'PROBLEM'),
    describeProposal('member', { own: fakeData(), best: undefined, backups: [] }, NOW),
    describeProposal('database', { own: DATABASE_ALONE, best: undefined, backups: [held] }, NOW),
    describeProposal('peer', { own: fakeData(), best: { peer: TWO, revision: 101 }, backups: [held] }, NOW),
    writableClusterError(
      describeWritableClusters([QUORUM, RESTORED, { ...RESTORED, problem: 'PROBLEM' }], 'COMMAND'),
    ).message,
    ...(['used', 'all-running'] as const).map((doubt) => expiredTicketError(doubt).message),
    ...(['look', 'done'] as const).map((phase) => noOldDataError(fake({ phase }), 'DIR').message),
  ]);
});
