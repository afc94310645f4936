import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { explainLoss } from '../../../src/backup/loss/advice.ts';
import { formatTime } from '../../../src/util/format.ts';
import { simulate } from '../../simulation/history.ts';
import {
  assertNoViolation,
  followAdvice,
  LAYOUTS,
  NODE_DISKS,
  ONE_STORE,
  raiseFalseAlarm,
  runForDays,
  testHistory,
  TWO_STORES,
} from '../../simulation/named.ts';
import { NODES, World } from '../../simulation/world.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { DAY_MS } from '../../support/util/units.ts';

// What a false alarm costs if nobody releases it. test/matrix/long-histories.test.ts follows that for months.

for (const [title, layout] of Object.entries(LAYOUTS))
  describe(title, () => {
    testHistory('a backup stays for three days after the limit has ended its hold', layout, async (world) => {
      await raiseFalseAlarm(world);
      const { held } = await raiseFalseAlarm(world);
      await raiseFalseAlarm(world);
      const { warnings } = await raiseFalseAlarm(world);
      assertMentions(JSON.stringify(warnings), held, 'BACKUP_LOSS_APPLICATIONS');
      const locate = () => [world.has('cp-1', held), world.has('copy', held)];
      world.wait(2.9 * DAY_MS);
      for (const node of NODES) await world.run(node);
      assert.deepEqual(locate(), [true, layout.hasCopy]);
      await runForDays(world, 'cp-1', 1);
      assert.deepEqual(locate(), [false, false]);
    });

    for (const isReleased of [false, true])
      testHistory(
        `with daily ${isReleased ? 'released' : 'ignored'} alarms, every other run compacts`,
        layout,
        async (world) => {
          const waits = [];
          for (const node of [...NODES, ...NODES]) {
            world.openPreviews();
            await world.run('cp-2', 'backup');
            world.closePreviews();
            await world.run('cp-3', 'backup');
            waits.push((await world.run(node)).waits);
            if (isReleased) await followAdvice(world);
          }
          assert.deepEqual(waits, [true, false, true, false, true, false]);
        },
      );

    testHistory(
      'restore proposes a backup with missing applications for only a week',
      layout,
      async (world) => {
        const { held } = await raiseFalseAlarm(world);
        await runForDays(world, 'cp-1', 6);
        assert.equal((await world.offerBackups('cp-1')).proposed, held);
        for (const node of NODES) {
          await runForDays(world, node, 2);
          const { proposed, names, notes } = await world.offerBackups(node);
          assert.equal(proposed, undefined);
          assertMentions(notes.join(), held, String(names[0]));
        }
      },
    );
  });

testHistory('a second store that ends its hold later names the first deadline', TWO_STORES, async (world) => {
  for (let alarm = 0; alarm < 3; alarm += 1) await raiseFalseAlarm(world);
  world.setState('copy', 'down');
  const { warnings } = await raiseFalseAlarm(world);
  const deadline = formatTime(new Date(Date.now() + 3 * DAY_MS));
  assertMentions(JSON.stringify(warnings), deadline);
  world.wait(2 * DAY_MS);
  world.setState('copy', 'up');
  assertMentions(JSON.stringify((await world.run('cp-1')).warnings), deadline);
});

test("a hold that no manifest lists gets its three days only on a node's disk, and the warning agrees", async () => {
  for (const layout of [NODE_DISKS, ONE_STORE]) {
    const world = new World(layout);
    await raiseFalseAlarm(world);
    const { held } = await raiseFalseAlarm(world);
    await raiseFalseAlarm(world);
    world.openPreviews();
    const file = `${(await world.run('cp-1')).name}.json`;
    const { files } = world.disk('cp-1');
    const manifest = JSON.parse(files.get(file) ?? '');
    files.set(file, JSON.stringify({ ...manifest, comparison: { ...manifest.comparison, losses: [] } }));
    world.closePreviews();
    const warnings = JSON.stringify((await world.run('cp-1')).warnings);
    assertMentions(warnings, held);
    assert.deepEqual(
      [world.has('cp-1', held), warnings.includes('fetch')],
      [layout.hasNodeDisks, layout.hasNodeDisks],
    );
  }
});

testHistory(
  'a gradual decline does not make the backup of an old false alarm the default',
  ONE_STORE,
  async (world) => {
    await raiseFalseAlarm(world);
    for (let step = 0; step < 4; step += 1) {
      world.shrink();
      await runForDays(world, 'cp-1', 3);
    }
    assert.equal((await world.offerBackups('cp-1')).proposed, undefined);
  },
);

testHistory('a false alarm does not hide an earlier loss from restore', ONE_STORE, async (world) => {
  const { name } = await world.run('cp-1');
  world.deleteMost();
  const { held } = await raiseFalseAlarm(world);
  // The first alarm may be the false one, so the most recent loss remains the default.
  const offer = await world.offerBackups('cp-1');
  assert.equal(offer.proposed, held);
  assertMentions(offer.notes.join(), name);
  await runForDays(world, 'cp-1', 8);
  const { proposed, notes, afterLoss } = await world.offerBackups('cp-1');
  assert.ok(afterLoss.includes(held));
  assert.equal(proposed, undefined);
  assertMentions(notes.join(), name, held);

  await world.followAdvice(world.alarms[0] ?? assert.fail());
  assert.equal((await world.offerBackups('cp-1')).proposed, name);
});

for (const [rule, small, large] of [
  ['applications', 500, 1500],
  ['lasting keys', 4000, 9000],
] as const)
  testHistory(
    `the largest fall of ${rule} stays held, although later backups are larger`,
    ONE_STORE,
    async (world) => {
      await raiseFalseAlarm(world, small);
      const { held } = await raiseFalseAlarm(world, large);
      world.grow(2);
      for (let week = 0; week < 4; week += 1) await raiseFalseAlarm(world, 2 * small);
      await runForDays(world, 'cp-1', 4);
      assert.deepEqual([world.has('cp-1', held), world.alarms.length], [true, 5]);
    },
  );

for (const layout of [ONE_STORE, NODE_DISKS])
  testHistory(
    `the largest backup stays held, although later falls are larger: ${JSON.stringify(layout)}`,
    layout,
    async (world) => {
      await raiseFalseAlarm(world, 500);
      const { held } = await raiseFalseAlarm(world, 550);
      world.shrink();
      for (let week = 0; week < 4; week += 1) await raiseFalseAlarm(world, 600);
      await runForDays(world, 'cp-1', 4);
      assert.ok(world.has('cp-1', held));
    },
  );

testHistory(
  'a full store deletes a backup whose hold has just ended',
  { ...ONE_STORE, rules: { BACKUP_KEEP_LAST: '1' } },
  async (world) => {
    for (let alarm = 0; alarm < 4; alarm += 1) await raiseFalseAlarm(world);
    assert.ok((await world.runOnFullStore('cp-1')).isStored);
  },
);

test('the setting that the alarm names turns off only the rule for applications', async () => {
  const [alarm = assert.fail()] = (await raiseFalseAlarm(new World(ONE_STORE))).alarms;
  assertMentions(explainLoss(alarm), 'BACKUP_LOSS_APPLICATIONS=false');

  for (const layout of Object.values(LAYOUTS)) {
    const world = new World({ ...layout, rules: { BACKUP_LOSS_APPLICATIONS: 'false' } });
    const { name, alarms, waits } = await raiseFalseAlarm(world);
    assert.deepEqual([alarms, waits, (await world.offerBackups('cp-1')).proposed], [[], false, name]);
    world.deleteMost();
    const [real = assert.fail()] = (await world.run('cp-2')).alarms;
    assert.deepEqual([real.backup, real.isApplicationsOnly], [name, undefined]);
  }
});

test('a false alarm of which only the hold is known displaces no loss', async () => {
  // A wipe after a restore by hand, and a run that is killed after it has written the hold.
  for (const seed of [20_240, 20_658]) assertNoViolation(await simulate(seed), `seed ${seed}`);
});

test('after two restores by hand and two wipes, the backup stays without an alarm', async () => {
  const world = await simulate(8_310_105);
  assertNoViolation(world);
  assert.deepEqual([...world.judge.limits], ['wipedTwice']);
});
