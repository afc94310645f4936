import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { assertCommandRefused, runCommand } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const ENCRYPTION = `kind: EncryptionConfiguration
apiVersion: apiserver.config.k8s.io/v1
resources:
- resources: [secrets]
  providers: [identity: {}]
`;

test('apiserver says why an EncryptionConfiguration is unusable, without quoting it', async () => {
  await using scratch = await scratchFolder('apiserver');
  const file = join(scratch.path, 'enc.yaml');
  const args = ['apiserver', scratch.path, '--encryption-provider-config', file];
  await assertCommandRefused(
    args,
    {},
    2,
    /enc\.yaml cannot be used: it should be a file, but does not exist/,
  );
  await writeFile(file, 'kind: Secret');
  await assertCommandRefused(args, {}, 2, /it is not an EncryptionConfiguration with resources/);
});

test('apiserver reads an EncryptionConfiguration in UTF-16', async () => {
  await using scratch = await scratchFolder('apiserver');
  const file = join(scratch.path, 'enc.yaml');
  await writeFile(file, Buffer.from(`\u{feff}${ENCRYPTION}`, 'utf16le'));
  const result = await runCommand(['apiserver', scratch.path, '--encryption-provider-config', file], {});
  assert.equal(result.code, 0, result.stderr);
});

test('apiserver reports a missing directory', async () => {
  await using scratch = await scratchFolder('apiserver');
  await assertCommandRefused(
    ['apiserver', join(scratch.path, 'none')],
    {},
    2,
    /cannot be written to \S+none: ENOENT/,
  );
});
