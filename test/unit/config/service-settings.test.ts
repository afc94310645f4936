import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createEnvironmentReader, listSecrets } from '../../../src/config/environment.ts';
import { readProxies } from '../../../src/config/sinks.ts';
import type { VariableName } from '../../../src/config/variables.ts';
import { checkServiceSettings } from '../../../src/node/service-settings.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const KEY = `age1${'q'.repeat(58)}`;
const check = (text: string, env = {}) => checkServiceSettings(env, async () => text);

test('an ignored line that names a variable gets a warning with its number, and without its value', async () => {
  for (const name of [
    'BACKUP_AGE_RECIPIENTS',
    'ETCDCTL_PASSWORD',
    'AWS_SECRET_ACCESS_KEY',
    'BACKUP_COPY_AWS_REGION',
  ])
    for (const form of [
      'export @=',
      ' export\t@ = ',
      'declare -x @=',
      '@: ',
      '@ ',
      '- @=',
      '"@"=',
      '\uFEFF@=',
    ])
      for (const end of ['\n', '\r\n']) {
        const lines = [
          '# settings',
          'NOTE="two',
          'lines"',
          `${form.replace('@', name)}hunter2`,
          'CLUSTER_NAME=a',
        ];
        const [{ message: warning } = assert.fail(), ...more] = await check(lines.join(end));
        assertMentions(warning, name, ' 4 ');
        assert.deepEqual([warning.includes('hunter2'), more], [false, []]);
      }
});

test("assignments, comments, values and other programs' variables get no warning", async () => {
  const lines = [
    '\uFEFF# DRY_RUN=true',
    ' CLUSTER_NAME = a',
    '# export DRY_RUN=true',
    ' ; DRY_RUN',
    'BACKUP_STORE="s3://backups/etcd?forcePathStyle=true"',
    '#BACKUP_STORE=/var/backups/old',
    'HEARTBEAT_URL=https://monitor.example/ping?dry_run=true&backup_store=a',
    'BACKUP_HOLD="before DRY_RUN ends"',
    'BACKUP_KEEP_LAST=3',
    'BACKUP_KEEP_LAST=7',
    'BACKUP_FILES=/a,\\',
    '/b',
    'NOTE="two',
    'lines"',
    'export EDITOR=DRY_RUN',
    'export HELM_DRY_RUN=true OLD_BACKUP_STORE=/old',
    'export BACKUP_STORE BACKUP_KEEP_LAST # for a shell',
  ];
  for (const end of ['\n', '\r\n']) assert.deepEqual(await check(lines.join(end)), []);
});

test('a safeguard or a store that does not start an assignment is refused, unless its value is in effect', async () => {
  for (const [name, value] of [
    ['BACKUP_AGE_RECIPIENTS', 'age1abc'],
    ['BACKUP_STORE', 's3://backups/etcd'],
    ['BACKUP_COPY_STORE', '/mnt/copies'],
    ['DRY_RUN', 'true'],
  ] as const)
    for (const form of [
      'export @=%',
      'Environment=@=%',
      'Environment="@=%"',
      'ENV @ %',
      'CLUSTER_NAME=prod @=%',
      'CLUSTER_NAME=prod;@=%',
      'CLUSTER_NAME=prod@=%', // appended to a file without a final line break
      'HEARTBEAT_URL="https://monitor.example/ping\nLOG_LEVEL=info\n@=%',
      "NOTE='open\n@='%'",
      'NOTE=continued\\\n@=%',
      '# continued before systemd 254 \\\n@=%',
    ]) {
      const text = form.replace('@', name).replace('%', value);
      const found = (await check(text)).find(({ variable }) => variable === name);
      assert.equal(found?.isRefused, true, text);
      assertMentions(found.message, ` ${text.split('\n').length} `);
      assert.ok(!(await check(text, { [name]: value })).some(({ isRefused }) => isRefused), text);
    }
});

function assertRefusedUnseen(name: VariableName, value: string): void {
  const reader = createEnvironmentReader({ [name]: value });
  assert.equal(name === 'HTTPS_PROXY' ? readProxies(reader) : reader.read(name), undefined, name);
  assert.match(JSON.stringify(reader.problems), new RegExp(`^(?!.*hunter2).*${name}`));
}

test('a URL with the later lines of the file, or with a space, is refused and not shown', () => {
  const secret = 'AWS_SECRET_ACCESS_KEY=hunter2';
  for (const separator of ['\n', '\r\n', ' ', '\t']) {
    for (const name of [
      'HEARTBEAT_URL',
      'BACKUP_HEARTBEAT_URL',
      'NOTIFY_WEBHOOK_URL',
      'METRICS_PUSHGATEWAY_URL',
      'AZURE_STORAGE_SERVICE_ENDPOINT',
    ] as const)
      for (const path of ['', '/ping'])
        assertRefusedUnseen(name, `https://server.example${path}${separator}${secret}`);
    assertRefusedUnseen('HTTPS_PROXY', `http://proxy${separator}${secret}`);
  }
  for (const store of ['/backups', 'file:///backups', 's3://backups/etcd'])
    assertRefusedUnseen('BACKUP_COPY_STORE', `${store}\n${secret}`);
  assertRefusedUnseen('CLUSTER_NAME', `prod\n${secret}`);
});

test('a secret that has become part of another value is redacted', () => {
  for (const start of ['7 ', 'prod', '/a/ca.crt;'])
    assert.deepEqual(listSecrets({ BACKUP_KEEP_LAST: `${start}AWS_SECRET_ACCESS_KEY=hunter2` }), ['hunter2']);
  assert.deepEqual(listSecrets({ BACKUP_HOLD: 'before CLUSTER_NAME=production' }), []);
});

test('a URL can end in a line break or have an escaped space, and the name of a store can have a space', () => {
  const reader = createEnvironmentReader({
    HEARTBEAT_URL: 'https://monitor.example/ping?msg=all%20good\n',
    AZURE_STORAGE_SERVICE_ENDPOINT: 'https://server.example\n',
    BACKUP_STORE: '/mnt/etcd backups\n',
    BACKUP_COPY_STORE: 's3://backups/etcd backups',
  });
  for (const name of ['HEARTBEAT_URL', 'BACKUP_STORE', 'BACKUP_COPY_STORE'] as const) reader.read(name);
  assert.equal(reader.read('AZURE_STORAGE_SERVICE_ENDPOINT'), 'https://server.example');
  assert.deepEqual(reader.problems, []);
});

test('a line is refused if a run would lack its safeguard', async () => {
  for (const [line, variable, env] of [
    ['export BACKUP_AGE_RECIPIENTS=age1abc', 'BACKUP_AGE_RECIPIENTS'],
    [`BACKUP_AGE_RECIPIENTS=\n${KEY}`, 'BACKUP_AGE_RECIPIENTS'],
    [`BACKUP-AGE-RECIPIENTS=${KEY}`, 'BACKUP_AGE_RECIPIENTS'],
    [`BACKUP_AGE RECIPIENTS=${KEY}`, 'BACKUP_AGE_RECIPIENTS'],
    [`export BACKUP_AGE_RECIPIENTS=${KEY}`, 'BACKUP_AGE_RECIPIENTS'],
    [`BACKUP_AGE_RECIPIENTS="${KEY},\n${KEY}"`, undefined, { BACKUP_AGE_RECIPIENTS: `${KEY},\n${KEY}` }],
    [`# ${KEY}\nSOPS_AGE_RECIPIENTS=${KEY}`],
    ['export DRY_RUN="true"', 'DRY_RUN'],
    ['export DRYRUN=true', 'DRY_RUN'],
    ['DEFRAG_ENABLED: false', 'DEFRAG_ENABLED'],
    ['export LOG_LEVEL=info BACKUP_COPY_KEEP_LAST=0', 'BACKUP_COPY_KEEP_LAST'],
    ['export BACKUP_KEEP_LAST=0', 'BACKUP_KEEP_LAST', { BACKUP_KEEP_LAST: '7' }],
    ['export BACKUP_KEEP_LAST=0', undefined, { BACKUP_KEEP_LAST: '0' }],
    ['export BACKUP_KEEP_DAILY', undefined, { BACKUP_KEEP_DAILY: '14' }],
    ['export BACKUP_KEEP_DAILY BACKUP_KEEP_WEEKLY', undefined, { BACKUP_KEEP_DAILY: '14' }],
    ['export BACKUP_KEEP_DAILY # two weeks', undefined, { BACKUP_KEEP_DAILY: '14' }],
    [
      'HEARTBEAT_URL=https://monitor.example/\\\nAWS_SECRET_ACCESS_KEY=hunter2',
      'AWS_SECRET_ACCESS_KEY',
      { HEARTBEAT_URL: 'https://monitor.example/AWS_SECRET_ACCESS_KEY=hunter2' },
    ],
    ['export AWS_SECRET_ACCESS_KEY=hunter2'],
    ['export DRY_RUN=false'],
    ['export BACKUP_AGE_RECIPIENTS='],
    ['export LOG_LEVEL=debug'],
  ] as const) {
    const refused = (await check(line, env)).filter(({ isRefused }) => isRefused);
    assert.deepEqual(
      refused.map((one) => one.variable),
      variable ? [variable] : [],
      line,
    );
  }
});

test('the refusal of a value with a comment names the comment', () => {
  const reader = createEnvironmentReader({ DRY_RUN: 'true # for now', DEFRAG_ENABLED: 'tru#e' });
  reader.read('DRY_RUN');
  reader.read('DEFRAG_ENABLED');
  assert.deepEqual(
    reader.problems.map(({ message }) => message.includes('comment')),
    [true, false],
  );
});
