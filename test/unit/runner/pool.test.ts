import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Pool, type Scheduling } from '../../runner/pool.ts';

/** A pool on two cores, with jobs that end on request. */
function createPool(t: TestContext) {
  t.mock.timers.enable({ apis: ['setInterval'] });
  let busyCores = 0;
  const pool = new Pool(2, () => busyCores);
  const ends = new Map<string, () => void>();
  return {
    pool,
    add: (names: string, rank = 1, tier: Scheduling = {}) => {
      for (const name of names)
        pool.add({ name, rank, tier, run: () => new Promise((resolve) => ends.set(name, resolve)) });
    },
    end: async (names: string) => {
      for (const name of names) {
        ends.get(name)?.();
        await setImmediate();
      }
    },
    waitOneSecond: (busy: number) => {
      busyCores = busy;
      t.mock.timers.tick(1000);
    },
    listRunning: () => [...pool.running].map(({ name }) => name).join(''),
  };
}

test('the pool grows while the CPU has room, up to a cap, and shrinks when it is saturated', async (t) => {
  const { add, end, waitOneSecond, listRunning } = createPool(t);
  add('abcdefghij');
  waitOneSecond(1.8);
  assert.equal(listRunning(), 'ab');
  waitOneSecond(1);
  assert.equal(listRunning(), 'abc');
  for (let second = 0; second < 5; second += 1) waitOneSecond(0);
  assert.equal(listRunning(), 'abcdef');
  for (const name of 'abcde') {
    waitOneSecond(2);
    await end(name);
  }
  assert.equal(listRunning(), 'fg');
});

test('a job with a lower rank starts first, unless its tier is at its limit', async (t) => {
  const { pool, add, end, listRunning } = createPool(t);
  add('abcd', 2, { isQuick: true });
  add('xy', 1, { maxParallel: 1 });
  assert.equal(listRunning(), 'abc');
  await end('a');
  assert.equal(listRunning(), 'bc');
  await end('b');
  assert.equal(listRunning(), 'cxd');
  await Promise.all([pool.drain(), end('cxdy')]);
  assert.equal(listRunning(), '');
});
