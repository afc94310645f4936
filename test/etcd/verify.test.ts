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
} from '../support/process/run-command.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { flipMiddleBit, startThreeBackups, type ThreeBackups } from '../support/backups/three-backups.ts';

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
  await assertCommandRefused(['verify', 'newest'], backedUp.env, 2, /"newest" is not the name of a backup/);
  await assertCommandRefused(['verify', `${nameAt(0)}.json`], backedUp.env, 2, /is not the name of a backup/);
  await assertCommandRefused(
    ['verify', `../prod/${nameAt(0)}`],
    backedUp.env,
    2,
    /is not the name of a backup/,
  );
  await assertCommandRefused(
    ['verify', '20200101T000000Z-1.db'],
    backedUp.env,
    4,
    /there is no backup 20200101T000000Z-1\.db/,
  );
});

interface Damage {
  what: string;
  /** The index of the backup to damage; the last one by default. */
  at?: number;
  /** Damages a copy of the store. */
  spoil: (file: string, folder: string) => Promise<void>;
  problem: RegExp;
}

const DAMAGE: Damage[] = [
  {
    what: 'a bit that turned over in the middle',
    spoil: flipMiddleBit,
    problem: /cannot be decompressed|does not match etcd's own checksum/,
  },
  {
    what: 'a bit that turned over where nothing is compressed',
    at: 1,
    spoil: flipMiddleBit,
    problem: /the stored file differs from its manifest/,
  },
  {
    what: 'a file that was cut short',
    spoil: (file) => truncate(file, 5000),
    problem: /it has 5000 bytes, but its manifest says \d+/,
  },
  {
    what: 'a file that was cut short, and a manifest that was made to fit',
    at: 1,
    spoil: async (file) => {
      await truncate(file, 512 * 20 + 32);
      await edit(file, (manifest) => ({ ...manifest, stored: { ...manifest.stored, size: 512 * 20 + 32 } }));
    },
    problem: /does not match etcd's own checksum/,
  },
  {
    what: 'another whole snapshot under its name',
    spoil: async (file, folder) => {
      const other = join(folder, nameAt(0));
      await copyFile(other, file);
      const { size } = JSON.parse(await readFile(`${other}.json`, 'utf8')).stored;
      await edit(file, (manifest) => ({ ...manifest, stored: { ...manifest.stored, size } }));
    },
    problem: /the stored file differs from its manifest \(\d+ bytes, SHA-256 [0-9a-f]{64}, instead of/,
  },
  {
    what: 'what is no database, though every checksum fits',
    at: 1,
    spoil: async (file) => {
      const zeros = Buffer.alloc(512);
      const snapshot = appendChecksum(zeros);
      await writeFile(file, snapshot);
      const raw = { size: zeros.length, sha256: snapshot.subarray(-32).toString('hex') };
      const stored = { size: snapshot.length, sha256: sha256(snapshot).toString('hex') };
      await edit(file, (manifest) => ({ ...manifest, raw, stored }));
    },
    problem: /the snapshot is not an etcd database: .*magic number: it was damaged in the store/,
  },
  {
    what: 'a manifest that tells of another database',
    spoil: (file) =>
      edit(file, (manifest) => ({ ...manifest, raw: { ...manifest.raw, sha256: '0'.repeat(64) } })),
    problem: /the database in it differs from its manifest/,
  },
  {
    what: 'no manifest',
    spoil: (file) => rm(`${file}.json`),
    problem: /it has no manifest/,
  },
  {
    what: 'a manifest alone',
    spoil: (file) => rm(file),
    problem: /its data file is missing/,
  },
  {
    what: 'a manifest that is no JSON',
    spoil: (file) => truncate(`${file}.json`, 100),
    problem: /its manifest cannot be used: it is not JSON/,
  },
  {
    what: "another backup's manifest",
    spoil: (file, folder) => copyFile(join(folder, `${nameAt(0)}.json`), `${file}.json`),
    problem: /its manifest belongs to /,
  },
  {
    what: "another cluster's manifest",
    spoil: (file) =>
      edit(file, (manifest) => ({ ...manifest, cluster: { ...manifest.cluster, name: 'dev' } })),
    problem: /it is a backup of the cluster dev, not of prod/,
  },
];

describe('a damaged backup', () => {
  for (const { what, at = -1, spoil, problem } of DAMAGE) {
    test(`${what}: verify reports it, and fetch writes nothing`, async () => {
      await using scratch = await scratchFolder('store');
      const folder = join(scratch.path, 'prod');
      await cp(backedUp.folder, folder, { recursive: true });
      const name = nameAt(at);
      await spoil(join(folder, name), folder);
      const env = { BACKUP_STORE: `file://${scratch.path}` };
      const { backups } = await runJson(['verify', name], env, 4);
      assert.equal(backups.length, 1);
      assert.equal(backups[0].whole, false);
      assert.match(backups[0].problem, problem);

      const { stdout, stderr } = assertCommandEnded(await runCommand(['verify', 'all'], env), 4);
      assert.equal(stdout.split('\n').filter((line) => line.endsWith(' yes')).length, 2, stdout);
      assert.match(stderr, /1 of 3 backups cannot be used/);

      await using out = await scratchFolder('out');
      const target = join(out.path, 'snapshot.db');
      await assertCommandRefused(
        ['fetch', name, target],
        env,
        4,
        new RegExp(`the backup ${name} cannot be used`),
        problem,
      );
      assert.deepEqual(await listFiles(out.path), []);
    });
  }

  test('verify latest skips a backup without a manifest, and says so', async () => {
    await using scratch = await scratchFolder('store');
    await cp(backedUp.folder, join(scratch.path, 'prod'), { recursive: true });
    await rm(join(scratch.path, 'prod', `${nameAt(-1)}.json`));
    const result = assertCommandEnded(
      await runCommand(['verify', '-o', 'json'], { BACKUP_STORE: `file://${scratch.path}` }),
      0,
    );
    assert.equal(JSON.parse(result.stdout).backups[0].name, nameAt(-2));
    assert.match(result.stderr, new RegExp(`ignored ${nameAt(-1)}, .*: it has no manifest`));
  });
});

async function edit(file: string, change: (manifest: Manifest) => object): Promise<void> {
  const path = `${file}.json`;
  await writeFile(path, JSON.stringify(change(JSON.parse(await readFile(path, 'utf8')))));
}
