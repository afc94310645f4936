import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { describe, test } from 'node:test';
import { passBurst, startAfterNight } from '../../support/etcd/burst.ts';
import { startJob } from '../../support/process/run-job.ts';
import { hasMessage } from '../../support/run/log-lines.ts';

// All sizes are percent of the quota.

describe('a burst that exceeds the room by a tenth, on the day of a defragmentation', () => {
  for (const live of [20, 40, 60])
    for (const [where, store] of [
      ['on a node without a backup', 'other-node'],
      ["with the night's backup of a file at 92", 'store'],
    ])
      test(`live data at ${live}, ${where}`, async (t) => {
        await using steady = await startAfterNight(live, store === 'store' ? 92 : undefined);
        const check = await passBurst(t, steady, 100 - live, {
          BACKUP_STORE: `${steady.cluster.folder}/${store}`,
        });
        assert.deepEqual([check.isRefused, check.pauses, check.backups], [false, 0, 1]);
      });

  test('a second equal burst, after the guard has freed the space of the first', async (t) => {
    await using steady = await startAfterNight(60);
    const first = await passBurst(t, steady, 40);
    await steady.passIntervals(2, 0);
    const between = await steady.start('guard');
    t.diagnostic(`between them: ${between.pauses} pauses, to ${between.after.toFixed(1)}`);
    await steady.passIntervals(2, 0);
    const second = await passBurst(t, steady, 40);
    assert.deepEqual([first.isRefused, second.isRefused, second.pauses], [false, false, 0]);
    assert.ok(between.after < 65);
  });

  test('with backups off, the guard compacts what leaves the window', async (t) => {
    await using steady = await startAfterNight(60);
    const off = { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true', COMPACTION_RETENTION: '1000' };
    const check = await passBurst(t, steady, 40, off);
    assert.deepEqual([check.isRefused, check.pauses, check.backups], [false, 0, 0]);
  });
});

const isResult = ({ msg }: { msg?: unknown }) => msg === 'report' || /nearly full|so soon/.test(String(msg));

test('--every compacts again whenever a long burst grows the file, and keeps three of those backups', async (t) => {
  await using steady = await startAfterNight(60);
  await steady.passIntervals(1, 5);
  await using loop = await startJob(
    { ...steady.env, GUARD_MIN_PAUSE: '30m' },
    { args: ['guard', '--every', '200ms'], timeoutMs: 500_000 },
  );
  // Each step stands for the 30 s between two checks, which leave time for a run. kube-apiserver does not compact meanwhile.
  for (let step = 0; step < 24; step += 1) {
    const seen = loop.lines.length;
    await steady.write(4);
    if ((await steady.readUsage()) < 80) continue;
    await loop
      .waitForLine((line) => isResult(line) && loop.lines.indexOf(line) >= seen, 6000)
      .catch(() => undefined);
  }
  const runs = loop.lines.filter(hasMessage('starting a run'));
  t.diagnostic(runs.map(({ reason }) => /uses (\S+) %/.exec(String(reason))?.[1]).join(', '));
  assert.equal(await steady.cluster.etcdctl('alarm', 'list'), '');
  const files = await readdir(steady.env.BACKUP_STORE, { recursive: true });
  assert.ok(
    runs.length > 3 && files.filter((name) => name.endsWith('.db.zst')).length <= 1 + 3 + 1,
    files.join(),
  );
});
