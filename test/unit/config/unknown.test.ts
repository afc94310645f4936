import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { loadConfig } from '../../../src/config/config.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { listProblems, listVariables, assertRefused, assertWarned, withValues } from './support.ts';

describe('variables that are not ours', () => {
  test('unsupported and misspelt variables of etcdctl are refused, with what to use instead', (t) => {
    const names = `INSECURE_SKIP_TLS_VERIFY INSECURE_TRANSPORT DISCOVERY_SRV DISCOVERY_SRV_NAME INSECURE_DISCOVERY
      KEEPALIVE_TIME KEEPALIVE_TIMEOUT MAX_REQUEST_BYTES MAX_RECV_BYTES AUTH_JWT_TOKEN CACERTS ENDPOINT CA_FILE`;
    const variables = [...names.split(/\s+/), ''].map((name) => `ETCDCTL_${name}`);
    assertRefused(
      t,
      variables.map((variable) => [variable, { [variable]: 'true' }]),
    );
  });

  test("the check for unknown variables ignores etcdctl's settings for its output and what Kubernetes sets for services", () => {
    const harmless = {
      ETCDCTL_API: '3',
      ETCDCTL_WRITE_OUT: 'table',
      ETCDCTL_HEX: 'true',
      ETCDCTL_DEBUG: 'true',
      ETCDCTL_WATCH_KEY: 'a',
      ETCDCTL_WATCH_RANGE_END: 'b',
      BACKUP_SERVICE_HOST: '10.0.0.1',
      BACKUP_SERVICE_PORT: '80',
      BACKUP_SERVICE_PORT_HTTP: '80',
      BACKUP_PORT: 'tcp://10.0.0.1:80',
      BACKUP_PORT_80_TCP: 'tcp://10.0.0.1:80',
      BACKUP_PORT_80_TCP_ADDR: '10.0.0.1',
      ETCDCTL_SERVICE_HOST: '10.0.0.2',
      PATH: '/bin',
      ['__proto__']: 'x',
    };
    assert.deepEqual(loadConfig(harmless), loadConfig({}));
  });

  test('an unknown variable with one of our prefixes causes a warning without its value', (t) => {
    const names = ['BACKUP_TIMOUT', 'BACKUP_RETENTION_DAYS', 'DEFRAG_MAX', 'BACKUP_EXPORT'];
    assertWarned(
      t,
      'config-suspicious',
      names.map((name) => [{ [name]: 'secret-value' }, name]),
    );
    assert.doesNotMatch(
      JSON.stringify(loadConfig({ BACKUP_TIMOUT: 'secret-value' }).warnings),
      /secret-value/,
    );
  });
});

const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';

const NEAR_MISSES: [intended: string, value: string, names: string][] = [
  [
    'DRY_RUN',
    'true',
    'DRYRUN dry_run DRY-RUN dryRun DRY.RUN DRY__RUN DRY_RUNN DYR_RUN DRYRUNN ETCD_UPKEEP_DRY_RUN BACKUP_DRY_RUN DRY_RUN_ENABLED',
  ],
  [
    'BACKUP_AGE_RECIPIENTS',
    RECIPIENT,
    'BACKUP_AGE_RECIPIENT BACKUP_AGE_RECEPIENTS backup_age_recipients BACKUP_RECIPIENTS BACKUP_AGE_PUBLIC_KEY AGE_RECIPIENTS',
  ],
  ['DEFRAG_ENABLED', 'false', 'DEFRAG_ENABLE DEFRAGENABLED ENABLE_DEFRAG DEFRAGMENTATION_ENABLED DEFRAG'],
  ['COMPACTION_ENABLED', 'false', 'COMPACTION_ENABLE COMPACT_ENABLED COMPATCION_ENABLED'],
  ['COMPACTION_RETENTION', '500000', 'COMPACTION_RETENTIONS COMPACTION_RETENSION COMPACT_RETENTION'],
  ['BACKUP_KEEP_LAST', '90', 'BACKUP_KEEP_LATS BACKUP_KEEPLAST BACKUPS_KEEP_LAST BACKUP_KEEP'],
  ['BACKUP_KEEP_DAILY', '90', 'BACKUP_KEEP_DAYLY BACKUP_KEEP_DAYS BACKUP_DAILY_KEEP'],
  ['BACKUP_KEEP_MONTHLY', '12', 'BACKUP_KEEP_MONTLY BACKUP_KEEP_MONTHS'],
  ['BACKUP_COPY_KEEP_WEEKLY', '52', 'BACKUP_COPY_KEEP_WEEKY'],
  ['BACKUP_HOLD', 'upgrade', 'BACKUP_HELD backup_hold'],
  ['DEFRAG_SINGLE_MEMBER', 'false', 'DEFRAG_SINGLE_MEMBERS'],
  ['ALARM_DISARM', 'false', 'DISARM_ALARMS'],
];

for (const [intended, value, names] of NEAR_MISSES) {
  test(`a near miss of ${intended} is an error, and only a warning if that variable is set`, () => {
    for (const name of names.split(' ')) {
      assert.deepEqual(listVariables({ [name]: value }), [name]);
      assertMentions(listProblems({ [name]: value })[0]?.message, intended);
      const { warnings } = loadConfig({ [name]: value, [intended]: value, BACKUP_COPY_STORE: '/copy' });
      assertMentions(warnings.find(({ message }) => message.includes(name))?.message, intended);
    }
  });
}

test('a misspelt switch is an error unless it requests the default', (t) => {
  assertRefused(t, withValues({ DRYRUN: ['1', 'client'], SKIP_DEFRAG: ['yes'], DEFRAG_ENABLE: ['"false"'] }));
  for (const env of [{ DRYRUN: 'false' }, { DEFRAG_ENABLE: 'true' }, { COMPACTION_DISABLED: 'false' }])
    assert.equal(loadConfig(env).warnings.length, 1, JSON.stringify(env));
  assert.deepEqual(loadConfig({ DRYRUN: '' }), loadConfig({}));
});

test('a file of recipients is refused, because the backup would not be encrypted', () =>
  assert.equal(listProblems({ BACKUP_AGE_RECIPIENTS_FILE: '/recipients.txt' }).length, 1));

test('the variables of Services, CI systems and other tools are no near misses', () => {
  const names = `DRY_RUN_PORT DRYRUN_SERVICE_HOST DEFRAG_PORT_80_TCP BACKUP_KEEP_PORT BACKUP_HOLD_SERVICE_PORT DRY_RUN_ID
    INPUT_DRY_RUN HELM_DRY_RUN npm_config_dry_run RENOVATE_DRY_RUN ETCD_DEFRAG_DRY_RUN TRY_RUN CI GITHUB_RUN_ID
    ETCD_AUTO_COMPACTION_RETENTION GITHUB_RETENTION_DAYS KEEP_LAST KEEP_DAILY RESTIC_KEEP_LAST NO_COLOR DEBUG
    BACKUP_HOST BACKUP_HOME BACKUP_OLD BACKUP_COLD BACKUP_DIR BACKUP_KEY BACKUP_AGE_DAYS BACKUP_RECIPIENTS`;
  for (const value of ['true', 'false', '7'])
    loadConfig(Object.fromEntries(names.split(/\s+/).map((name) => [name, value])));
  loadConfig({ BACKUP_KEEP: 'true' });
  assert.deepEqual(loadConfig({ SOPS_AGE_RECIPIENTS: RECIPIENT, DRY_RUNS: '3' }), loadConfig({}));
});
