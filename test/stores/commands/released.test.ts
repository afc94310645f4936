import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  ENCRYPTED,
  PLAIN,
  RELEASED_IDENTITY,
  RELEASED_STORE,
  ZSTD,
} from '../../support/backups/released-store.ts';
import { assertCommandEnded, runCommand, runJson } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

// The store in test/support/released was written by an earlier release. Whatever it wrote has to stay readable.

const ENV = { BACKUP_STORE: `file://${RELEASED_STORE}`, BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY };
const ALL = [ENCRYPTED, ZSTD, PLAIN];

const namesIn = (backups: { name: string }[]): string[] => backups.map(({ name }) => name);

test('list shows every backup of an earlier release as complete', async () => {
  const { cluster, backups } = await runJson(['list'], ENV);
  assert.equal(cluster, 'prod');
  assert.deepEqual(namesIn(backups), ALL);
  for (const { name, complete, clusterId, rawBytes } of backups)
    assert.deepEqual([complete, clusterId, rawBytes], [true, 'cf3541d82322dc81', 20_480], name);
});

test('list -o wide has the columns of the first release, in their order, before the new one', async () => {
  const { stdout } = assertCommandEnded(await runCommand(['list', '-o', 'wide'], ENV), 0);
  const [head, first] = stdout.split('\n').map((line) => line.split(/ {2,}/));
  assert.deepEqual(head, [
    'NAME',
    'TIME (UTC)',
    'AGE',
    'REVISION',
    'STORED',
    'RAW',
    'CLUSTER ID',
    'ENCRYPTED',
    'COMPLETE',
    'KEPT BY',
  ]);
  const [name, time, , revision, , ...rest] = first ?? [];
  assert.deepEqual(
    [name, time, revision, ...rest.slice(0, -1)],
    [ENCRYPTED, '2026-12-22 00:30:50', '12', '20.0 KiB', 'cf3541d82322dc81', 'yes', 'yes'],
  );
});

test('verify finds each backup of an earlier release intact', async () => {
  const { backups } = await runJson(['verify', 'all'], ENV);
  assert.deepEqual(namesIn(backups), ALL);
  for (const { name, whole, structureChecked } of backups)
    assert.deepEqual([whole, structureChecked], [true, true], name);
});

test('fetch writes the snapshot of a backup of an earlier release', async () => {
  await using out = await scratchFolder('released');
  for (const name of ALL) {
    const file = join(out.path, name);
    const { manifest } = await runJson(['fetch', name, file], ENV);
    const snapshot = await readFile(file);
    assert.equal(snapshot.length, manifest.raw.size + 32, name);
    assert.equal(hash('sha256', snapshot.subarray(0, -32)), manifest.raw.sha256, name);
  }
});

test('usage counts the content of each backup of an earlier release', async () => {
  const counted = [];
  for (const name of ALL) {
    const { total } = await runJson(['usage', name], ENV);
    counted.push([total.keys, total.revisions, total.liveBytes, total.historyBytes]);
  }
  assert.deepEqual(counted, [
    [3, 6, 15, 11],
    [2, 5, 10, 11],
    [3, 3, 14, 0],
  ]);
});

test('diff compares two backups of an earlier release', async () => {
  const { created, changed, deleted } = await runJson(['diff', PLAIN, ENCRYPTED], ENV);
  assert.deepEqual(created, ['/registry/configmaps/default/three']);
  assert.deepEqual(changed, ['/registry/configmaps/default/one']);
  assert.deepEqual(deleted, ['/registry/configmaps/default/two']);
});

test('history shows the runs of an earlier release', async () => {
  const { runs, backups, leftOut } = await runJson(['history'], ENV);
  assert.deepEqual(namesIn(runs), ALL.toReversed());
  assert.deepEqual([backups, leftOut], [3, []]);
});
