import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { glob, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { findCiJob } from '../../runner/ci-jobs.ts';
import { LONG_TESTS, SLOW_TESTS } from '../../runner/long-tests.ts';
import { resolveSnapshotPath } from '../../runner/snapshots.ts';
import { TIERS } from '../../runner/tiers.ts';
import { REPOSITORY } from '../../support/util/repository.ts';

test('each test file is in the directory of a tier', async () => {
  const strays: string[] = [];
  let count = 0;
  for await (const file of glob('test/**/*.test.ts', { cwd: REPOSITORY })) {
    count += 1;
    if (!Object.hasOwn(TIERS, file.split('/')[1] ?? '')) strays.push(file);
  }
  assert.ok(count > 100);
  assert.deepEqual(strays, []);
});

test('package.json has a command for each tier, and one for all of them', async () => {
  const { scripts } = JSON.parse(await readFile(join(REPOSITORY, 'package.json'), 'utf8'));
  // `test:random` is the program that the tier `random` calls.
  for (const name of Object.keys(TIERS).filter((tier) => tier !== 'random'))
    assert.match(scripts[`test:${name}`], new RegExp(`main\\.ts ${name}$`));
  assert.ok(scripts['test:all'].endsWith(`main.ts --check ${Object.keys(TIERS).join(' ')}`));
});

test('GitHub runs each test file in a job that no other failure cancels', async () => {
  const { jobs } = parse(await readFile(join(REPOSITORY, '.github/workflows/ci.yaml'), 'utf8'));
  const files = globSync('test/**/*.test.ts', { cwd: REPOSITORY });
  assert.deepEqual(new Set(['unit', ...jobs.test.strategy.matrix.job]), new Set(files.map(findCiJob)));
  // The workflow takes the tier from the job's name.
  for (const file of files) assert.equal(findCiJob(file)?.split('-')[0], file.split('/')[1]);
  assert.equal(jobs.test.strategy['fail-fast'], false);
});

test('.ci/run runs each tier that npm test leaves out', async () => {
  const script = await readFile(join(REPOSITORY, '.ci/run'), 'utf8');
  const slower = Object.keys(TIERS).filter((name) => name !== 'unit' && name !== 'core');
  assert.ok(script.includes(` ${slower.join(' ')} ||`));
});

test('each snapshot file belongs to a test file', () => {
  const expected = globSync('test/**/*.test.ts', { cwd: REPOSITORY }).map(resolveSnapshotPath);
  const found = globSync(join(REPOSITORY, 'test/snapshots/**/*.snapshot'));
  assert.deepEqual(
    found.filter((path) => !expected.includes(path)),
    [],
  );
});

test('each file that starts three control planes runs alone', async () => {
  const heavy: string[] = [];
  for await (const file of glob('test/e2e/*.test.ts', { cwd: REPOSITORY })) {
    const text = await readFile(join(REPOSITORY, file), 'utf8');
    if (
      /startControlPlane\(network, \{ size: 3|install(Kubeadm|K3s)\(network, 3|startNodeDisks\(|startSmallQuota\(.*, 3\)/.test(
        text,
      )
    )
      heavy.push(file);
  }
  assert.deepEqual(heavy.toSorted(), TIERS.e2e.alone);
});

test('each pattern of long or slow tests matches a file', () => {
  assert.deepEqual(
    [...LONG_TESTS, ...SLOW_TESTS].filter((pattern) => globSync(pattern, { cwd: REPOSITORY }).length === 0),
    [],
  );
});
