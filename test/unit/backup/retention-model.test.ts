import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { parseBackupName } from '../../../src/backup/catalog.ts';
import type { KeepPolicy } from '../../../src/config/config.ts';
import { listCodes } from '../../../src/errors.ts';
import { FileStore } from '../../../src/storage/file/store.ts';
import { StoreError } from '../../../src/storage/store.ts';
import { SEED } from '../../runner/seed.ts';
import { type Random, createRandom } from '../../support/util/random.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { RetentionFixture } from './retention-setup.ts';

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;
const MAX_RESCUES = 3;
/** The nightly workflow sets `TEST_SEED`, and has time for more seeds. */
const SEEDS = process.env['TEST_SEED'] ? 12 : 1;
const EVENTS = 40;

async function startFixture(t: TestContext, rules: Record<string, string>): Promise<RetentionFixture> {
  t.mock.timers.enable({ apis: ['Date'], now: Date.parse('2026-12-20T02:17:00Z') });
  const scratch = await scratchFolder('retention', '/dev/shm');
  t.after(() => scratch[Symbol.asyncDispose]());
  return new RetentionFixture(scratch.path, rules);
}

function runNextDay(t: TestContext, fixture: RetentionFixture): Promise<string> {
  t.mock.timers.tick(DAY);
  return fixture.run('a');
}

function toMonday(name: string): string {
  const day = parseBackupName(name)?.at ?? new Date(Number.NaN);
  while (day.getUTCDay() !== 1) day.setUTCDate(day.getUTCDate() - 1);
  return day.toISOString().slice(0, 10);
}

const PERIODS: Record<string, (name: string) => string> = {
  last: (name) => name,
  hourly: (name) => name.slice(0, 11),
  daily: (name) => name.slice(0, 8),
  weekly: toMonday,
  monthly: (name) => name.slice(0, 6),
};

/** The rules as the manual describes them, written without the job's code. */
function keepByRules(names: readonly string[], keep: KeepPolicy): string[] {
  const sorted = [...new Set(names)].toSorted();
  const kept = Object.entries(keep).flatMap(([rule, limit]) => {
    if (limit === 0) return [];
    const newest = [...new Map(sorted.map((name) => [PERIODS[rule]?.(name), name])).values()];
    return newest.length < limit ? [...newest, ...sorted.slice(0, 1)] : newest.slice(-limit);
  });
  return [...new Set(kept)].toSorted();
}

function drawRules(random: Random): Record<string, string> {
  const names = ['LAST', 'HOURLY', 'DAILY', 'WEEKLY', 'MONTHLY'].flatMap((rule) => [
    `BACKUP_KEEP_${rule}`,
    `BACKUP_COPY_KEEP_${rule}`,
  ]);
  return Object.fromEntries(
    names.filter(() => random.next() < 0.4).map((name) => [name, String(1 + random.below(4))]),
  );
}

for (let seed = SEED; seed < SEED + SEEDS; seed += 1) {
  test(`any sequence of events loses no backup that is to be kept, and both stores stay bounded: seed ${seed}`, async (t) => {
    const random = createRandom(seed);
    const fixture = await startFixture(t, drawRules(random));
    const nodes = ['a', 'b', 'c'].slice(0, 1 + (seed % 3));
    const { keep, copy } = fixture.config('a').backup;
    assert.ok(copy);
    const rescues = new Set<string>();
    /** The node of each held backup. */
    const held = new Map<string, string>();
    /** The node of each backup whose release has not been copied yet. */
    const released = new Map<string, string>();
    const isScheduled = (name: string): boolean => !rescues.has(name) && !held.has(name);
    const isCountedInCopy = (name: string): boolean => isScheduled(name) && !released.has(name);
    const countRescues = (store: string): number =>
      fixture.backups(store).filter((n) => rescues.has(n)).length;

    function copyReleases(node: string): void {
      for (const [name, at] of released) if (at === node) released.delete(name);
    }

    async function runScheduled(node: string, hold?: string): Promise<void> {
      const [first, second] = [fixture.backups(node), fixture.backups('copy')];
      const own = await fixture.run(node, hold === undefined ? {} : { hold });
      if (hold !== undefined) held.set(own, node);
      const wanted = keepByRules([...first, own].filter(isScheduled), keep);
      assert.deepEqual(fixture.backups(node).filter(isScheduled), wanted);
      if (fixture.isCopyDown) return assert.deepEqual(fixture.backups('copy'), second);
      copyReleases(node);
      const copies = fixture.backups('copy');
      const all = [...second, ...fixture.backups(node)];
      for (const name of keepByRules(all.filter(isCountedInCopy), copy?.keep ?? keep))
        assert.ok(copies.includes(name), `${name} is missing in the second store`);
      for (const name of all.filter((one) => held.has(one)))
        assert.ok(copies.includes(name), `${name} is held`);
      const limit = Object.values(copy?.keep ?? keep).reduce((sum, count) => sum + count, 1);
      assert.ok(copies.filter(isCountedInCopy).length <= limit);
      assert.ok(countRescues('copy') <= MAX_RESCUES);
    }

    async function runRescue(node: string): Promise<void> {
      const before = fixture.backups(node);
      const own = await fixture.run(node, { rescue: true });
      const oldest = before.find((name) => rescues.has(name)) ?? own;
      rescues.add(own);
      const stay = [...before.filter((name) => !rescues.has(name)), oldest, own];
      for (const name of stay) assert.ok(fixture.backups(node).includes(name), `a rescue deleted ${name}`);
    }

    async function release(name: string, node: string): Promise<void> {
      await fixture.release(node, name);
      held.delete(name);
      released.set(name, node);
    }

    async function releaseAny(): Promise<void> {
      if (held.size === 0) return;
      const [name, node] = random.pick([...held]);
      await release(name, node);
      if (random.next() < 0.3 && fixture.backups(node).at(-1) !== name) await fixture.delete(node, name);
    }

    async function copyByHand(node: string): Promise<void> {
      if (fixture.isCopyDown || fixture.backups(node).length === 0) return;
      await fixture.copy(node);
      copyReleases(node);
    }

    const events: ((node: string) => unknown)[] = [
      ...Array.from({ length: 5 }, () => (node: string) => runScheduled(node)),
      ...Array.from({ length: 4 }, () => runRescue),
      (node) => runScheduled(node, 'before an upgrade'),
      releaseAny,
      copyByHand,
      () => (fixture.isCopyDown = !fixture.isCopyDown && random.next() < 0.7),
      () => (fixture.isFull = !fixture.isFull),
    ];
    for (let event = 0; event < EVENTS; event += 1) {
      t.mock.timers.tick(random.pick([MINUTE, MINUTE, 40 * MINUTE, DAY / 4, DAY, DAY, 9 * DAY]));
      await random.pick(events)(random.pick(nodes));
      for (const [name, node] of held) assert.ok(fixture.backups(node).includes(name), `${name} is held`);
      for (const node of nodes) assert.ok(countRescues(node) <= MAX_RESCUES);
    }

    // When the incident and the outage are over and all holds are released, only the rules keep anything.
    Object.assign(fixture, { isCopyDown: false, isFull: false });
    for (const [name, node] of held) await release(name, node);
    for (const node of [...nodes, ...nodes]) {
      t.mock.timers.tick(DAY);
      await runScheduled(node);
    }
    assert.deepEqual(
      fixture.backups('copy'),
      keepByRules(fixture.backups('copy').filter(isScheduled), copy.keep),
    );
    for (const store of [...nodes, 'copy']) {
      assert.equal(countRescues(store), 0);
      const orphans = fixture
        .files(store)
        .filter((file) => !fixture.backups(store).some((n) => file.startsWith(n)));
      assert.deepEqual(orphans, []);
    }
  });
}

test('a run that cannot read the previous backup deletes nothing, and the next run finds the loss', async (t) => {
  const fixture = await startFixture(t, { BACKUP_KEEP_LAST: '1' });
  const good = await runNextDay(t, fixture);
  fixture.keys = 1;
  // The check reads one manifest of the second store, and then one of the first.
  const readText = t.mock.method(FileStore.prototype, 'readText');
  readText.mock.mockImplementationOnce(
    () => Promise.reject(new StoreError('unreachable', 'no response', 'Wait')),
    1,
  );
  const empty = await runNextDay(t, fixture);
  assert.deepEqual(listCodes(fixture.lastRun?.warnings ?? []), ['loss-check-failed']);
  assert.deepEqual(fixture.backups('a'), [good, empty]);
  await runNextDay(t, fixture);
  for (const store of ['a', 'copy']) assert.deepEqual(fixture.lossHolds(store), [good]);
});

test('an etcd that keeps starting empty does not displace the hold of the backup with the data', async (t) => {
  const fixture = await startFixture(t, { BACKUP_KEEP_LAST: '2' });
  const names: string[] = [];
  for (const [index, keys] of [300, 600, 500, 200, 20, 320].entries()) {
    Object.assign(fixture, { keys, revision: 1000 - 100 * index });
    names.push(await runNextDay(t, fixture));
  }
  for (const store of ['a', 'copy'])
    assert.deepEqual(fixture.lossHolds(store), names.slice(0, -1).toSpliced(2, 1));
});

test('the second store holds its copy if the manifest in the first store is damaged', async (t) => {
  const fixture = await startFixture(t, { BACKUP_KEEP_LAST: '2' });
  await runNextDay(t, fixture);
  const last = await runNextDay(t, fixture);
  fixture.damage('a', `${last}.json`);
  fixture.keys = 1;
  await runNextDay(t, fixture);
  assert.ok(fixture.lossHolds('copy').includes(last));
});

test('a loss holds a backup whose earlier hold was released, in both stores', async (t) => {
  const fixture = await startFixture(t, { BACKUP_KEEP_LAST: '1' });
  const held = await fixture.run('a', { hold: 'before an upgrade' });
  await fixture.release('a', held);
  await fixture.copy('a');
  fixture.keys = 1;
  await runNextDay(t, fixture);
  for (const store of ['a', 'copy']) assert.deepEqual(fixture.lossHolds(store), [held]);
});

for (const rules of [{ BACKUP_KEEP_LAST: '7' }, {}]) {
  test(`an hour of rescues displaces no scheduled backup, and expires a day after it: ${JSON.stringify(rules)}`, async (t) => {
    const fixture = await startFixture(t, rules);
    const runAfter = (ms: number, kind = {}): Promise<string> => {
      t.mock.timers.tick(ms);
      return fixture.run('a', kind);
    };
    for (let day = 0; day < 7; day += 1) await runAfter(DAY);
    const before = fixture.backups('a');
    const rescues: string[] = [];
    for (let run = 0; run < 5; run += 1) rescues.push(await runAfter(6 * MINUTE, { rescue: true }));
    const kept = [rescues[0], ...rescues.slice(-2)];
    assert.deepEqual(fixture.backups('a'), [...before, ...kept]);
    const listRescues = () =>
      ['a', 'copy'].map((at) => fixture.backups(at).filter((n) => rescues.includes(n)));
    await runAfter(DAY / 2);
    assert.deepEqual(listRescues(), [kept, kept]);
    fixture.isFull = true;
    await runAfter(DAY);
    assert.deepEqual(listRescues(), [kept, kept], 'the incident is not over');
    fixture.isFull = false;
    await runAfter(DAY);
    assert.deepEqual(listRescues(), [[], []]);
  });
}

test('a release reaches the second store even if its backup was pruned during an outage', async (t) => {
  const fixture = await startFixture(t, { BACKUP_KEEP_LAST: '1' });
  const held = await fixture.run('a', { hold: 'before an upgrade' });
  await fixture.release('a', held);
  fixture.isCopyDown = true;
  await runNextDay(t, fixture);
  assert.ok(!fixture.backups('a').includes(held));
  fixture.isCopyDown = false;
  const last = await runNextDay(t, fixture);
  for (const store of ['a', 'copy']) assert.deepEqual(fixture.files(store), [last, `${last}.json`]);
});

test('a backup that was damaged in the first store is not copied, and the other missing ones are', async (t) => {
  const fixture = await startFixture(t, { BACKUP_KEEP_LAST: '3' });
  fixture.isCopyDown = true;
  const [intact, damaged] = [await runNextDay(t, fixture), await runNextDay(t, fixture)];
  fixture.damage('a', damaged);
  fixture.isCopyDown = false;
  const last = await runNextDay(t, fixture);
  assert.deepEqual(fixture.files('copy'), [intact, `${intact}.json`, last, `${last}.json`]);
  assert.equal(fixture.lastRun?.copy?.missing, 1);
  assert.deepEqual(listCodes(fixture.lastRun.warnings), ['backup-damaged']);
});

test("no old copy is deleted while the cluster's data is in doubt", async (t) => {
  const fixture = await startFixture(t, { BACKUP_KEEP_LAST: '1' });
  const copies = [await runNextDay(t, fixture)];
  for (const doubt of [
    { leaderId: undefined },
    { alarms: [{ memberId: '1', type: 'CORRUPT' }] },
    { hashes: { kind: 'mismatch' } },
  ]) {
    fixture.status = doubt;
    copies.push(await runNextDay(t, fixture));
    assert.deepEqual(fixture.backups('copy'), copies, JSON.stringify(doubt));
  }
  fixture.status = {};
  const last = await runNextDay(t, fixture);
  assert.deepEqual(fixture.backups('copy'), [last]);
});
