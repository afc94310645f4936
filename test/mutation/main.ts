import { execFileSync, spawnSync } from 'node:child_process';
import { cp, mkdir, open, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { transform } from 'esbuild';
import { isLong } from '../runner/long-tests.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { FAULTS, type Fault } from './faults.ts';

// Applies each fault to a copy of the checkout, and reports which command finds it: `npm run test:mutation [-- NAME...]`.
// Any failing test counts, so the tests must pass without a fault. Their output is in .cache/mutation/NAME.log.

/** How many of the faults `npm test` may miss. */
const MAX_CI_ONLY = 6;
const CACHE = join(REPOSITORY, '.cache');
const LOGS = join(CACHE, 'mutation');
const NOT_COPIED = ['.cache', '.git', 'dist', 'node_modules'];

const isInNpmTest = (file: string): boolean => /^test\/(unit|core)\//.test(file);

async function copyCheckout(copy: string): Promise<void> {
  for (const name of await readdir(REPOSITORY))
    if (!NOT_COPIED.includes(name)) await cp(join(REPOSITORY, name), join(copy, name), { recursive: true });
  // Hard links, because the bundler refuses packages whose real path is outside of the copy.
  execFileSync('cp', ['-al', `${join(REPOSITORY, 'node_modules')}/.`, join(copy, 'node_modules')]);
  await mkdir(join(copy, '.cache'));
  await symlink(join(CACHE, 'tools'), join(copy, '.cache/tools'));
}

/** @returns the first test file that fails with the fault; undefined if all pass */
async function findFailingFile(copy: string, fault: Fault): Promise<string | undefined> {
  const path = join(copy, fault.file);
  const source = await readFile(path, 'utf8');
  const parts = source.split(fault.find);
  if (parts.length !== 2) throw new Error(`${fault.name}: its text must occur exactly once in ${fault.file}`);
  const mutated = parts.join(fault.replace);
  // A syntax error would fail every test, and count as found.
  await transform(mutated, { loader: 'ts', sourcefile: fault.file });
  await writeFile(path, mutated);
  try {
    return await runTests(copy, fault);
  } finally {
    await writeFile(path, source);
  }
}

async function runTests(copy: string, { name, tests }: Fault): Promise<string | undefined> {
  await using log = await open(join(LOGS, `${name}.log`), 'w');
  const env: NodeJS.ProcessEnv = { ...process.env, JOB_SCRIPT: undefined };
  const files = tests.filter((file) => !isLong(file));
  for (const file of files.toSorted((a, b) => Number(isInNpmTest(b)) - Number(isInNpmTest(a)))) {
    // As in a complete tier, the job runs from the bundle, which starts twice as fast.
    if (!file.startsWith('test/unit/') && env.JOB_SCRIPT === undefined) {
      execFileSync(process.execPath, ['build/bundle.ts'], { cwd: copy });
      env.JOB_SCRIPT = join(copy, 'dist/lib/main.js');
    }
    const args = ['test/runner/main.ts', file];
    const { status } = spawnSync(process.execPath, args, {
      cwd: copy,
      env,
      stdio: ['ignore', log.fd, log.fd],
    });
    if (status === 1) return file;
    if (status !== 0) throw new Error(`${file} ended without a result: see ${join(LOGS, name)}.log`);
  }
  return undefined;
}

function getFault(name: string): Fault {
  const fault = FAULTS.find((one) => one.name === name);
  if (fault === undefined) throw new Error(`there is no fault ${name} in test/mutation/faults.ts`);
  return fault;
}

async function main(names: string[]): Promise<boolean> {
  const faults = names.length === 0 ? FAULTS : names.map(getFault);
  for (const directory of [LOGS, join(CACHE, 'tools')]) await mkdir(directory, { recursive: true });
  await using copy = await scratchFolder('mutation', CACHE);
  await copyCheckout(copy.path);
  const totals = { 'npm test': 0, '.ci/run only': 0, nothing: 0 };
  for (const fault of faults) {
    const file = await findFailingFile(copy.path, fault);
    const finder = file === undefined ? 'nothing' : isInNpmTest(file) ? 'npm test' : '.ci/run only';
    totals[finder] += 1;
    console.log(`${fault.name.padEnd(38)}${finder.padEnd(14)}${file ?? ''}`.trimEnd());
  }
  const counts = Object.entries(totals).map(([finder, count]) => `${count} by ${finder}`);
  console.log(`\nFaults found: ${counts.join(', ')}`);
  return totals.nothing === 0 && totals['.ci/run only'] <= MAX_CI_ONLY;
}

process.exitCode = (await main(process.argv.slice(2))) ? 0 : 1;
