import assert from 'node:assert/strict';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import manifest from '../../package.json' with { type: 'json' };
import { REPOSITORY } from '../support/util/repository.ts';
import { runJob } from '../support/process/run-job.ts';
import { runProgram } from '../support/process/run-program.ts';
import { installMissing } from '../support/tools/debian.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import {
  assertBacksUp,
  assertOnlyBundle,
  copySources,
  installGlobally,
  NPM_TIMEOUT_MS,
  runNpm,
} from './npm-package.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** The release assets, built from a copy of the sources. The npm package is installed globally into an empty prefix. */

const ARCHIVE = `etcd-upkeep-${manifest.version}.tgz`;

const scratch = await scratchFolder('package', tmpdir());
after(() => scratch[Symbol.asyncDispose]());
const [checkout, assets] = [join(scratch.path, 'checkout'), join(scratch.path, 'assets')];
await copySources(checkout);
// Hard links are faster than `npm ci`, but they need one file system.
const copy = (flags: string) => runProgram('cp', [flags, join(REPOSITORY, 'node_modules'), checkout]);
await copy('-al').catch(() => copy('-a'));
await runProgram('checkout/build/release-assets.sh', ['assets'], {
  cwd: scratch.path,
  timeoutMs: NPM_TIMEOUT_MS,
});
const { installed, command } = await installGlobally(join(assets, ARCHIVE), join(scratch.path, 'prefix'));

test('checksums.txt covers every other release asset', async () => {
  const names = [ARCHIVE, 'etcd-upkeep.yaml', 'kubectl-etcd_upkeep.tar.gz', 'node-script.sh'];
  assert.deepEqual((await readdir(assets)).toSorted(), ['checksums.txt', ...names]);
  const checked = await runProgram('sha256sum', ['--strict', '-c', 'checksums.txt'], { cwd: assets });
  assert.deepEqual(
    checked.trim().split('\n').toSorted(),
    names.map((name) => `${name}: OK`),
  );
});

test('the node script of a release installs itself without the chart', async () => {
  const bin = join(scratch.path, 'sbin');
  await runProgram('env', [`ETCD_UPKEEP_BIN_DIR=${bin}`, 'sh', 'node-script.sh', '--install'], {
    cwd: assets,
  });
  assert.equal(
    await readFile(join(bin, 'etcd-upkeep'), 'utf8'),
    await readFile(join(REPOSITORY, 'chart/files/node-script.sh'), 'utf8'),
  );
});

test('the npm package has the bundle, and no other package than the one with native code', () =>
  assertOnlyBundle(installed));

test('npm pack leaves package.json as it was, also if it cannot write the archive', async () => {
  await assert.rejects(runNpm(['pack', '--pack-destination=missing'], checkout), /ENOENT/);
  assert.equal(
    await readFile(join(checkout, 'package.json'), 'utf8'),
    await readFile(join(REPOSITORY, 'package.json'), 'utf8'),
  );
});

test('the installed package backs a cluster up, lists the backup and writes nothing into its own directory', () =>
  assertBacksUp(installed, command));

test('the installed package lists its variables without the sources', async () => {
  const args = ['help', 'variables'];
  const { stdout } = await runJob({}, { script: command, args });
  assert.match(stdout, /^DRY_RUN=false/m);
  assert.equal(stdout, (await runJob({}, { script: 'src/main.ts', args })).stdout);
});

test('systemd accepts the units of the package without a warning, and rates the service as hardened', async () => {
  await installMissing('the test of the units', { systemd: '/usr/bin/systemd-analyze' });
  const [service = '', timer = ''] = ['service', 'timer'].map((type) =>
    join(installed, `systemd/etcd-upkeep.${type}`),
  );
  // An unknown setting is only a warning on standard error, as are the problems of this machine's own units.
  const warnings = await runProgram('sh', ['-c', 'systemd-analyze verify "$@" 2>&1', 'sh', service, timer]);
  assert.doesNotMatch(warnings, /etcd-upkeep/);
  await runProgram('systemd-analyze', ['security', '--offline=true', '--threshold=30', service]);
});

test('a Node that is too old reports which one is needed, and exits with 2', async () => {
  const path = join(installed, 'package.json');
  const packageJson = await readFile(path, 'utf8');
  await writeFile(path, packageJson.replace(/">=.*"/, '">=99.10"'));
  const { code, stdout, stderr } = await runJob({}, { script: command, args: ['list'] });
  await writeFile(path, packageJson);
  assert.deepEqual([code, stdout], [2, '']);
  assertMentions(stderr, '99.10', process.versions.node, process.execPath);
});
