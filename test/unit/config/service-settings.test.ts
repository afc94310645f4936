import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createEnvironmentReader } from '../../../src/config/environment.ts';
import { checkServiceSettings } from '../../../src/node/service-settings.ts';
import { assertMentions } from '../../support/util/mentions.ts';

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
    'NOTE="a',
    'export DRY_RUN=1"',
    'export EDITOR=DRY_RUN',
  ];
  assert.deepEqual(await check(lines.join('\n')), []);
});

test('a line is refused if a run would lack its safeguard', async () => {
  for (const [line, variable, env] of [
    ['export BACKUP_AGE_RECIPIENTS=age1abc', 'BACKUP_AGE_RECIPIENTS'],
    ['export DRY_RUN="true"', 'DRY_RUN'],
    ['export DRYRUN=true', 'DRY_RUN'],
    ['DEFRAG_ENABLED: false', 'DEFRAG_ENABLED'],
    ['export LOG_LEVEL=info BACKUP_COPY_KEEP_LAST=0', 'BACKUP_COPY_KEEP_LAST'],
    ['export BACKUP_KEEP_LAST=0', 'BACKUP_KEEP_LAST', { BACKUP_KEEP_LAST: '7' }],
    ['export BACKUP_KEEP_LAST=0', undefined, { BACKUP_KEEP_LAST: '0' }],
    ['export BACKUP_KEEP_DAILY', undefined, { BACKUP_KEEP_DAILY: '14' }],
    ['export BACKUP_KEEP_DAILY BACKUP_KEEP_WEEKLY', undefined, { BACKUP_KEEP_DAILY: '14' }],
    ['export BACKUP_KEEP_DAILY # two weeks', undefined, { BACKUP_KEEP_DAILY: '14' }],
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
