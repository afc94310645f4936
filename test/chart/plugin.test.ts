import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import packageJson from '../../package.json' with { type: 'json' };
import { CODES, explainCode } from '../../src/codes.ts';
import { COMPILE_CACHE, getJobScript } from '../support/process/run-job.ts';
import { runProgram, plainEnv } from '../support/process/run-program.ts';
import { installMissing } from '../support/tools/debian.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { CHART } from '../support/kubernetes/chart.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** The kubectl plugin and the node script without a cluster. test/e2e runs them on a node. */

const PLUGIN = join(REPOSITORY, 'bin/kubectl-etcd_upkeep');
const PACKAGE = join(REPOSITORY, 'krew/package.sh');

test('shellcheck accepts the kubectl plugin as POSIX sh', async () => {
  await installMissing('the test of the kubectl plugin', { shellcheck: '/usr/bin/shellcheck' });
  assert.equal(await runProgram('shellcheck', ['--shell=sh', PLUGIN, PACKAGE]), '');
});

test("the krew manifest names the plugin's archive, its checksum and the current version", async () => {
  await using folder = await scratchFolder('krew');
  await runProgram(PACKAGE, [folder.path]);
  const { spec } = parse(await readFile(join(folder.path, 'etcd-upkeep.yaml'), 'utf8'));
  const [{ uri, sha256, bin }] = spec.platforms;
  const [tag, name] = uri.split('/').slice(-2);
  assert.deepEqual([spec.version, tag], [`v${packageJson.version}`, `v${packageJson.version}`]);
  const archive = join(folder.path, name);
  assert.equal(
    sha256,
    createHash('sha256')
      .update(await readFile(archive))
      .digest('hex'),
  );
  await runProgram('tar', ['-xzf', archive], { cwd: folder.path });
  assert.equal(await runProgram(join(folder.path, bin), ['version']), `${packageJson.version}\n`);
});

/** The arguments, and what the message must mention. */
const MISTAKES: [string[], string][] = [
  [['restore'], '"restore"'],
  [['run', '--dryrun'], '"--dryrun"'],
  [['run', '--dry-run=client'], '"--dry-run=client"'],
  [['run', '--hold', '--dry-run'], '--hold'],
  [['run', '--hold='], '--hold'],
  [['drill', 'latest'], '"latest"'],
  [['list', '-n'], '-n'],
  [['delete', 'NAME', '--yes', '--dry-run'], '--dry-run'],
  [['--store', 'copy', 'runs'], '"--store"'],
  [['delete', '--node=cp-1'], 'delete'],
  [['list', '--node', 'a","b'], '--node'],
  [['list', '--start-timeout=5m'], '--start-timeout'],
  [['verify', '--identity', 'AGE-SECRET-KEY-1X'], '--identity'],
  [[], 'kubectl etcd-upkeep'],
];

const callPlugin = (PATH: string, args: string[]) =>
  spawnSync(PLUGIN, args, { env: { PATH }, encoding: 'utf8' });

test('the kubectl plugin refuses invalid arguments before it calls kubectl', (t) => {
  const messages = MISTAKES.map(([args, name]) => {
    const { status, stdout, stderr } = callPlugin('/nowhere', args);
    assert.deepEqual([status, stdout], [2, ''], stderr);
    assertMentions(stderr, name);
    assert.doesNotMatch(stderr, /AGE-SECRET/);
    return `$ ${args.join(' ')}\n${stderr}`;
  });
  t.assert.snapshot(messages.join(''));
});

test('kubectl etcd-upkeep help explains every code without a cluster (npm run docs updates them)', () => {
  for (const code of CODES) {
    const { cause, remedy, pages } = explainCode(code);
    const { status, stdout } = callPlugin('/nowhere', ['help', '-n', 'ops', code]);
    assert.equal(status, 0);
    assertMentions(stdout, cause, remedy, ...pages);
  }
  assertMentions(callPlugin('/nowhere', ['help', 'codes']).stdout, ...CODES);
  assertMentions(callPlugin('/nowhere', ['help', 'store-ful']).stderr, 'store-ful');
  for (const args of [['help'], ['help', 'run']])
    assert.equal(callPlugin('/nowhere', args).stdout, callPlugin('/nowhere', ['--help']).stdout);
});

/** Prints what the plugin's templates produce for one release with two runs. */
const FAKE_KUBECTL = `#!/bin/sh
case "$*" in
  *'get cronjobs'*) echo 'ops etcd-upkeep etcd-upkeep' ;;
  *'get jobs,pods'*)
    echo 'T1 good cp-1 0 {"summary":"first","outcome":"ok"}'
    echo 'T2 bad cp-1 4 {"summary":"second","outcome":"failed","errorCode":"store-full"}' ;;
esac
`;

test('kubectl etcd-upkeep runs appends the error code to the summary, if the report has one', async () => {
  await using bin = await scratchFolder('bin');
  await writeFile(join(bin.path, 'kubectl'), FAKE_KUBECTL, { mode: 0o755 });
  const { status, stdout, stderr } = callPlugin(bin.path, ['runs', '-n', 'ops']);
  assert.equal(status, 0, stderr);
  const summaries = stdout
    .trim()
    .split('\n')
    .map((line) => line.split(/ {2,}/).at(-1));
  assert.deepEqual(summaries, ['SUMMARY', 'first', 'second [store-full]']);
});

/** Refuses to create the Job, as the API server does at NOSPACE. */
const FULL_KUBECTL = `#!/bin/sh
case "$*" in
  *'get cronjobs'*) echo 'ops etcd-upkeep etcd-upkeep' ;;
  *'create --filename'*) echo 'etcdserver: mvcc: database space exceeded' >&2 && exit 1 ;;
esac
`;

test('if the kubectl plugin cannot create the Job, it points to the repair of a full etcd', async () => {
  await using bin = await scratchFolder('bin');
  await writeFile(join(bin.path, 'kubectl'), FULL_KUBECTL, { mode: 0o755 });
  const { status, stderr } = callPlugin(`${bin.path}:${process.env.PATH}`, ['run', '-n', 'ops']);
  assert.equal(status, 2);
  assertMentions(stderr, 'operations.md#a-full-database');
});

function callProgram(env: Record<string, string>, ...args: string[]) {
  const options = { env: plainEnv({ ...COMPILE_CACHE, ...env }), cwd: REPOSITORY, encoding: 'utf8' } as const;
  const { status, stdout, stderr } = spawnSync(process.execPath, [getJobScript(), ...args], options);
  return { status, stdout, stderr };
}

test('MARK_STDERR marks each line of standard error', () => {
  const lines = callProgram({}, 'list', '--unknown').stderr.split(/(?<=\n)/);
  assert.ok(lines.length > 1);
  const expected = { status: 2, stdout: lines.map((line) => `\u001E${line}`).join(''), stderr: '' };
  const MARK_STDERR = 'true';
  assert.deepEqual(callProgram({ MARK_STDERR }, 'list', '--unknown'), expected);
  assert.equal(callProgram({ MARK_STDERR }, 'version').stdout, `${packageJson.version}\n`);
});

const SCRIPT = join(CHART, 'files/node-script.sh');

test('shellcheck accepts the node script as POSIX sh', async () => {
  await installMissing('the test of the node script', { shellcheck: '/usr/bin/shellcheck' });
  assert.equal(await runProgram('shellcheck', ['--shell=sh', SCRIPT]), '');
});

test('--install replaces an earlier node script, but no other program', async () => {
  await using bin = await scratchFolder('bin');
  const target = join(bin.path, 'etcd-upkeep');
  const install = () =>
    runProgram('sh', [SCRIPT, '--install'], { env: plainEnv({ ETCD_UPKEEP_BIN_DIR: bin.path }) });
  await writeFile(target, '#!/bin/sh\n# etcd-upkeep node script\n');
  await install();
  assert.equal(await readFile(target, 'utf8'), await readFile(SCRIPT, 'utf8'));
  assert.equal((await stat(target)).mode & 0o777, 0o755);
  await writeFile(target, 'another program');
  await assert.rejects(install(), new RegExp(`failed \\(\\d+\\): .*${target}`));
  assert.equal(await readFile(target, 'utf8'), 'another program');
});
