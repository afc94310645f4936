import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import packageJson from '../../package.json' with { type: 'json' };
import type { Cluster } from '../support/etcd/cluster.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import type { S3Server } from '../support/stores/s3-server.ts';
import { age, etcdctl } from '../support/tools/tools.ts';
import { type Bench, printProgress } from './context.ts';
import { runTimedCommand, type Timing, sumTimings } from './measure.ts';
import { getShaEnv } from './sha.ts';

/** The job's own zstd level, so that both sides compress equally hard. */
const LEVEL = '-2';
export const ZSTD = `\`zstd ${LEVEL}\``;

/** A file that the baseline created, and its cost. */
export interface Artifact {
  file: string;
  spent: Timing;
}

/** `etcdctl snapshot save`, which returns when the file is on the disk. */
export async function saveSnapshot(
  { folder }: Bench,
  cluster: Cluster,
  from = cluster.member(0),
): Promise<Artifact> {
  const file = join(folder, 'peer.db');
  await rm(file, { force: true });
  const args = ['snapshot', 'save', file, '--endpoints', from.clientUrl];
  return { file, spent: await runTimedCommand(await etcdctl(), args, getTlsEnv(cluster)) };
}

/** Compresses with zstd, and keeps the input file. */
export async function compress(of: string): Promise<Artifact> {
  const file = `${of}.zst`;
  await rm(file, { force: true });
  return { file, spent: await runTimedCommand('zstd', [LEVEL, '-q', of]) };
}

/** Compresses and encrypts concurrently, through a pipe. */
export async function compressAndEncrypt(of: string, { key }: Bench): Promise<Artifact> {
  const file = `${of}.zst.age`;
  await rm(file, { force: true });
  const script = 'zstd "$1" -q -c "$2" | "$3" -r "$4" -o "$5"';
  const args = ['-o', 'pipefail', '-c', script, 'pipe', LEVEL, of, await age(), key.recipient, file];
  return { file, spent: await runTimedCommand('bash', args) };
}

/** Waits until the file is on the disk, which zstd does not and the job does. */
export const sync = (file: string): Promise<Timing> => runTimedCommand('sync', [file]);

/**
 * Installs lib-storage with our version of the SDK, once, and returns the directory. As a devDependency it would hide the
 * SDK from `npm sbom --omit dev`, which leaves out everything that a devDependency needs.
 */
async function installSdk(): Promise<string> {
  const version = packageJson.dependencies['@aws-sdk/client-s3'];
  const directory = join(REPOSITORY, `.cache/aws-sdk-${version}`);
  const packages = ['client-s3', 'lib-storage'].map((name) => `@aws-sdk/${name}@${version}`);
  if (!existsSync(join(directory, 'package-lock.json')))
    await runProgram(
      'npm',
      ['install', `--prefix=${directory}`, '--ignore-scripts', '--no-audit', ...packages],
      { timeoutMs: 600_000 },
    );
  return directory;
}

/** Uploads a file with the SDK's defaults: four concurrent parts of 5 MiB. The process start is not counted. */
export async function upload(server: S3Server, file: string): Promise<Timing> {
  const script = join(REPOSITORY, 'test/bench/upload.ts');
  const args = [script, await installSdk(), server.bucket, file];
  const how = { env: plainEnv({ ...getShaEnv(), ...server.env() }), timeoutMs: 600_000 };
  return JSON.parse(await runProgram(process.execPath, args, how));
}

/** What an operator's script does for a backup: save a follower's snapshot, and compress it. */
export async function backUpByHand(bench: Bench, cluster: Cluster): Promise<Timing> {
  const saved = await saveSnapshot(bench, cluster, (await cluster.followers())[0]);
  const compressed = await compress(saved.file);
  return sumTimings([saved.spent, compressed.spent, await sync(compressed.file)]);
}

/** Backs up, compacts, and defragments one member after another. @param window the revisions to keep */
export async function maintainByHand(bench: Bench, cluster: Cluster, window: number): Promise<Timing> {
  const ctl = await etcdctl();
  const spent = [await backUpByHand(bench, cluster)];
  const [status] = await cluster.status();
  const revision = String(Math.max(1, (status?.revision ?? 0) - window));
  spent.push(
    await runTimedCommand(ctl, ['compact', '--physical', revision, '--command-timeout=10m'], cluster.env),
  );
  for (const member of cluster.members) {
    const defrag = ['defrag', '--endpoints', member.clientUrl, '--command-timeout=10m'];
    spent.push(await runTimedCommand(ctl, defrag, getTlsEnv(cluster)));
  }
  const [backup, compact, ...defragment] = spent.map(({ seconds }) => Math.round(seconds * 1000));
  printProgress(`backup ${backup} ms, compact ${compact} ms, defragment ${defragment.join(' + ')} ms`);
  return sumTimings(spent);
}

export const disarmByHand = async (cluster: Cluster): Promise<Timing> =>
  runTimedCommand(await etcdctl(), ['alarm', 'disarm'], cluster.env);

function getTlsEnv({ env }: Cluster): Record<string, string> {
  const { ETCDCTL_ENDPOINTS: _unused, ...rest } = env;
  return rest;
}
