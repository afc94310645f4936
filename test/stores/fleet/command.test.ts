import assert from 'node:assert/strict';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { formatManifest } from '../../../src/backup/manifest.ts';
import type { Code } from '../../../src/codes.ts';
import { fakeClusterHistory, putCluster } from '../../support/fleet/clusters.ts';
import { MAX_AGE, runFleet } from '../../support/fleet/command.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { HOUR_MS } from '../../support/util/units.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { getPrintedCode } from '../../support/process/run-command.ts';

async function createStore(t: TestContext) {
  const scratch = await scratchFolder('fleet');
  t.after(() => scratch[Symbol.asyncDispose]());
  return { store: scratch.path, env: { BACKUP_STORE: `file://${scratch.path}` } };
}

test('the table has a row for each cluster, worst first, and --max-age names the failing ones', async (t) => {
  const { store, env } = await createStore(t);
  await putCluster(store, 'calm', 3, { count: 7 });
  await putCluster(store, 'older', 20);
  await putCluster(store, 'filling', 4, { count: 7, inUse: (days) => 524 - 50 * days });
  await putCluster(store, 'late', 27);
  await putCluster(store, 'retired', 24 * 90);
  const { code, stdout, stderr } = await runInProcess(['fleet', ...MAX_AGE, '--expect', 'calm,new'], env);
  t.assert.snapshot(`${stdout}\n${stderr.replaceAll(store, 'DIR')}`);
  assert.equal(code, 5);
  assert.deepEqual((await runFleet(env, 5)).rows.slice(0, 3), ['retired stale', 'late stale', 'filling ok']);
  await runFleet(env, 0, '--max-age', '100d');
  await runFleet(env, 5, '--max-age', '100d', '--expect', 'new', '--expect', 'calm');
  await runFleet(env, 0, ...MAX_AGE, '--ignore', 'late,retired', '--expect', 'retired');
  const ofOneCluster = { ...env, CLUSTER_NAME: 'calm', CLUSTER_ID: 'abc' };
  assert.equal((await runFleet(ofOneCluster, 5, ...MAX_AGE)).clusters.length, 5);
});

const edit = async (path: string, change: object) =>
  writeFile(
    `${path}.json`,
    JSON.stringify({ ...JSON.parse(await readFile(`${path}.json`, 'utf8')), ...change }),
  );

test('a damaged or future backup never counts: the one before it does, with a warning', async (t) => {
  const { store, env } = await createStore(t);
  const cases: Record<string, (path: string) => Promise<unknown>> = {
    'no-snapshot': (path) => rm(path),
    'no-manifest': (path) => rm(`${path}.json`),
    short: (path) => writeFile(path, 'x'),
    'not-json': (path) => writeFile(`${path}.json`, '{"format'),
    huge: (path) => writeFile(`${path}.json`, ' '.repeat(2 ** 21)),
    copied: (path) => edit(path, { cluster: { name: 'other', id: '1' } }),
    redated: (path) => edit(path, { startedAt: '2999-01-01T00:00:00Z' }),
    'ends-ahead': (path) => edit(path, { finishedAt: '2999-01-01T00:00:00Z' }),
  };
  for (const [name, damage] of Object.entries(cases)) {
    const [newest] = await putCluster(store, name, 6, { count: 2 });
    await damage(join(store, name, newest?.name ?? ''));
  }
  await putCluster(store, 'ahead', -48);
  await putCluster(store, 'skewed', -0.05);
  const { find } = await runFleet(env, 5, ...MAX_AGE);
  const messages = Object.keys(cases).flatMap((name) => {
    const { status, ageSeconds = 0, warnings, warningCodes } = find(name);
    assert.deepEqual(
      [status, Math.floor(ageSeconds / 3600), warningCodes],
      ['stale', 30, ['backup-damaged']],
      name,
    );
    return warnings.map((text) =>
      text.replaceAll(store, 'DIR').replaceAll(/\d[\d:.-]{7,}T[\d:.]+Z(-\d+)?/g, 'TIME'),
    );
  });
  t.assert.snapshot(messages);
  assert.equal(find('not-json').backups, 1);
  assert.equal(find('ahead').status, 'missing');
  assert.deepEqual([find('skewed').status, find('skewed').ageSeconds], ['ok', 0]);
});

test('a store without clusters does not pass, and other directories are not clusters', async (t) => {
  const { store, env } = await createStore(t);
  await mkdir(join(store, 'lost+found'));
  await putCluster(join(store, 'team'), 'prod', 1);
  await putCluster(store, '.snapshot', 1);
  await writeFile(join(store, 'README'), '');
  assert.partialDeepStrictEqual(await runFleet(env, 5), { clusters: [], errorCode: 'backup-not-found' });
  assert.deepEqual((await runFleet(env, 5, '--expect', 'README')).rows, ['README unreadable']);
  assert.equal((await runInProcess(['fleet', ...MAX_AGE], { BACKUP_STORE: `file://${store}/typo` })).code, 4);
});

/** Each cluster has its own revision, and no run has recorded that it shares its name. */
const withId = (name: string, id: string) => ({
  changes: { cluster: { name, id }, revision: Number.parseInt(id, 16) },
});

test('one cluster cannot hide the failure of another with the same name, but a restored one is fresh', async (t) => {
  const { store, env } = await createStore(t);
  await putCluster(store, 'shared', 1, { count: 8, ...withId('shared', 'a') });
  await putCluster(store, 'shared', 50, { count: 5, ...withId('shared', 'b') });
  await putCluster(store, 'restored', 1, { count: 2, ...withId('restored', 'a') });
  await putCluster(store, 'restored', 50, { count: 5, ...withId('restored', 'b') });
  const { rows, find } = await runFleet(env, 5, ...MAX_AGE);
  assert.deepEqual(rows, ['shared stale', 'restored ok']);
  assert.deepEqual(find('shared').warningCodes, ['cluster-ambiguous']);
  assertMentions(find('shared').warnings[0], 'a, b');
});

test('--expect-file accepts what editors save, and refuses a list that is empty or has a wrong name', async (t) => {
  const { store, env } = await createStore(t);
  await putCluster(store, 'prod', 1);
  const file = join(store, 'expected');
  const text = '\uFEFFprod\r\n\r\n# retired, old\r\n  "lab"  # new\r\nprod,edge';
  for (const encoding of ['utf8', 'utf16le'] as const) {
    await writeFile(file, text, encoding);
    const { rows } = await runFleet(env, 5, '--expect-file', file, '--expect', 'dev');
    assert.deepEqual(rows, ['dev missing', 'edge missing', 'lab missing', 'prod ok']);
  }
  const assertRefused = async (args: string[], errorCode: Code, ...names: string[]) => {
    const result = await runInProcess(['fleet', ...args], env);
    assert.deepEqual([result.code, getPrintedCode(result)], [2, errorCode], result.stderr);
    assertMentions(result.stderr, ...names);
  };
  await writeFile(file, 'prod\n../etc\n');
  await assertRefused(['--expect-file', file], 'argument-invalid', '../etc');
  await writeFile(file, '# nothing\n');
  await assertRefused(['--expect-file', file], 'argument-invalid');
  await assertRefused(['--expect', ''], 'argument-invalid');
  await assertRefused(['--expect-file', `${file}.typo`], 'file-unusable', `${file}.typo`);
  await assertRefused(['--max-age', '26'], 'argument-invalid', '--max-age');
});

test('names from the store cannot control the terminal or add a row', async (t) => {
  const { store, env } = await createStore(t);
  const name = 'a\u001B[2J\nprod  ok"\\';
  await putCluster(store, name, 30, { changes: { etcdVersion: '\u202E3.6\n' } });
  const { stdout, stderr } = await runInProcess(['fleet', ...MAX_AGE], env);
  assert.deepEqual([stdout.split('\n').length, stderr.split('\n').length], [3, 2]);
  assert.doesNotMatch(`${stdout}${stderr}`.replaceAll('\n', ''), /[\p{Cc}\p{Cf}]/u);
  assert.deepEqual((await runFleet(env, 5)).rows, [`${name} stale`]);
});

test('it reads the stores of released versions, and encrypted backups without a key', async () => {
  for (const path of ['store', '5b24b2d/store']) {
    const env = { BACKUP_STORE: `file://${join(REPOSITORY, 'test/support/released', path)}` };
    const { backups } = JSON.parse((await runInProcess(['list', '-o', 'json'], env)).stdout);
    const row = (await runFleet(env, 0, '--max-age', '36500d')).find('prod');
    assert.deepEqual([row.newest?.name, row.backups, row.warnings], [backups[0].name, backups.length, []]);
  }
});

test('a directory full of damaged manifests has no backup', async (t) => {
  const { store, env } = await createStore(t);
  await mkdir(join(store, 'prod'));
  for (const manifest of fakeClusterHistory('prod', { newest: Date.now() - HOUR_MS, count: 120 })) {
    await writeFile(join(store, 'prod', manifest.name), '');
    await writeFile(join(store, 'prod', `${manifest.name}.json`), formatManifest(manifest));
  }
  const { status, warnings } = (await runFleet(env, 5, ...MAX_AGE)).find('prod');
  assert.equal(status, 'missing');
  assert.match(warnings.join(), / 99 /);
});
