import assert from 'node:assert/strict';
import { copyFile, cp, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Manifest } from '../../src/backup/manifest.ts';
import { appendChecksum } from '../support/bolt/file.ts';
import { sha256 } from '../support/util/chunks.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
  getPrintedCode,
} from '../support/process/run-command.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { flipMiddleBit, startThreeBackups, type ThreeBackups } from '../support/backups/three-backups.ts';
import { assertMentions } from '../support/util/mentions.ts';

let backedUp: ThreeBackups;

before(async () => {
  backedUp = await startThreeBackups();
});

after(() => backedUp[Symbol.asyncDispose]());

const nameAt = (index: number): string => backedUp.nameAt(index);

test('verify prints a table by default', async () => {
  const { stdout, stderr } = assertCommandEnded(await runCommand(['verify', 'all'], backedUp.env), 0);
  const [head = '', ...rows] = stdout.trimEnd().split('\n');
  assert.match(head, /^NAME +STORED +SIZE +DURATION +INTACT$/);
  assert.equal(rows.length, 3);
  for (const row of rows) assert.match(row, / yes$/);
  assert.equal(stderr, '');
});

test('verify refuses an invalid name, and reports a backup that does not exist', async () => {
  for (const name of ['newest', `${nameAt(0)}.json`, `../prod/${nameAt(0)}`])
    await assertCommandRefused(['verify', name], backedUp.env, 2, 'argument-invalid', name);
  const missing = '20200101T000000Z-1.db';
  await assertCommandRefused(['verify', missing], backedUp.env, 4, 'backup-not-found', missing);
});

/** Damages a backup in a copy of the store. */
type Damage = (file: string, folder: string) => Promise<void>;

const UNCOMPRESSED_DAMAGES: Record<string, Damage> = {
  'a flipped bit': flipMiddleBit,
  'a truncated file with a manifest that fits': async (file) => {
    await truncate(file, 512 * 20 + 32);
    await edit(file, (manifest) => ({ ...manifest, stored: { ...manifest.stored, size: 512 * 20 + 32 } }));
  },
  'no database, although every checksum fits': async (file) => {
    const zeros = Buffer.alloc(512);
    const snapshot = appendChecksum(zeros);
    await writeFile(file, snapshot);
    const raw = { size: zeros.length, sha256: snapshot.subarray(-32).toString('hex') };
    const stored = { size: snapshot.length, sha256: sha256(snapshot).toString('hex') };
    await edit(file, (manifest) => ({ ...manifest, raw, stored }));
  },
};

// test/core has a flipped bit in a compressed backup.
const DAMAGES: Record<string, Damage> = {
  ...UNCOMPRESSED_DAMAGES,
  'a truncated file': (file) => truncate(file, 5000),
  'another intact snapshot under its name': async (file, folder) => {
    const other = join(folder, nameAt(0));
    await copyFile(other, file);
    const { size } = JSON.parse(await readFile(`${other}.json`, 'utf8')).stored;
    await edit(file, (manifest) => ({ ...manifest, stored: { ...manifest.stored, size } }));
  },
  'a manifest of another database': (file) =>
    edit(file, (manifest) => ({ ...manifest, raw: { ...manifest.raw, sha256: '0'.repeat(64) } })),
  'no manifest': (file) => rm(`${file}.json`),
  'only a manifest': (file) => rm(file),
  'a manifest that is not JSON': (file) => truncate(`${file}.json`, 100),
  "another backup's manifest": (file, folder) => copyFile(join(folder, `${nameAt(0)}.json`), `${file}.json`),
  "another cluster's manifest": (file) =>
    edit(file, (manifest) => ({ ...manifest, cluster: { ...manifest.cluster, name: 'dev' } })),
};

describe('a damaged backup', () => {
  test('verify reports each kind of damage, and fetch writes nothing', async (t) => {
    const problems: Record<string, string> = {};
    for (const [what, damage] of Object.entries(DAMAGES)) {
      await using scratch = await scratchFolder('store');
      const folder = join(scratch.path, 'prod');
      await cp(backedUp.folder, folder, { recursive: true });
      const name = nameAt(what in UNCOMPRESSED_DAMAGES ? 1 : -1);
      await damage(join(folder, name), folder);
      const env = { BACKUP_STORE: `file://${scratch.path}` };
      const [{ whole, problem }] = (await runJson(['verify', name], env, 4)).backups;
      assert.equal(whole, false, what);
      problems[what] = problem
        .replaceAll(nameAt(0), 'OTHER')
        .replaceAll(/(?<=CRC-32 |SHA-256 )[0-9a-f]+/g, 'HASH')
        .replaceAll(/\d{4,}/g, 'N');

      const all = assertCommandEnded(await runCommand(['verify', 'all'], env), 4);
      assert.deepEqual(
        [all.stdout.match(/ yes$/gm)?.length, getPrintedCode(all)],
        [2, 'backup-damaged'],
        what,
      );

      await using out = await scratchFolder('out');
      await assertCommandRefused(
        ['fetch', name, join(out.path, 'db')],
        env,
        4,
        'backup-damaged',
        name,
        problem,
      );
      assert.deepEqual(await listFiles(out.path), []);
    }
    t.assert.snapshot(problems);
  });

  test('verify latest skips a backup without a manifest, and says so', async () => {
    await using scratch = await scratchFolder('store');
    await cp(backedUp.folder, join(scratch.path, 'prod'), { recursive: true });
    await rm(join(scratch.path, 'prod', `${nameAt(-1)}.json`));
    const result = assertCommandEnded(
      await runCommand(['verify', '-o', 'json'], { BACKUP_STORE: `file://${scratch.path}` }),
      0,
    );
    assert.equal(JSON.parse(result.stdout).backups[0].name, nameAt(-2));
    assertMentions(result.stderr, nameAt(-1));
  });
});

async function edit(file: string, change: (manifest: Manifest) => object): Promise<void> {
  const path = `${file}.json`;
  await writeFile(path, JSON.stringify(change(JSON.parse(await readFile(path, 'utf8')))));
}
