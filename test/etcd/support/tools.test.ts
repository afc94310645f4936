import assert from 'node:assert/strict';
import { chmod, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { UNIT_RUN } from '../../support/tools/unit-tier.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { etcdBinary, etcdctl, etcdutl } from '../../support/tools/tools.ts';

test('the tools have the expected versions', async () => {
  for (const version of ['3.4', '3.5', '3.6', '3.7'] as const) {
    assert.match(
      await runProgram(await etcdBinary(version), ['--version']),
      new RegExp(`etcd Version: ${version}\\.`),
    );
  }
  assert.match(await runProgram(await etcdctl(), ['version']), /etcdctl version: 3\.6\./);
  assert.match(await runProgram(await etcdutl('3.7'), ['version']), /etcdutl version: 3\.7\./);
});

test('a variable or the PATH names a tool; a wrong version is refused in the variable and ignored on the PATH', async () => {
  await using folder = await scratchFolder('tools');
  const fake = async (version: string) => {
    const path = join(folder.path, 'etcd');
    await writeFile(path, `#!/bin/sh\necho "etcd Version: ${version}"\n`);
    await chmod(path, 0o755);
    return path;
  };
  const module = fileURLToPath(new URL('../../support/tools/tools.ts', import.meta.url));
  const ask = (env: Record<string, string>) =>
    runProgram(
      process.execPath,
      ['--input-type=module', '-e', `console.log(await (await import('${module}')).etcdBinary('3.6'))`],
      { env: { PATH: process.env.PATH ?? '', HOME: process.env.HOME ?? '', ...env } },
    );
  const withPath = { PATH: `${folder.path}:${process.env.PATH}` };

  const path = await fake('3.6.99');
  assert.equal(await ask({ ETCD_3_6_BIN: path }), `${path}\n`);
  assert.equal(await ask(withPath), `${path}\n`);
  await fake('3.5.99');
  await assert.rejects(ask({ ETCD_3_6_BIN: path }), /ETCD_3_6_BIN=.* is 3\.5\.99, wanted is etcd 3\.6/);
  assert.match(await ask(withPath), /tools\/etcd-3\.6\n$/);
});

test('a later minor version of Prometheus is accepted, but no earlier one and no other major version', async () => {
  await using folder = await scratchFolder('tools');
  const path = join(folder.path, 'prometheus');
  const module = fileURLToPath(new URL('../../support/tools/tools.ts', import.meta.url));
  const script = `console.log(await (await import('${module}')).prometheus())`;
  const env = { PATH: process.env.PATH ?? '', PROMETHEUS_2_42_BIN: path };
  const find = async (version: string) => {
    await writeFile(path, `#!/bin/sh\necho "prometheus, version ${version}+ds"\n`, { mode: 0o755 });
    return runProgram(process.execPath, ['--input-type=module', '-e', script], { env });
  };
  assert.equal(await find('2.45.3'), `${path}\n`);
  for (const version of ['2.9.0', '3.50.0']) await assert.rejects(find(version), /PROMETHEUS_2_42_BIN=/);
});

test('a unit test gets no tool, found or built', async () => {
  const module = fileURLToPath(new URL('../../support/tools/tools.ts', import.meta.url));
  const script = `await (await import('${module}')).etcdBinary('3.6')`;
  const env = { PATH: process.env.PATH ?? '', [UNIT_RUN]: 'true' };
  await assert.rejects(
    runProgram(process.execPath, ['--input-type=module', '-e', script], { env }),
    /etcd is more than Node: no unit test may need it/,
  );
});
