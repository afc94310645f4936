import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyReader } from '../../src/etcd/client/key-reader.ts';
import { createPageReader, type ReadPage, toRange } from '../../src/etcd/client/keys.ts';
import { findLargestNamespace } from '../../src/etcd/client/objects.ts';
import { countGroups, createLister, listPages } from '../../src/etcd/client/walk.ts';
import { EtcdError } from '../../src/etcd/errors.ts';
import { examineAndDecide } from '../support/etcd/fake-check.ts';
import { connectToModel } from '../support/ordinary/connection.ts';
import { toGuardFacts } from '../support/ordinary/facts.ts';
import { createFlood } from '../support/ordinary/floods.ts';
import { Model } from '../support/ordinary/model.ts';
import { createRandom } from '../support/util/random.ts';

const SEED = Number(process.env.TEST_SEED ?? 0);
const listSeeds = (length: number) => Array.from({ length }, (_, index) => SEED + index);
const now = new Date();
const toText = (key: Buffer) => key.toString('latin1');
const collect = async (pages: ReturnType<typeof listPages>) =>
  (await toArray(pages)).flat().map(({ key }) => toText(key));
const findPrefix = (key: Buffer) => (key.includes('/') ? key.subarray(0, key.indexOf('/') + 1) : undefined);

async function toArray<T>(items: AsyncIterable<T>) {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

async function examine(etcd: Model, beforeRequest?: () => void, hasBackup = true) {
  const { connection, cost } = connectToModel(etcd, beforeRequest);
  const facts = toGuardFacts(etcd);
  const leftOut: string[] = [];
  const onError = (_: unknown, part: string) => void leftOut.push(part);
  const decision = await examineAndDecide({
    ...facts,
    past: hasBackup ? facts.past : undefined,
    connection,
    now,
    onError,
  });
  return { ...decision, leftOut, times: cost.countedKeys / etcd.live.size };
}

test('wherever a flood sorts, the guard finds it, and etcd counts less than 20 times its keys', async () => {
  for (const seed of listSeeds(48)) {
    const { etcd, isKubernetes, parent, group } = createFlood(seed, seed % 8 === 1 ? 15_000 : 2500);
    const { cause, leftOut, times } = await examine(etcd, undefined, !isKubernetes || seed % 4 > 0);
    const context = `TEST_SEED=${seed}: ${parent}${group}, ${times} times, ${cause?.filledBy}`;
    assert.ok(times < 20, context);
    assert.deepEqual(leftOut, [], context);
    if (isKubernetes) assert.equal(cause?.namespace, group, context);
    else assert.ok(cause, context);
  }
});

test('any bytes in keys: a walk has each key once, and each group with its exact count', async () => {
  for (const seed of listSeeds(30)) {
    const random = createRandom(seed);
    const bytes = ['/', ...random.shuffle('\0\u0001-0Aaz\u0080þÿ'.split('')).slice(0, 2 + random.below(5))];
    const etcd = new Model();
    for (let at = 0; at < 2000; at += 1)
      etcd.write(Array.from({ length: 1 + random.below(9) }, () => random.pick(bytes)).join(''), 1);
    const { connection } = connectToModel(etcd);
    const { readPage } = new KeyReader(connection);
    for (const prefix of [random.pick(bytes), '']) {
      const range = toRange(Buffer.from(prefix, 'latin1'));
      const keys = [...etcd.live.keys()].filter((key) => key.startsWith(prefix)).toSorted();
      const groups = await toArray(countGroups(readPage, range, findPrefix, Infinity));
      assert.deepEqual(
        groups.map(({ first, count }) => [toText(first), count]),
        Array.from(Map.groupBy(keys, (key) => key.replace(/\/.*/s, '/')).values(), (all) => [
          all[0],
          all.length,
        ]),
        `TEST_SEED=${seed}`,
      );
      assert.deepEqual(await collect(listPages(readPage, range, 50)), keys, `TEST_SEED=${seed}`);
      assert.deepEqual(
        await collect(listPages(createPageReader(connection), range, 1 + (seed % 5))),
        keys,
        `TEST_SEED=${seed}`,
      );
    }
  }
});

test('a second listing counts each key once, and a listing misses no key while others come and go', async () => {
  const { etcd, parent } = createFlood(SEED + 1, 2000);
  const { connection, cost } = connectToModel(etcd);
  const list = createLister(createPageReader(connection), toRange(parent), 50);
  const keys = await collect(list());
  cost.countedKeys = 0;
  assert.deepEqual(await collect(list()), keys);
  assert.equal(cost.countedKeys, keys.length);

  const random = createRandom(SEED);
  const read: ReadPage = (range, limit) => {
    if (cost.requests % 3 === 0)
      for (let at = 0; at < 30; at += 1) {
        const key = `${random.pick(keys)}+`;
        etcd.write(key, etcd.live.has(key) ? undefined : 1);
      }
    return createPageReader(connection)(range, limit);
  };
  const listed = await collect(listPages(read, toRange(parent), 50));
  assert.deepEqual(
    listed.filter((key) => !key.endsWith('+')),
    keys,
  );
});

test('if the keys branch at every byte before the flood, the guard warns without its namespace', async () => {
  const etcd = new Model();
  etcd.backUp();
  for (let length = 0; length <= 60; length += 1)
    for (let at = 0; at < (length === 60 ? 20_000 : 20); at += 1)
      etcd.write(`/registry/events/${'b'.repeat(length)}a/${at}`, 300);
  for (let round = 0; round < 3; round += 1) etcd.compact();
  const { cause, leftOut, times } = await examine(etcd);
  assert.ok(times <= 20, String(times));
  assert.deepEqual([cause?.resource, cause?.namespace], ['events', undefined]);
  assert.notDeepEqual(leftOut, []);
});

test('whenever the time runs out, no further request is sent, and the guard reports that and decides', async (t) => {
  const { etcd } = createFlood(1, 1000);
  let [sent, last] = [0, Infinity];
  t.mock.method(performance, 'now', () => (sent < last ? 0 : 60_001));
  await examine(etcd, () => (sent += 1));
  const all = sent;
  for (last = 1; last < all; last = Math.ceil(last * 1.3)) {
    sent = 0;
    const { name, leftOut } = await examine(etcd, () => (sent += 1));
    assert.deepEqual([sent, name, leftOut.length > 0], [last, 'warn', true]);
  }
});

test('if only the counts of deleted keys do not fit, a flood of larger objects still gets no run', async (t) => {
  const etcd = new Model();
  for (let at = 0; at < 100; at += 1) etcd.write(`/registry/secrets/app/${at}`, 300);
  etcd.backUp();
  for (let at = 0; at < 4000; at += 1) {
    etcd.write(`/registry/secrets/shop/${at}`, 20_000);
    if (at % 1000 === 500) etcd.compact();
  }
  const { connection } = connectToModel(etcd);
  const { range } = connection.rpc;
  t.mock.method(connection.rpc, 'range', (...call: Parameters<typeof range>) => {
    if (call[0].count_only) throw new EtcdError('timeout', 'no response');
    return range(...call);
  });
  const { cause } = await examineAndDecide({
    ...toGuardFacts(etcd),
    connection,
    now,
    onError: () => undefined,
  });
  assert.deepEqual([cause?.namespace, cause?.nextStep], ['shop', undefined]);
});

test('after a slow first request, etcd gets more time for writes than the request took', async () => {
  const starts: number[] = [];
  const { connection } = connectToModel(new Model(), () => {
    if (starts.push(performance.now()) === 1)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 110);
  });
  const reader = new KeyReader(connection);
  for (const prefix of ['a', 'b']) await reader.count(prefix);
  assert.ok(Number(starts[1]) - Number(starts[0]) > 250);
});

test('a long request or a large count is followed by a pause, but a slow link is not', async (t) => {
  const etcd = new Model();
  for (let at = 0; at < 5000; at += 1) etcd.write(`many/${at}`, 1);
  let clock = 0;
  t.mock.method(performance, 'now', () => clock);
  for (const [firstMs, secondMs, prefix, pauseMs] of [
    [1, 110, 'none', 220],
    [1, 10, 'many', 20],
    [1, 10, 'none', 0],
    [110, 120, 'none', 0],
    [110, 220, 'none', 440],
  ] as const) {
    const durations = [firstMs, secondMs];
    const { connection } = connectToModel(etcd, () => (clock += durations.shift() ?? 0));
    const reader = new KeyReader(connection, { timeLimitMs: 1000 });
    await reader.count('a');
    clock += 220;
    await reader.count(prefix);
    const leftMs = 1000 - (firstMs + 220 + secondMs + pauseMs);
    reader.checkLimits(leftMs);
    assert.throws(() => reader.checkLimits(leftMs + 1), EtcdError);
    const before = Date.now();
    await reader.count('b');
    assert.ok(Date.now() - before >= pauseMs / 2);
  }
});

test('among 1000 namespaces, a flood is found if it sorts early or has most of the keys', async () => {
  for (const [flooded, size] of [
    [1100, 1500],
    [1700, 5000],
  ] as const) {
    const etcd = new Model();
    for (let namespace = 1000; namespace < 2000; namespace += 1)
      for (let at = 0; at < (namespace === flooded ? size : 3); at += 1)
        etcd.write(`/registry/events/${namespace}/${at}`, 1);
    const { readPage } = new KeyReader(connectToModel(etcd).connection);
    assert.equal(await findLargestNamespace(readPage, '/registry/', 'events'), String(flooded));
  }
});
