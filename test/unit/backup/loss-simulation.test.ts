import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listNextSteps } from '../../../src/backup/loss/advice.ts';
import { isAccepted } from '../../simulation/known.ts';
import {
  assertNoViolation,
  followAdvice,
  listNames,
  NODE_DISKS,
  ONE_STORE,
  runForDays,
  testHistory,
  TWO_STORES,
} from '../../simulation/named.ts';
import { World } from '../../simulation/world.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { DAY_MS } from '../../support/util/units.ts';

// test/matrix/long-histories.test.ts has random histories. test/etcd/last-good-backup.test.ts has the named ones on a real etcd.

test('a fixed seed must violate exactly its known rules, and a new seed must lose no backup', () => {
  for (const [seed, rules, expected] of [
    [1, [], true],
    [1, ['alarm'], false],
    [1177, ['kept'], true],
    [1177, [], false],
    [1177, ['kept', 'alarm'], false],
    [1e9, ['alarm', 'restore'], true],
    [1e9, ['kept'], false],
    [1e9, ['hold'], false],
  ] as const)
    assert.equal(isAccepted(seed, new Set(rules)), expected, `${seed}: ${rules.join()}`);
});

testHistory('the last good backup is on another node', NODE_DISKS, async (world) => {
  await world.run('cp-2');
  await world.run('cp-3');
  world.deleteMost();
  await world.run('cp-1');
  await world.run('cp-2');
  world.grow(8);
  await runForDays(world, 'cp-3', 3);
});

testHistory(
  'a workload neither raises the alarm nor hides a loss after a restore',
  NODE_DISKS,
  async (world) => {
    world.churn({ pods: 20_000, jobs: 20_000 });
    const { name } = await world.run('cp-1');
    world.restore(name);
    world.churn({});
    assert.deepEqual(listNames(await world.run('cp-2')), []);
    world.restore(name);
    world.deleteMost();
    assert.deepEqual(listNames(await world.run('cp-3')), [name]);
  },
);

testHistory(
  'a node with a newer backup holds it for a loss that its own run does not show',
  NODE_DISKS,
  async (world) => {
    await world.run('cp-1');
    const { name } = await world.run('cp-3');
    world.wipe();
    world.grow(1);
    world.grow(400);
    await world.run('cp-1');
    assert.equal(listNames(await world.run('cp-3'))[0], name);
  },
);

testHistory('the restored backup stays for a week', ONE_STORE, async (world) => {
  const { name } = await world.run('cp-1');
  await world.run('cp-1');
  world.restore(name);
  await runForDays(world, 'cp-1', 6);
  assert.ok(world.has('cp-1', name));
  await runForDays(world, 'cp-1', 2);
  assert.ok(!world.has('cp-1', name));
});

testHistory('a restored etcd starts empty, with its first ID', ONE_STORE, async (world) => {
  world.restore((await world.run('cp-1', 'run', { hold: 'audit' })).name);
  await runForDays(world, 'cp-1', 14);
  world.wipe();
  await world.run('cp-1');
  await world.offerBackups('cp-1');
});

testHistory(
  'the objects are deleted again between a restore and the next backup',
  NODE_DISKS,
  async (world) => {
    const { name } = await world.run('cp-1');
    world.deleteMost();
    await world.run('cp-1');
    world.restore(name);
    await followAdvice(world);
    world.deleteMost();
    await world.run('cp-2');
    await runForDays(world, 'cp-1', 9);
    await world.offerBackups('cp-1');
  },
);

testHistory(
  'etcd and the first store are lost, and the operator repeats a failed copy',
  TWO_STORES,
  async (world) => {
    await world.run('cp-1');
    world.wipe();
    world.loseDisk('cp-1');
    world.setState('copy', 'down');
    await world.run('cp-1');
    world.setState('copy', 'up');
    await world.offerBackups('cp-1');
    await world.copy('cp-1');
    await runForDays(world, 'cp-1', 3);
  },
);

testHistory('a planned deletion follows a backup that is held for an audit', TWO_STORES, async (world) => {
  await world.run('cp-1', 'run', { hold: 'audit' });
  world.deleteMost();
  await world.run('cp-1');
  await followAdvice(world);
  await runForDays(world, 'cp-1', 3);
});

testHistory('a loss is released while the second store is read-only', TWO_STORES, async (world) => {
  await world.run('cp-1');
  world.setState('copy', 'read-only');
  world.deleteMost();
  await world.run('cp-1');
  await followAdvice(world);
  await runForDays(world, 'cp-1', 5);
});

testHistory(
  'the cluster shrinks gradually while a node has no run for 90 days',
  NODE_DISKS,
  async (world) => {
    await world.run('cp-3');
    for (let step = 0; step < 9; step += 1) {
      world.shrink();
      await runForDays(world, 'cp-1', 10);
    }
    await world.run('cp-3');
    await world.run('cp-1');
  },
);

testHistory(
  'the record of a replaced node expires, and its alarm can be released',
  NODE_DISKS,
  async (world) => {
    const older = await world.run('cp-1');
    await world.run('cp-3');
    world.loseDisk('cp-3');
    world.deleteMost();
    await runForDays(world, 'cp-1', 32);
    assert.deepEqual([[...world.etcd.records.keys()], world.alarms.length], [['prod/cp-1'], 1]);
    assert.ok(world.has('cp-1', older.name), 'the best remaining backup stays');

    await followAdvice(world);
    assert.deepEqual((await world.run('cp-2')).alarms, []);
    await world.run('cp-1');
    assert.equal(world.disk('cp-1').files.size, 4);
  },
);

testHistory(
  'a full store makes room, but not by deleting the last good backup',
  NODE_DISKS,
  async (world) => {
    const outdated = await world.run('cp-1');
    const good = await world.run('cp-1');
    world.deleteMost();
    await world.run('cp-2');
    assert.ok((await world.runOnFullStore('cp-1')).isStored);
    assert.ok(!(await world.runOnFullStore('cp-1')).isStored);
    assert.deepEqual([world.has('cp-1', outdated.name), world.has('cp-1', good.name)], [false, true]);
  },
);

testHistory('restore learns from etcd which node has the last good backup', NODE_DISKS, async (world) => {
  await world.run('cp-2');
  const { name } = await world.run('cp-3');
  world.deleteMost();
  await world.run('cp-1');
  const { proposed, notes } = await world.offerBackups('cp-2', true);
  assert.equal(proposed, undefined);
  assertMentions(notes.join(), name, 'cp-3');
});

testHistory(
  'after a wipe, restore prefers its own newer backup to the one in the alarm',
  NODE_DISKS,
  async (world) => {
    await world.run('cp-2');
    const { name } = await world.run('cp-3');
    world.wipe();
    await world.run('cp-2');
    assert.equal((await world.offerBackups('cp-3', true)).proposed, name);
  },
);

testHistory(
  'a loss after a restore raises no alarm for a newer copy from before the restore',
  { hasNodeDisks: true, hasCopy: true },
  async (world) => {
    const { name } = await world.run('cp-1');
    await world.run('cp-1');
    world.setState('copy', 'read-only');
    await world.run('cp-3');
    world.restore(name);
    world.deleteMost();
    assert.deepEqual(listNames(await world.run('cp-3')), [name]);
  },
);

testHistory(
  'the guard reports a loss although only the second store has the backup',
  TWO_STORES,
  async (world) => {
    const { name } = await world.run('cp-1');
    world.restore(name);
    world.loseDisk('cp-1');
    world.deleteMost();
    assert.deepEqual(listNames(await world.run('cp-1', 'guard')), [name]);
  },
);

testHistory(
  'the first run is ten days after a restore from a second store that is down now',
  TWO_STORES,
  async (world) => {
    const { name } = await world.run('cp-1');
    world.loseDisk('cp-1');
    await world.run('cp-1');
    world.restore(name);
    world.setState('copy', 'down');
    world.wait(10 * DAY_MS);
    world.deleteMost();
    assert.deepEqual(listNames(await world.run('cp-1')), [name]);
  },
);

testHistory(
  'a rescue is the first backup, weeks after a restore from the second store',
  TWO_STORES,
  async (world) => {
    const { name } = await world.run('cp-1');
    world.restore(name);
    world.loseDisk('cp-1');
    world.wait(10 * DAY_MS);
    world.deleteMost();
    await world.run('cp-1', 'guard');
    await runForDays(world, 'cp-1', 3);
    assert.deepEqual(listNames(await world.run('cp-1')), [name]);
  },
);

testHistory('a second release ends an alarm that a node has brought back', NODE_DISKS, async (world) => {
  const { name } = await world.run('cp-2');
  world.deleteMost();
  await world.run('cp-3');
  await followAdvice(world);
  world.restore(name);
  assert.deepEqual(listNames(await world.run('cp-3')), [name]);
  await followAdvice(world);
  assert.deepEqual(listNames(await world.run('cp-1')), []);
});

testHistory('a run that fails on a full store does not claim to hold a backup', ONE_STORE, async (world) => {
  await world.run('cp-1');
  world.deleteMost();
  const { isStored, alarms } = await world.runOnFullStore('cp-1');
  assert.deepEqual([isStored, alarms], [false, []]);
  assert.ok((await world.run('cp-1')).waits);
});

testHistory('one postponed compaction covers all earlier losses', NODE_DISKS, async (world) => {
  await world.run('cp-1');
  await world.run('cp-2');
  world.deleteMost();
  await world.run('cp-2', 'backup');
  world.wipe();
  assert.deepEqual([(await world.run('cp-1')).waits, (await world.run('cp-2')).waits], [true, false]);
});

test("another node's alarm does not cost the backup of a killed run", async () => {
  const world = new World(NODE_DISKS);
  await world.run('cp-3');
  const { name, isStored, isAnnounced } = await world.run('cp-3', 'run', { killedAt: 3 });
  assert.deepEqual([isStored, isAnnounced], [true, false]);
  for (let round = 0; round < 2; round += 1) {
    world.deleteMost();
    await world.run('cp-2');
  }
  await followAdvice(world);
  await runForDays(world, 'cp-3', 3);
  assert.ok(world.has('cp-3', name));
  assertNoViolation(world);
});

testHistory(
  'after the held backup is restored, the alarm advises only its release',
  NODE_DISKS,
  async (world) => {
    const { name } = await world.run('cp-1');
    world.deleteMost();
    await world.run('cp-1');
    const listCommands = async () =>
      (await world.run('cp-1')).alarms.flatMap((alarm) => listNextSteps(alarm).map(({ command }) => command));
    world.restore(name);
    assert.deepEqual(await listCommands(), [`etcd-upkeep release --loss-only ${name}`]);
    world.restore(name);
    world.deleteMost();
    assert.ok((await listCommands()).includes(`etcd-upkeep diff ${name} latest`));
  },
);

testHistory('a backup that stays for a possible loss goes after 90 days', NODE_DISKS, async (world) => {
  const restored = await world.run('cp-1');
  const { name } = await world.run('cp-3');
  world.restore(restored.name);
  await runForDays(world, 'cp-3', 89);
  assert.ok(world.has('cp-3', name));
  await runForDays(world, 'cp-3', 3);
  assert.ok(!world.has('cp-3', name));
});

test('of too many holds, the one that lost the most lasting keys stays', async () => {
  const world = new World(ONE_STORE);
  const names = [];
  for (const factor of [1, 30, 5, 5, 5]) {
    world.grow(factor);
    world.churn({ pods: names.length === 2 ? 100_000 : 0 });
    names.push((await world.run('cp-1')).name);
    world.deleteMost();
    await world.run('cp-1');
  }
  await runForDays(world, 'cp-1', 4);
  assertNoViolation(world);
  assert.deepEqual(
    names.map((name) => world.has('cp-1', name)),
    [true, true, false, true, true],
  );
});

test('a cluster that keeps losing data has at most eight holds in each store, and a small record', async () => {
  const world = new World({ hasNodeDisks: true, hasCopy: true });
  const { name: oldest } = await world.run('cp-1');
  for (let round = 0; round < 40; round += 1) {
    world.deleteMost();
    await world.run(`cp-${1 + (round % 3)}`);
    world.grow(5);
    await world.run(`cp-${1 + (round % 2)}`);
  }
  for (const store of ['cp-1', 'cp-2', 'copy']) {
    const holds = [...world.disk(store).files.keys()].filter((file) => file.endsWith('.held.json'));
    assert.ok(holds.length <= 8, `${store}: ${holds.join()}`);
  }
  assert.ok(world.has('cp-1', oldest) && world.has('copy', oldest));
  for (const record of world.etcd.records.values()) assert.ok(record.length < 8192);
});
