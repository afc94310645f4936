import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '../support/process/run-program.ts';
import { imageEtcdutl } from '../support/tools/tools.ts';
import { CACHE, runEngine } from './engine.ts';

/** Replaces the official etcd image, from which the Dockerfile copies etcdutl. */
export const ETCDUTL = 'localhost/etcdutl:3.6';

/** Returns the path of a program, which can be a name on the PATH. */
export const locate = async (program: string): Promise<string> =>
  (await runProgram('sh', ['-c', 'command -v "$1"', 'sh', program])).trim();

/** Builds with layers, so that an unchanged image keeps its ID and the layers built on it stay cached. */
export async function prepareEtcdutl(): Promise<void> {
  const folder = join(CACHE, 'etcdutl');
  await mkdir(folder, { recursive: true });
  await copyFile(await locate(await imageEtcdutl()), join(folder, 'etcdutl'));
  await writeFile(join(folder, 'Dockerfile'), 'FROM scratch\nCOPY etcdutl /usr/local/bin/\n');
  await runEngine('buildah', ['bud', '--isolation=chroot', '--layers', '--tag', ETCDUTL, folder]);
}
