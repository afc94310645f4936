import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { loadConfig } from '../../src/config/config.ts';
import { OWN_VARIABLES } from '../../src/config/variables.ts';
import {
  CHART,
  listContainers,
  getEnv,
  isCronJob,
  getPods,
  render,
  renderEnv,
  renderPod,
} from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';

const valuesFile = (name: string): string => join(CHART, 'ci', `${name}-values.yaml`);

const KEY = `age1${'q'.repeat(58)}`;
const OTHER_KEY = `age1${'z'.repeat(58)}`;
const NO_TLS = { etcd: { endpoints: ['http://127.0.0.1:2379'], tls: { enabled: false } } };

/** A non-default value for every variable that a run gets as a literal. */
const EVERY_VALUE = {
  clusterName: 'c',
  dryRun: true,
  activeDeadlineSeconds: '7200',
  logLevel: 'debug',
  logFormat: 'text',
  notify: { when: 'always' },
  lockTtl: '30s',
  lockWait: '1m',
  consistencyCheck: false,
  alarmDisarm: false,
  objectCounts: false,
  objectPrefix: '/elsewhere/',
  metrics: { pushgatewayUrl: 'http://pushgateway:9091/base', textfile: { enabled: true } },
  etcd: {
    endpoints: ['https://a:2379', 'https://b:2379'],
    discoverMembers: false,
    dialTimeout: '1s',
    commandTimeout: '2s',
    quotaBytes: 8_589_934_592,
    preferReportedQuota: true,
    dataDir: '/var/lib/etcd',
  },
  backup: {
    enabled: false,
    skipConfirmed: true,
    store: 'file:///elsewhere',
    compression: 'none',
    checkStructure: false,
    lossThreshold: 0,
    lossApplications: false,
    evictionThreshold: 0,
    ageRecipients: [KEY, OTHER_KEY],
    files: ['/etc/kubernetes/pki', '/etc/kubernetes/enc'],
    keepLast: 1,
    keepHourly: 5,
    keepDaily: 2,
    keepWeekly: 3,
    keepMonthly: 4,
    timeout: '3m',
    s3: { region: 'r', endpoint: 'https://e' },
    gcs: { existingSecret: 'google' },
    azure: { account: 'acme', endpoint: 'https://a', clientId: 'i', tenantId: 't' },
  },
  compaction: { enabled: false, retention: 12_345_678, shortenWhenFull: false, timeout: '4m' },
  defrag: {
    enabled: false,
    minFragmentation: 0.3,
    minDbSize: '1Gi',
    quotaUsage: 1,
    minReclaim: 104_857_600,
    moveLeader: false,
    singleMember: false,
    maxPause: '7s',
    wait: '5s',
    timeout: '6m',
    allowKnownBadVersions: true,
  },
};

const COPY = {
  store: 's3://copies',
  keepLast: 6,
  keepHourly: 7,
  keepDaily: 8,
  keepWeekly: 9,
  keepMonthly: 10,
  timeout: '11m',
};

const GUARD = { quotaUsage: '70%', minPause: '1h', expendable: ['events', 'admissionreports.kyverno.io'] };

/** The retention that a run has with these values. */
const renderRetention = async (backup: object) =>
  loadConfig(await renderEnv({ values: { ...NO_TLS, backup } })).backup.keep;

/** Variables that no value of the chart sets, and why. */
const NOT_IN_CHART = {
  BACKUP_HOLD: 'it is for a single run by hand: as a value it would keep every backup',
  MARK_STDERR: 'the kubectl plugin sets it for its own Jobs',
  TERMINATION_LOG: "its default is Kubernetes' own, and the chart does not change that",
};

describe('the environment', () => {
  test("the chart's defaults equal the program's defaults", async () => {
    const rendered = await renderEnv({ values: NO_TLS });
    // If something else can start runs too, a run waits for its turn.
    const env = { ETCDCTL_ENDPOINTS: 'http://127.0.0.1:2379', LOCK_WAIT: '30m', MEMBER_WAIT: '2m' };
    // Only the chart knows its schedule, and which directory of the node it mounts.
    const expected = loadConfig({
      ...env,
      NODE_BACKUP_DIR: '/var/backups/etcd-upkeep',
      BACKUP_OVERDUE_AFTER: '26h',
    });
    assert.deepEqual(loadConfig(rendered), expected);
  });

  test('a backup is overdue by the most frequent schedule that takes one', async () => {
    const cases = [
      [{ schedule: '@weekly' }, 170],
      [{ backup: { schedule: '@hourly' } }, 2.25],
      [{ schedule: '@weekly', backup: { schedule: '0 */6 * * *' } }, 8.25],
      [{ backup: { schedule: '*/5 * * * *' } }, 1],
      [{ backup: { schedule: '0 9-17 * * 1-5' } }, 26],
      [{ backup: { schedule: '@hourly' }, prometheusRule: { backup: { noSuccessMinutes: 600 } } }, 10],
      [{ prometheusRule: { runs: { noSuccessHours: 99_999 } } }, 99_999],
    ] as const;
    for (const [values, hours] of cases) {
      const { backup } = loadConfig(await renderEnv({ values: { ...NO_TLS, ...values } }));
      assert.equal(backup.overdueAfterMs, hours * 3_600_000);
    }
  });

  test('every value sets its variable', async () => {
    const rendered = await renderEnv({ values: EVERY_VALUE });
    assert.deepEqual(rendered, {
      ETCDCTL_ENDPOINTS: 'https://a:2379,https://b:2379',
      ETCDCTL_CACERT: '/pki/ca.crt',
      ETCDCTL_CERT: '/pki/client.crt',
      ETCDCTL_KEY: '/pki/client.key',
      ETCDCTL_DIAL_TIMEOUT: '1s',
      ETCDCTL_COMMAND_TIMEOUT: '2s',
      BACKUP_OVERDUE_AFTER: '26h',
      DISCOVER_MEMBERS: 'false',
      QUOTA_BYTES: '8589934592',
      QUOTA_PREFER_REPORTED: 'true',
      ACTIVE_DEADLINE_SECONDS: '7200',
      ETCD_DATA_DIR: '/etcd-data',
      CLUSTER_NAME: 'c',
      DRY_RUN: 'true',
      LOG_LEVEL: 'debug',
      LOG_FORMAT: 'text',
      NOTIFY_ON: 'always',
      LOCK_TTL: '30s',
      LOCK_WAIT: '1m',
      MEMBER_WAIT: '2m',
      CONSISTENCY_CHECK: 'false',
      ALARM_DISARM: 'false',
      OBJECT_COUNTS: 'false',
      OBJECT_PREFIX: '/elsewhere/',
      METRICS_PUSHGATEWAY_URL: 'http://pushgateway:9091/base',
      METRICS_TEXTFILE: '/textfile/etcd-upkeep.prom',
      BACKUP_ENABLED: 'false',
      BACKUP_SKIP_CONFIRMED: 'true',
      BACKUP_STORE: 'file:///elsewhere',
      BACKUP_COMPRESSION: 'none',
      BACKUP_CHECK_STRUCTURE: 'false',
      BACKUP_AGE_RECIPIENTS: `${KEY},${OTHER_KEY}`,
      BACKUP_FILES: '/etc/kubernetes/pki,/etc/kubernetes/enc',
      BACKUP_KEEP_LAST: '1',
      BACKUP_KEEP_HOURLY: '5',
      BACKUP_KEEP_DAILY: '2',
      BACKUP_KEEP_WEEKLY: '3',
      BACKUP_KEEP_MONTHLY: '4',
      BACKUP_LOSS_THRESHOLD: '0',
      BACKUP_LOSS_APPLICATIONS: 'false',
      BACKUP_EVICTION_THRESHOLD: '0',
      BACKUP_TIMEOUT: '3m',
      AWS_REGION: 'r',
      AWS_ENDPOINT_URL_S3: 'https://e',
      GOOGLE_APPLICATION_CREDENTIALS: '/store-google/credentials.json',
      AZURE_STORAGE_ACCOUNT: 'acme',
      AZURE_STORAGE_SERVICE_ENDPOINT: 'https://a',
      AZURE_CLIENT_ID: 'i',
      AZURE_TENANT_ID: 't',
      COMPACTION_ENABLED: 'false',
      COMPACTION_RETENTION: '12345678',
      COMPACTION_SHORTEN_WHEN_FULL: 'false',
      COMPACTION_TIMEOUT: '4m',
      DEFRAG_ENABLED: 'false',
      DEFRAG_MIN_FRAGMENTATION: '0.3',
      DEFRAG_MIN_DB_SIZE: '1Gi',
      DEFRAG_QUOTA_USAGE: '1',
      DEFRAG_MIN_RECLAIM: '104857600',
      DEFRAG_MOVE_LEADER: 'false',
      DEFRAG_SINGLE_MEMBER: 'false',
      DEFRAG_MAX_PAUSE: '7s',
      DEFRAG_WAIT: '5s',
      DEFRAG_TIMEOUT: '6m',
      DEFRAG_ALLOW_KNOWN_BAD_VERSIONS: 'true',
    });
  });

  test('every variable of the program can be set by a value', async () => {
    const manifests = await Promise.all([
      render({ values: EVERY_VALUE }),
      render({ file: valuesFile('drill'), values: { drill: { clusterId: '0123456789abcdef' } } }),
      render({ file: valuesFile('browse') }),
      render({ file: valuesFile('monitoring') }),
      render({ values: { guard: GUARD } }),
      render({ values: { clusterName: 'c', backup: { copy: COPY } } }),
    ]);
    const set = manifests
      .flat()
      .filter(isCronJob)
      .flatMap(({ spec }) => listContainers(spec.jobTemplate.spec.template.spec))
      .filter((container) => 'env' in container)
      .flatMap(({ env }) => env.map(({ name }) => name));
    const missing = Object.keys(OWN_VARIABLES).filter((name) => !set.includes(name));
    assert.deepEqual(missing, Object.keys(NOT_IN_CHART));
  });

  test('the guard has the variables of a run and its own, and does not wait for another run', async () => {
    const own = {
      GUARD_MIN_PAUSE: '1h',
      GUARD_EXPENDABLE: 'events,admissionreports.kyverno.io',
    };
    const defrag = { ...EVERY_VALUE.defrag, enabled: true };
    const etcd = { ...EVERY_VALUE.etcd, ...NO_TLS.etcd };
    const backup = { ...EVERY_VALUE.backup, ageRecipients: [], files: [] }; // the keys there are none
    for (const values of [NO_TLS, { ...EVERY_VALUE, defrag, etcd, backup }]) {
      const manifests = await render({ values: { ...values, guard: GUARD, lockWait: '5m' } });
      const { LOCK_WAIT, MEMBER_WAIT, ...run } = getEnv(manifests);
      assert.deepEqual([LOCK_WAIT, MEMBER_WAIT, run['GUARD_QUOTA_USAGE']], ['5m', '2m', '0.7']);
      assert.deepEqual(loadConfig(getEnv(manifests, 'guard')), loadConfig({ ...run, ...own }));
    }
    // etcd stores these variables for each Job of the guard.
    const names = Object.keys(getEnv(await render(), 'guard'));
    assert.deepEqual(names, [
      'BACKUP_OVERDUE_AFTER',
      'ETCDCTL_CACERT',
      'ETCDCTL_CERT',
      'ETCDCTL_KEY',
      'ETCD_DEFAULT_DATA_DIR',
      'GUARD_MIN_PAUSE',
      'NODE_BACKUP_DIR',
    ]);
  });

  test("the drill's fetch container gets the store's variables", async () => {
    const backup = {
      store: 's3://bucket/etcd',
      checkStructure: false,
      s3: { region: 'r', endpoint: 'https://e' },
    };
    const drill = {
      enabled: true,
      clusterId: '0123456789abcdef',
      ageIdentity: { existingSecret: 'drill-key' },
    };
    const pod = await renderPod({ values: { clusterName: 'c', backup, drill } }, 'drill');
    const { env = [] } = pod.initContainers?.[0] ?? {};
    assert.deepEqual(Object.fromEntries(env.map(({ name, value }) => [name, value])), {
      BACKUP: 'latest',
      BACKUP_STORE: 's3://bucket/etcd',
      BACKUP_CHECK_STRUCTURE: 'false',
      CLUSTER_NAME: 'c',
      CLUSTER_ID: '0123456789abcdef',
      AWS_REGION: 'r',
      AWS_ENDPOINT_URL_S3: 'https://e',
      BACKUP_AGE_IDENTITY_FILE: '/identity/identity.txt',
    });
  });

  test('0 and false become variables; null means the default', async () => {
    const env = await renderEnv({
      values: { backup: { keepLast: 0, keepDaily: null, timeout: null }, defrag: { wait: '0' } },
    });
    assert.equal(env.BACKUP_KEEP_LAST, '0');
    assert.equal(env.DEFRAG_WAIT, '0');
    assert.equal(env.BACKUP_SKIP_CONFIRMED, 'false');
    assert.equal(env.BACKUP_KEEP_DAILY, undefined);
    assert.equal(env.BACKUP_TIMEOUT, '30m');
  });

  test('an empty retention rule sets no variable', async () => {
    const release = { last: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
    assert.deepEqual(await renderRetention({}), { ...release, daily: 7, weekly: 4 });
    assert.deepEqual(await renderRetention({ keepLast: '' }), { ...release, daily: 7, weekly: 4 });
    assert.deepEqual(await renderRetention({ keepLast: 14 }), { ...release, last: 14 });
    assert.deepEqual(await renderRetention({ keepLast: '014', keepDaily: '' }), { ...release, last: 14 });
    assert.deepEqual(await renderRetention({ keepWeekly: 8 }), { ...release, weekly: 8 });
    assert.deepEqual(await renderRetention({ keepHourly: 24 }), {
      ...release,
      hourly: 24,
      daily: 7,
      weekly: 4,
    });
    assert.deepEqual(await renderRetention({ keepLast: 0 }), { ...release, last: 0 });
    assert.deepEqual(await renderRetention({ keepDaily: 0 }), release);
  });

  test("etcd's data directory is mounted read-only, only for runs and the guard, and does not change the user", async () => {
    const backup = { persistence: { enabled: true } };
    const values = { backup, drill: { enabled: true } };
    const etcd = { tls: { existingSecret: 'etcd-client' } };
    const without = await render({ values: { ...values, etcd } });
    const dataDir = '/var/lib/etcd';
    const manifests = await render({ values: { ...values, etcd: { ...etcd, dataDir } } });
    const [{ run, drill }, before] = [getPods(manifests), getPods(without)];
    assert.deepEqual(
      run.volumes?.filter(({ name }) => name === 'etcd-data'),
      [{ name: 'etcd-data', hostPath: { path: dataDir, type: 'DirectoryOrCreate' } }],
    );
    assert.deepEqual(
      run.containers[0].volumeMounts?.filter(({ name }) => name === 'etcd-data'),
      [{ name: 'etcd-data', mountPath: '/etcd-data', readOnly: true }],
    );
    assert.deepEqual(drill, before.drill);
    assert.deepEqual(run['securityContext'], before.run['securityContext']);
    assert.equal(JSON.stringify(manifests).match(/\/etcd-data/g)?.length, 4);
  });

  test('secret variables come from Secrets, never as literal values', async () => {
    for (const [file, count] of Object.entries({ password: 2, s3: 2, monitoring: 1 })) {
      const [{ env }] = (await renderPod({ file: valuesFile(file) })).containers;
      const secret = env.filter(({ name }) => /PASSWORD|USER|SECRET|ACCESS_KEY|HEARTBEAT/.test(name));
      assert.equal(secret.length, count);
      for (const { value, valueFrom } of secret) {
        assert.equal(value, undefined);
        assert.ok(valueFrom && 'secretKeyRef' in valueFrom);
      }
    }
  });

  test('extraEnv replaces the variables that the chart sets', async () => {
    const extraEnv = [
      { name: 'DRY_RUN', value: 'true' },
      { name: 'ETCDCTL_USER', value: 'root' },
    ];
    const values = { extraEnv, etcd: { auth: { existingSecret: 'password' } } };
    const [{ env }] = (await renderPod({ values })).containers;
    const named = (name: string) => env.filter((variable) => variable.name === name);
    assert.deepEqual(named('DRY_RUN'), [{ name: 'DRY_RUN', value: 'true' }]);
    assert.deepEqual(named('ETCDCTL_USER'), [{ name: 'ETCDCTL_USER', value: 'root' }]);
    assert.equal(named('ETCDCTL_PASSWORD').length, 1);
  });
});

const toValues = (retention: unknown) => ({ compaction: { retention } });

test('compaction.retention is a number of revisions or a duration, for the run and the guard', async () => {
  const given = ['30m', ' 1h30m ', '7d', '2 days', '0500', 20_000_000];
  const rendered = await renderEach(given.map(toValues));
  for (const component of [undefined, 'guard'] as const)
    assert.deepEqual(
      rendered.map((manifests) => getEnv(manifests, component)['COMPACTION_RETENTION']),
      ['30m', '1h30m', '7d', '2 days', '500', '20000000'],
    );
});
