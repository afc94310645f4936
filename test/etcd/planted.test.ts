import assert from 'node:assert/strict';
import { linkSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { MIB, HOUR_MS } from '../support/util/units.ts';

const PAIRS = 20_000;

/** Creates files that are named like backups and manifests, but are neither. */
function plant(folder: string): void {
  mkdirSync(folder);
  // Hard links cost less than files.
  const original = `${folder}.original`;
  writeFileSync(original, '{}');
  for (let hour = 0; hour < PAIRS; hour += 1) {
    const at = new Date(Date.UTC(2018, 0) + hour * HOUR_MS).toISOString().replace(/[-:]|\.\d+/g, '');
    const path = join(folder, `${at}-${hour}.db`);
    for (const name of [path, `${path}.json`]) linkSync(original, name);
  }
}

test('a run in a directory of 20,000 file pairs that are not backups needs little memory, and creates its backup', async () => {
  await using cluster = await startCluster();
  await using scratch = await scratchFolder('store');
  plant(join(scratch.path, 'prod'));
  const store = { BACKUP_STORE: `file://${scratch.path}`, CLUSTER_NAME: 'prod' };
  const result = await runJob({ ...cluster.env, ...store }, { isCold: true });
  // With so many foreign files, nothing is deleted.
  assertSteps(assertRunEnded(result, 5, 'partial'), {
    backup: 'done',
    prune: ['failed', 'store-file-unexpected'],
  });
  assert.ok((result.peakRssBytes ?? Number.NaN) < 250 * MIB, `${result.peakRssBytes} bytes`);
});
