import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { LIMITS } from '../../../src/backup/prune.ts';
import { CLUSTER } from '../../support/backups/sample-manifest.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { hoursAgo, NOW, putBackup, range } from './counting-store.ts';
import { RetentionFixture } from './retention-setup.ts';

for (const store of ['node', 'copy'])
  test(`the reported number of backups in ${store} includes those that are left to later runs`, async (t) => {
    await using scratch = await scratchFolder('prune', '/dev/shm');
    const folder = join(scratch.path, store, CLUSTER.name);
    await mkdir(folder, { recursive: true });
    for (const hour of range(LIMITS.removals + 7)) putBackup(folder, hoursAgo(hour + 1));
    t.mock.timers.enable({ apis: ['Date'], now: NOW });

    const fixture = new RetentionFixture(scratch.path, {
      BACKUP_KEEP_LAST: '1',
      BACKUP_COPY_KEEP_LAST: '1',
      BACKUP_LOSS_THRESHOLD: '0',
    });
    fixture.isCopyDown = store === 'node';
    await fixture.run('node');
    const reported = store === 'node' ? fixture.lastRun : fixture.lastRun?.copy;
    assert.deepEqual([reported?.backups, fixture.backups(store).length], [8, 8]);
  });
