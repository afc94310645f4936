import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { fakeManifest, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { DAY_MS } from '../../support/util/units.ts';

const store = await scratchFolder('store');
after(() => store[Symbol.asyncDispose]());
const noon = Date.parse('2026-01-15T12:00:00Z');
const manifests = [
  fakeManifest({ at: Date.now() + 9 * DAY_MS }),
  fakeManifest({ at: noon + 1000, rescue: true }),
  fakeManifest({ at: noon }),
  fakeManifest({ at: noon - 1000 }),
  fakeManifest({ at: noon - DAY_MS, hold: 'before the upgrade' }),
  fakeManifest({ at: noon - 2 * DAY_MS }),
  fakeManifest({ at: noon - 3 * DAY_MS }),
];
const cluster = manifests[0]?.cluster ?? assert.fail();
manifests.push(fakeManifest({ at: noon - 4 * DAY_MS, cluster: { ...cluster, id: 'abc' } }));
await putFakeBackups(join(store.path, cluster.name), manifests);
const url = `file://${store.path}`;

async function listKeptBy(env: Record<string, string>, ...args: string[]): Promise<string> {
  const { code, stdout } = await runInProcess(['list', '-o', 'wide', ...args], { BACKUP_STORE: url, ...env });
  assert.equal(code, 0);
  const [head = '', ...rows] = stdout.split('\n').slice(0, manifests.length + 1);
  return rows.map((row) => row.slice(head.indexOf('KEPT BY'))).join(' ');
}

test('list -o wide shows the rules that keep each backup', async () => {
  assert.equal(
    await listKeptBy({ BACKUP_KEEP_LAST: '1', BACKUP_KEEP_DAILY: '2' }),
    'future rescue last,daily none hold daily none ignored',
  );
  assert.equal(await listKeptBy({ BACKUP_KEEP_LAST: '0' }), 'future rescue all all hold all all ignored');
});

test('list -o wide applies the rules of the second store to the second store', async () => {
  const env = { BACKUP_STORE: `${url}/other`, BACKUP_COPY_STORE: url, BACKUP_COPY_KEEP_LAST: '2' };
  assert.equal(await listKeptBy(env, '--store', 'copy'), 'future rescue last last hold none none ignored');
});

test('an invalid rule does not prevent the listing', async () => {
  assert.equal(await listKeptBy({ BACKUP_KEEP_LAST: 'many' }), '- - - - - - - -');
});
