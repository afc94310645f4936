import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startSilentServer } from '../../support/proxies/silent-server.ts';
import { freePort } from '../../support/util/free-port.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { startJob, runJob } from '../../support/process/run-job.ts';

/** Long enough for Node to open its inspector, which takes it some milliseconds. */
const OPENING_MS = 500;

async function listens(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  try {
    await once(socket, 'connect');
    return true;
  } catch {
    return false; // refused
  } finally {
    socket.destroy();
  }
}

/** The flags of the image's entry point, without the paths of Node and the program. */
async function entryPointFlags(): Promise<string[]> {
  const dockerfile = await readFile(join(REPOSITORY, 'Dockerfile'), 'utf8');
  const entry: string[] = JSON.parse(/^ENTRYPOINT (.*)$/m.exec(dockerfile)?.[1] ?? '[]');
  assert.deepEqual([entry[0], entry.at(-1)], ['node', 'lib/main.js']);
  return entry.slice(1, -1);
}

for (const [what, flags] of [
  ['the entry point of the image', await entryPointFlags()],
  ['the program alone', []],
] as const) {
  test(`on SIGUSR1 ${what} opens no inspector, and keeps running`, async () => {
    await using silent = await startSilentServer();
    const port = await freePort();
    const env = {
      ETCDCTL_ENDPOINTS: `http://${silent.address}`,
      ETCDCTL_DIAL_TIMEOUT: '1m',
      ETCDCTL_COMMAND_TIMEOUT: '1m',
    };
    await using job = await startJob(env, { nodeArgs: [...flags, `--inspect-port=127.0.0.1:${port}`] });
    await job.waitForLine(({ msg }) => msg === 'run started');
    job.kill('SIGUSR1');
    await sleep(OPENING_MS);
    assert.equal(await listens(port), false, 'the inspector is open');
    job.kill('SIGTERM');
    const { code, stderr } = await job.finished;
    assert.deepEqual({ code, stderr }, { code: 143, stderr: '' });
  });
}

test('with the flag of the entry point, Node opens no inspector even before the first line of the program', async () => {
  assert.ok((await entryPointFlags()).includes('--disable-sigusr1'));
});

/**
 * Sets up what otherwise happens by rare chance: just before the exit, the heap is over its limit, and a thread of V8
 * compiles a function. That thread needs memory, and waits for a garbage collection.
 */
const UNLUCKY = `
const long = new Function('a', 'a = !a;'.repeat(20000));
long();
const exit = process.exit;
process.exit = (code) => {
  globalThis.ballast = new Array(16e6).fill(0);
  gc({ type: 'minor' });
  gc({ type: 'minor' });
  for (let calls = 0; calls < 20; calls++) long();
  exit(code);
};`;

const CRASH = `process.stdout.write = () => process.nextTick(() => { throw new Error('a bug'); });`;

for (const [when, preload, code, stderr] of [
  ['after a command', UNLUCKY, 0, /^$/],
  ['after a crash', UNLUCKY + CRASH, 1, /Error: a bug/],
] as const) {
  test(`the process exits ${when}, even while V8 waits for memory`, async () => {
    const nodeArgs = [
      '--expose-gc',
      '--no-incremental-marking',
      '--initial-old-space-size=64',
      `--import=data:text/javascript,${encodeURIComponent(preload)}`,
    ];
    const result = await runJob({}, { args: ['--version'], nodeArgs, timeoutMs: 120_000 });
    assert.equal(result.code, code, result.stderr);
    assert.match(result.stderr, stderr);
  });
}
