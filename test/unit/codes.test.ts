import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { test } from 'node:test';
import { createEnvironmentRedactor } from '../../src/cli/output.ts';
import { CODES, explainCode } from '../../src/codes.ts';
import { readNotifySettings } from '../../src/config/sinks.ts';
import { Failure, formatError, withCode } from '../../src/errors.ts';
import { RUN_METRICS } from '../../src/run/metrics.ts';
import { buildReport } from '../../src/run/report.ts';
import { createRunState } from '../../src/run/state.ts';
import { formatTerminationMessage, toNotification } from '../../src/run/notification.ts';
import { formatReportTable } from '../../src/run/view.ts';
import { notify } from '../../src/sinks/notify.ts';
import { buildGauges } from '../../src/sinks/prometheus.ts';
import { read } from '../support/docs/pages.ts';
import { runInProcess } from '../support/process/in-process-command.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { assertMentions } from '../support/util/mentions.ts';

test('every code is kebab-case, and is used in the source', () => {
  const source = globSync('src/**/*.ts', { cwd: REPOSITORY, exclude: ['src/codes.ts'] })
    .map(read)
    .join('');
  assert.deepEqual(
    CODES.filter((code) => !/^[a-z]+(-[a-z]+)*$/.test(code) || !source.includes(`'${code}'`)),
    [],
  );
});

test('no released code is removed or renamed, and a new code is added to released-codes.txt', () =>
  assert.deepEqual(CODES.toSorted(), read('test/unit/released-codes.txt').trimEnd().split('\n')));

test('help codes lists every code, and help CODE prints its cause, its remedy and its links', async () => {
  const list = await runInProcess(['help', 'codes']);
  assertMentions(list.stdout, ...CODES);
  for (const code of CODES) {
    const { cause, remedy, pages } = explainCode(code);
    const help = await runInProcess(['help', code]);
    assert.deepEqual([list.code, help.code, help.stderr], [0, 0, '']);
    assertMentions(help.stdout.replaceAll(/\s+/g, ' '), code, cause, remedy, ...pages);
    assert.doesNotMatch(help.stdout, /`|\]\(/, 'no Markdown');
  }
  assert.equal((await runInProcess(['help', 'etcd-no-such-code'])).code, 2);
  for (const typo of ['etcd-nospase', 'ETCD_NOSPACE'])
    assert.match((await runInProcess(['help', typo])).stderr, /\betcd-nospace\b/);
});

const NOW = new Date(0);
const SUCCESS = createRunState('1.2.3', NOW);
const FAILURE = {
  ...SUCCESS,
  ended: new Failure('backup', 'store-access-denied', 'E'),
  problems: [withCode('member-lagging', 'P1'), withCode('cluster-no-leader', 'P2')],
  warnings: [withCode('quota-unknown', 'W1'), withCode('sink-failed', 'W2'), withCode('sink-failed', 'W3')],
};
const REPORT = buildReport(FAILURE, NOW);
const CODE_FIELDS = {
  errorCode: 'store-access-denied',
  problemCodes: ['member-lagging', 'cluster-no-leader'],
  warningCodes: ['quota-unknown', 'sink-failed', 'sink-failed'],
};

test('each message has its code in the report, the text view and the termination message', () => {
  assert.partialDeepStrictEqual(REPORT, {
    error: 'E',
    problems: ['P1', 'P2'],
    warnings: ['W1', 'W2', 'W3'],
    ...CODE_FIELDS,
  });
  const text = formatReportTable(REPORT);
  const all = [withCode('store-access-denied', 'E'), ...FAILURE.problems, ...FAILURE.warnings];
  assertMentions(text, ...all.map(({ code, message }) => `${message} [${code}]`), 'help store-access-denied');
  const short = JSON.parse(formatTerminationMessage(REPORT));
  assert.partialDeepStrictEqual(short, { ...CODE_FIELDS, warningCodes: ['quota-unknown', 'sink-failed'] });
});

test('a password that resembles a code does not redact the code fields', () => {
  const { data } = createEnvironmentRedactor({
    ETCDCTL_PASSWORD: 'store-access-1',
    AWS_SECRET_ACCESS_KEY: 'sink-failed',
  });
  const ended = new Failure('backup', 'store-access-denied', 'x store-access-1');
  assert.partialDeepStrictEqual(buildReport({ ...FAILURE, ended }, NOW, data), {
    error: 'x ***',
    ...CODE_FIELDS,
  });
});

test('the metrics count the error and the warnings by code, and are 0 for the code none', async () => {
  const samples = [];
  for (const report of [REPORT, buildReport(SUCCESS, NOW)]) {
    const text = await buildGauges(RUN_METRICS, report, 'prod', NOW).metrics();
    const found = text.matchAll(/^etcd_upkeep_last_run_(error|warnings)\{code="([^"]+)".* (\d+)$/gm);
    samples.push(Array.from(found, (match) => match.slice(1).join(' ')));
  }
  assert.deepEqual(samples, [
    ['error store-access-denied 1', 'warnings quota-unknown 1', 'warnings sink-failed 2'],
    ['error none 0', 'warnings none 0'],
  ]);
});

test("a chat message has the first codes, and even with the longest ones fits Discord's 2000 characters", async (t) => {
  await using hook = await startWebhook();
  const { sinks } = readNotifySettings({ NOTIFY_WEBHOOK_URL: `${hook.origin}/api/webhooks/123/token` });
  const options = { redactor: createEnvironmentRedactor({}), signal: t.signal };
  const notification = toNotification(REPORT, 'run');
  const [long, codes] = ['a.b '.repeat(2_000), CODES.toSorted((a, b) => b.length - a.length)];
  await notify(notification, sinks, options);
  await notify(
    { ...notification, command: 'backup', cluster: long, summary: long, nextStep: long, codes },
    sinks,
    options,
  );
  const [usual = '', longest = ''] = hook.take().map(({ content }) => String(content));
  assertMentions(
    usual,
    'help store-access-denied',
    ...CODE_FIELDS.problemCodes,
    explainCode('store-access-denied').remedy.slice(0, 20),
  );
  assertMentions(longest, ...codes.slice(0, 3));
  assert.ok(longest.length <= 2000, `${longest.length} characters`);
});

const causedBy = (message: string, cause: unknown) => new Error(message, { cause });

test('an error message includes those of its causes, once', () => {
  const rows: [error: unknown, message: string][] = [
    [causedBy('a', causedBy('b', new Error('c'))), 'a: b: c'],
    [causedBy('it failed: no space.', new Error('no space')), 'it failed: no space.'],
    [causedBy('a', new Error('')), 'a'],
    [causedBy('a', { code: 5 }), 'a'],
    [new AggregateError([new Error('IPv4'), new Error('IPv6')], ''), 'IPv4; IPv6'],
    ['plain', 'plain'],
    [undefined, 'undefined'],
  ];
  for (const [error, message] of rows) assert.equal(formatError(error), message);
});
