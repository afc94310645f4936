import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { loadConfig, readConfiguration } from '../../../src/config/config.ts';
import { type Environment, ConfigurationError } from '../../../src/config/environment.ts';
import { toExitCode } from '../../../src/errors.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { listProblems, listVariables, assertRefused, withValues } from './support.ts';

const defaults = {
  etcd: {
    endpoints: ['https://127.0.0.1:2379'],
    tls: { ca: undefined, cert: undefined, key: undefined },
    credentials: undefined,
    dialTimeoutMs: 5000,
    commandTimeoutMs: 10_000,
    discoverMembers: true,
    quotaFallbackBytes: undefined,
    dataDir: undefined,
  },
  clusterName: undefined,
  dryRun: false,
  isBackupOnly: false,
  logFormat: undefined,
  logLevel: 'info',
  terminationLog: '/dev/termination-log',
  nodeName: undefined,
  isInKubernetes: false,
  deadlineSeconds: undefined,
  lock: { ttlMs: 60_000, waitMs: 0 },
  memberWaitMs: 0,
  evictionThreshold: 0.15,
  consistencyCheck: true,
  backup: {
    enabled: true,
    skipConfirmed: false,
    store: { kind: 'file', directory: '/backups' },
    compression: 'zstd',
    checkStructure: true,
    recipients: [],
    files: [],
    keep: { last: 7, hourly: 0, daily: 7, weekly: 4, monthly: 0 },
    copy: undefined,
    hold: undefined,
    node: undefined,
    hostPath: undefined,
    isCopyTurnedOff: false,
    lossThreshold: 0.5,
    lossApplications: true,
    overdueAfterMs: undefined,
    timeoutMs: 1_800_000,
  },
  compaction: { enabled: true, retention: 10_000, shortenWhenFull: true, timeoutMs: 600_000 },
  defrag: {
    enabled: true,
    minFragmentation: 0.45,
    minDbSizeBytes: 104_857_600,
    quotaUsage: 0.8,
    minReclaimBytes: 33_554_432,
    moveLeader: 'auto',
    singleMember: true,
    maxPauseMs: 0,
    waitMs: 10_000,
    timeoutMs: 600_000,
    allowKnownBadVersions: false,
  },
  guard: { quotaUsage: 0.8, minPauseMs: 1_800_000, expendable: [] },
  alarmDisarm: true,
  objectPrefix: '/registry/',
  objectCounts: true,
  sinks: { pushgatewayUrl: undefined, textfile: undefined, heartbeatUrl: undefined },
  quotaBytes: undefined,
  warnings: [],
};

/** Another value for every variable that has one of its own, and where it shows. */
const others: readonly (readonly [variable: string, value: string, path: string, expected: unknown])[] = [
  ['ETCDCTL_ENDPOINTS', 'https://a:2379', 'etcd.endpoints', ['https://a:2379']],
  ['ETCDCTL_USER', 'root:pw', 'etcd.credentials', { username: 'root', password: 'pw' }],
  ['ETCDCTL_DIAL_TIMEOUT', '1.5s', 'etcd.dialTimeoutMs', 1500],
  ['ETCDCTL_COMMAND_TIMEOUT', '1m30s', 'etcd.commandTimeoutMs', 90_000],
  ['DISCOVER_MEMBERS', 'false', 'etcd.discoverMembers', false],
  ['ETCD_DATA_DIR', '/data', 'etcd.dataDir', { path: '/data', isGuess: false }],
  ['ETCD_DEFAULT_DATA_DIR', '/data', 'etcd.dataDir', { path: '/data', isGuess: true }],
  ['CLUSTER_NAME', 'prod-1.eu_west', 'clusterName', 'prod-1.eu_west'],
  ['DRY_RUN', 'true', 'dryRun', true],
  ['LOG_LEVEL', 'silent', 'logLevel', 'silent'],
  ['TERMINATION_LOG', '/tmp/end', 'terminationLog', '/tmp/end'],
  ['NODE_NAME', 'cp-1', 'nodeName', 'cp-1'],
  ['ACTIVE_DEADLINE_SECONDS', '7200', 'deadlineSeconds', 7200],
  ['LOCK_TTL', '5s', 'lock.ttlMs', 5000],
  ['LOCK_WAIT', '30m', 'lock.waitMs', 1_800_000],
  ['MEMBER_WAIT', '2m', 'memberWaitMs', 120_000],
  ['BACKUP_EVICTION_THRESHOLD', '5%', 'evictionThreshold', 0.05],
  ['CONSISTENCY_CHECK', 'false', 'consistencyCheck', false],
  ['BACKUP_SKIP_CONFIRMED', 'true', 'backup.skipConfirmed', true],
  [
    'BACKUP_STORE',
    'file:///srv/my%20backups/',
    'backup.store',
    { kind: 'file', directory: '/srv/my backups' },
  ],
  ['BACKUP_COMPRESSION', 'none', 'backup.compression', 'none'],
  ['BACKUP_CHECK_STRUCTURE', 'false', 'backup.checkStructure', false],
  ['BACKUP_KEEP_LAST', '0', 'backup.keep.last', 0],
  ['BACKUP_KEEP_HOURLY', '24', 'backup.keep.hourly', 24],
  ['BACKUP_KEEP_DAILY', '14', 'backup.keep.daily', 14],
  ['BACKUP_KEEP_WEEKLY', '8', 'backup.keep.weekly', 8],
  ['BACKUP_KEEP_MONTHLY', '12', 'backup.keep.monthly', 12],
  ['BACKUP_HOLD', 'before the upgrade', 'backup.hold', 'before the upgrade'],
  ['BACKUP_LOSS_THRESHOLD', '80%', 'backup.lossThreshold', 0.8],
  ['BACKUP_LOSS_APPLICATIONS', 'false', 'backup.lossApplications', false],
  ['BACKUP_OVERDUE_AFTER', '170h', 'backup.overdueAfterMs', 170 * 3_600_000],
  ['BACKUP_TIMEOUT', '24h', 'backup.timeoutMs', 86_400_000],
  ['GUARD_QUOTA_USAGE', '0.7', 'guard.quotaUsage', 0.7],
  ['GUARD_MIN_PAUSE', '10m', 'guard.minPauseMs', 600_000],
  [
    'GUARD_EXPENDABLE',
    'events, events.events.k8s.io',
    'guard.expendable',
    ['events', 'events.events.k8s.io'],
  ],
  ['COMPACTION_ENABLED', 'false', 'compaction.enabled', false],
  ['COMPACTION_RETENTION', '100', 'compaction.retention', 100],
  ['COMPACTION_RETENTION', '1h30m', 'compaction.retention', { ms: 5_400_000 }],
  ['COMPACTION_RETENTION', '7d', 'compaction.retention', { ms: 604_800_000 }],
  ['COMPACTION_SHORTEN_WHEN_FULL', 'false', 'compaction.shortenWhenFull', false],
  ['COMPACTION_TIMEOUT', '500ms', 'compaction.timeoutMs', 500],
  ['DEFRAG_ENABLED', 'false', 'defrag.enabled', false],
  ['DEFRAG_MIN_FRAGMENTATION', '0', 'defrag.minFragmentation', 0],
  ['DEFRAG_MIN_DB_SIZE', '1.5Gi', 'defrag.minDbSizeBytes', 1_610_612_736],
  ['DEFRAG_QUOTA_USAGE', '1', 'defrag.quotaUsage', 1],
  ['DEFRAG_MIN_RECLAIM', '0', 'defrag.minReclaimBytes', 0],
  ['DEFRAG_MOVE_LEADER', 'false', 'defrag.moveLeader', false],
  ['DEFRAG_MOVE_LEADER', 'True', 'defrag.moveLeader', true],
  ['DEFRAG_SINGLE_MEMBER', 'false', 'defrag.singleMember', false],
  ['DEFRAG_MAX_PAUSE', '7s', 'defrag.maxPauseMs', 7000],
  ['DEFRAG_WAIT', '0s', 'defrag.waitMs', 0],
  ['DEFRAG_TIMEOUT', '1ms', 'defrag.timeoutMs', 1],
  ['DEFRAG_ALLOW_KNOWN_BAD_VERSIONS', 'true', 'defrag.allowKnownBadVersions', true],
  ['ALARM_DISARM', 'false', 'alarmDisarm', false],
  ['OBJECT_COUNTS', 'false', 'objectCounts', false],
  ['OBJECT_PREFIX', '/kubernetes.io/', 'objectPrefix', '/kubernetes.io/'],
  ['OBJECT_PREFIX', '/elsewhere', 'objectPrefix', '/elsewhere/'],
  ['OBJECT_PREFIX', 'by-dev/meta', 'objectPrefix', 'by-dev/meta/'],
  ['METRICS_PUSHGATEWAY_URL', 'http://gateway:9091', 'sinks.pushgatewayUrl', new URL('http://gateway:9091')],
  ['METRICS_TEXTFILE', '/textfile/etcd.prom', 'sinks.textfile', '/textfile/etcd.prom'],
  ['HEARTBEAT_URL', 'https://hc.example/id', 'sinks.heartbeatUrl', new URL('https://hc.example/id')],
  ['QUOTA_BYTES', '8Gi', 'quotaBytes', 8_589_934_592],
];

const notBoolean = ['yes', '1', '0', 'tru', ' '];
const notCount = ['10x', '1e3', '10,000', '-1', '1.5', '+1', '010', '0x10', '9007199254740993', 'many'];
const notTimeout = ['10', '0', '0s', '-5s', '25h', '1 M', 'PT5M', '0,5s', '10d', '99999999999999999999h'];
const notSize = ['8g', '-1', '1500m', '1.1Gi', 'Mi', '1 G i', '0x10', '9000Pi', '1e99', '10K', '1,5Gi'];
const notRatio = ['45', '1.01', '-0.1', '0,45', '.', '1e-1', 'NaN', '0.45%', '101%'];

/** What each variable must refuse. */
const wrong: Readonly<Record<string, readonly string[]>> = {
  ETCDCTL_DIAL_TIMEOUT: notTimeout,
  ETCDCTL_COMMAND_TIMEOUT: notTimeout,
  DISCOVER_MEMBERS: notBoolean,
  CLUSTER_NAME: ['..', '.hidden', '-x', '_x', 'a/b', 'a b', 'ä', 'a:b', '\n', 'a'.repeat(64), 'a\\b', '*'],
  DRY_RUN: notBoolean,
  LOG_LEVEL: ['verbose', '30', 'in fo'],
  LOCK_TTL: [...notTimeout, '999ms', '61m', '5500ms'],
  LOCK_WAIT: ['10', '-5s', '25h', 'long'],
  MEMBER_WAIT: ['10', '-5s', '11m'],
  BACKUP_EVICTION_THRESHOLD: notRatio,
  GUARD_QUOTA_USAGE: notRatio,
  GUARD_MIN_PAUSE: ['10', '-5s', '25h'],
  GUARD_EXPENDABLE: ['/registry/events', 'events/', 'Events', '*', '..', 'events,,pods', 'events.'],
  CONSISTENCY_CHECK: notBoolean,
  BACKUP_ENABLED: notBoolean,
  BACKUP_SKIP_CONFIRMED: notBoolean,
  OBJECT_COUNTS: notBoolean,
  OBJECT_PREFIX: ['/a b/', '/ü/', '/\n/'],
  METRICS_PUSHGATEWAY_URL: ['gateway:9091', 'ftp://a', 'http:a', 'http:///x', 'http://', 'http://a#b'],
  METRICS_TEXTFILE: ['etcd.prom', '/textfile/etcd.txt', '/a\0b.prom'],
  BACKUP_COMPRESSION: ['gzip', 'zstd:19'],
  BACKUP_AGE_RECIPIENTS: ['age1qqqq'],
  BACKUP_KEEP_LAST: notCount,
  BACKUP_KEEP_DAILY: notCount,
  BACKUP_KEEP_WEEKLY: notCount,
  BACKUP_KEEP_MONTHLY: notCount,
  BACKUP_LOSS_THRESHOLD: notRatio,
  BACKUP_TIMEOUT: notTimeout,
  COMPACTION_ENABLED: notBoolean,
  COMPACTION_RETENTION: notCount,
  COMPACTION_SHORTEN_WHEN_FULL: notBoolean,
  COMPACTION_TIMEOUT: notTimeout,
  DEFRAG_ENABLED: notBoolean,
  DEFRAG_MIN_FRAGMENTATION: notRatio,
  DEFRAG_MIN_DB_SIZE: notSize,
  DEFRAG_QUOTA_USAGE: notRatio,
  DEFRAG_MIN_RECLAIM: notSize,
  DEFRAG_MOVE_LEADER: notBoolean,
  DEFRAG_SINGLE_MEMBER: notBoolean,
  DEFRAG_MAX_PAUSE: ['7', '-5s'],
  DEFRAG_WAIT: ['10', '-5s', '25h', 'soon'],
  DEFRAG_TIMEOUT: notTimeout,
  DEFRAG_ALLOW_KNOWN_BAD_VERSIONS: notBoolean,
  ALARM_DISARM: notBoolean,
  QUOTA_PREFER_REPORTED: ['maybe'],
  QUOTA_BYTES: [...notSize, '0', '0Gi'],
};

describe('what is given', () => {
  test('an empty environment gives the defaults', () => assert.deepEqual(loadConfig({}), defaults));

  test('an empty variable counts as unset', () => {
    const names = [...others.map(([variable]) => variable), ...Object.keys(wrong)];
    const more = ['CACERT', 'CERT', 'KEY', 'PASSWORD', 'DISCOVERY_SRV'].map((name) => `ETCDCTL_${name}`);
    const empty = Object.fromEntries([...names, ...more].map((name) => [name, '']));
    assert.deepEqual(loadConfig(empty), defaults);
  });

  for (const [variable, value, path, expected] of others) {
    test(`the configuration accepts ${variable}=${value}`, () => {
      const config = loadConfig({ [variable]: value });
      assert.deepEqual(getAtPath(config, path), expected);
      assert.notDeepEqual(getAtPath(defaults, path), expected, 'the row has the default');
      assert.deepEqual(config.warnings, []);
    });
  }
});

describe('what is refused', () => {
  test('every invalid value is refused by name, in one line', () => {
    for (const [variable, env] of withValues(wrong)) {
      const problems = listProblems(env);
      assert.deepEqual(
        problems.map((one) => one.variable),
        [variable],
        env[variable],
      );
      assert.doesNotMatch(problems[0]?.message ?? '', /env-var|[\r\n]/);
    }
  });

  test('a configuration error reports all problems at once, each with the value and what is allowed', (t) => {
    const env = {
      ...Object.fromEntries(Object.entries(wrong).map(([variable, values]) => [variable, values[0]])),
      ETCDCTL_ENDPOINTS: 'nowhere',
      ETCDCTL_PASSWORD: 'x',
      ETCDCTL_CACERTS: '/ca',
    };
    const error = getError(env);
    assert.deepEqual(listVariables(env).toSorted(), Object.keys(env).toSorted());
    assert.deepEqual([toExitCode(error), error.errorCode], [2, 'config-invalid']);
    t.assert.snapshot(error.message);
  });
});

test('setting a retention rule turns the defaults of other rules off, unless it only adds to them', () => {
  const rows: [rules: Record<string, string>, lastHourlyDailyWeeklyMonthly: number[]][] = [
    [{ LAST: '7' }, [7, 0, 0, 0, 0]],
    [{ LAST: '0' }, [0, 0, 0, 0, 0]],
    [{ DAILY: '0' }, [7, 0, 0, 0, 0]],
    [{ HOURLY: '24' }, [7, 24, 7, 4, 0]],
    [{ MONTHLY: '12' }, [7, 0, 7, 4, 12]],
    [{ MONTHLY: '0' }, [7, 0, 7, 4, 0]],
    [{ HOURLY: '24', DAILY: '0' }, [0, 24, 0, 0, 0]],
    [{ HOURLY: '24', LAST: '3' }, [3, 24, 0, 0, 0]],
    [{ WEEKLY: '8' }, [7, 0, 0, 8, 0]],
    [{ MONTHLY: '0', DAILY: '2' }, [7, 0, 2, 0, 0]],
  ];
  for (const [rules, [last, hourly, daily, weekly, monthly]] of rows) {
    const env = Object.fromEntries(
      Object.entries(rules).map(([rule, count]) => [`BACKUP_KEEP_${rule}`, count]),
    );
    assert.deepEqual(
      loadConfig(env).backup.keep,
      { last, hourly, daily, weekly, monthly },
      JSON.stringify(env),
    );
  }
});

describe('a run without a backup', () => {
  const off = { BACKUP_ENABLED: 'false' };
  const confirmed = { ...off, BACKUP_SKIP_CONFIRMED: 'true' };
  const readOnly = { COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false' };

  test('a run without a backup is refused if it changes the cluster, also as a dry run, or is to be held', (t) => {
    const changing = [{}, { COMPACTION_ENABLED: 'false' }, { DEFRAG_ENABLED: 'false' }, { DRY_RUN: 'true' }];
    for (const more of changing)
      assertMentions(listProblems({ ...off, ...more })[0]?.message, 'BACKUP_SKIP_CONFIRMED=true');
    assertRefused(t, [['BACKUP_ENABLED', off], ...withValues({ BACKUP_HOLD: ['before 1.37'] }, confirmed)]);
  });

  test('a run without a backup is allowed where it is confirmed or nothing is changed', () => {
    assert.equal(loadConfig(confirmed).backup.enabled, false);
    assert.equal(loadConfig({ ...off, ...readOnly }).backup.enabled, false);
  });
});

describe('secrets', () => {
  const secret = 's3cr/et?pa#ss';
  const environments: readonly Environment[] = [
    { ETCDCTL_PASSWORD: secret },
    { ETCDCTL_USER: `:${secret}` },
    { ETCDCTL_USER: `root:${secret}`, DRY_RUN: 'maybe' },
    { ETCDCTL_ENDPOINTS: `https://root:${secret}@etcd:2379` },
    { ETCDCTL_ENDPOINTS: `https://root:a,${secret}@etcd:2379,nowhere` },
    { ETCDCTL_ENDPOINTS: `https://etcd:2379/?token=${secret}` },
    { BACKUP_STORE: `s3://AKIA:${secret}@bucket/prefix` },
    { BACKUP_STORE: `s3://bucket/prefix?secretAccessKey=${secret}` },
    { BACKUP_STORE: `https://user:${secret}@host/` },
    { BACKUP_AGE_RECIPIENTS: `AGE-SECRET-KEY-${secret}` },
    { CLUSTER_NAME: `AGE-SECRET-KEY-${secret}` },
    { ETCDCTL_CERT: '/c', ETCDCTL_KEY: `-----BEGIN PRIVATE KEY-----\n${secret}` },
    { ETCDCTL_CERT: '/c', ETCDCTL_KEY: `LS0tLS1CRUdJTiBQUklWQVRF${secret}` },
    { ETCDCTL_PASSWORDS: secret, ETCDCTL_AUTH_JWT_TOKEN: secret },
  ];

  for (const env of environments) {
    test(`secrets are not shown: ${Object.keys(env).join(', ')} ${Object.values(env)[0]?.slice(0, 12)}`, () => {
      const error = getError(env);
      const everything = `${error.message} ${JSON.stringify(error.problems)} ${error.stack}`;
      for (const part of ['s3cr', 'et?pa', 'pa#ss']) assert.ok(!everything.includes(part), everything);
    });
  }
});

describe('the reporting settings of an invalid configuration', () => {
  test('an invalid configuration keeps its log level, or falls back to info', () => {
    assert.equal(getReporting({ LOG_LEVEL: 'debug' }).logLevel, 'debug');
    for (const level of [undefined, '', 'loud'])
      assert.equal(getReporting({ LOG_LEVEL: level }).logLevel, 'info');
  });

  test("an invalid configuration keeps the cluster's name and the termination log", () => {
    const { clusterName, terminationLog } = getReporting({
      CLUSTER_NAME: 'prod',
      TERMINATION_LOG: '/tmp/end',
    });
    assert.deepEqual([clusterName, terminationLog], ['prod', '/tmp/end']);
    const fallback = getReporting({ CLUSTER_NAME: 'a/b', TERMINATION_LOG: '' });
    assert.deepEqual([fallback.clusterName, fallback.terminationLog], [undefined, '/dev/termination-log']);
  });

  test('an invalid configuration keeps every valid sink', () => {
    const { sinks } = getReporting({ METRICS_TEXTFILE: 'etcd.prom', HEARTBEAT_URL: 'https://hc.example/id' });
    assert.deepEqual(sinks, {
      pushgatewayUrl: undefined,
      textfile: undefined,
      heartbeatUrl: new URL('https://hc.example/id'),
    });
  });

  test('the reporting settings are the same as in a valid configuration', () => {
    const configuration = readConfiguration({ LOG_LEVEL: 'warn', CLUSTER_NAME: 'prod' });
    assert.ok(configuration.ok);
    assert.partialDeepStrictEqual(configuration.config, configuration.reporting);
  });
});

/** The reporting settings of an invalid configuration. */
function getReporting(env: Environment) {
  const configuration = readConfiguration({ ...env, DRY_RUN: 'maybe' });
  assert.ok(!configuration.ok && configuration.error instanceof ConfigurationError);
  return configuration.reporting;
}

function getError(env: Environment): ConfigurationError {
  const configuration = readConfiguration(env);
  assert.ok(!configuration.ok && configuration.error instanceof ConfigurationError);
  return configuration.error;
}

/** The value at a path of names with dots between them. */
function getAtPath(value: unknown, path: string): unknown {
  return path.split('.').reduce((inner: unknown, name) => {
    assert.ok(typeof inner === 'object' && inner !== null && name in inner, `${path}: no ${name}`);
    return Reflect.get(inner, name);
  }, value);
}
