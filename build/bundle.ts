import { copyFile, cp, rm, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { build, type Metafile, type Plugin } from 'esbuild';
import { DESCRIPTIONS } from '../src/config/descriptions.ts';
import { createBuiltinsPlugin } from './builtins.ts';
import { formatNotices, NOTICES_FILE } from './notices/notices.ts';
import { copyNative, listBundledPackages, readPackageNotice } from './packages.ts';
import { createProtosPlugin } from './protos.ts';

const ROOT = dirname(import.meta.dirname);

/** The package with native code. It cannot be bundled, so it is copied. */
const NATIVE = '@node-rs/crc32';

const NODE_SCRIPT = 'chart/files/node-script.sh';

/** Defines `require`, `__dirname` and `__filename` for bundled CommonJS packages. */
const BANNER = `const require = process.getBuiltinModule('module').createRequire(import.meta.url);
const { dirname: __dirname, filename: __filename } = import.meta;`;

/** Replaces the module that reads the descriptions of the variables from the sources with its result. */
const DESCRIPTIONS_PLUGIN: Plugin = {
  name: 'descriptions',
  setup: (bundler) =>
    bundler.onLoad({ filter: /\/src\/config\/descriptions\.ts$/ }, () => ({
      contents: `export const DESCRIPTIONS = ${JSON.stringify(DESCRIPTIONS)};`,
    })),
};

/**
 * Replaces `directory` with everything that runs: `lib/main.js` with its chunks, the native code, the package.json of
 * each bundled package, and the notices file with their licenses.
 */
export async function bundle(directory: string): Promise<Metafile> {
  await rm(directory, { recursive: true, force: true });
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: ['src/main.ts'],
    outdir: join(directory, 'lib'),
    chunkNames: 'chunks/[name]-[hash]',
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    external: [NATIVE],
    banner: { js: BANNER },
    plugins: [createBuiltinsPlugin(ROOT), createProtosPlugin(ROOT), DESCRIPTIONS_PLUGIN],
    metafile: true,
    logLevel: 'warning',
  });
  for (const name of ['package.json', 'LICENSE']) await copyFile(join(ROOT, name), join(directory, name));
  await cp(join(ROOT, NODE_SCRIPT), join(directory, NODE_SCRIPT));
  const bundled = listBundledPackages(metafile).toSorted();
  // Scanners find a package by its package.json, at the path where npm installed it.
  for (const path of bundled)
    await cp(join(ROOT, path, 'package.json'), join(directory, path, 'package.json'));
  const packages = [...bundled, ...(await copyNative(NATIVE, ROOT, directory))];
  const notices = await Promise.all(packages.map((path) => readPackageNotice(path, ROOT)));
  const title = 'etcd-upkeep includes the following third-party software, under these licenses.';
  await writeFile(join(directory, NOTICES_FILE), `${title}\n\n${formatNotices(notices)}`);
  return metafile;
}

if (import.meta.main) await bundle(resolve(process.argv[2] ?? join(ROOT, 'dist')));
