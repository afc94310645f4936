import assert from 'node:assert/strict';
import { cp, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startCluster } from '../support/etcd/cluster.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { runProgram } from '../support/process/run-program.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { findLicense } from './find-license.ts';

export const NPM_TIMEOUT_MS = 5 * 60_000;
/** The bundle has less than 6 MiB. With their own files, its packages have ten times as much. */
const MAX_KIB = 10 * 1024;
const SOURCES = [
  '.gitignore',
  '.npmrc',
  'LICENSE',
  'README.md',
  'bin',
  'build',
  'chart/files',
  'krew',
  'package.json',
  'package-lock.json',
  'src',
  'systemd',
  'tsconfig.json',
];

export const runNpm = (args: string[], cwd: string): Promise<string> =>
  runProgram('npm', [...args, '--loglevel=error', '--no-audit', '--prefer-offline'], {
    cwd,
    timeoutMs: NPM_TIMEOUT_MS,
  });

/** Copies what the package is built from. `npm pack` changes package.json for a moment, and other tests read it. */
export async function copySources(checkout: string): Promise<void> {
  for (const path of SOURCES) await cp(join(REPOSITORY, path), join(checkout, path), { recursive: true });
}

/** Runs `npm install --global` with a prefix of its own. Returns the package's directory and its command. */
export async function installGlobally(source: string, prefix: string) {
  await runNpm(['install', '--global', '--prefix', prefix, source], '/');
  return {
    installed: join(prefix, 'lib/node_modules/etcd-upkeep'),
    command: join(prefix, 'bin/etcd-upkeep'),
  };
}

/** Asserts that an installed package has the bundle, and no other package than the one with native code. */
export async function assertOnlyBundle(installed: string): Promise<void> {
  const list = async (path: string): Promise<string[]> => (await readdir(join(installed, path))).toSorted();
  assert.deepEqual(await list('.'), [
    'LICENSE',
    'README.md',
    'bin',
    'dist',
    'node_modules',
    'package.json',
    'systemd',
  ]);
  assert.deepEqual(await list('node_modules'), ['@node-rs']);
  assert.deepEqual(await list('dist'), ['THIRD-PARTY-NOTICES.txt', 'chart', 'lib', 'node_modules']);
  const notices = await readFile(join(installed, 'dist/THIRD-PARTY-NOTICES.txt'), 'utf8');
  assert.match(findLicense(notices, 'npm: pino '), /MIT/);
  const kib = Number.parseInt(await runProgram('du', ['-sk', installed]), 10);
  assert.ok(kib < MAX_KIB, `${kib} KiB`);
}

/** Asserts that an installed package takes and lists a backup, and writes nothing into its own directory. */
export async function assertBacksUp(installed: string, command: string): Promise<void> {
  await using cluster = await startCluster({ tls: true });
  await using store = await scratchFolder('store');
  const env = { ...cluster.env, BACKUP_STORE: `file://${store.path}`, CLUSTER_NAME: 'prod' };
  const files = await readdir(installed, { recursive: true });
  const run = await runJob(env, { script: command });
  assertRunEnded(run, 0, 'nothing-needed');
  assert.equal(run.stderr, '');
  const list = await runJob(env, { script: command, args: ['list', '-o', 'json'] });
  assert.equal(list.code, 0, list.stderr);
  assert.match(list.stdout, /\.db\.zst"/);
  assert.deepEqual(await readdir(installed, { recursive: true }), files);
}
