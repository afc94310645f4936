import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * A snapshot passes through thousands of short-lived buffers, whose memory V8 does not count as young objects. A young
 * generation that stays small frees them in time, which saves 60 MiB. With incremental marking, they cause dozens of full
 * collections, which double the time of a read-back.
 */
export const GARBAGE_FLAGS = ['--semi-space-growth-factor=1', '--no-incremental-marking'];

/** Lets the young generation grow again, as by default. Thousands of requests then take a third less CPU time, and 50 MiB more. */
export const allowMoreGarbage = (): void => setFlagsFromString('--semi-space-growth-factor=2');

let collect: unknown;

/**
 * Frees unused memory immediately.
 *
 * Call it before `process.exit`, which waits for V8's compiler threads. If the heap is full, they wait for a collection that
 * never comes, and the process hangs: https://github.com/nodejs/node/issues/54918. It can be removed when that is fixed.
 */
export function collectGarbage(): void {
  if (collect === undefined) {
    setFlagsFromString('--expose-gc');
    collect = runInNewContext('gc');
  }
  if (typeof collect === 'function') collect();
}

/** More files than a store normally has. */
const MANY = 10_000;

/**
 * Makes V8 collect garbage earlier if a listing has many objects. Otherwise the garbage grows to several times the live
 * data: 50,000 files in a store took 380 MiB, of which 20 were in use. The flag slows down a run, so it is set only when
 * needed. This tunes V8: there is no upstream issue to wait for.
 */
export function shrinkHeapIfMany(count: number): void {
  if (count >= MANY) setFlagsFromString('--optimize-for-size');
}
