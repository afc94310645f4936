import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import packageJson from '../../package.json' with { type: 'json' };
import { runProgram } from '../support/process/run-program.ts';
import { installMissing } from '../support/tools/debian.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

/** The kubectl plugin without a cluster. test/e2e runs it on a node. */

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

const MISTAKES: [string[], RegExp][] = [
  [[], /^Usage: /],
  [['restore'], /unknown command "restore"/],
  [['run', '--dryrun'], /run does not accept "--dryrun"/],
  [['run', '--dry-run=client'], /run does not accept "--dry-run=client"/],
  [['run', '--hold', '--dry-run'], /--hold requires a value/],
  [['run', '--hold='], /--hold requires a value/],
  [['list', '-n'], /-n requires a value/],
  [['delete', 'NAME', '--yes', '--dry-run'], /only run accepts --dry-run and --hold/],
  [['--store', 'copy', 'runs'], /runs does not accept "--store"/],
  [['delete', '--node=cp-1'], /delete requires a backup name/],
  [['list', '--node', 'a","b'], /is not a valid node name/],
  [['list', '--start-timeout=5m'], /must be a number of seconds/],
  [
    ['verify', '--identity', 'AGE-SECRET-KEY-1X'],
    /: --identity is not a readable file\. Pass the path of the age key file\n$/,
  ],
];

for (const [args, message] of MISTAKES) {
  test(`the kubectl plugin refuses "${args.join(' ')}" before it calls kubectl`, () => {
    const { status, stdout, stderr } = spawnSync(PLUGIN, args, {
      env: { PATH: '/nowhere' },
      encoding: 'utf8',
    });
    assert.deepEqual([status, stdout], [2, '']);
    assert.match(stderr, message);
  });
}
