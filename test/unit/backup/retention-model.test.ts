import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { parseBackupName } from '../../../src/backup/catalog.ts';
import type { KeepPolicy } from '../../../src/config/config.ts';
import { FileStore } from '../../../src/storage/file/store.ts';
import { StoreError } from '../../../src/storage/store.ts';
import { SEED } from '../../runner/seed.ts';
import { type Random, createRandom } from '../../support/util/random.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { RetentionFixture } from './retention-setup.ts';

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;
const MAX_RESCUES = 3;
/** `RETENTION_SEEDS=2000` tries more. */
const SEEDS = Number(process.env.RETENTION_SEEDS ?? 8);
const EVENTS = 40;

async function startSite(t: TestContext, rules: Record<string, string>): Promise<RetentionFixture> {
  t.mock.timers.enable({ apis: ['Date'], now: Date.parse('2026-12-20T02:17:00Z') });
  const scratch = await scratchFolder('retention', '/dev/shm');
  t.after(() => scratch[Symbol.asyncDispose]());
  return new RetentionFixture(scratch.path, rules);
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

function drawRules(random: Random, prefix: string): Record<string, string> {
  const rules = ['LAST', 'HOURLY', 'DAILY', 'WEEKLY', 'MONTHLY'].filter(() => random.next() < 0.4);
  return Object.fromEntries(rules.map((rule) => [`${prefix}${rule}`, String(1 + random.below(4))]));
}

for (let seed = SEED; seed < SEED + SEEDS; seed += 1) {
  test(`any sequence of events loses no backup that is to be kept, and both stores stay bounded: seed ${seed}`, async (t) => {
    const random = createRandom(seed);
    const site = await startSite(t, {
      ...drawRules(random, 'BACKUP_KEEP_'),
      ...drawRules(random, 'BACKUP_COPY_KEEP_'),
    });
    const nodes = ['a', 'b', 'c'].slice(0, 1 + random.below(3));
    const { keep, copy } = site.config('a').backup;
    assert.ok(copy);
    const rescues = new Set<string>();
    /** The node of each held backup. */
    const held = new Map<string, string>();
    /** The node of each backup whose release has not been copied yet. */
    const released = new Map<string, string>();
    const isScheduled = (name: string): boolean => !rescues.has(name) && !held.has(name);
    const isCountedInCopy = (name: string): boolean => isScheduled(name) && !released.has(name);
    const countRescues = (store: string): number => site.backups(store).filter((n) => rescues.has(n)).length;

    function copyReleases(node: string): void {
      for (const [name, at] of released) if (at === node) released.delete(name);
    }

    async function runScheduled(node: string, hold?: string): Promise<void> {
      const [first, second] = [site.backups(node), site.backups('copy')];
      const own = await site.run(node, hold === undefined ? {} : { hold });
      if (hold !== undefined) held.set(own, node);
      const wanted = keepByRules([...first, own].filter(isScheduled), keep);
      assert.deepEqual(site.backups(node).filter(isScheduled), wanted);
      if (site.isCopyDown) return assert.deepEqual(site.backups('copy'), second);
      copyReleases(node);
      const copies = site.backups('copy');
      const all = [...second, ...site.backups(node)];
      for (const name of keepByRules(all.filter(isCountedInCopy), copy?.keep ?? keep))
        assert.ok(copies.includes(name), `${name} is missing in the second store`);
      for (const name of all.filter((one) => held.has(one)))
        assert.ok(copies.includes(name), `${name} is held`);
      const limit = Object.values(copy?.keep ?? keep).reduce((sum, count) => sum + count, 1);
      assert.ok(copies.filter(isCountedInCopy).length <= limit);
      assert.ok(countRescues('copy') <= MAX_RESCUES);
    }

    async function runRescue(node: string): Promise<void> {
      const before = site.backups(node);
      const own = await site.run(node, { rescue: true });
      const oldest = before.find((name) => rescues.has(name)) ?? own;
      rescues.add(own);
      const stay = [...before.filter((name) => !rescues.has(name)), oldest, own];
      for (const name of stay) assert.ok(site.backups(node).includes(name), `a rescue deleted ${name}`);
    }

    async function release(name: string, node: string): Promise<void> {
      await site.release(node, name);
      held.delete(name);
      released.set(name, node);
    }

    async function releaseAny(): Promise<void> {
      if (held.size === 0) return;
      const [name, node] = random.pick([...held]);
      await release(name, node);
      if (random.next() < 0.3 && site.backups(node).at(-1) !== name) await site.delete(node, name);
    }

    async function copyByHand(node: string): Promise<void> {
      if (site.isCopyDown || site.backups(node).length === 0) return;
      await site.copy(node);
      copyReleases(node);
    }

    const events: ((node: string) => unknown)[] = [
      ...Array.from({ length: 5 }, () => (node: string) => runScheduled(node)),
      ...Array.from({ length: 4 }, () => runRescue),
      (node) => runScheduled(node, 'before an upgrade'),
      releaseAny,
      copyByHand,
      () => (site.isCopyDown = !site.isCopyDown && random.next() < 0.7),
      () => (site.isFull = !site.isFull),
    ];
    for (let event = 0; event < EVENTS; event += 1) {
      t.mock.timers.tick(random.pick([MINUTE, MINUTE, 40 * MINUTE, DAY / 4, DAY, DAY, 9 * DAY]));
      await random.pick(events)(random.pick(nodes));
      for (const [name, node] of held) assert.ok(site.backups(node).includes(name), `${name} is held`);
      for (const node of nodes) assert.ok(countRescues(node) <= MAX_RESCUES);
    }

    // When the incident and the outage are over and all holds are released, only the rules keep anything.
    Object.assign(site, { isCopyDown: false, isFull: false });
    for (const [name, node] of held) await release(name, node);
    for (const node of [...nodes, ...nodes]) {
      t.mock.timers.tick(DAY);
      await runScheduled(node);
    }
    assert.deepEqual(site.backups('copy'), keepByRules(site.backups('copy').filter(isScheduled), copy.keep));
    for (const store of [...nodes, 'copy']) {
      assert.equal(countRescues(store), 0);
      const orphans = site
        .files(store)
        .filter((file) => !site.backups(store).some((n) => file.startsWith(n)));
      assert.deepEqual(orphans, []);
    }
  });
}

for (let seed = SEED; seed < SEED + SEEDS / 2; seed += 1) {
  test(`each store keeps its last backup from before a loss, and at most four of them: seed ${seed}`, async (t) => {
    const random = createRandom(seed);
    const site = await startSite(t, {
      ...drawRules(random, 'BACKUP_KEEP_'),
      ...drawRules(random, 'BACKUP_COPY_KEEP_'),
    });
    site.revision = 1e6;
    const nodes = ['a', 'b', 'c'].slice(0, 1 + random.below(3));
    const contents = new Map<string, { revision: number; keys: number }>();
    const expected = new Map(nodes.map((node) => [node, new Array<string>()]));
    const released = new Set<string>();

    /** The rule as the manual describes it. */
    function isLost(previous: string | undefined, own: string): previous is string {
      const [before, after] = [contents.get(previous ?? ''), contents.get(own)];
      if (before === undefined || after === undefined) return false;
      return after.revision < before.revision || (before.keys >= 100 && after.keys < before.keys / 2);
    }

    async function run(node: string, kind = {}): Promise<void> {
      const [previous, previousCopy] = [site.backups(node).at(-1), site.backups('copy').at(-1)];
      const [oldestCopy] = site.lossHolds('copy');
      const own = await site.run(node, kind);
      contents.set(own, { revision: site.revision, keys: site.keys });
      const holds = expected.get(node) ?? [];
      if (isLost(previous, own)) holds.push(previous);
      const mostKeys = Math.max(...holds.map((name) => contents.get(name)?.keys ?? 0));
      const largest = holds.find((name) => contents.get(name)?.keys === mostKeys);
      if (holds.length > 3)
        holds.splice(1, holds.length - 3, ...holds.slice(1, -2).filter((name) => name === largest));
      assert.deepEqual(site.lossHolds(node), holds);
      if (site.isCopyDown || 'rescue' in kind) return;
      const copies = site.lossHolds('copy');
      assert.ok(copies.length <= 4);
      // The oldest one gives way only to a still older one from another node's disk.
      if (oldestCopy !== undefined && !released.has(oldestCopy)) assert.ok(String(copies[0]) <= oldestCopy);
      if (nodes.length === 1 && holds.length > 0) assert.ok(copies.includes(String(holds.at(-1))));
      const isOfAnotherNode = !site.backups(node).includes(previousCopy ?? '') && previousCopy !== previous;
      if (isOfAnotherNode && isLost(previousCopy, own) && !released.has(previousCopy) && copies.length < 3)
        assert.ok(copies.includes(previousCopy));
    }

    async function release(node: string): Promise<void> {
      for (const name of expected.get(node)?.splice(0) ?? []) {
        await site.release(node, name);
        released.add(name);
      }
    }

    const events: ((node: string) => unknown)[] = [
      ...Array.from({ length: 7 }, () => (node: string) => run(node)),
      (node) => run(node, { rescue: true }),
      () => (site.keys = Math.ceil(site.keys * random.pick([0.01, 0.3, 0.49, 0.5, 0.9]))),
      () => (site.keys = Math.ceil(site.keys * 0.4)),
      () => (site.keys = 1000 + random.below(5000)),
      () => (site.revision = Math.floor(site.revision / 2)),
      (node) => random.next() < 0.5 && release(node),
      () => (site.isCopyDown = !site.isCopyDown && random.next() < 0.7),
    ];
    for (let event = 0; event < EVENTS; event += 1) {
      t.mock.timers.tick(random.pick([MINUTE, 40 * MINUTE, DAY, 9 * DAY]));
      await random.pick(events)(random.pick(nodes));
    }

    // Once every node has seen the last loss and all holds are released, only the rules keep anything.
    site.isCopyDown = false;
    for (const isLast of [false, false, true])
      for (const node of nodes) {
        t.mock.timers.tick(DAY);
        await run(node);
        await release(node);
        for (const name of isLast ? [] : site.lossHolds('copy')) {
          await site.release(node, name, 'copy');
          released.add(name);
        }
      }
    for (const store of [...nodes, 'copy']) assert.deepEqual(site.lossHolds(store), []);
    const { copy } = site.config('a').backup;
    assert.deepEqual(site.backups('copy'), keepByRules(site.backups('copy'), copy?.keep ?? assert.fail()));
  });
}

test('a run that cannot read the previous backup deletes nothing, and the next run finds the loss', async (t) => {
  const site = await startSite(t, { BACKUP_KEEP_LAST: '1' });
  const good = await site.run('a');
  site.keys = 1;
  t.mock.timers.tick(DAY);
  const readText = t.mock.method(FileStore.prototype, 'readText');
  readText.mock.mockImplementationOnce(() =>
    Promise.reject(new StoreError('unreachable', 'no response', 'Wait')),
  );
  const empty = await site.run('a');
  assert.deepEqual(site.backups('a'), [good, empty]);
  t.mock.timers.tick(DAY);
  await site.run('a');
  for (const store of ['a', 'copy']) assert.deepEqual(site.lossHolds(store), [good]);
});

test('an etcd that keeps starting empty does not displace the hold of the backup with the data', async (t) => {
  const site = await startSite(t, { BACKUP_KEEP_LAST: '2' });
  const names: string[] = [];
  for (const [index, keys] of [300, 600, 500, 200, 20, 320].entries()) {
    t.mock.timers.tick(DAY);
    Object.assign(site, { keys, revision: 1000 - 100 * index });
    names.push(await site.run('a'));
  }
  for (const store of ['a', 'copy'])
    assert.deepEqual(site.lossHolds(store), names.slice(0, -1).toSpliced(2, 1));
});

test('the second store holds its copy if the manifest in the first store is damaged', async (t) => {
  const site = await startSite(t, { BACKUP_KEEP_LAST: '2' });
  await site.run('a');
  t.mock.timers.tick(DAY);
  const last = await site.run('a');
  site.damageManifest('a', last);
  site.keys = 1;
  t.mock.timers.tick(DAY);
  await site.run('a');
  assert.ok(site.lossHolds('copy').includes(last));
});

test('a loss holds a backup whose earlier hold was released, in both stores', async (t) => {
  const site = await startSite(t, { BACKUP_KEEP_LAST: '1' });
  const held = await site.run('a', { hold: 'before an upgrade' });
  await site.release('a', held);
  await site.copy('a');
  site.keys = 1;
  t.mock.timers.tick(DAY);
  await site.run('a');
  for (const store of ['a', 'copy']) assert.deepEqual(site.lossHolds(store), [held]);
});

for (const rules of [{ BACKUP_KEEP_LAST: '7' }, {}]) {
  test(`an hour of rescues displaces no scheduled backup, and expires a day after it: ${JSON.stringify(rules)}`, async (t) => {
    const site = await startSite(t, rules);
    const runAfter = (ms: number, kind = {}): Promise<string> => {
      t.mock.timers.tick(ms);
      return site.run('a', kind);
    };
    for (let day = 0; day < 7; day += 1) await runAfter(DAY);
    const before = site.backups('a');
    const rescues: string[] = [];
    for (let run = 0; run < 10; run += 1) rescues.push(await runAfter(6 * MINUTE, { rescue: true }));
    const kept = [rescues[0], ...rescues.slice(-2)];
    assert.deepEqual(site.backups('a'), [...before, ...kept]);
    const listRescues = () => ['a', 'copy'].map((at) => site.backups(at).filter((n) => rescues.includes(n)));
    await runAfter(DAY / 2);
    assert.deepEqual(listRescues(), [kept, kept]);
    site.isFull = true;
    await runAfter(DAY);
    assert.deepEqual(listRescues(), [kept, kept], 'the incident is not over');
    site.isFull = false;
    await runAfter(DAY);
    assert.deepEqual(listRescues(), [[], []]);
  });
}

test('a release reaches the second store even if its backup was pruned during an outage', async (t) => {
  const site = await startSite(t, { BACKUP_KEEP_LAST: '1' });
  const held = await site.run('a', { hold: 'before an upgrade' });
  await site.release('a', held);
  site.isCopyDown = true;
  t.mock.timers.tick(DAY);
  await site.run('a');
  assert.ok(!site.backups('a').includes(held));
  site.isCopyDown = false;
  t.mock.timers.tick(DAY);
  const last = await site.run('a');
  for (const store of ['a', 'copy']) assert.deepEqual(site.files(store), [last, `${last}.json`]);
});
