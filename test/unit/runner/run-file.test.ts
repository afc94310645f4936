import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Result } from '../../runner/run-file.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const HEADER = `
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
test('passes', () => {});
`;

const FAILING = {
  'after-throws': `after(() => { throw new Error('in the hook'); });`,
  'throws-after-await': `await sleep(50); throw new Error('at the top level');`,
  'fails-after-await': `await sleep(50); test('fails', () => assert.fail());`,
  'not-awaited': `test('forgets to await', () => { assert.rejects(sleep(50)); });`,
  'exits-early': `test('exits', () => process.exit(0));`,
  killed: `test('is killed', () => process.kill(process.pid, 'SIGKILL'));`,
  'stays-open': 'setInterval(() => {}, 1000);',
};
const PASSING = { 'passes-after-await': `await sleep(50); test('takes a while', () => sleep(4000));` };

test('the runner fails each file that node --test fails, and a file that exits early or never', async () => {
  await using scratch = await scratchFolder('runner');
  const cases = Object.entries({ ...FAILING, ...PASSING });
  for (const [name, code] of cases) await writeFile(join(scratch.path, `${name}.mjs`), `${HEADER}${code}\n`);
  // In another process, because node:test refuses to run files from within a test.
  const script = join(scratch.path, 'main.mjs');
  await writeFile(
    script,
    `import { runFile } from ${JSON.stringify(join(REPOSITORY, 'test/runner/run-file.ts'))};
    const options = { env: process.env, execArgv: [], signal: new AbortController().signal };
    const files = process.argv.slice(2).map((name) => import.meta.dirname + '/' + name + '.mjs');
    console.log(JSON.stringify(await Promise.all(files.map((file) => runFile(file, options)))));`,
  );

  const output = await runProgram(process.execPath, [script, ...cases.map(([name]) => name)], {
    env: plainEnv({ TEST_EXIT_GRACE_MS: '3000', NODE_COMPILE_CACHE: join(REPOSITORY, '.cache/compile') }),
  });

  const results: Result[] = JSON.parse(output.trimEnd().split('\n').at(-1) ?? '');
  const failed = results.filter((result) => result.failed > 0);
  assert.deepEqual(
    failed.map(({ failures }) => /([\w-]+)\.mjs/.exec(failures.join())?.[1]),
    Object.keys(FAILING),
  );
  assert.equal(results.at(-1)?.passed, 2);
});
