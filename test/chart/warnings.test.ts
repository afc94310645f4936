import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { CHART, HELM_VERSIONS, listValuesFiles, renderEnv, runHelm } from '../support/kubernetes/chart.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { listPresetFiles } from './values.ts';

/** The warnings about values that do not do what they seem to. */

async function listWarnings(values: object, flags: string[] = []): Promise<string[]> {
  const args = ['install', 'etcd-upkeep', CHART, '--dry-run=client', '--set=clusterName=c', ...flags];
  const printed = await runHelm(args, { values });
  return printed.split('\n\n').filter((paragraph) => paragraph.startsWith('WARNING'));
}

const SECRET = { existingSecret: 'key' };
const OTHER = { existingSecret: 'other' };
const mount = (volume: object) => ({
  extraVolumes: [{ name: 'nas', ...volume }],
  extraVolumeMounts: [{ name: 'nas', mountPath: '/nas/' }],
});
const NFS = mount({ nfs: { server: 'nas.example.com', path: '/exports' } });
const setEnv = (name: string, value: string) => ({ extraEnv: [{ name, value }] });
const expendable = ['events'];
const guard = { expendable, staticPod: { enabled: true } };
const JOB_ALERTS = { enabled: true, runs: { enabled: false } };
const WEEKLY = '0 4 * * 0';

/** Values with one warning, and the setting that it names, which ends it. */
const MISTAKES: [values: object, setting: string][] = [
  [{ backup: { store: '/mnt/nas/etcd' } }, 'backup.hostPath=/mnt/nas/etcd'],
  [{ backup: { store: 'file:///backups/etcd/' } }, 'backup.hostPath=/backups/etcd'],
  [{ ...NFS, backup: { store: 'file:///nas/etcd' } }, 'backup.hostPath='],
  [{ ...NFS, backup: { store: '/nas/etcd', hostPath: '/nas/etcd' } }, 'backup.hostPath='],
  ...['/tmp', '/tmp/etcd', '/var//tmp/etcd/', '/run/etcd', '/var/run/etcd', '/dev/shm/etcd'].map(
    (hostPath): [object, string] => [{ backup: { hostPath } }, 'backup.hostPath=/opt/etcd-upkeep'],
  ),
  [{ backup: { s3: SECRET } }, 'backup.store=s3://backups'],
  [{ backup: { gcs: SECRET, copy: { store: 's3://backups' } } }, 'backup.store=gs://backups'],
  [{ backup: { azure: { account: 'acme', ...SECRET } } }, 'backup.store=azblob://etcd'],
  [{ backup: { s3: SECRET, copy: { store: 's3://copies', s3: OTHER } } }, 'backup.store=s3://backups'],
  [{ backup: { copy: { s3: SECRET } } }, 'backup.copy.store=s3://backups'],
  [
    { ...setEnv('BACKUP_COPY_STORE', 'gs://backups'), backup: { copy: { gcs: SECRET } } },
    'backup.copy.store=gs://backups',
  ],
  [{ backup: { persistence: { storageClass: 'nfs' } } }, 'backup.persistence.enabled=true'],
  [{ guard: { expendable }, backup: { persistence: { enabled: true } } }, 'guard.staticPod.enabled=true'],
  [{ guard, backup: { checkStructure: false } }, 'backup.checkStructure=true'],
  [{ guard, compaction: { shortenWhenFull: 'false' } }, 'compaction.shortenWhenFull=true'],
  [{ prometheusRule: JOB_ALERTS, failedJobsHistoryLimit: '0' }, 'failedJobsHistoryLimit=1'],
  [{ schedule: WEEKLY, backup: { schedule: '30 2 * * *', keepLast: 30 } }, 'backup.keepDaily=30'],
  [{ backup: { schedule: '30 */6 * * *', keepLast: 7 } }, 'backup.keepDaily=7'],
  [{ backup: { schedule: '30 9-17 * * 1-5', keepLast: 5 } }, 'backup.keepDaily=5'],
  [{ backup: { schedule: '30 12 * * *', keepLast: 3, keepHourly: 0 } }, 'backup.keepDaily=3'],
];

const CORRECT: object[] = [
  { backup: { store: '/var/backups/etcd-upkeep/' } },
  { backup: { store: '/backups/' } },
  ...['/tmpdata', '/mnt/tmp', '/runtime/etcd'].map((hostPath) => ({ backup: { hostPath } })),
  { backup: { hostPath: '/tmp/etcd', store: 's3://backups' } },
  { backup: { hostPath: '/tmp/etcd', persistence: { enabled: true } } },
  { backup: { store: '/data', hostPath: '/mnt/disk' } },
  { backup: { store: '/data', persistence: { enabled: true } } },
  { ...NFS, backup: { copy: { store: '/nas/etcd' } } },
  { ...mount({ hostPath: { path: '/mnt' } }), backup: { store: '/nas/etcd', hostPath: '/mnt/etcd' } },
  { backup: { enabled: false, skipConfirmed: true, store: '/data', s3: SECRET } },
  { backup: { s3: SECRET, copy: { store: 'S3://backups' } } },
  { backup: { store: 's3://backups', s3: SECRET, copy: { s3: SECRET } } },
  ...['BACKUP_STORE', 'BACKUP_COPY_STORE'].flatMap((name) => [
    { backup: { s3: SECRET }, ...setEnv(name, 's3://backups') },
    { backup: { gcs: SECRET }, extraEnv: [{ name, valueFrom: { secretKeyRef: { name: 'a', key: 'b' } } }] },
  ]),
  { guard: { expendable }, etcd: { endpoints: ['https://etcd:2379'], tls: SECRET } },
  { guard: { expendable }, etcd: { endpoints: ['https://127.0.0.1:2383'] } },
  { guard: { expendable } },
  { failedJobsHistoryLimit: 0 },
  { failedJobsHistoryLimit: 0, prometheusRule: { ...JOB_ALERTS, jobs: { enabled: false } } },
  ...[3, 14].map((keepLast) => ({ schedule: WEEKLY, backup: { schedule: '30 2 * * *', keepLast } })),
  { backup: { schedule: '30 */6 * * *', keepLast: 3 } },
  { backup: { schedule: '@hourly', keepLast: 3, keepHourly: 72 } },
];

for (const [values, setting] of MISTAKES)
  test(`${JSON.stringify(values)} has a warning until ${setting}`, async () => {
    const warnings = await listWarnings(values);
    assert.equal(warnings.length, 1, warnings.join('\n'));
    assertMentions(warnings[0], setting.replace(/=.*/, ''));
    assert.deepEqual(await listWarnings(values, [`--set=${setting}`]), []);
  });

test('each toleration of dead nodes has a warning', async () => {
  const tolerations = [
    { operator: 'Exists' },
    { key: 'dedicated' },
    { key: 'node.kubernetes.io/unreachable' },
  ];
  assert.equal((await listWarnings({ tolerations })).length, 2);
});

test('correct values have no warning', async () => {
  for (const values of CORRECT) assert.deepEqual(await listWarnings(values), [], JSON.stringify(values));
});

test('no preset or example has a hidden store, a value without effect or a toleration of dead nodes', async () => {
  const examples = ['', 'alert-', 'gcs-federation-', 'monitoring-'].map((name) =>
    join(REPOSITORY, `docs/examples/${name}values.yaml`),
  );
  // One example has a placeholder for the key.
  const withKey = { backup: { ageRecipients: [`age1${'q'.repeat(58)}`] }, drill: { ageIdentity: SECRET } };
  for (const file of new Set([...(await listValuesFiles()), ...(await listPresetFiles()), ...examples]))
    assert.doesNotMatch(
      (await listWarnings(withKey, [`--values=${file}`])).join(),
      /backup\.hostPath|no effect|'tolerations=/,
      file,
    );
});

test("a preset's hostPath hides a directory in backup.store too", async () => {
  const values = { backup: { store: '/mnt/nas/etcd' } };
  for (const file of await listPresetFiles()) {
    const flags = [`--values=${file}`, '--set=backup.persistence.enabled=false'];
    assertMentions((await listWarnings(values, flags)).join(), 'backup.hostPath');
  }
});

test("the node's directory in messages follows a directory in extraEnv", async () => {
  for (const [store, expected] of [
    ['file:///backups/', '/var/backups/etcd-upkeep'],
    ['/backups/etcd', '/var/backups/etcd-upkeep/etcd'],
    ['/nas/etcd', undefined],
  ] as const)
    assert.equal(
      (await renderEnv({ values: { ...NFS, ...setEnv('BACKUP_STORE', store) } })).NODE_BACKUP_DIR,
      expected,
    );
});

for (const helm of HELM_VERSIONS)
  test(`Helm ${helm} asks for a unit if a duration is a number`, async () => {
    const keys = [
      'defrag.wait',
      'defrag.maxPause',
      'guard.minPause',
      'lockWait',
      'lockTtl',
      'backup.timeout',
    ];
    const flags = keys.map((key) => `--set=${key}=60`);
    const output = await runHelm(['template', CHART, ...flags], { helm }).catch(String);
    for (const key of keys) assert.match(output, new RegExp(`/${key.replace('.', '/')}'.* units`));
  });
