import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { STEP_NAMES } from '../../../src/run/plan/steps.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import { runJob } from '../../support/process/run-job.ts';
import { getReport } from '../../support/run/report.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

/** What the commands show on a terminal of 80 columns. */

const LONG_RESOURCE = 'clustervulnerabilityreports.aquasecurity.github.io';
const WITH_AGE = String.raw`[\d-]+ [\d:]+ UTC, \d+[sm] ago`;

const stack = new AsyncDisposableStack();
let env: Record<string, string>;
let folder: string;
let older: string;

before(async () => {
  const cluster = stack.use(await startCluster({ size: 3 }));
  folder = stack.use(await scratchFolder('t')).path;
  env = { ...cluster.env, CLUSTER_NAME: 'prod', BACKUP_STORE: `file://${folder}` };
  older = getReport(await runJob(env)).backup?.name ?? assert.fail('no backup');
  const prefix = '/registry/aquasecurity.github.io/clustervulnerabilityreports/';
  await fill(cluster, { prefix, keys: 2, valueBytes: 1000 });
  await runJob(env);
});

after(() => stack.disposeAsync());

/** Fails if a line is wider than the terminal. A path or a key may be: it has to stay in one piece. */
async function shownBy(args: string[]): Promise<string> {
  const { code, shown } = await runOnTerminal(args, env, '', 80);
  assert.equal(code, 0, shown);
  const lines = shown.split('\n');
  assert.deepEqual(
    lines.filter((line) => line.length > 80 && !line.includes('/')),
    [],
  );
  return shown;
}

test('usage gives a long resource a line of its own', async () => {
  assert.ok((await shownBy(['usage'])).includes(`\n${LONG_RESOURCE}\n`));
});

test('diff gives a long resource a line of its own, and names both backups with their age', async () => {
  const shown = await shownBy(['diff', older, 'latest']);
  assert.ok(shown.includes(`\n${LONG_RESOURCE}\n`), shown);
  assert.match(shown, new RegExp(`^from ${older}, ${WITH_AGE}\nto +\\S+, ${WITH_AGE}\n`));
});

test('status lists the members by name', async () => {
  assert.match(await shownBy(['status']), /^m0 .*\nm1 .*\nm2 /m);
});

test('fetch shows the age of the backup', async () => {
  const shown = await shownBy(['fetch', 'latest', join(folder, 'snapshot.db')]);
  assert.match(shown, new RegExp(`^TAKEN +${WITH_AGE}`, 'm'));
});

/** Removes the lines of progress, which a terminal has overwritten. */
const dropProgress = (shown: string): string =>
  shown.replaceAll('\u001B[K', '').replaceAll(/^(\S+ +running .*?)(?=[a-z]+ +(done|skipped) |$)/gm, '');

test('a run shows a row for each step, its members, its warnings and its summary', async () => {
  const given = { ...env, BACKUP_AGE_IDENTITY_FILE: '/unused' };
  const shown = dropProgress((await runOnTerminal(['run'], given, '', 80)).shown);
  const steps = Array.from(shown.matchAll(/^(\w+) +(?:done|skipped) /gm), ([, name]) => name);
  assert.deepEqual(steps, STEP_NAMES, shown);
  assert.match(shown, /^STEP [^]*^MEMBER +ROLE +SIZE +SIZE AFTER +DOWNTIME[^]*^warning: [^]*^Succeeded: /m);
  assert.doesNotMatch(shown, /INFO|WARN|"level"/);
  assert.deepEqual(
    shown.split('\n').filter((line) => line.length > 80 && !line.includes('/')),
    [],
  );
});

test('LOG_FORMAT=text works without a terminal, and LOG_LEVEL=debug adds the log', async () => {
  const text = { ...env, LOG_FORMAT: 'text', DRY_RUN: 'true' };
  const [brief, debug, guard] = await Promise.all([
    runJob(text),
    runJob({ ...text, LOG_LEVEL: 'debug' }),
    runJob(text, { args: ['guard'] }),
  ]);
  assert.match(brief.stdout, /^STEP [^]*^backup +skipped +dry run[^]*^Dry run: nothing was changed/m);
  assert.match(brief.terminationMessage ?? '', /^{"summary":"Dry run: .* would back up/);
  assert.match(debug.stdout, /^\S+ \S+ INFO run started [^]*^Dry run: /m);
  assert.match(guard.stdout, /^\S+ \S+ INFO no run is needed: .+\n$/);
  assert.doesNotMatch(brief.stdout + debug.stdout, /[^\P{Cc}\n]/u);
});

test('LOG_FORMAT=json prints only JSON in a terminal', async () => {
  const { shown } = await runOnTerminal(['run'], { ...env, LOG_FORMAT: 'json', DRY_RUN: 'true' }, '', 80);
  const lines = shown.trim().split('\n');
  assert.equal(lines.map((line) => JSON.parse(line).msg).at(-1), 'report');
});
