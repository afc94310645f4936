import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { setAlarm } from '../support/etcd/alarm.ts';
import { readRevision } from '../support/etcd/compaction.ts';
import { deleteAll, fill } from '../support/etcd/fill.ts';
import { loseWrites } from '../support/etcd/lost-data.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { startJob } from '../support/process/run-job.ts';
import { assertSteps } from '../support/run/assertions.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { checkSpace } from '../support/run/node-disk.ts';
import { createNode, DATA, SIZE } from '../support/run/shared-disk.ts';
import { WITH_LOOP } from '../support/stores/ext4-disk.ts';
import { flipBit } from '../support/util/chunks.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { MIB } from '../support/util/units.ts';

// A disk that kubelet or etcd shares stops the store from growing, and never shrinks it.

const NIGHTS = 30;

describe('a shared disk', { ...WITH_LOOP, concurrency: 1 }, () => {
  test('with room for five and a half backups, every night succeeds, and the chat hears of it once a week', async (t) => {
    await using node = await createNode(t, { NODE_NAME: 'cp-2' });
    await node.leave(0.15, 5.5);
    await node.passNights(NIGHTS, async () => assert.ok(await node.isAbove(0.15)));
    const { reports } = node;
    assert.deepEqual(await node.listAges(), [9, 2, 1, 0]);
    assert.ok(reports.every(({ warningCodes }) => warningCodes.join() === 'store-full'));
    assert.equal(reports[3]?.limitedBySpace, undefined);
    assert.deepEqual(reports[4]?.limitedBySpace, { backups: 4, wanted: 10, isNew: true });
    assertMentions(reports[4].warnings[0], 'cp-2', '/on/node', 'kubelet');
    const posted = node.chat.take();
    assert.ok(posted.length >= 4 && posted.length <= 5, String(posted.length));
    assertMentions(posted[0]?.text, 'store-full', '4 backups', 'about 10');
    assert.equal(await checkSpace(await node.today()), 'warning');

    // Each part of the advice ends the warning.
    const lower = { BACKUP_KEEP_LAST: '4' };
    for (let count = 0; count < 2; count += 1) assert.deepEqual((await node.run(lower)).warnings, []);
    assert.ok(await node.isAbove(0.15));
    await node.leave(0.2);
    assert.deepEqual((await node.run()).warnings, []);
  });

  for (const [what, backups, hours, states] of [
    ['stays once it is reached', 10.5, 24, /^0+1+$/],
    ['is not reported if all fit', 11.5, 24, /^0+$/],
    ['is not reported if all fit on a node that has every third run', 10.5, 72, /^0+$/],
  ] as const)
    test(`with room for ${backups} backups, the limit ${what}`, async (t) => {
      await using node = await createNode(t);
      await node.leave(0.15, backups);
      for (let count = 0; count < NIGHTS; count += 1) {
        node.wait(hours);
        await node.run();
      }
      assert.match(node.reports.map(({ limitedBySpace }) => (limitedBySpace ? 1 : 0)).join(''), states);
    });

  test('on a node that has every third run, the limit ends after one tight night', async (t) => {
    await using node = await createNode(t);
    for (let count = 0; count < 12; count += 1) {
      if (count >= 8) await node.leave(0.15, count === 8 ? 0.5 : 9.5 - (await node.list()).length);
      node.wait(72);
      await node.run();
    }
    assert.match(node.reports.map(({ limitedBySpace }) => (limitedBySpace ? 1 : 0)).join(''), /^0+10+$/);
  });

  test('a disk that fills up is no limit while it holds all that the rules keep', async (t) => {
    const rules = { BACKUP_KEEP_LAST: '3', BACKUP_KEEP_DAILY: '3', BACKUP_KEEP_WEEKLY: '0' };
    await using node = await createNode(t, rules);
    for (let night = 1; night <= 6; night += 1) {
      if (night === 4) await node.leave(0.15, 0.4);
      node.wait(24);
      assert.ok(!(await node.run()).limitedBySpace, `night ${night}`);
    }
    assert.deepEqual([(await node.list()).length, node.chat.take()], [3, []]);
  });

  test('one large backup is no limit while the next one fits', async (t) => {
    await using node = await createNode(t);
    await node.leave(0.15, 14);
    await node.passNights(9);
    await fill(node.cluster, { prefix: '/registry/events/default/', keys: 200, valueBytes: 20_000 });
    await node.passNights(1);
    assert.deepEqual([node.reports.at(-1)?.limitedBySpace, node.chat.take()], [undefined, []]);
  });

  test('the limit is reported if backups use the reserve because the members differ', async (t) => {
    await using node = await createNode(t, { BACKUP_KEEP_LAST: '2' }, { size: 3 });
    await node.leave(0.15, 4.5);
    await node.passNights(2);
    await loseWrites(node.cluster.member(0), () => node.cluster.member(1).etcdctl('put', 'lost', 'write'));
    for (let night = 0; night < 4; night += 1) {
      node.wait(24);
      assert.equal((await node.run()).exitCode, 5);
    }
    assert.ok(!(await node.isAbove(0.15)) && node.reports.at(-1)?.limitedBySpace);
  });

  test("with k3s' threshold, 15 % and two backups free are no limit, and 5 % are", async (t) => {
    await using node = await createNode(t, { BACKUP_EVICTION_THRESHOLD: '0.05' });
    await node.leave(0.15, 2.5);
    await node.passNights(NIGHTS);
    assert.ok(node.reports.every(({ warnings }) => warnings.length === 0));
    const { length } = await node.list();
    assert.ok(length >= 9);
    await node.leave(0.05, 1.5);
    await node.passNights(3);
    assert.ok(await node.isAbove(0.05));
  });

  test('a threshold of 0 reserves nothing for kubelet', async (t) => {
    await using node = await createNode(t, { BACKUP_EVICTION_THRESHOLD: '0' });
    await node.leave(0.05, 0.5);
    await node.passNights(4);
    assert.deepEqual([(await node.list()).length, node.reports.flatMap(({ warnings }) => warnings)], [4, []]);
  });

  test('without room for a single backup, two are kept', async (t) => {
    await using node = await createNode(t);
    await node.leave(0.15, 0.5);
    await node.passNights(6);
    assert.equal((await node.list()).length, 2);
    assert.ok(node.reports.every(({ limitedBySpace }) => limitedBySpace));
    assert.ok(node.chat.take().length > 0);
  });

  for (const [what, share, backups] of [
    ['keeps it just above the threshold', 0.15, 0.1],
    ['keeps it just below the threshold', 0.15, -1.5],
    ['leaves one and a half backups', 0, 1.5],
  ] as const)
    test(`a process that ${what} does not empty the store`, async (t) => {
      await using node = await createNode(t);
      await node.passNights(6);
      await node.passNights(share === 0 ? 10 : NIGHTS - 6, () => node.leave(share, backups));
      assert.equal((await node.list()).length, 6);
    });

  test('a process that fills the disk fails the backup, and costs none', async (t) => {
    await using node = await createNode(t);
    await node.passNights(4);
    const before = await node.list();
    await node.disk.leaveFree(64 * 1024);
    for (let count = 0; count < 2; count += 1) assert.equal((await node.run()).errorCode, 'store-full');
    assert.deepEqual(await node.list(), before);
  });

  test('a database that grows fivefold costs no backup, and the warning comes before the threshold', async (t) => {
    await using node = await createNode(t);
    await node.leave(0.15, 12.5);
    await node.passNights(9);
    await fill(node.cluster, { ...DATA, prefix: '/registry/secrets/', keys: 4 * DATA.keys });
    await waitForStableSize(node.cluster);
    const { length } = await node.list();
    await node.passNights(NIGHTS - 9, async () => assert.equal((await node.list()).length, length));
    assert.ok(node.reports.slice(9).every(({ warningCodes }) => warningCodes.includes('store-full')));
    assert.ok(!(await node.isAbove(0.15)));
  });

  test('the backup before a loss of data stays, and so does a held one', async (t) => {
    await using node = await createNode(t);
    await fill(node.cluster, { prefix: '/registry/secrets/', keys: 1000, valueBytes: 10 });
    await node.leave(0.15, 5.5);
    const held = (await node.run({ BACKUP_HOLD: 'upgrade' })).backup?.name;
    await node.passNights(7);
    const lastGood = node.reports.at(-1)?.backup?.name;
    await deleteAll(node.cluster, '/registry/secrets/');
    await node.passNights(NIGHTS - 8);
    assert.deepEqual((await node.list()).slice(0, 2), [held, lastGood]);
    assert.ok(await node.isAbove(0.15));
  });

  test('nothing is replaced if the rules keep all, or while the data is in doubt', async (t) => {
    await using node = await createNode(t);
    await node.passNights(3);
    await node.leave(0.15, 0.5);
    const { exitCode, limitedBySpace } = await node.run({ BACKUP_KEEP_LAST: '0' });
    assert.deepEqual([exitCode, limitedBySpace], [0, { backups: 4, wanted: 0, isNew: true }]);
    await setAlarm(node.cluster, 'CORRUPT');
    assertSteps(await node.run(), { backup: 'done', prune: 'refused' });
    assert.equal((await node.list()).length, 5);
  });

  test('if the newest backup is damaged, an old one goes only after the new one is verified', async (t) => {
    await using node = await createNode(t);
    await node.passNights(3);
    const newest = join(String(node.env.BACKUP_STORE), 'prod', (await node.list()).at(-1) ?? '');
    await writeFile(newest, flipBit(await readFile(newest), 100_000));
    await node.leave(0.15, 0.5);
    const report = await node.run();
    assertSteps(report, { backup: 'done', prune: 'done' });
    assert.doesNotMatch(report.steps.backup.reason, /deleted/);
    assert.ok(await node.isAbove(0.15));
  });

  test('a rescue crosses the threshold and deletes no scheduled backup, and its backup goes first', async (t) => {
    await using node = await createNode(t);
    await node.passNights(12);
    await node.leave(0.15, 2.5);
    const scheduled = await node.list();
    const rescue = { COMPACTION_ENABLED: '', DEFRAG_ENABLED: '' };
    for (let count = 0; count < 3; count += 1) {
      await node.cluster.etcdctl('put', '/registry/a', String(count));
      await setAlarm(node.cluster, 'NOSPACE');
      assertSteps(await node.run(rescue, 'guard'), { backup: 'done', disarm: 'done' });
    }
    assert.deepEqual((await node.list()).slice(0, -3), scheduled);
    assert.ok(!(await node.isAbove(0.15)));
    assert.ok(node.reports.every(({ limitedBySpace }) => limitedBySpace === undefined));
    await node.passNights(1);
    assert.equal((await node.list()).length, scheduled.length);
    await node.passNights(NIGHTS - 13);
    assert.ok((await node.list()).length >= 9 && (await node.isAbove(0.15)));
  });

  test('rescue backups that are a day old go before the oldest scheduled one', async (t) => {
    await using node = await createNode(t);
    await node.passNights(4);
    const scheduled = await node.list();
    for (let count = 0; count < 2; count += 1) {
      await node.cluster.etcdctl('put', '/registry/a', String(count));
      await setAlarm(node.cluster, 'NOSPACE');
      await node.run({ COMPACTION_ENABLED: '', DEFRAG_ENABLED: '' }, 'guard');
    }
    await node.leave(0.15, 0.5);
    await node.passNights(1);
    assert.deepEqual((await node.list()).slice(0, -1), scheduled);
  });

  test('the guard rescues a growing etcd before NOSPACE, although the disk is at its threshold', async (t) => {
    await using node = await createNode(
      t,
      { COMPACTION_ENABLED: '', DEFRAG_ENABLED: '' },
      { hasEtcd: true, size: 3 },
    );
    while ((await waitForStableSize(node.cluster)) < 0.83 * 32 * MIB)
      await fill(node.cluster, { prefix: '/registry/loop/', keys: 1, valueBytes: 20_000, overwrites: 50 });
    await node.leave(0.15, 1);
    const eager = { DEFRAG_MIN_RECLAIM: '1Mi', COMPACTION_RETENTION: '10', DEFRAG_WAIT: '0s' };
    assertSteps(await node.run(eager, 'guard'), { backup: 'done', defragment: 'done' });
  });

  test("on etcd's own disk, backups leave room for its WAL and a defragmentation", async (t) => {
    await using node = await createNode(t, { TERMINATION_LOG: '/dev/null' }, { hasEtcd: true });
    const reserved = 5 * 64e6 + 1.15 * SIZE;
    await node.disk.leaveFree(reserved + 3.5 * SIZE);
    await node.passNights(8, async () => assert.ok((await node.disk.readFree()) > reserved));
    assert.equal((await node.list()).length, 2);
  });

  test('a held backup replaces none', async (t) => {
    await using node = await createNode(t);
    await node.passNights(4);
    await node.leave(0.15, 0.5);
    await node.run({ BACKUP_HOLD: 'upgrade' });
    assert.equal((await node.list()).length, 5);
  });

  test('a held backup that fits begins no limit', async (t) => {
    await using node = await createNode(t);
    await node.passNights(4);
    await node.leave(0.15, 1.5);
    assert.equal((await node.run({ BACKUP_HOLD: 'upgrade' })).limitedBySpace, undefined);
  });

  test('at the hard reserve the backup fails, and lower rules end that', async (t) => {
    await using node = await createNode(t);
    await node.passNights(5);
    await node.leave(0, 0.5);
    assert.equal((await node.run()).errorCode, 'store-full');
    assert.equal((await node.list()).length, 5);
    assertSteps(await node.run({ BACKUP_KEEP_LAST: '3' }), { backup: 'done' });
    assert.equal((await node.list()).length, 3);
  });
});

/** The rules keep nine or ten backups. */
async function createFullNode(t: TestContext, backups: number) {
  const node = await createNode(t);
  await node.passNights(23);
  await node.leave(0.15, backups);
  return Object.assign(node, { count: (await node.list()).length });
}
async function assertKept(node: Awaited<ReturnType<typeof createFullNode>>): Promise<void> {
  const ages = await node.listAges();
  assert.ok(ages.length >= node.count && Math.max(...ages) >= 15, ages.join());
}

describe('a store of three weeks on a tight disk', { ...WITH_LOOP, concurrency: 1 }, () => {
  test('a write loop that compresses well costs no backup', async (t) => {
    await using node = await createFullNode(t, 3.5);
    const loop = {
      prefix: '/registry/loop/',
      keys: 1,
      valueBytes: 100_000,
      overwrites: 10,
      compressible: true,
    };
    while ((await waitForStableSize(node.cluster)) < 0.76 * 32 * MIB) await fill(node.cluster, loop);
    await node.passNights(1);
    await assertKept(node);
    await node.passNights(NIGHTS - 1, () => assertKept(node));
  });

  test('a day of many Events costs no backup', async (t) => {
    await using node = await createFullNode(t, 3.5);
    await fill(node.cluster, { ...DATA, prefix: '/registry/events/', keys: 5 * DATA.keys });
    await waitForStableSize(node.cluster);
    await node.passNights(1);
    await assertKept(node);
    await deleteAll(node.cluster, '/registry/events/');
    await node.cluster.etcdctl('compact', '--physical', String(await readRevision(node.cluster)));
    await node.cluster.etcdctl('defrag');
    await node.passNights(NIGHTS - 1, () => assertKept(node));
  });

  test('hourly backups replace each other, and not the weekly ones', async (t) => {
    await using node = await createFullNode(t, 1.5);
    const hourly = { BACKUP_KEEP_HOURLY: '24', BACKUP_KEEP_DAILY: '7', BACKUP_KEEP_WEEKLY: '4' };
    for (let hour = 0; hour < 12; hour += 1) {
      node.wait(1);
      assertSteps(await node.run(hourly, 'backup'), { backup: 'done' });
    }
    await node.passNights(0);
    await assertKept(node);
    assert.ok((await node.listAges()).filter((age) => age === 0).length <= 3);
    await node.passNights(NIGHTS, () => assertKept(node));
  });

  test('runs that are killed in their read-back delete nothing, while logs grow', async (t) => {
    await using node = await createFullNode(t, 0.5);
    for (let night = 0; night < 14; night += 1) {
      node.wait(24);
      await node.leave(0.15, 0.5);
      await using job = await startJob({ ...(await node.today()), LOCK_TTL: '2s', LOCK_WAIT: '30s' });
      await job.waitForLine(hasMessage('backup written, reading it back'));
      job.kill('SIGKILL');
    }
    await node.passNights(0);
    await assertKept(node);
    await node.run({ LOCK_WAIT: '30s' });
    await node.passNights(NIGHTS - 14);
  });
});
