import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { STEP_NAMES } from '../../../src/run/plan/steps.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import { runJob } from '../../support/process/run-job.ts';
import { getReport } from '../../support/run/report.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertMentions } from '../../support/util/mentions.ts';

/** What the commands show on a terminal of 80 columns. */

const LONG_RESOURCE = 'clustervulnerabilityreports.aquasecurity.github.io';
const WITH_AGE = String.raw`[\d-]+ [\d:]+ UTC\D+\d+[sm]\b`;

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const cluster = stack.use(await startCluster());
const folder = stack.use(await scratchFolder('t')).path;
const env = { ...cluster.env, CLUSTER_NAME: 'prod', BACKUP_STORE: `file://${folder}` };
const older = getReport(await runJob(env)).backup?.name ?? assert.fail('no backup');
const prefix = '/registry/aquasecurity.github.io/clustervulnerabilityreports/';
await fill(cluster, { prefix, keys: 2, valueBytes: 1000 });
await runJob(env);

/** Removes what the terminal has erased: a line up to its last "erase in line". */
const dropProgress = (shown: string): string =>
  shown
    .split('\n')
    .map((line) => line.split('\u001B[K').at(-1))
    .join('\n');

/** Fails if a line is wider than the terminal, unless it has a path or a key, which must not be wrapped. */
async function show(args: string[], more = {}): Promise<string> {
  const result = await runOnTerminal(args, { ...env, ...more }, '', 80);
  const shown = dropProgress(result.shown);
  const wide = shown.split('\n').filter((line) => line.length > 80 && !line.includes('/'));
  assert.deepEqual([result.code, wide], [0, []], shown);
  return shown;
}

test('usage gives a long resource a line of its own', async () => {
  assert.ok((await show(['usage'])).includes(`\n${LONG_RESOURCE}\n`));
});

test('diff gives a long resource a line of its own, and names both backups with their age', async () => {
  const shown = await show(['diff', older, 'latest']);
  assert.ok(shown.includes(`\n${LONG_RESOURCE}\n`), shown);
  assert.match(shown, new RegExp(`^.* ${older}, ${WITH_AGE}.*\n.*\\.zst, ${WITH_AGE}`));
});

test('status fits', async () => {
  assert.match(await show(['status']), /^m0 /m);
});

test('fetch shows the age of the backup', async () => {
  const shown = await show(['fetch', 'latest', join(folder, 'snapshot.db')]);
  assert.match(shown, new RegExp(`^TAKEN +${WITH_AGE}`, 'm'));
});

test('a run shows a row for each step, its members, its warnings and its summary', async () => {
  const shown = await show(['run'], { BACKUP_AGE_IDENTITY_FILE: '/unused' });
  const steps = Array.from(shown.matchAll(/^(\w+) +(?:done|skipped) /gm), ([, name]) => name);
  assert.deepEqual(steps, STEP_NAMES, shown);
  assert.match(
    shown,
    /^STEP [^]*^MEMBER +ROLE +SIZE +SIZE AFTER +DOWNTIME[^]*^warning: [^]*\[config-suspicious\]\n+\w/m,
  );
  assert.doesNotMatch(shown, /INFO|WARN|"level"/);
});

test('LOG_FORMAT=text works without a terminal, and LOG_LEVEL=debug adds the log', async () => {
  const text = { ...env, LOG_FORMAT: 'text', DRY_RUN: 'true' };
  const brief = await runJob(text);
  const debug = await runJob({ ...text, LOG_LEVEL: 'debug' });
  const { summary } = JSON.parse(brief.terminationMessage ?? '');
  assert.match(brief.stdout, /^STEP [^]*^backup +skipped /m);
  assert.match(debug.stdout, /^\S+ \S+ INFO run started /m);
  for (const { stdout } of [brief, debug]) assertMentions(stdout, `\n${summary.slice(0, 20)}`);
  assert.match((await runJob(text, { args: ['guard'] })).stdout, /^\S+ \S+ INFO .+\n$/);
  assert.doesNotMatch(brief.stdout + debug.stdout, /[^\P{Cc}\n]/u);
});

test('a failed run names the help command, in a pod that of the kubectl plugin', async () => {
  const wrong = { ...env, LOG_FORMAT: 'text', LOCK_TTL: 'x' };
  assertMentions((await runJob(wrong)).stdout, ': etcd-upkeep help config-invalid');
  const inPod = await runJob({ ...wrong, KUBERNETES_SERVICE_HOST: '127.0.0.1' });
  assertMentions(inPod.stdout, ': kubectl etcd-upkeep help config-invalid');
});

test('LOG_FORMAT=json prints only JSON in a terminal', async () => {
  const { shown } = await runOnTerminal(['run'], { ...env, LOG_FORMAT: 'json', DRY_RUN: 'true' }, '', 80);
  const lines = shown.trim().split('\n');
  assert.equal(lines.map((line) => JSON.parse(line).msg).at(-1), 'report');
});
