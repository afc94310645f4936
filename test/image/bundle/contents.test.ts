import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, describe, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { listBundledPackages } from '../../../build/packages.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { runJob } from '../../support/process/run-job.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { findLicense } from '../find-license.ts';
import { buildBundle } from './build-bundle.ts';
import { buildAwsEnv } from '../../support/stores/s3-server.ts';

const NATIVE = /^node_modules\/@node-rs\/crc32/;
const MAX_BYTES = 7 * 2 ** 20;

const built = await buildBundle();
after(() => built[Symbol.asyncDispose]());
const lock = JSON.parse(await readFile(join(REPOSITORY, 'package-lock.json'), 'utf8'));

const filterLicences = (files: string[]): string[] =>
  files.filter((file) => /^(licen[cs]e|notice)/i.test(file));

interface PackageJson {
  name: string;
  version: string;
  license?: string;
  dependencies: Record<string, string>;
  bundleDependencies?: string[];
}

const readPackageJson = async (folder: string): Promise<PackageJson> =>
  JSON.parse(await readFile(join(folder, 'package.json'), 'utf8'));

describe("the bundle's packages", () => {
  test('the bundle has the name, version and licence of each bundled package, and of no other', async () => {
    const packages = listBundledPackages(built.metafile);
    assert.ok(packages.length > 50, packages.join());
    const found = (await readdir(join(built.folder, 'node_modules'), { recursive: true }))
      .filter((path) => path.endsWith('package.json'))
      .map((path) => join('node_modules', dirname(path)));
    assert.deepEqual(found.filter((path) => !NATIVE.test(path)).toSorted(), packages.toSorted());
    assert.equal(
      found.filter((path) => NATIVE.test(path)).length,
      2,
      'the package, and its part for this machine',
    );
    for (const path of found) {
      const { name, version, license } = await readPackageJson(join(built.folder, path));
      assert.ok(path.endsWith(`node_modules/${name}`), path);
      assert.equal(version, lock.packages[path].version, path);
      assert.ok(license, path);
    }
  });

  test('no bundled package is marked as dev in the lock file', () => {
    for (const path of listBundledPackages(built.metafile))
      assert.ok(!lock.packages[path].dev && !lock.packages[path].devOptional, path);
  });

  test('npm sbom --omit dev lists every bundled package', async () => {
    const args = ['sbom', '--omit=dev', '--package-lock-only', '--sbom-format=cyclonedx'];
    const sbom: { components: { 'bom-ref': string }[] } = JSON.parse(
      await runProgram('npm', args, { cwd: REPOSITORY }),
    );
    const listed = new Set(sbom.components.map((component) => component['bom-ref']));
    for (const path of listBundledPackages(built.metafile)) {
      const { name, version } = await readPackageJson(join(built.folder, path));
      assert.ok(listed.has(`${name}@${version}`), `${path} is missing: does a devDependency need it?`);
    }
  });

  test('dependencies lists exactly the packages that our code in the bundle imports', async () => {
    const imported = Object.entries(built.metafile.inputs)
      .filter(([file]) => /^(src|build)\//.test(file))
      .flatMap(([, { imports }]) => imports.map(({ path, original = path }) => original))
      .flatMap((specifier) => /^(?!node:)(@[^/]+\/)?\w[^/]*/.exec(specifier)?.[0] ?? []);
    const { dependencies, bundleDependencies } = await readPackageJson(REPOSITORY);
    const names = Object.keys(dependencies);
    // Only the build runs proto-loader. As a devDependency it would hide protobufjs from `npm sbom --omit dev`.
    assert.deepEqual(names, [...new Set([...imported, '@grpc/proto-loader'])].toSorted());
    assert.deepEqual(
      bundleDependencies,
      names.filter((name) => !NATIVE.test(`node_modules/${name}`)),
    );
  });

  test('the notices file has the license files of each bundled package', async () => {
    const notices = await readFile(join(built.folder, 'THIRD-PARTY-NOTICES.txt'), 'utf8');
    for (const path of listBundledPackages(built.metafile)) {
      const { name, version } = await readPackageJson(join(REPOSITORY, path));
      const license = findLicense(notices, `npm: ${name} ${version}\n`).replaceAll(/\s/g, '');
      for (const file of filterLicences(await readdir(join(REPOSITORY, path)))) {
        const text = await readFile(join(REPOSITORY, path, file), 'utf8');
        assert.ok(license.includes(text.replaceAll(/\s|^-{80}$/gm, '')), `${path}/${file}`);
      }
    }
    // These are published without a license file.
    for (const name of ['credential-provider-http', 'credential-provider-login', 'nested-clients'])
      assert.match(
        findLicense(notices, `npm: @aws-sdk/${name} `),
        /Apache License[^]*Copyright .* Amazon\.com/,
      );
    assert.match(findLicense(notices, 'npm: @node-rs/crc32-'), /MIT License[^]*Copyright .* LongYinan/);
  });
});

test('the bundle has no .proto parser, and no development code', () => {
  const inputs = Object.values(built.metafile.outputs).flatMap((output) => Object.keys(output.inputs));
  const unwanted = inputs.filter((input) =>
    /protobufjs\/(src\/(parse|tokenize)|ext\/descriptor)|proto-loader\/|^(test|\.cache)\/|^node_modules\/(esbuild|typescript|@peculiar|@aws-sdk\/lib-storage)\//.test(
      input,
    ),
  );
  assert.deepEqual(unwanted, []);
});

test('the bundle is smaller than 7 MiB', () => {
  const bytes = Object.values(built.metafile.outputs).reduce((sum, output) => sum + output.bytes, 0);
  assert.ok(bytes < MAX_BYTES, `${bytes} bytes`);
});

/** The packages in the chunks that a run loads. */
async function listLoadedPackages(env: Record<string, string>, code: number): Promise<string[]> {
  await using cluster = await startCluster();
  await using scratch = await scratchFolder('loaded');
  const list = join(scratch.path, 'list');
  const preload = `import { appendFileSync } from 'node:fs';
      import { registerHooks } from 'node:module';
      registerHooks({ load(url, context, next) { appendFileSync(${JSON.stringify(list)}, url + '\\n'); return next(url, context); } });`;
  const result = await runJob(
    { ...cluster.env, BACKUP_STORE: `file://${scratch.path}`, CLUSTER_NAME: 'prod', ...env },
    { script: built.main, nodeArgs: [`--import=data:text/javascript,${encodeURIComponent(preload)}`] },
  );
  assertRunEnded(result, code, code === 0 ? 'nothing-needed' : 'failed');
  const loaded = new Set((await readFile(list, 'utf8')).split('\n'));
  const chunks = Object.entries(built.metafile.outputs).filter(([path]) =>
    loaded.has(pathToFileURL(join(REPOSITORY, path)).href),
  );
  return listBundledPackages({ ...built.metafile, outputs: Object.fromEntries(chunks) });
}

const LAZY =
  /node_modules\/(@aws|@azure|@smithy|google-auth-library|@noble|age-encryption|prom-client|yaml)\b/;

test('a run into a directory loads no code for buckets, encryption or metrics', async () => {
  const packages = await listLoadedPackages({}, 0);
  assert.partialDeepStrictEqual(new Set(packages), new Set(['node_modules/etcd3', 'node_modules/pino']));
  assert.doesNotMatch(packages.join(), LAZY);
});

test('a run with S3 and metrics loads their packages', async () => {
  await using out = await scratchFolder('metrics');
  const env = { ...buildAwsEnv('http://127.0.0.1:1'), BACKUP_STORE: 's3://none' };
  const packages = await listLoadedPackages({ ...env, METRICS_TEXTFILE: join(out.path, 'etcd.prom') }, 4);
  for (const name of ['@aws-sdk/client-s3', 'prom-client'])
    assert.ok(packages.includes(`node_modules/${name}`), name);
});

test("the bundle keeps `using`, because esbuild's replacement breaks a loop that retries", async () => {
  const lib = dirname(built.main);
  const names = (await readdir(lib, { recursive: true })).filter((name) => name.endsWith('.js'));
  const texts = await Promise.all(names.map((name) => readFile(join(lib, name), 'utf8')));
  assert.ok(texts.some((text) => text.includes('await using database')));
  assert.ok(!texts.some((text) => text.includes('__callDispose')));
});
