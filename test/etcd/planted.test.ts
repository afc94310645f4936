import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { MIB, HOUR_MS } from '../support/util/units.ts';

const PAIRS = 50_000;

/** Creates files that are named like backups and manifests, but are neither. */
function plant(folder: string): void {
  mkdirSync(folder);
  for (let hour = 0; hour < PAIRS; hour += 1) {
    const at = new Date(Date.UTC(2018, 0) + hour * HOUR_MS).toISOString().replace(/[-:]|\.\d+/g, '');
    const path = join(folder, `${at}-${hour}.db`);
    writeFileSync(path, 'x');
    writeFileSync(`${path}.json`, '{}');
  }
}

test('a run in a directory of 50,000 file pairs that are not backups needs little memory, and creates its backup', async () => {
  await using cluster = await startCluster();
  await using scratch = await scratchFolder('store');
  plant(join(scratch.path, 'prod'));
  const store = { BACKUP_STORE: `file://${scratch.path}`, CLUSTER_NAME: 'prod' };
  const result = await runJob({ ...cluster.env, ...store });
  // With so many foreign files, nothing is deleted, and the report says so.
  assertSteps(assertRunEnded(result, 5, 'partial'), {
    backup: 'done',
    prune: ['failed', /more than 1000 /],
  });
  assert.ok((result.peakRssBytes ?? Number.NaN) < 250 * MIB, `${result.peakRssBytes} bytes`);
});
