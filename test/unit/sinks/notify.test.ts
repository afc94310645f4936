import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { mkdir, readdir, readFile, stat, symlink, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { Registry } from 'prom-client';
import { explainCode, isCode } from '../../../src/codes.ts';
import { readConfiguration } from '../../../src/config/config.ts';
import { readNotifySettings } from '../../../src/config/sinks.ts';
import { planEntry } from '../../../src/guard/notify/notifier.ts';
import { toNotification } from '../../../src/run/notification.ts';
import { buildReport } from '../../../src/run/report.ts';
import { createRunState } from '../../../src/run/state.ts';
import { type Notification, notify } from '../../../src/sinks/notify.ts';
import { formatErrorDetails, sanitizeDetail } from '../../../src/storage/object-store/errors.ts';
import { StoreError } from '../../../src/storage/store.ts';
import { shortenText } from '../../../src/util/format.ts';
import { createRedactor } from '../../../src/util/redact.ts';
import { formatError, listCodes, listMessages } from '../../../src/errors.ts';
import { writeTextfile } from '../../../src/sinks/prometheus.ts';
import { read } from '../../support/docs/pages.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { startWebhook, WEBHOOK_TOKEN } from '../../support/run/webhook.ts';
import { startHostileServer } from './hostile-server.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const PROBLEM: Notification = {
  command: 'run',
  cluster: 'prod',
  summary: 'Failed: etcd 3.5.21 has 1.5 GiB.',
  nextStep: 'Set QUOTA_BYTES.',
  isProblem: true,
  report: { exitCode: 4 },
};

async function send(env: Record<string, string>, changes = {}, signal = new AbortController().signal) {
  const options = { redactor: createRedactor(['hunter2-hunter2']), signal };
  const warnings = await notify({ ...PROBLEM, ...changes }, readNotifySettings(env).sinks, options);
  assert.ok(warnings.every(({ code }) => code === 'sink-failed'));
  return listMessages(warnings);
}

test('a section of the manual becomes a command that can be copied', async () => {
  await using hook = await startWebhook();
  const sections = globSync('src/**/*.ts', { cwd: REPOSITORY })
    .filter((file) => !/^src\/(restore|repository\/(doubt|open|unmounted))/.test(file)) // These send no notification.
    .flatMap((file) => read(file).match(/(?<=docs\/)[\w-]+\.md#[\w-]+(?=.*['`][,;)]*$)/gm) ?? []);
  assert.ok(sections.includes('stores.md#backups-that-are-gone'));
  for (const section of new Set(sections)) {
    await send(hook.env, { summary: `See docs/${section}.`, nextStep: undefined });
    const [, code = ''] = /See etcd-upkeep help ([\w-]+)\.$/.exec(hook.take()[0]?.text ?? '') ?? [];
    assert.ok(isCode(code) && explainCode(code).pages.includes(section), section);
  }
});

test('a success is only sent with NOTIFY_ON=always, and a dry run sends nothing', async (t) => {
  await using hook = await startWebhook();
  await send(hook.env, { isProblem: false });
  await send({ ...hook.env, DRY_RUN: 'true' });
  assert.deepEqual(hook.take(), []);
  await send({ ...hook.env, NOTIFY_ON: 'always' }, { isProblem: false });
  const sent = hook.take();
  assert.deepEqual(
    sent.map(({ report }) => report),
    [PROBLEM.report],
  );
  t.assert.snapshot(sent[0]?.text);
});

test('each chat service gets the fields that it needs', async () => {
  await using hook = await startWebhook();
  for (const path of [
    '/v1/spaces/AAA/messages?key=k&token=t',
    '/api/webhooks/123/token',
    '/powerautomate/automations/direct/workflows/abc/triggers/manual/paths/invoke?sig=s',
    '/open-apis/bot/v2/hook/token',
    '/robot/send?access_token=t',
    '/cgi-bin/webhook/send?key=k',
    '/gotify/message?token=t',
    '/hook',
  ])
    await send({ NOTIFY_WEBHOOK_URL: `${hook.origin}${path}` });
  const [google, discord, teams, feishu, dingTalk, weCom, gotify, other] = hook.take();
  const text = String(google?.text);
  assertMentions(text, PROBLEM.summary, 'QUOTA_BYTES');
  assert.partialDeepStrictEqual(feishu, { msg_type: 'text', content: { text } });
  for (const payload of [dingTalk, weCom])
    assert.deepEqual(payload, { msgtype: 'text', text: { content: text } });
  assert.deepEqual(google, { text });
  assert.deepEqual(other, { text, report: PROBLEM.report });
  assert.deepEqual(gotify, { ...other, message: text });
  assert.partialDeepStrictEqual(discord, { content: text, allowed_mentions: { parse: [] } });
  const content = {
    type: 'AdaptiveCard',
    body: text.split('\n').map((line) => ({ type: 'TextBlock', text: line })),
  };
  assert.partialDeepStrictEqual(teams, {
    type: 'message',
    attachments: [{ contentType: 'application/vnd.microsoft.card.adaptive', content }],
  });
});

test('text from a cluster mentions nobody, and forms no link', async () => {
  await using hook = await startWebhook();
  const evil =
    '@channel ＠everyone <!here> <users/all> <at>a</at> &lt;!here&gt; ~town-square #general [a](//b) `x` _x_ ||x|| hunter2-hunter2 ' +
    'https://evil.example/x www.evil.example evil。example evil．example пример.рф 10.0.0.1:80 a1.2go.example mailto:a\n# b';
  await send(hook.env, { cluster: evil, summary: evil.repeat(50), nextStep: evil.repeat(50) });
  const [{ text } = assert.fail('nothing was sent')] = hook.take();
  assert.doesNotMatch(text, /[@＠<>&~#`|．。]|_x_|:\/\/|\]\(|\.\p{L}|\d+\.\d+\.\d+\.\d|mailto:|hunter2/u);
  assert.ok(text.includes('https[:]//evil[.]example/x'), text);
  assert.equal(text.split('\n').length, 3);
});

test("the chart's values in our advice keep their dots, but a domain next to one does not", async () => {
  await using hook = await startWebhook();
  const names = 'backup.keepLast, backup.copy.keepLast, defrag.maxPause, etcd.quotaBytes';
  await send(hook.env, {
    summary: names,
    nextStep: 'backup.keepLast.example a.backup.hostPath backup.store etcd.dataDirs',
  });
  const [, summary, nextStep] = hook.take()[0]?.text.split('\n') ?? [];
  assert.equal(summary, names);
  assert.equal(
    nextStep,
    'Next step: backup.keepLast[.]example a[.]backup.hostPath backup[.]store etcd[.]dataDirs',
  );
});

test('our own escapes form no Markdown link with the text that follows them', async () => {
  await using hook = await startWebhook();
  for (const summary of ['tel:(//example%2Ecom/help)', 'sms:[//example%2Ecom]', 'mailto:（a）', 'xmpp:@a']) {
    await send(hook.env, { summary });
    assert.doesNotMatch(hook.take()[0]?.text ?? assert.fail('nothing was sent'), /\][([]/);
  }
});

test('a shortened text never ends in an open parenthesis', () => {
  const member =
    'member b (2f) is unreachable: member a responds there (it advertises a loopback address, as on k0s. Add another (if any) to the endpoints)';
  const text = [member, member, member].join('; ');
  for (let length = 1; length < text.length; length += 1) {
    const short = shortenText(text, length);
    assert.equal(short.split('(').length, short.split(')').length, short);
    if (length > member.length) assert.ok(short.endsWith('...'), short);
  }
});

test('the warning about a refusal, a redirect or a dead server has no part of the URL', async (t) => {
  const warnings: string[] = [];
  let env = {};
  {
    await using hook = await startWebhook();
    ({ env } = hook);
    for (const status of [404, 307]) {
      hook.behaviour.status = status;
      warnings.push(...(await send(env)));
    }
  }
  warnings.push(...(await send(env)));
  assert.doesNotMatch(warnings.join(), /Xq7|127\.0\.0\.1|services/i);
  t.assert.snapshot(warnings);
});

test('a message that gets a 429 is sent again after Retry-After, with a User-Agent', async () => {
  await using hook = await startWebhook();
  hook.replies.push({ status: 429, headers: { 'retry-after': '1' } });
  const began = performance.now();
  assert.deepEqual(await send(hook.env), []);
  assert.ok(performance.now() - began > 990);
  assert.equal(hook.take().length, 1);
  assert.match(hook.headers[0]?.['user-agent'] ?? '', /^etcd-upkeep\/\d/);

  hook.replies.push({
    status: 429,
    headers: { 'retry-after': new Date(Date.now() + 3_600_000).toUTCString() },
  });
  assert.match((await send(hook.env)).join(), /429/);
  assert.deepEqual(hook.take(), []);
});

test('an error in a response with status 200 causes a warning, without a part of the URL', async () => {
  await using hook = await startWebhook();
  for (const [body, warning] of [
    [{ code: 19024, msg: 'Key Words Not Found' }, /19024: Key Words Not Found/],
    [{ errcode: 310000, errmsg: 'keywords not in content' }, /310000/],
    [{ errcode: 93000, errmsg: `invalid webhook url ${WEBHOOK_TOKEN}\u001b[2J` }, /93000/],
    [{ code: 0, msg: 'success' }, /^$/],
    [{ errcode: 0, errmsg: 'ok' }, /^$/],
    [{ code: 200, msg: 'ok' }, /^$/],
  ] as const) {
    hook.replies.push({ status: 200, body });
    const text = (await send(hook.env)).join();
    assert.match(text, warning);
    assert.doesNotMatch(text, /Xq|\p{Cc}/u);
  }
});

test("a store's message stays in the summary, ends with a sentence, and never becomes the next step", async () => {
  await using hook = await startWebhook();
  const notifyOf = async (said: string) => {
    const details = formatErrorDetails(['AccessDenied', sanitizeDetail(said)], 1);
    const ended = new StoreError(
      'access',
      `could not list s3://b: access is denied${details}`,
      'Check the key',
    );
    const report = buildReport({ ...createRunState('1.2.3', new Date(0)), ended }, new Date(0));
    await send(hook.env, toNotification(report, 'run'));
    const [, summary = '', nextStep] = hook.take()[0]?.text.split('\n') ?? [];
    assert.match(nextStep ?? '', /^[^:]+: Check the key$/);
    return summary;
  };
  assert.match(await notifyOf('The key is disabled. Send us a new one.'), /disabled\. Send us a new one\.\)/);
  await notifyOf('No). Delete the bucket (now');
  assert.match(await notifyOf('The key was disabled by its owner. '.repeat(20)), /its owner\.+\)/);
});

test('a webhook that hangs is only a warning', async () => {
  const shutdown = new AbortController();
  await using server = await startHostileServer(async () => shutdown.abort());
  assert.equal((await send({ NOTIFY_WEBHOOK_URL: server.url }, {}, shutdown.signal)).length, 1);
});

test('a notification goes through the proxy', async () => {
  await using proxy = await startWebhook();
  assert.deepEqual(await send({ NOTIFY_WEBHOOK_URL: 'http://chat.invalid/a', HTTP_PROXY: proxy.origin }), []);
  assert.equal(proxy.take().length, 1);
});

test('a chat webhook in HEARTBEAT_URL causes a warning', () => {
  for (const [url, count] of [
    ['https://hooks.slack.com/services/T0/B0/x', 1],
    ['https://discord.com/api/webhooks/1/x', 1],
    ['https://chat.example/hooks/abcdefghijklmnopqrstuvwxyz', 1],
    ['https://hc.example/ping/1', 0],
  ] as const) {
    const configuration = readConfiguration({ HEARTBEAT_URL: url });
    assert.ok(configuration.ok);
    assert.deepEqual(listCodes(configuration.config.warnings), Array(count).fill('config-suspicious'));
  }
});

test('a problem that the guard finds for a week is sent at once, and then a few times a day', () => {
  let entries: string[] = [];
  const hours: number[] = [];
  for (let minute = 0; minute < 7 * 24 * 60; minute += 10) {
    const { name, isDue, expired } = planEntry(entries, { channel: [], key: 'a' }, new Date(minute * 60_000));
    if (!isDue) continue;
    entries = [...entries.filter((entry) => !expired.includes(entry)), name];
    hours.push(minute / 60);
  }
  assert.deepEqual(hours.slice(0, 5), [0, 1, 3, 7, 15]);
  assert.ok(hours.length <= 7 * 5 && entries.length <= 5, hours.join());
  const end = new Date((hours.at(-1) ?? 0) * 3_600_000);
  assert.ok(planEntry(entries, { channel: [], key: 'b' }, end).isDue, 'another problem is sent at once');
});

test('in a flood of a day, the warnings follow each rescue that is posted, and the pauses between those grow', () => {
  const entries: string[] = [];
  const sent: Record<string, number[]> = { 80: [], 90: [], 97: [], rescue: [] };
  for (let minute = 0; minute < 24 * 60; minute += 4)
    for (const [key, minutes] of Object.entries(sent)) {
      const hasMadeRoom = key === 'rescue';
      const now = new Date(Date.UTC(2027, 0, 1, 0, minute));
      const { name, marker, isDue } = planEntry(entries, { channel: [], key, hasMadeRoom }, now);
      if (!isDue) continue;
      entries.push(name, ...(hasMadeRoom ? [marker] : []));
      minutes.push(minute);
    }
  assert.deepEqual(sent['rescue'], [0, 4, 8, 68, 188, 428, 908]);
  assert.deepEqual(sent['97']?.slice(0, 6), [0, 4, 8, 12, 72, 132]);
  assert.ok(Object.values(sent).flat().length < 70);
});

/** Writes the textfile. Returns the error message, or undefined on success. */
const write = (path: string): Promise<string | undefined> =>
  writeTextfile(path, new Registry(), AbortSignal.timeout(60_000)).then(() => undefined, formatError);

describe('an unexpected file at the path of the metrics textfile', () => {
  test('a metrics textfile that is not a regular file is reported, and neither waited for nor replaced', async (t) => {
    await using folder = await scratchFolder('textfile');
    const at = (name: string): string => join(folder.path, name);
    await runProgram('mkfifo', [at('pipe.prom')]);
    await symlink(at('pipe.prom'), at('link-to-pipe.prom'));
    await symlink('/dev/zero', at('device.prom'));
    await mkdir(at('folder.prom'));
    for (const name of ['pipe.prom', 'link-to-pipe.prom', 'device.prom', 'folder.prom'])
      t.assert.snapshot(((await write(at(name))) ?? assert.fail(name)).replaceAll(folder.path, 'DIR'));
    assert.ok((await stat(at('pipe.prom'))).isFIFO());
    assert.equal((await readdir(folder.path)).length, 4, 'nothing temporary is left');
  });

  test('a huge metrics textfile is not read', async () => {
    await using folder = await scratchFolder('textfile');
    const path = join(folder.path, 'huge.prom');
    await writeFile(path, '');
    await truncate(path, 2 ** 40);
    assertMentions(await write(path), 8_388_608);
    assert.equal((await stat(path)).size, 2 ** 40);
  });

  test('a symlink at the path of the metrics textfile is replaced, not followed', async () => {
    await using folder = await scratchFolder('textfile');
    const [path, other] = [join(folder.path, 'link.prom'), join(folder.path, 'other')];
    await writeFile(other, 'of somebody else');
    await symlink(other, path);
    assert.equal(await write(path), undefined);
    assert.equal(await readFile(other, 'utf8'), 'of somebody else');
  });
});
