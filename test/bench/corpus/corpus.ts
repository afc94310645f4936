import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { REPOSITORY } from '../../support/util/repository.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { KUBERNETES_VERSION } from '../../support/tools/tool-list.ts';
import type { Corpus } from './content.ts';
import { buildCorpus } from './make.ts';

const CACHE = join(REPOSITORY, '.cache/corpus');
const SOURCES = import.meta.dirname;

/** Returns the path of a cached snapshot, which is rebuilt when its generator changes. */
export async function getCorpusFile(corpus: Corpus, print: (text: string) => void): Promise<string> {
  const name = `${corpus}-${await hashSources()}.db`;
  const file = join(CACHE, name);
  if (existsSync(file)) return file;
  await mkdir(CACHE, { recursive: true });
  await using folder = await scratchFolder('corpus', CACHE);
  const temporary = join(folder.path, name);
  print(`Making the corpus ${corpus}, once: some minutes`);
  const began = performance.now();
  const writes = await buildCorpus(corpus, temporary, folder.path);
  print(`${corpus}: ${writes} writes in ${((performance.now() - began) / 1000).toFixed(0)} s`);
  await rename(temporary, file);
  for (const other of await readdir(CACHE))
    if (other.startsWith(`${corpus}-`) && other !== name) await rm(join(CACHE, other));
  return file;
}

async function hashSources(): Promise<string> {
  const hash = createHash('sha256').update(KUBERNETES_VERSION);
  const files = await readdir(SOURCES, { recursive: true });
  for (const file of files.filter((path) => /(?<!\.test)\.ts$/.test(path)).toSorted())
    hash.update(`${file}\0`).update(await readFile(join(SOURCES, file)));
  return hash.digest('hex').slice(0, 12);
}
