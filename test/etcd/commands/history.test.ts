import assert from 'node:assert/strict';
import { truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { fakeHundredNights, fakeManifest, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import { runJson } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { buildUsage } from '../../support/bolt/usage.ts';
import { DAY_MS, MIB } from '../../support/util/units.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { createStore, mask, pluck, refuse, run } from './helpers.ts';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const backedUp = stack.use(await startBackedUpCluster());
const names: string[] = [];
for (const keys of [20, 100, 400]) {
  await fill(backedUp.cluster, { keys, valueBytes: 5_000 });
  names.push(await backedUp.backUp());
}
const hundred = stack.use(await createStore());
await putFakeBackups(hundred.folder, fakeHundredNights(Date.now()));

test('history reports the values of the manifests, oldest first', async () => {
  const { store, cluster, runs, forecast } = await runJson(['history'], backedUp.env);
  assert.deepEqual(
    [store, cluster, pluck(runs, 'name'), forecast.kind],
    [backedUp.folder, 'prod', names, 'unknown'],
  );
  const [first, second, last] = runs;
  assert.ok(last.revisionsSince > 0 && last.keys > first.keys);
  assert.equal(last.revisionsSince, last.revision - second.revision);
  assert.equal(last.revisionsPerDay, undefined, 'seconds are too short for it');
  assert.ok(last.inUseBytes > first.inUseBytes && last.inUseBytes <= last.rawBytes);
  assert.ok(last.quotaBytes >= 2 ** 31 && last.seconds > 0 && last.bytesPerSecond > 0);
  const newest = await runJson(['history', '--last', '2'], backedUp.env);
  assert.deepEqual(newest.runs, runs.slice(1), 'the first is compared with a run that is not shown');
});

test('history prints a table, two sparklines and a forecast, without any etcd variable', async (t) => {
  const env = { ...backedUp.env, ETCDCTL_CACERT: '/no/such/file', QUOTA_BYTES: 'much' };
  const { stdout, stderr } = await run(['history'], env);
  t.assert.snapshot(mask(stderr + stdout));
});

test("history names the node only if the store is on that node's disk", async () => {
  const env = { ...backedUp.env, NODE_NAME: 'cp-2' };
  assert.equal((await runJson(['history'], env)).node, undefined);
  const { stdout } = await run(['history'], { ...env, NODE_BACKUP_DIR: '/var/backups/etcd-upkeep' });
  assertMentions(stdout.trimEnd().split('\n').at(-1), 'no forecast', 'cp-2');
});

test('history -o html prints one page that names the cluster, and has no plot without a value', async (t) => {
  const { stdout } = await run(['history', '-o', 'html'], backedUp.env);
  assert.match(stdout, /^<!doctype html>\n[^]*<h1>prod<\/h1>[^]*<\/html>\n$/);
  t.assert.snapshot(
    Array.from(stdout.matchAll(/<svg [^>]*aria-label="([^":]+)/g), ([, label = '']) => mask(label)),
  );
});

test('history shows gaps, restored clusters, wrong clocks, the largest resource and a forecast', async (t) => {
  const { stdout } = await run(['history', '--last=100'], hundred.env);
  assert.doesNotMatch(stdout, / -\d/, 'nothing is negative');
  assert.match(stdout, /\nSIZE +[▁-█]\|[▁-█ ]+\|[▁-█]+\|[▁-█ ]+ {2}\w/);
  t.assert.snapshot(mask(stdout.slice(stdout.indexOf('\n\n') + 2)));
  const { runs } = await runJson(['history', '--last', '100'], hundred.env);
  const gaps = pluck(runs, 'gapDays').filter(Boolean);
  assert.ok(gaps.length === 4 && gaps.includes(8), gaps.join());
  const { usage } = runs.at(-2);
  assert.deepEqual(Object.keys(usage), ['total', 'resources'], 'it names no key');
  assert.deepEqual(Object.keys(usage.resources[1]), [
    'resource',
    'keys',
    'revisions',
    'liveBytes',
    'historyBytes',
  ]);
  assert.ok(pluck(runs, 'usage').includes(undefined));
});

test('history draws only as many backups as fit on the terminal', async () => {
  const { shown } = await runOnTerminal(['history', '--last=100'], hundred.env, '', 80);
  assert.match(shown, /^(?=.{1,80}$)SIZE +[▁-█].* MiB/m);
});

test('history bases its forecast on the same runs, whatever --last is', async () => {
  const few = await runJson(['history', '--last', '3'], hundred.env);
  const many = await runJson(['history', '--last', '60'], hundred.env);
  assert.deepEqual([few.runs.length, few.backups, few.forecast.runs], [3, 100, many.forecast.runs]);
});

test('history reads at most 400 manifests', async () => {
  await using store = await createStore();
  const now = Date.now();
  const nights = Array.from({ length: 450 }, (_, night) =>
    fakeManifest({ at: now - (450 - night) * DAY_MS, revision: 1000 + night }),
  );
  await putFakeBackups(store.folder, nights);
  for (const { name } of nights.slice(0, 50)) await writeFile(join(store.folder, `${name}.json`), 'unread');
  const { runs, leftOut } = await runJson(['history', '--last', '400'], store.env);
  assert.deepEqual([runs.length, leftOut], [400, []]);
});

test('history skips and names an unusable manifest, and fails only if all are unusable', async () => {
  await using store = await createStore();
  const { env, folder } = store;
  const nights = [3, 2, 1].map((ago) => fakeManifest({ at: Date.now() - ago * DAY_MS, revision: 100 - ago }));
  const [oldest = '', middle = '', newest = ''] = nights.map(({ name }) => name);
  await putFakeBackups(folder, nights);
  await writeFile(join(folder, `${oldest}.json`), '{}');
  await truncate(join(folder, middle), 1);
  const { stdout, stderr } = await run(['history'], env);
  assert.equal(stdout.match(/^20/gm)?.length, 1);
  assertMentions(stderr, oldest, middle);
  assert.deepEqual(pluck((await runJson(['history'], env)).leftOut, 'name'), [middle, oldest]);
  await truncate(join(folder, newest), 1);
  await refuse(['history'], env, 4, 'backup-damaged', newest);
});

test('history reports an empty store in every format, and does not fail', async (t) => {
  await using store = await createStore();
  const { env, folder } = store;
  assert.deepEqual(await runJson(['history'], env), { runs: [] });
  const [empty, page] = [await run(['history'], env), await run(['history', '-o', 'html'], env)];
  await putFakeBackups(folder, []);
  await writeFile(join(folder, '20260305T021500Z-4711.db.zst'), 'without a manifest');
  const incomplete = await run(['history'], env);
  assert.equal(empty.stdout + incomplete.stdout, '');
  t.assert.snapshot([empty.stderr, /<h1>.*/.exec(page.stdout)?.[0] ?? '', incomplete.stderr].map(mask));
  await refuse(['history'], { BACKUP_STORE: '/no/such/folder' }, 4, 'store-not-found', '/no/such/folder');
});

test('history escapes markup and control characters from a manifest', async (t) => {
  await using scratch = await scratchFolder('<img src=x>');
  const problems = ['<script>alert(1)</script>', '\u001b[2J"&\'\nsecond line'];
  const usage = buildUsage({ '<img src=y>\u001b[2J': [MIB, 0] });
  const night = fakeManifest({ at: Date.now() - DAY_MS, problems, usage, database: { inUse: 5 * MIB } });
  await putFakeBackups(join(scratch.path, 'prod'), [night]);
  const env = { BACKUP_STORE: `file://${encodeURI(scratch.path)}` };
  const page = (await run(['history', '-o', 'html'], env)).stdout;
  assert.doesNotMatch(page, /<script|<img/);
  assert.ok(!page.includes('\u001b'));
  assert.match(page, /&lt;script&gt;alert\(1\)&lt;\/script&gt;; &lt;U\+001B&gt;\[2J&quot;&amp;&#39;\n?/);
  assert.match(page, /&lt;img src=x&gt;/);
  assert.match(page, /<span class="key fill fill0">&lt;img src=y&gt;&lt;U\+001B&gt;\[2J<\/span>/);
  const { stdout } = await run(['history'], env);
  assert.ok(!stdout.includes('\u001b'));
  assert.match(stdout, / <img src=y><U\+001B>\[2J, 1\.0 MiB/m);
  assert.match(stdout, /^20.*alert.*<U\+001B>\[2J.*<U\+000A>second line$/m);
  t.assert.snapshot(stdout.trimEnd().split('\n').at(-1));
});
