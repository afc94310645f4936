import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkServiceSettings } from '../../../src/node/service-settings.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const check = (text: string) => checkServiceSettings(async () => text);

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
        const [warning = '', ...more] = await check(lines.join(end));
        assertMentions(warning, name, ' 4 ');
        assert.deepEqual([warning.includes('hunter2'), more], [false, []]);
      }
});

test("assignments, comments, values and other programs' variables get no warning", async () => {
  const lines = [
    ' CLUSTER_NAME = a',
    '# export DRY_RUN=true',
    ' ; DRY_RUN',
    'NOTE="a',
    'export DRY_RUN=1"',
    'export EDITOR=DRY_RUN',
  ];
  assert.deepEqual(await check(lines.join('\n')), []);
});
