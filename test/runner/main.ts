import { execFile } from 'node:child_process';
import { setMaxListeners } from 'node:events';
import { existsSync, globSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { inspect, parseArgs } from 'node:util';
import { REPOSITORY } from '../support/util/repository.ts';
import { findCiJob } from './ci-jobs.ts';
import { isLong, isSlow } from './long-tests.ts';
import { type Job, Pool } from './pool.ts';
import { clock, print, showProgress } from './progress.ts';
import { type Result, runFile } from './run-file.ts';
import { takesSnapshots } from './snapshots.ts';
import { isTier, TIERS, type Tier } from './tiers.ts';

// Runs tiers, directories or test files in one pool: `node test/runner/main.ts unit test/core/lock.test.ts`.

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    'test-name-pattern': { type: 'string', multiple: true, default: [] },
    /** Leaves out the long tests. */
    short: { type: 'boolean' },
    /** Runs only the files of this job on GitHub. */
    job: { type: 'string' },
    /** Also runs `npm run check`. */
    check: { type: 'boolean' },
    /** Rewrites the snapshots. Without a path, it selects the files that take snapshots. */
    'update-snapshots': { type: 'boolean' },
    /** A file that carries the counts and failures from one command to the next. */
    results: { type: 'string' },
  },
});
const patterns = values['test-name-pattern'];
if (values['update-snapshots'] && patterns.length > 0)
  throw new Error('--test-name-pattern would delete the snapshots of the other tests');

const TIMES = join(REPOSITORY, '.cache/test-times.json');
const times: Record<string, { seconds: number; cpu: number }> = {};
const total: Result = { passed: 0, failed: 0, skipped: 0, failures: [], ...readJson(values.results) };
const interrupt = new AbortController();
const { signal } = interrupt;
let bundled: Promise<string> | undefined;
let toolsMs = 0;

const readSize = (file: string): number => statSync(join(REPOSITORY, file)).size;

/** The selected files, the largest first: they tend to take longer. */
function selectFiles(): string[] {
  const isSnapshotRun = values['update-snapshots'] && positionals.length === 0;
  const files = (isSnapshotRun ? ['test'] : positionals).flatMap((arg) => {
    const paths = globSync([arg, `${isTier(arg) ? `test/${arg}` : arg}/**/*.test.ts`], { cwd: REPOSITORY });
    const found = paths.filter((path) => path.endsWith('.test.ts') && isTier(path.split('/')[1] ?? ''));
    if (found.length === 0) throw new Error(`not a tier or a test file in a tier: ${arg}`);
    return found;
  });
  return [...new Set(files)]
    .filter((file) => !(values.short && isLong(file)) && (!isSnapshotRun || takesSnapshots(file)))
    .filter((file) => values.job === undefined || findCiJob(file) === values.job)
    .toSorted((a, b) => readSize(b) - readSize(a));
}

function record({ passed, failed, skipped, failures }: Result): void {
  if (signal.aborted) return; // an interrupted test has not failed
  total.passed += passed;
  total.failed += failed;
  total.skipped += skipped;
  total.failures.push(...failures);
  for (const failure of failures) print(`\n${failure}\n`);
}

const recordError = (what: string) => (error: unknown) => {
  const failure = `✖ ${what}\n${typeof error === 'string' ? error : inspect(error)}`;
  record({ passed: 0, failed: 1, skipped: 0, failures: [failure] });
};

/** Shows the command's standard error, and rejects with all its output. */
function runCommand(command: string, ...args: string[]): Promise<void> {
  return new Promise((resolve, reject) => {
    execFile(command, args, { cwd: REPOSITORY, signal }, (error, stdout) =>
      error ? reject(`${stdout}${error.message}`) : resolve(),
    ).stderr?.on('data', (chunk: string) => print(chunk.trimEnd()));
  });
}

const runCheck = () => runCommand('npm', 'run', '--silent', 'check').catch(recordError('npm run check'));

/** The job as the image has it: it starts in half the time that the sources take. */
async function bundleJob(): Promise<string> {
  const { bundle } = await import('../../build/bundle.ts');
  await bundle(join(REPOSITORY, '.cache/bundle'));
  return join(REPOSITORY, '.cache/bundle/lib/main.js');
}

/** Returns the environment of the tier's files. A file that runs without its tier builds its own tools, if it has a network. */
async function prepareTier(name: string, tier: Tier): Promise<NodeJS.ProcessEnv> {
  const env = { ...process.env };
  if ((positionals.includes(name) || name === 'e2e') && tier.tools.length > 0) {
    const begun = performance.now();
    // Niced, because other tiers are already running.
    await runCommand(
      'nice',
      '-n',
      '10',
      process.execPath,
      'test/runner/tools.ts',
      name,
      ...(values.short ? ['--short'] : []),
    );
    toolsMs += performance.now() - begun;
  }
  if (name !== 'unit') env.JOB_SCRIPT ??= await (bundled ??= bundleJob());
  return { ...env, ...(await tier.prepare?.()) };
}

function createJob(file: string, tier: Tier, env: NodeJS.ProcessEnv): Job {
  const execArgv = [
    ...(tier.imports ?? []).map((path) => `--import=${path}`),
    ...patterns.map((pattern) => `--test-name-pattern=${pattern}`),
    ...(values['update-snapshots'] ? ['--test-update-snapshots'] : []),
  ];
  async function run(): Promise<void> {
    if (signal.aborted) return;
    const begun = performance.now();
    const result = await runFile(file, { env, execArgv, signal });
    times[file] = { seconds: Math.round((performance.now() - begun) / 100) / 10, cpu: result.cpu };
    record(result);
  }
  const rank = isSlow(file) ? 1 : tier.isQuick ? 3 : 2;
  return {
    name: file.replace(/^test\/|\.test\.ts$/g, ''),
    rank,
    tier,
    run: () => run().catch(recordError(file)),
  };
}

async function runAll(files: string[]): Promise<void> {
  using pool = new Pool();
  let preparing: string[] = [];
  using _progress = showProgress(() => {
    const running = [...preparing, ...[...pool.running].map(({ name }) => name)].join(', ');
    const done = `${Object.keys(times).length} of ${files.length} files`;
    return [done, `${total.failed} failed`, clock(performance.now()), running].join(' · ');
  });
  if (values.check) pool.add({ name: 'check', rank: 0, tier: {}, run: runCheck });
  const alone: Job[] = [];
  for (const [name, tier] of Object.entries<Tier>(TIERS)) {
    const own = files.filter((file) => file.startsWith(`test/${name}/`));
    if (own.length === 0 || signal.aborted) continue;
    preparing = [`preparing ${name}`];
    const env = await prepareTier(name, tier).catch(recordError(`the tier ${name} was not run`));
    preparing = [];
    if (!env) continue;
    const shared: Job[] = [];
    for (const file of own) (tier.alone?.includes(file) ? alone : shared).push(createJob(file, tier, env));
    pool.add(...shared);
  }
  await pool.drain();
  for (const job of alone) {
    pool.add(job);
    await pool.drain();
  }
}

/** Prints the ten slowest files. Files overlap, so the CPU time shows better what the run would gain without one. */
function printTimes(): void {
  const slowest = Object.entries(times).toSorted(([, a], [, b]) => b.seconds - a.seconds);
  print('\n time    CPU');
  for (const [file, { seconds, cpu }] of slowest.slice(0, 10))
    print(`${clock(seconds * 1000).padStart(5)}  ${clock(cpu * 1000).padStart(5)}  ${file}`);
  print(`${clock(toolsMs).padStart(5)}         finding or building tools\n`);
}

function readJson(path: string | undefined): object {
  return path !== undefined && existsSync(path) ? JSON.parse(readFileSync(path, 'utf8') || '{}') : {};
}

function writeJson(path: string, value: object): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `${JSON.stringify(value, undefined, 1)}\n`);
}

process.env['NODE_COMPILE_CACHE'] ??= join(REPOSITORY, '.cache/compile');
// Each running file adds listeners to the process and to the signal.
process.setMaxListeners(0);
setMaxListeners(0, signal);
for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => interrupt.abort());
await runAll(selectFiles());

if (!signal.aborted && patterns.length === 0) writeJson(TIMES, { ...readJson(TIMES), ...times });
if (values.results !== undefined) writeJson(values.results, total);
if (Object.keys(times).length > 10) printTimes();
if (total.failed > 0) print(`\nWhat failed:\n\n${total.failures.join('\n\n')}\n`);
print(
  `${signal.aborted ? 'interrupted after' : 'finished in'} ${clock(performance.now())}, ${total.skipped} skipped`,
);
print(`${total.passed} passed, ${total.failed} failed`);
if (signal.aborted || total.failed > 0 || total.passed === 0) process.exitCode = 1;
