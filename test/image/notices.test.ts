import assert from 'node:assert/strict';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { collectDebianNotices, ETCDUTL_NOTICES, readEtcdutlNotices } from '../../build/notices/image.ts';
import { formatNotices } from '../../build/notices/notices.ts';
import { collectEtcdutlNotices } from '../../build/notices/update-etcdutl.ts';
import { readPackageNotice } from '../../build/packages.ts';
import { runProgram } from '../support/process/run-program.ts';
import { etcdutl } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { type Scratch, scratchFolder } from '../support/util/scratch-folder.ts';
import { locate } from './etcdutl.ts';

// What stops a build. image.test.ts and bundle/contents.test.ts check the notices file that a build creates.

async function createTree(files: Record<string, string>): Promise<Scratch> {
  const scratch = await scratchFolder('notices');
  for (const [name, content] of Object.entries(files)) {
    await mkdir(dirname(join(scratch.path, name)), { recursive: true });
    await writeFile(join(scratch.path, name), content);
  }
  return scratch;
}

const NO_TEXT: Record<string, [name: string, files: Record<string, string>]> = {
  'only declares a license': ['new', {}],
  'has an empty license file': ['new', { 'node_modules/new/LICENSE': '\n' }],
  'declares another license than the package that provides its text': [
    '@aws-sdk/new',
    {
      'node_modules/@aws-sdk/client-s3/package.json': '{"license": "Apache-2.0"}',
      'node_modules/@aws-sdk/client-s3/LICENSE': 'Apache License',
    },
  ],
};
for (const [problem, [name, files]] of Object.entries(NO_TEXT)) {
  test(`the build refuses an npm package that ${problem}`, async () => {
    const packageJson = JSON.stringify({ name, version: '1.0.0', license: 'MIT' });
    await using root = await createTree({ ...files, [`node_modules/${name}/package.json`]: packageJson });
    const notice = await readPackageNotice(`node_modules/${name}`, root.path);
    assert.throws(() => formatNotices([notice]), /new 1\.0\.0 /);
  });
}

test('the build refuses a Debian package without its copyright file, or without a license that it refers to', async () => {
  const status = { 'var/lib/dpkg/status.d/new': 'Package: new\nVersion: 1.0-1\n' };
  await using bare = await createTree(status);
  assert.throws(() => formatNotices(collectDebianNotices(bare.path)), /new 1\.0-1 /);
  const copyright = 'See /usr/share/common-licenses/NONE-1.0.';
  await using referring = await createTree({ ...status, 'usr/share/doc/new/copyright': copyright });
  assert.throws(() => formatNotices(collectDebianNotices(referring.path)), /NONE-1\.0 /);
});

test('the build refuses a program that belongs to no Debian package', async () => {
  await using folder = await scratchFolder('image-root');
  const script = 'mkdir bin root && cp /usr/bin/seq bin && PATH=$PWD/bin:$PATH sh "$0" root';
  await assert.rejects(
    runProgram('sh', ['-c', script, join(REPOSITORY, 'build/image-root.sh')], { cwd: folder.path }),
    /\): \S+\/bin\/seq /,
  );
});

test('the build refuses an etcdutl of another version, and a file that lists no Go modules', async () => {
  const other = await locate(await etcdutl('3.5'));
  assert.throws(
    () => readEtcdutlNotices(other),
    /go\.etcd\.io\/etcd\/server\/v3 v3\.5\.\d+.* npm run notices/,
  );
  assert.throws(() => readEtcdutlNotices('/bin/sh'), /\/bin\/sh /);
});

test('the committed notices of etcdutl match the sources of the version in the Dockerfile', async () => {
  const isCurrent = formatNotices(collectEtcdutlNotices()) === (await readFile(ETCDUTL_NOTICES, 'utf8'));
  assert.ok(isCurrent, 'Run: npm run notices');
});
