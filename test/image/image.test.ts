import assert from 'node:assert/strict';
import { readdir, readFile, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import packageJson from '../../package.json' with { type: 'json' };
import { formatError } from '../../src/errors.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { runProgram } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles, readSingleBackup } from '../support/backups/stored-backup.ts';
import { startTcpProxy } from '../support/proxies/tcp-proxy.ts';
import { imageEtcdutl } from '../support/tools/tools.ts';
import { BASE, NODE } from './base.ts';
import { BUILD_ARGS, build, buildImage } from './build.ts';
import { buildBundle } from './bundle/build-bundle.ts';
import { type Container, runContainer, startContainer } from './container.ts';
import { prepareMounts } from './container-access.ts';
import { locate } from './etcdutl.ts';
import { readImageContents } from './contents.ts';
import { findLicense } from './find-license.ts';
import { assertMentions } from '../support/util/mentions.ts';

const OWN_USER = 65_532;
/** Of the kind that OpenShift gives to a namespace: in no file of the image, above what 16 bits hold. */
const ANY_USER = 1_000_650_000;
/** Of which Node has 147. */
const MAX_BYTES = 197 * 2 ** 20;

const TYPE = 0o170000;
const SYMBOLIC_LINK = 0o120000;

// Out here and not in a hook: when the image cannot be built, that is the one thing to say.
const image = await buildImage();
const { files, notices, statuses, localhost } = await readImageContents(image);
const built = await buildBundle();
after(() => built[Symbol.asyncDispose]());
const cluster = await startCluster({ tls: true });
after(() => cluster[Symbol.asyncDispose]());

test('the image identifies itself, starts without a shell and is not root', (t) => {
  assert.equal(image.Config.User, `${OWN_USER}:${OWN_USER}`);
  assert.deepEqual(image.Config.Entrypoint, ['node', '--disable-sigusr1', 'lib/main.js']);
  assert.equal(image.Config.WorkingDir, '/app');
  assert.ok(image.Config.Env.includes('NODE_ENV=production'));
  t.diagnostic(`the image has ${Math.round(image.Size / 1e6)} MB`);
  assert.ok(image.Size < MAX_BYTES, 'see what .dockerignore and the Dockerfile let in');
});

test("the image's labels name its source and its version", () => {
  const { version, description } = packageJson;
  const home = 'https://github.com/no.owner/etcd-upkeep';
  const labels = Object.entries(image.Config.Labels).flatMap(([name, value]) => {
    const [, key] = /^org\.opencontainers\.image\.(.+)$/.exec(name) ?? [];
    return key === undefined ? [] : [[key, value]];
  });
  assert.deepEqual(Object.fromEntries(labels), {
    title: 'etcd-upkeep',
    description,
    licenses: 'Apache-2.0',
    url: home,
    source: home,
    documentation: `${home}#readme`,
    version,
    revision: BUILD_ARGS.REVISION,
    created: BUILD_ARGS.CREATED,
    'base.name': BASE,
  });
});

test('a build under another version than that of package.json is refused', async () => {
  const refused = build(`${image.name}-refused`, { VERSION: '99.0.0' });
  const mismatch = new RegExp(`99\\.0\\.0 .*package\\.json .*${packageJson.version}`);
  await assert.rejects(refused, (error) => mismatch.test(formatError(error)));
});

const paths = new Set(files.map(({ path }) => path));
const namesIn = (folder: string): string[] =>
  [...paths]
    .filter((path) => dirname(path) === folder)
    .map((path) => basename(path))
    .toSorted();

test('the image holds the bundle, and no development files', async () => {
  assert.deepEqual(namesIn('/app'), [
    '.compile-cache',
    'LICENSE',
    'THIRD-PARTY-NOTICES.txt',
    'chart',
    'lib',
    'node_modules',
    'package.json',
  ]);
  const bundled = await readdir(built.folder, { recursive: true });
  const inside = [...paths].filter((path) => /^\/app\/(lib|node_modules)/.test(path));
  assert.deepEqual(
    inside.toSorted(),
    bundled.flatMap((path) => (/^(lib|node_modules)/.test(path) ? `/app/${path}` : [])).toSorted(),
  );
});

test('the image holds only the system files that run, and their package metadata', () => {
  const top = 'app bin dev drill etc lib proc root run sbin sys tmp usr var'.split(' ');
  const found = namesIn('/').filter((name) => name !== 'lib64'); // which arm64 has not
  assert.deepEqual(found, top);
  assert.deepEqual(namesIn('/usr/bin'), ['cat', 'rm', 'seq', 'sh', 'sleep']);
  assert.deepEqual(namesIn('/usr/local/bin'), ['etcd-upkeep', 'etcdutl', 'node']);
  assert.deepEqual(namesIn('/usr/sbin'), ['chroot']);
  for (const folder of ['/tmp', '/var/tmp', '/root', '/drill']) assert.deepEqual(namesIn(folder), []);
  const packages = ['base-files', 'coreutils', 'dash', 'libatomic1', 'libc6', 'libgcc-s1', 'libstdc++6'];
  assert.deepEqual(namesIn('/var/lib/dpkg/status.d'), packages);
  assert.deepEqual(namesIn('/usr/share/doc'), packages);
  const setUid = files.filter(({ mode }) => (mode & TYPE) !== SYMBOLIC_LINK && (mode & 0o6000) !== 0);
  assert.deepEqual(setUid, []);
});

test('the notices file has a license text for every third-party component of the image', async () => {
  assert.ok(notices.startsWith(await readFile(join(built.folder, 'THIRD-PARTY-NOTICES.txt'), 'utf8')));
  const buildInfo = await runProgram('go', ['version', '-m', await locate(await imageEtcdutl())]);
  const modules = [...buildInfo.matchAll(/^\t(?:mod|dep)\t(\S+)\t(\S+)/gm)];
  assert.ok(modules.length > 40, buildInfo);
  for (const [, path, version] of modules) findLicense(notices, `etcdutl: ${path} ${version}\n`);
  for (const name of namesIn('/var/lib/dpkg/status.d'))
    assert.match(findLicense(notices, `Debian: ${name} `), /Copyright/);
  assert.match(findLicense(notices, 'etcdutl: go.etcd.io/etcd/etcdutl/v3 '), /Apache License/);
  assert.match(findLicense(notices, 'etcdutl: Go standard library'), /The Go Authors/);
  assert.match(findLicense(notices, `Node.js v${packageJson.devDependencies.node}`), /Node\.js contributors/);
  assert.match(findLicense(notices, '/usr/share/common-licenses/GPL-3'), /GNU GENERAL PUBLIC LICENSE/);
  assert.match(findLicense(notices, '/usr/share/common-licenses/LGPL-2.1'), /GNU LESSER GENERAL/);
});

test('a scanner finds the versions of the Debian packages in the image', () => {
  assert.ok(statuses.length > 0);
  for (const text of statuses) {
    assert.match(text, /^Package: \S+$/m);
    assert.match(text, /^Version: \S+$/m);
    assert.match(text, /^Status: install ok installed$/m);
  }
});

test('the image has the command etcd-upkeep, name resolution and a shell', async () => {
  const named = await runContainer(image, { program: ['etcd-upkeep'], env: { DRY_RUN: 'perhaps' } });
  assert.deepEqual([named.code, named.report?.errorCode, named.stderr], [2, 'config-invalid', '']);
  assertMentions(named.stdout, 'DRY_RUN');
  assert.match(localhost, /^(127\.0\.0\.1|::1)$/);
  const script =
    'for try in $(seq 3); do sleep 0.01; done; cat /etc/os-release >/drill/here && rm /drill/here && echo 1';
  await using folder = await scratchFolder('drill');
  const shell = await runContainer(image, {
    user: '0',
    program: ['sh', '-ec', script],
    writable: { '/drill': folder.path },
  });
  assert.deepEqual([shell.code, shell.stdout, shell.stderr], [0, '1\n', '']);
});

test("the image's files are readable by all users, and writable only by root", () => {
  const own = files.filter(({ path }) => path.startsWith('/app/'));
  assert.ok(own.length > 200, `only ${own.length} files`);
  for (const { path, uid, gid, mode } of own) {
    assert.deepEqual({ path, uid, gid }, { path, uid: 0, gid: 0 });
    assert.equal(mode & 0o004, 0o004, `${path} cannot be read by every user`);
    assert.ok((mode & TYPE) === SYMBOLIC_LINK || (mode & 0o022) === 0, `${path} can be changed by others`);
  }
});

test('any user may write to a new volume on /drill: Docker gives it the mode of that directory', () => {
  assert.equal(Number(files.find(({ path }) => path === '/drill')?.mode) & 0o7777, 0o1777);
});

for (const uid of [OWN_USER, 0, ANY_USER]) {
  test(`as uid ${uid} the image backs up with a read-only root and no capabilities`, async () => {
    await using site = await prepareMounts(cluster, uid);
    const { code, report, stderr } = await runContainer(image, site.options);
    assert.equal(code, 0, JSON.stringify(report) + stderr);
    assert.equal(stderr, '');
    assert.deepEqual({ msg: report?.msg, exitCode: report?.exitCode }, { msg: 'report', exitCode: 0 });
    assert.equal(JSON.parse(await site.terminationMessage()).exitCode, 0);
    const { file } = await readSingleBackup(site.backups);
    for (const path of [file, `${file}.json`]) {
      const { mode, uid: owner } = await stat(path);
      assert.deepEqual({ path, mode: mode & 0o777, owner }, { path, mode: 0o600, owner: uid });
    }
    assert.equal((await stat(dirname(file))).mode & 0o777, 0o700);
    assert.deepEqual(await listFiles(site.temporary), [], 'something was left behind');
  });
}

for (const uid of [OWN_USER, 0]) {
  test(`as uid ${uid} the image starts from the compile cache`, async (t) => {
    const foreign = await findForeignCache(uid);
    if (foreign !== undefined) return t.skip(`the cached layer is from another kind of CPU: ${foreign}`);
    const env = { DRY_RUN: 'perhaps', NODE_DEBUG_NATIVE: 'COMPILE_CACHE' };
    const { stderr } = await runContainer(image, { user: String(uid), env });
    const accepted = stderr.match(/V8 code cache for .* was accepted/g) ?? [];
    const own = accepted.filter((line) => line.includes('/app/lib/'));
    assert.ok(own.length > 15, stderr.slice(0, 2_000));
    assert.doesNotMatch(stderr, /was rejected|not initialized|Cannot create/);
  });

  test(`as uid ${uid} and process 1 the job ends on SIGTERM, before its dial timeout`, async () => {
    await using silent = await startTcpProxy(cluster.endpoints);
    silent.hang();
    const env = { ETCDCTL_ENDPOINTS: silent.url, ETCDCTL_DIAL_TIMEOUT: '1m', ETCDCTL_COMMAND_TIMEOUT: '1m' };
    const container = startContainer(image, { user: String(uid), env });
    while (silent.connections === 0) await Promise.race([sleep(20), endedEarly(container)]);
    await container.signal('SIGTERM');
    const { code, report, stderr } = await container.finished;
    assert.deepEqual([code, report?.outcome, report?.errorCode, stderr], [143, 'aborted', 'interrupted', '']);
  });
}

test('the image reports its version, and exits with 3 without etcd, also as a user whose group is root', async () => {
  const env = { ETCDCTL_ENDPOINTS: 'https://127.0.0.1:1', ETCDCTL_DIAL_TIMEOUT: '1s' };
  const { code, report, stderr } = await runContainer(image, { user: `${ANY_USER}:0`, env });
  assert.deepEqual(
    [code, report?.errorCode, report?.version, stderr],
    [3, 'etcd-unreachable', packageJson.version, ''],
  );
});

/** A compile cache fits only CPUs with the same features, and a cached layer may come from another machine. */
async function findForeignCache(uid: number): Promise<string | undefined> {
  const tag =
    '`${process.version}-${process.arch}- ${v8.cachedDataVersionTag().toString(16).padStart(8, 0)}`';
  const [version = '', features = ''] = (await runProgram(NODE, ['-p', tag])).trim().split(' ');
  const names = files.flatMap(({ path }) => /^\/app\/\.compile-cache\/([^/]+)$/.exec(path)?.[1] ?? []);
  const own = names.filter((name) => name.startsWith(version) && name.endsWith(`-${uid}`));
  assert.equal(own.length, 1, `${version} for uid ${uid} should be among: ${names.join(', ')}`);
  return own[0]?.includes(features) ? undefined : own[0];
}

async function endedEarly({ finished }: Container): Promise<never> {
  const { code, stdout, stderr } = await finished;
  throw new Error(`the container ended with ${code}: ${stdout} ${stderr}`);
}
