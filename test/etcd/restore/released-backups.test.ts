import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { RELEASED_IDENTITY } from '../../support/backups/released-store.ts';
import { RELEASED } from '../../support/contract/contract.ts';
import { assertCommandEnded, runJson } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { runPrintedCommand } from './printed-command.ts';
import { runRestore } from './run-restore.ts';

// Every store in test/support/released opens, and real etcd starts on its backups.

const directories = globSync('**/prod', { cwd: RELEASED }).toSorted();
assert.ok(directories.length > 0);

for (const directory of directories)
  test(`all backups in ${directory} are intact, and the newest of each encoding restores`, async () => {
    const env = {
      BACKUP_STORE: join(RELEASED, dirname(directory)),
      BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY,
    };
    const names = globSync('*.{db,zst,db.zst.age}', { cwd: join(RELEASED, directory) }).toSorted();
    assert.ok(names.length > 0);
    for (const name of names)
      assert.partialDeepStrictEqual((await runJson(['verify', name], env)).backups, [{ name, whole: true }]);

    for (const name of new Map(names.map((one) => [one.slice(one.indexOf('.')), one])).values()) {
      await using out = await scratchFolder('restore');
      const result = await runRestore(out.path, [name, '--into', join(out.path, 'data')], env);
      await using etcd = await runPrintedCommand(assertCommandEnded(result, 0).stdout, out.path);
      const { keys } = JSON.parse(await readFile(join(RELEASED, directory, `${name}.json`), 'utf8'));
      const { count = 0 } = JSON.parse(
        await etcd.etcdctl('get', '', '--prefix', '--keys-only', '-w', 'json'),
      );
      assert.equal(count, keys, name);
      await etcd.etcdctl('alarm', 'disarm'); // the backup of a rescue has NOSPACE
      await etcd.etcdctl('put', 'test', 'write');
    }
  });
