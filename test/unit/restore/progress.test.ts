import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reportProgress } from '../../../src/restore/progress.ts';
import { fake } from './facts.ts';

test('a restore is never silent for 15 s, except at a prompt', async (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] });
  const notes: string[] = [];
  const countLinesIn = (seconds: number): number => {
    notes.length = 0;
    t.mock.timers.tick(seconds * 1000);
    return notes.length;
  };
  const context = reportProgress(
    fake({ note: (text) => void notes.push(text), readLine: async () => 'yes' }),
  );
  assert.deepEqual([countLinesIn(15), countLinesIn(15)], [1, 1]);

  context.note('the next step');
  assert.equal(countLinesIn(10), 0);

  const answer = context.readLine?.();
  assert.equal(countLinesIn(600), 0);
  assert.equal(await answer, 'yes');
  assert.equal(countLinesIn(15), 1);

  context[Symbol.dispose]();
  assert.equal(countLinesIn(600), 0);
});
