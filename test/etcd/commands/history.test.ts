import assert from 'node:assert/strict';
import { truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { type BackedUpCluster, startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { fakeHundredNights, fakeManifest, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
} from '../../support/process/run-command.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import { buildUsage } from '../../support/bolt/usage.ts';
import { DAY_MS, MIB } from '../../support/util/units.ts';

describe('history of real runs', () => {
  let backedUp: BackedUpCluster;
  let names: string[];

  before(async () => {
    backedUp = await startBackedUpCluster();
    names = [];
    for (const keys of [20, 100, 400]) {
      await fill(backedUp.cluster, { keys, valueBytes: 5_000 });
      names.push(await backedUp.backUp());
    }
  });

  after(() => backedUp[Symbol.asyncDispose]());

  test('history reports the values of the manifests, oldest first', async () => {
    const told = await runJson(['history'], backedUp.env);
    assert.equal(told.store, backedUp.folder);
    assert.equal(told.cluster, 'prod');
    assert.deepEqual(
      told.runs.map(({ name }: { name: string }) => name),
      names,
    );
    assert.deepEqual(told.runs, told.nights, 'the name of earlier versions');
    const [first, second, last] = told.runs;
    assert.ok(last.revisionsSince > 0 && last.keys > first.keys);
    assert.equal(last.revisionsSince, last.revision - second.revision);
    assert.equal(last.revisionsPerDay, undefined, 'seconds are too short for it');
    assert.ok(last.inUseBytes > first.inUseBytes && last.inUseBytes <= last.rawBytes);
    assert.ok(last.quotaBytes >= 2 ** 31 && last.seconds > 0 && last.bytesPerSecond > 0);
    assert.equal(told.forecast.kind, 'unknown');
  });

  test('history prints a table, two sparklines and a forecast, without any etcd variable', async () => {
    const env = { ...backedUp.env, ETCDCTL_CACERT: '/no/such/file', QUOTA_BYTES: 'much' };
    const { stdout, stderr } = assertCommandEnded(await runCommand(['history'], env), 0);
    const [head = '', ...lines] = stdout.split('\n');
    assert.match(head, /^TIME \(UTC\) +AGE +SIZE +IN USE +OF QUOTA +REVISIONS\/DAY +DURATION$/);
    assert.equal(
      lines.slice(0, 3).filter((line) => /^\d{4}-\d\d-\d\d \d\d:\d\d +\d+s .* s$/.test(line)).length,
      3,
      stdout,
    );
    assert.match(stdout, /\nSIZE +[▁-█]{3} +min \S+ [KM]iB, max .*\nIN USE +[▁-█]{3} /);
    assert.match(stdout, /\nno forecast: it needs 5 backups, and has 3\n$/);
    assert.equal(stderr, `3 backups of prod in ${backedUp.folder}\n`);
  });

  test('history --last shows the newest N runs', async () => {
    const { nights } = await runJson(['history', '--last', '2'], backedUp.env);
    assert.deepEqual(
      nights.map(({ name }: { name: string }) => name),
      names.slice(1),
    );
    assert.ok(nights[0].revisionsSince > 0, 'the night before is known, though it is not shown');
  });

  test('history -o html prints one page that names the cluster', async () => {
    const { stdout } = assertCommandEnded(await runCommand(['history', '-o', 'html'], backedUp.env), 0);
    assert.match(stdout, /^<!doctype html>\n[^]*<h1>prod<\/h1>[^]*<\/html>\n$/);
    for (const title of ['Database size', 'Backup duration', 'Backup throughput'])
      assert.match(stdout, new RegExp(`<svg [^>]*aria-label="${title}`));
    assert.match(stdout, /<h2>Revisions per day<\/h2><span class="soft">unknown/, 'no plot without a value');
  });
});

describe('history of a hundred runs', () => {
  const now = Date.now();
  let scratch: Scratch;
  let env: Record<string, string>;

  before(async () => {
    scratch = await scratchFolder('store');
    await putFakeBackups(join(scratch.path, 'prod'), fakeHundredNights(now));
    env = { BACKUP_STORE: `file://${scratch.path}` };
  });

  after(() => scratch[Symbol.asyncDispose]());

  test('history shows gaps, restored clusters and wrong clocks', async () => {
    const { stdout } = assertCommandEnded(await runCommand(['history', '--last=100'], env), 0);
    assert.equal(stdout.match(/no backup for /g)?.length, 4);
    assert.match(stdout, /no backup for 8 days/);
    assert.match(stdout, /the revision fell from \d+ to \d+: the cluster was restored, or a clock was wrong/);
    assert.match(stdout, /restored with a raised revision/);
    assert.match(stdout, /dated in the future: a clock was wrong/);
    assert.match(stdout, /the member cp-2 did not answer/);
    assert.doesNotMatch(stdout, / -\d/, 'nothing is negative');
    assert.match(stdout, /\nSIZE +[▁-█]\|[▁-█ ]+\|[▁-█]+\|[▁-█ ]+  min \d/);
    assert.match(stdout, /reach the quota of 512\.0 MiB in [\d.]+ days, .*\d+ backups\)\n$/);
  });
  test('history draws only as many backups as fit on the terminal', async () => {
    const { shown } = await runOnTerminal(['history', '--last=100'], env, '', 80);
    const [line = ''] = /^SIZE .*/m.exec(shown) ?? [];
    assert.match(line, / min /);
    assert.ok(line.length <= 80, line);
  });

  test('history reports usage by resource, and names no key', async () => {
    const { stdout } = assertCommandEnded(await runCommand(['history', '--last=100'], env), 0);
    assert.match(
      stdout,
      /\nlargest resource: pods, [\d.]+ MiB, of which [\d.]+ MiB history \(\+[\d.]+ MiB in \d+ backups\)\n/,
    );
    const { nights } = await runJson(['history', '--last', '100'], env);
    const { usage } = nights.at(-2);
    assert.deepEqual(Object.keys(usage), ['total', 'resources']);
    assert.deepEqual(Object.keys(usage.resources[1]), [
      'resource',
      'keys',
      'revisions',
      'liveBytes',
      'historyBytes',
    ]);
    assert.ok(nights.some((night: object) => !('usage' in night)));
  });

  test('history bases its forecast on the same runs, whatever --last is', async () => {
    const few = await runJson(['history', '--last', '3'], env);
    const many = await runJson(['history', '--last', '60'], env);
    assert.equal(few.nights.length, 3);
    assert.equal(few.forecast.nights, many.forecast.nights);
    assert.equal(few.backups, 100);
  });
});

test('history reads at most 400 manifests', async () => {
  await using scratch = await scratchFolder('store');
  const now = Date.now();
  const nights = Array.from({ length: 450 }, (_, night) =>
    fakeManifest({ at: now - (450 - night) * DAY_MS, revision: 1000 + night }),
  );
  const folder = join(scratch.path, 'prod');
  await putFakeBackups(folder, nights);
  for (const { name } of nights.slice(0, 50)) await writeFile(join(folder, `${name}.json`), 'unread');
  const told = await runJson(['history', '--last', '400'], { BACKUP_STORE: `file://${scratch.path}` });
  assert.equal(told.nights.length, 400);
  assert.deepEqual(told.leftOut, []);
});

test('history skips and names an unusable manifest, and fails only if all are unusable', async () => {
  await using scratch = await scratchFolder('store');
  const env = { BACKUP_STORE: `file://${scratch.path}` };
  const folder = join(scratch.path, 'prod');
  const nights = [3, 2, 1].map((ago) => fakeManifest({ at: Date.now() - ago * DAY_MS, revision: 100 - ago }));
  const [oldest = '', middle = '', newest = ''] = nights.map(({ name }) => name);
  await putFakeBackups(folder, nights);
  await writeFile(join(folder, `${oldest}.json`), '{}');
  await truncate(join(folder, middle), 1);
  const { stdout, stderr } = assertCommandEnded(await runCommand(['history'], env), 0);
  assert.equal(stdout.match(/^20/gm)?.length, 1);
  assert.match(stderr, new RegExp(`ignored ${oldest}: its manifest cannot be used`));
  assert.match(stderr, new RegExp(`ignored ${middle}: it has 1 bytes`));
  assert.equal((await runJson(['history'], env)).leftOut.length, 2);
  await truncate(join(folder, newest), 1);
  await assertCommandRefused(['history'], env, 4, /no manifest in .* can be used: .*it has 1 bytes/);
});

test('history reports an empty store in every format, and does not fail', async () => {
  await using scratch = await scratchFolder('store');
  const env = { BACKUP_STORE: `file://${scratch.path}` };
  await assertCommandRefused(['history'], env, 0, /no backup of any cluster/);
  assert.deepEqual(await runJson(['history'], env), { runs: [], nights: [] });
  const page = assertCommandEnded(await runCommand(['history', '-o', 'html'], env), 0).stdout;
  assert.match(page, /<h1>No backups<\/h1><p>There is no backup of any cluster/);
  await putFakeBackups(join(scratch.path, 'prod'), []);
  await writeFile(join(scratch.path, 'prod/20260305T021500Z-4711.db.zst'), 'without a manifest');
  await assertCommandRefused(['history'], env, 0, /there is no complete backup in .*prod/);
  await assertCommandRefused(['history'], { BACKUP_STORE: 'file:///no/such/folder' }, 4, /could not list/);
});

test('history escapes markup and control characters from a manifest', async () => {
  await using scratch = await scratchFolder('<img src=x>');
  const problems = ['<script>alert(1)</script>', '\u001b[2J"&\'\nsecond line'];
  const usage = buildUsage({ '<img src=y>\u001b[2J': [MIB, 0] });
  const night = fakeManifest({ at: Date.now() - DAY_MS, problems, usage, database: { inUse: 5 * MIB } });
  await putFakeBackups(join(scratch.path, 'prod'), [night]);
  const env = { BACKUP_STORE: `file://${encodeURI(scratch.path)}` };
  const page = assertCommandEnded(await runCommand(['history', '-o', 'html'], env), 0).stdout;
  assert.doesNotMatch(page, /<script|<img/);
  assert.ok(!page.includes('\u001b'));
  assert.match(page, /&lt;script&gt;alert\(1\)&lt;\/script&gt;; &lt;U\+001B&gt;\[2J&quot;&amp;&#39;\n?/);
  assert.match(page, /&lt;img src=x&gt;/);
  assert.match(page, /<span class="key fill fill0">&lt;img src=y&gt;&lt;U\+001B&gt;\[2J<\/span>/);
  const { stdout } = assertCommandEnded(await runCommand(['history'], env), 0);
  assert.ok(!stdout.includes('\u001b'));
  assert.match(stdout, /^largest resource: <img src=y><U\+001B>\[2J, 1\.0 MiB/m);
  assert.match(stdout, /^20.*alert.*<U\+001B>\[2J.*<U\+000A>second line$/m);
  assert.match(stdout, /no forecast: the quota is unknown/);
});
