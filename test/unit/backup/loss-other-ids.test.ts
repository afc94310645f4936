import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  listNames,
  NODE_DISKS,
  ONE_STORE,
  runForDays,
  testHistory,
  TWO_STORES,
} from '../../simulation/named.ts';
import { World } from '../../simulation/world.ts';

// Several cluster IDs under one name. test/etcd/restore-by-hand.long.test.ts has such histories on a real etcd.

for (const [title, layout] of Object.entries({ 'one store': ONE_STORE, 'node disks': NODE_DISKS }))
  testHistory(`etcd starts empty weeks after a restore by hand, with ${title}`, layout, async (world) => {
    world.restoreByHand((await world.run('cp-1')).name);
    await runForDays(world, 'cp-1', 14);
    const { name } = await world.run('cp-3');
    world.wipe();
    await world.run('cp-1');
    assert.equal((await world.offerBackups('cp-3', true)).proposed, name);
    assert.equal(listNames(await world.run('cp-3'))[0], name);
    assert.equal((await world.offerBackups('cp-3')).proposed, name);
  });

testHistory(
  'etcd starts empty for the second time, and its compacted history looks like a continuation of the first time',
  { ...ONE_STORE, isCompacted: true },
  async (world) => {
    const first = await world.run('cp-1');
    world.wipe();
    await world.run('cp-1');
    world.restoreByHand(first.name);
    await runForDays(world, 'cp-1', 3);
    const { name } = await world.run('cp-1');
    world.wipe();
    world.churn({ pods: 500 });
    assert.equal(listNames(await world.run('cp-1'))[0], name);
  },
);

testHistory(
  'an etcd that started empty has passed all earlier revisions',
  { ...ONE_STORE, isCompacted: true },
  async (world) => {
    world.restoreByHand((await world.run('cp-1')).name, false);
    await world.run('cp-1');
    const { name } = await world.run('cp-1');
    world.wipe();
    world.churn({ pods: 100_000 });
    assert.equal(listNames(await world.run('cp-1'))[0], name);
  },
);

testHistory('an open alarm survives a restore by hand, and then a wipe', ONE_STORE, async (world) => {
  world.restoreByHand((await world.run('cp-1')).name);
  const { name } = await world.run('cp-1');
  world.deleteMost();
  world.restoreByHand((await world.run('cp-1')).name);
  assert.deepEqual(listNames(await world.run('cp-1')), [name]);
  world.wipe();
  assert.ok(listNames(await world.run('cp-1')).includes(name));
});

testHistory(
  "a second store that has only a clone's backups passes on no alarm",
  TWO_STORES,
  async (world) => {
    world.setState('copy', 'down');
    await world.run('cp-1');
    world.setState('copy', 'up');
    await world.runClone({ deletesMost: true });
    assert.deepEqual(listNames(await world.run('cp-1')), []);
  },
);

testHistory(
  "a node's first run takes no alarm of a clone from the second store",
  { hasNodeDisks: true, hasCopy: true },
  async (world) => {
    await world.run('cp-1', 'guard');
    await world.runClone({ deletesMost: true });
    assert.deepEqual(listNames(await world.run('cp-2')), []);
  },
);

for (const deletesMost of [false, true])
  testHistory(
    `a gradual decline since the last copy of a clone ${deletesMost ? 'with' : 'without'} an alarm raises none`,
    TWO_STORES,
    async (world) => {
      await world.run('cp-1');
      await world.runClone({ deletesMost });
      world.setState('copy', 'down');
      for (let step = 0; step < 6; step += 1) {
        world.shrink();
        await runForDays(world, 'cp-1', 1);
      }
      world.setState('copy', 'up');
      assert.deepEqual(listNames(await world.run('cp-1')), []);
    },
  );

testHistory(
  "a clone with an open alarm does not take over production's later one",
  { hasNodeDisks: true, hasCopy: true },
  async (world) => {
    const first = await world.run('cp-2');
    await world.runClone({ isByHand: true, deletesMost: true });
    const good = await world.run('cp-3');
    world.deleteMost();
    assert.deepEqual(listNames(await world.run('cp-1')), [good.name]);
    assert.deepEqual(listNames((await world.runClone()) ?? assert.fail()), [first.name]);
  },
);

testHistory(
  "a small clone's newer backup does not hide the last one of a restore by hand",
  { ...ONE_STORE, isCompacted: true },
  async (world) => {
    world.restoreByHand((await world.run('cp-1')).name);
    const { name } = await world.run('cp-1');
    await world.runClone({ deletesMost: true });
    for (const { backup } of (await world.runClone())?.alarms ?? [])
      await world.followAdvice({ backup, isCopy: false, store: '', seenOn: 'cp-1' });
    world.wipe();
    world.grow(1);
    world.churn({ pods: 100_000 });
    assert.equal(listNames(await world.run('cp-1'))[0], name);
  },
);

testHistory('an open alarm survives an undo and another restore', NODE_DISKS, async (world) => {
  const first = await world.run('cp-1', 'run', { hold: 'audit' });
  world.restore(first.name);
  const { name } = await world.run('cp-1');
  world.deleteMost();
  await world.run('cp-1');
  world.undo();
  world.restore(first.name);
  assert.deepEqual(listNames(await world.run('cp-1')), [name]);
});

for (const isByHand of [true, false])
  for (const runs of [0, 1])
    testHistory(
      `a clone ${isByHand ? 'without' : 'with'} a lineage deletes its objects after ${runs} backups, and only it has the alarm`,
      TWO_STORES,
      async (world) => {
        await world.run('cp-1');
        if (runs > 0) await world.runClone({ isByHand });
        await world.run('cp-1');
        assert.equal((await world.runClone({ isByHand, deletesMost: true }))?.alarms.length, 1);
        for (let night = 0; night < 3; night += 1) {
          const own = await world.run('cp-1');
          assert.deepEqual([own.alarms, (await world.runClone())?.alarms.length], [[], 1]);
          const { proposed } = await world.offerBackups('cp-1');
          assert.equal(proposed, own.name);
        }
      },
    );

test('the last backup before a wipe stays, although only the second restore after it inherits its ID', async () => {
  const world = new World(NODE_DISKS);
  const first = await world.run('cp-3');
  world.restore(first.name);
  const restored = await world.run('cp-1');
  const { name } = await world.run('cp-3');
  world.wipe();
  await world.run('cp-2');
  for (const backup of [first, restored]) {
    world.restore(backup.name);
    await runForDays(world, 'cp-3', 10);
  }
  assert.ok(world.has('cp-3', name));
});

for (const isReleased of [false, true])
  testHistory(
    `a later loss that is ${isReleased ? 'released' : 'open'} does not hide a wipe from the node that has the last good backup`,
    NODE_DISKS,
    async (world) => {
      world.restoreByHand((await world.run('cp-2')).name);
      const { name } = await world.run('cp-2');
      world.wipe();
      await world.run('cp-1');
      world.grow(1);
      const later = await world.run('cp-1');
      world.deleteMost();
      assert.deepEqual(listNames(await world.run('cp-1')), [later.name]);
      if (isReleased)
        await world.followAdvice({ backup: later.name, isCopy: false, store: '', seenOn: 'cp-1' });
      assert.ok(listNames(await world.run('cp-2')).includes(name));
    },
  );
