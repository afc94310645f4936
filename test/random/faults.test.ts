import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { guardProcess } from '../support/process/process-guard.ts';

const RUNS = 12;

test(`${RUNS} runs with random faults break no invariant`, async () => {
  const child = spawn(process.execPath, [join(import.meta.dirname, 'main.ts'), `--runs=${RUNS}`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  guardProcess(child);
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
  console.log(output);
  assert.equal(code, 0);
});
