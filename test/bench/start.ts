import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { bundle } from '../../build/bundle.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { measureFirstCall } from './measure.ts';
import { median } from './pairs.ts';
import { buildFigureRow, type Row } from './rows.ts';

const STARTS = 10;

/** Measures the time until the job's first request to etcd. */
export async function benchStart(): Promise<Row[]> {
  await using scratch = await scratchFolder('start');
  const cached = { NODE_COMPILE_CACHE: join(scratch.path, 'cache') };
  const app = join(scratch.path, 'dist');
  await bundle(app);
  // The layout of the installed package.
  for (const path of ['package.json', 'bin'])
    await cp(join(REPOSITORY, path), join(scratch.path, path), { recursive: true });
  // What the node script leaves for the container, on a node without a release.
  for (const name of ['environ', 'image', 'cwd']) await writeFile(join(scratch.path, name), '');
  const rows: Row[] = [];
  for (const [how, script, env] of [
    ['from the sources', 'src/main.ts', {}],
    ['the image, without its container', join(app, 'lib/main.js'), cached],
    ['the npm package', join(scratch.path, 'bin/etcd-upkeep.cjs'), {}],
    [
      'the node script, without its container',
      join(app, 'lib/main.js'),
      { ...cached, ETCD_UPKEEP_NODE: scratch.path },
    ],
  ] as const) {
    await measureFirstCall(script, env, 'to the end'); // fills the cache of compiled sources, which is written when a process ends
    const starts: number[] = [];
    for (let run = 0; run < STARTS; run += 1) starts.push(await measureFirstCall(script, env));
    rows.push(buildFigureRow(`start to first call, ${how}`, `${Math.round(median(starts))} ms`));
  }
  return rows;
}
