import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { FAULTS } from '../mutation/faults.ts';
import { REPOSITORY } from '../support/util/repository.ts';

test('there are 51 faults, each with its own name', () => {
  assert.equal(FAULTS.length, 51);
  assert.equal(new Set(FAULTS.map(({ name }) => name)).size, FAULTS.length);
});

test('the text that a fault replaces occurs exactly once in its file', () => {
  const stale = FAULTS.filter(
    ({ file, find }) => readFileSync(join(REPOSITORY, file), 'utf8').split(find).length !== 2,
  );
  assert.deepEqual(stale, []);
});

test('each test file that a fault lists exists', () => {
  const missing = FAULTS.flatMap(({ tests }) => tests).filter((file) => !existsSync(join(REPOSITORY, file)));
  assert.deepEqual(missing, []);
});
