import assert from 'node:assert/strict';
import { statfs } from 'node:fs/promises';
import { describe, test } from 'node:test';
import { setAlarm } from '../support/etcd/alarm.ts';
import { fillWithHistory, fillWithLiveData } from '../support/etcd/fill.ts';
import { addFreePages } from '../support/etcd/nearly-full.ts';
import { type Fault, fillAlmost, fillDuringRun } from '../support/run/filled-run.ts';
import { mountTmpfs } from '../support/stores/mount-tmpfs.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

const flood: Fault = ({ cluster }) => fillWithHistory(cluster);

const refill: Fault = async ({ cluster }, job) => {
  await setAlarm(cluster, 'NOSPACE');
  job.kill('SIGTERM');
};

/** Asserts that the run has reported its first backup, and no end of the outage. */
function assertOutageReported(result: Awaited<ReturnType<typeof fillDuringRun>>): void {
  const { report, reports, messages, metrics, isFull, stdout } = result;
  assert.deepEqual([isFull, reports, messages.length], [true, 1, 1], stdout);
  assert.notEqual(report.steps.disarm.status, 'done');
  assert.ok(report.warningCodes.includes('etcd-nospace'), stdout);
  assert.doesNotMatch(`${stdout}${messages[0]?.text}`, /disarmed NOSPACE/);
  assert.match(metrics, new RegExp(`^etcd_upkeep_backup_revision\\S* ${report.backup?.revision}$`, 'm'));
  assert.ok(report.members.some(({ defragmented }) => defragmented));
}

describe('a run that repeats its steps keeps the results of the first pass', { concurrency: 2 }, () => {
  test('if it is ended before its second backup', async () => {
    const result = await fillDuringRun(flood, {
      duringRepeat: ['Maintenance/Snapshot', (_, job) => job.kill('SIGTERM')],
    });
    assertOutageReported(result);
    assert.deepEqual([result.code, result.report.outcome], [143, 'aborted']);
  });

  test('if etcd becomes unreachable', async () => {
    const result = await fillDuringRun(flood, {
      duringRepeat: [
        'Maintenance/Status',
        ({ cluster }) => Promise.all(cluster.members.map((one) => one.kill())),
      ],
      cleanUp: ({ cluster }) => Promise.all(cluster.members.map((one) => one.start())),
    });
    assertOutageReported(result);
    assert.ok(result.code === 3 || result.code === 4, result.stdout);
  });

  test('if NOSPACE returns after the first pass has disarmed it', async () => {
    assertOutageReported(await fillDuringRun(fillAlmost, { duringRepeat: ['Maintenance/Snapshot', refill] }));
  });

  for (const [state, fill] of [
    ['on', flood],
    ['disarmed', fillAlmost],
  ] as const)
    test(`if the second backup does not fit while NOSPACE is ${state}, and it copies the first`, async () => {
      await using scratch = await scratchFolder('disk');
      await using disk = await mountTmpfs(`${scratch.path}/store`, 'size=512m');
      async function shrinkDisk(): Promise<void> {
        const { blocks, bfree, bsize } = await statfs(disk.path);
        await disk.remount(`size=${(blocks - bfree + 16) * bsize}`);
      }
      const result = await fillDuringRun(fill, {
        env: { BACKUP_STORE: disk.path },
        duringRepeat: ['Maintenance/Status', shrinkDisk],
      });
      const { code, copies, report, stdout } = result;
      assert.deepEqual([code, report.errorCode, copies], [4, 'store-full', 1], stdout);
      if (state === 'on') assertOutageReported(result);
      else assert.deepEqual([result.isFull, report.steps.disarm.status], [false, 'done']);
    });
});

test('if Events fill etcd during a rescue, its second pass deletes the oldest', async () => {
  const { code, report, isFull, usage, roles, stdout } = await fillDuringRun(
    ({ cluster }) => fillWithLiveData(cluster, '/registry/events/default/'),
    {
      args: ['guard'],
      env: { GUARD_EXPENDABLE: 'events' },
      prepare: ({ cluster }) => addFreePages(cluster, 0.85),
    },
  );
  assert.deepEqual([code, isFull, report.deleted?.[0]?.resource, roles], [0, false, 'events', ''], stdout);
  assert.ok(usage > 0.75 && usage < 0.9, stdout);
});
