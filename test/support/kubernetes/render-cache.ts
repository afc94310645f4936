import { createHash, randomUUID } from 'node:crypto';
import { mkdir, readdir, readFile, realpath, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { REPOSITORY } from '../util/repository.ts';

const CACHE = join(REPOSITORY, '.cache/helm');
const CHART = join(REPOSITORY, 'chart');

let directory: Promise<string> | undefined;
let chartHash: Promise<string> | undefined;

/**
 * Returns what `render` returned for the same inputs before, also in another process. A failure is not cached.
 * @param paths the files and directories that helm reads; their content counts, not their path
 * @param inputs everything else that the output depends on
 */
export async function cacheRender(
  paths: string[],
  inputs: unknown,
  render: () => Promise<string>,
): Promise<string> {
  if (process.env['TEST_HELM_CACHE'] === 'false') return render();
  // helm reports a missing file.
  const hashes = await Promise.all(paths.map(hashPath)).catch(() => undefined);
  if (hashes === undefined) return render();
  const file = join(await (directory ??= prepareDirectory()), hash(JSON.stringify([hashes, inputs])));
  const cached = await readFile(file, 'utf8').catch(() => undefined);
  if (cached !== undefined) return cached;
  const text = await render();
  const temporary = `${file}.${randomUUID()}`;
  await writeFile(temporary, text);
  await rename(temporary, file);
  return text;
}

/** Each state of the chart has a directory. Those of other states are removed. */
async function prepareDirectory(): Promise<string> {
  const current = await hashPath(CHART);
  await mkdir(join(CACHE, current), { recursive: true });
  for (const name of await readdir(CACHE))
    if (name !== current) await rm(join(CACHE, name), { recursive: true, force: true });
  return join(CACHE, current);
}

const hash = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex');

/** Follows links, as helm does. No test changes the repository's chart, so it is read once. */
async function hashPath(path: string): Promise<string> {
  return (await realpath(path)) === CHART ? (chartHash ??= hashContent(CHART)) : hashContent(path);
}

async function hashContent(path: string): Promise<string> {
  if (!(await stat(path)).isDirectory()) return hash(await readFile(path));
  const names = (await readdir(path)).toSorted();
  return hash(JSON.stringify([names, await Promise.all(names.map((name) => hashPath(join(path, name))))]));
}
