import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { parseBackupName, toReleaseName } from '../../../src/backup/catalog.ts';
import { fakeManifest, type ManifestChanges, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
} from '../../support/process/run-command.ts';
import { type S3Server, startS3 } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { DAY_MS } from '../../support/util/units.ts';

const HOLD = 'before 1.37';
const NOW = Date.now();

const ago = (days: number): number => NOW - days * DAY_MS;

/** Newest first: the third one is held. The last two are of other months. */
const BACKUPS = [0.5, 1.5, 2.5, 40, 80].map((days, index) =>
  fakeManifest({ at: ago(days), revision: 900 - index, ...(index === 2 && { hold: HOLD }) }),
);
const [NEWEST = '', SECOND = '', HELD = '', OLDER = '', OLDEST = ''] = BACKUPS.map(({ name }) => name);
const filesOf = (...names: string[]): string[] => names.flatMap((name) => [name, `${name}.json`]).toSorted();

interface Place extends AsyncDisposable {
  env: Record<string, string>;
  /** the files of the cluster, sorted */
  files: () => Promise<string[]>;
}

async function folder(...more: ManifestChanges[]): Promise<Place & { path: string }> {
  const scratch = await scratchFolder('holds');
  const path = join(scratch.path, 'prod');
  await putFakeBackups(path, [...BACKUPS, ...more.map(fakeManifest)]);
  return {
    path,
    env: { BACKUP_STORE: `file://${scratch.path}` },
    files: () => listFiles(path),
    [Symbol.asyncDispose]: scratch[Symbol.asyncDispose],
  };
}

async function bucket(server: S3Server): Promise<Place> {
  await using source = await folder();
  await server.clear();
  for (const file of await source.files()) {
    const Body = await readFile(join(source.path, file));
    await server.client.send(new PutObjectCommand({ Bucket: server.bucket, Key: `etcd/prod/${file}`, Body }));
  }
  return {
    env: { ...server.env(), BACKUP_STORE: `s3://${server.bucket}/etcd?forcePathStyle=true` },
    files: async () => (await server.keys()).map((key) => key.replace('etcd/prod/', '')),
    [Symbol.asyncDispose]: async () => undefined,
  };
}

let server: S3Server;
before(async () => {
  server = await startS3();
});
after(() => server[Symbol.asyncDispose]());

for (const [kind, open] of [['a folder', folder] as const, ['a bucket', () => bucket(server)] as const]) {
  test(`a held backup in ${kind} is listed with its reason, released, and then deleted`, async () => {
    await using place = await open();
    const { env } = place;
    const heldIn = async () =>
      (await runJson(['list'], env)).backups.flatMap(({ name, held }: { name: string; held?: string }) =>
        held === undefined ? [] : [[name, held]],
      );
    assert.deepEqual(await heldIn(), [[HELD, HOLD]]);
    await assertCommandRefused(
      ['delete', '--yes', OLDEST, HELD],
      env,
      4,
      /it is held \(before 1\.37\)\. Release it first/,
    );
    assert.deepEqual(await place.files(), filesOf(...BACKUPS.map(({ name }) => name)));

    const released = assertCommandEnded(await runCommand(['release', HELD, OLDER], env), 0);
    assert.equal(released.stdout, `${HELD} released, was held: ${HOLD}\n${OLDER} is not held\n`);
    assert.deepEqual(await heldIn(), []);
    const again = assertCommandEnded(await runCommand(['release', HELD], env), 0);
    assert.equal(again.stdout, `${HELD} was already released\n`);
    assert.ok((await place.files()).includes(toReleaseName(HELD)));

    const deleted = assertCommandEnded(await runCommand(['delete', HELD, OLDEST, HELD, '--yes'], env), 0);
    assert.deepEqual(
      deleted.stdout.trimEnd().split('\n').toSorted(),
      [`${OLDEST} deleted`, `${HELD} deleted`].toSorted(),
    );
    assert.deepEqual(await place.files(), filesOf(NEWEST, SECOND, OLDER));
  });
}

test('list has the reasons in a table of their own, which fits into 80 columns', async () => {
  await using place = await folder();
  const { stdout } = assertCommandEnded(await runCommand(['list'], place.env), 0);
  const [, held = ''] = stdout.split('\n\n');
  const [head = '', row = '', ...rest] = held.trimEnd().split('\n');
  assert.match(head, /^HELD +REASON$/);
  assert.equal(row, `${HELD}  ${HOLD}`);
  assert.deepEqual(rest, []);
});

describe('delete', () => {
  test('delete asks on a terminal, and deletes only after yes', async () => {
    await using place = await folder();
    const all = await place.files();
    for (const typed of ['no\n', '\n', 'y\n']) {
      const { code, shown } = await runOnTerminal(['delete', OLDER], place.env, typed);
      assert.equal(code, 4, shown);
      assert.match(shown, /nothing was deleted: the answer was not yes/);
    }
    assert.deepEqual(await place.files(), all);
    const { code, shown } = await runOnTerminal(['delete', OLDER, SECOND], place.env, 'yes\n');
    assert.equal(code, 0, shown);
    assert.match(shown, new RegExp(`^${OLDER} +40d +5 B +the only backup of its month$`, 'm'));
    assert.match(shown, /^Delete these 2 backups from .*\/prod\? Type yes:$/m);
    assert.deepEqual(await place.files(), filesOf(NEWEST, HELD, OLDEST));
  });

  test('delete shows what it would delete, and refuses, without a terminal', async () => {
    await using place = await folder();
    await assertCommandRefused(
      ['delete', OLDER],
      place.env,
      2,
      new RegExp(`^${OLDER} `, 'm'),
      /requires a terminal\. Add --yes/,
    );
    assert.equal((await place.files()).length, 10);
  });

  test('delete checks every name before it deletes anything', async () => {
    await using place = await folder();
    const missing = OLDER.replace(/-\d+/, '-1');
    for (const [name, code, words] of [
      [NEWEST, 4, /it is the newest verified backup/],
      ['latest', 4, /it is the newest verified backup/],
      [missing, 4, /there is no backup/],
      [`${OLDER}.json`, 2, /is not the name of a backup/],
      [`prod/${OLDER}`, 2, /is not the name of a backup/],
    ] as const)
      await assertCommandRefused(['delete', '--yes', OLDEST, name], place.env, code, words);
    assert.equal((await place.files()).length, 10);
  });

  test('delete protects the newest intact backup, not a damaged one after it', async () => {
    await using place = await folder();
    await writeFile(join(place.path, NEWEST), 'cut');
    await assertCommandRefused(['delete', '--yes', SECOND], place.env, 4, /it is the newest verified backup/);
    assertCommandEnded(await runCommand(['delete', '--yes', NEWEST], place.env), 0);
    assert.deepEqual(await place.files(), filesOf(SECOND, HELD, OLDER, OLDEST));
  });

  test('delete removes the remains of a backup, unless it may be held or in progress', async () => {
    await using place = await folder();
    await rm(join(place.path, OLDEST));
    await rm(join(place.path, `${OLDER}.json`));
    assertCommandEnded(await runCommand(['delete', '--yes', OLDEST, OLDER], place.env), 0);
    await writeFile(join(place.path, `${HELD}.json`), '{');
    await assertCommandRefused(
      ['delete', '--yes', HELD],
      place.env,
      4,
      /its manifest cannot be used: it is not JSON\./,
    );
    await rm(join(place.path, `${NEWEST}.json`));
    await assertCommandRefused(['delete', '--yes', NEWEST], place.env, 4, /a run may still be writing it/);
    assert.deepEqual(await place.files(), [...filesOf(HELD, SECOND), NEWEST].toSorted());
  });

  test('delete keeps the newest backup of each of two clusters in one directory', async () => {
    const other = { cluster: { name: 'prod', id: 'cafe' } };
    await using place = await folder(
      { at: ago(0.4), ...other },
      { at: ago(0.3) },
      { at: ago(0.2), ...other },
    );
    const names = (await place.files()).filter((file) => parseBackupName(file)).toReversed();
    const [ofOther = '', ofThis = '', olderOfOther = ''] = names;
    for (const name of [ofOther, ofThis])
      await assertCommandRefused(['delete', '--yes', name], place.env, 4, /it is the newest verified backup/);
    const env = { ...place.env, CLUSTER_ID: '5cb4cc4d2c7d2c3a' };
    await assertCommandRefused(
      ['delete', '--yes', olderOfOther],
      env,
      4,
      /it is a backup of the cluster prod \(cafe\)/,
    );
    assertCommandEnded(await runCommand(['delete', '--yes', olderOfOther], place.env), 0);
  });

  test('delete says until when a bucket keeps a backup', async () => {
    await using locking = await startS3({ objectLock: true });
    await using place = await bucket(locking);
    await locking.client.send(
      new PutObjectCommand({
        Bucket: locking.bucket,
        Key: `etcd/prod/${OLDER}`,
        Body: 'xxxxx',
        ObjectLockMode: 'COMPLIANCE',
        ObjectLockRetainUntilDate: new Date('2031-05-01T00:00:00Z'),
        ChecksumAlgorithm: 'CRC32',
      }),
    );
    const { stdout, stderr } = assertCommandEnded(
      await runCommand(['delete', '--yes', OLDER, OLDEST], place.env),
      4,
    );
    assert.equal(stdout, `${OLDEST} deleted\n`);
    assert.match(
      stderr,
      new RegExp(`^${OLDER} was not deleted: .*is kept by the bucket until 2031-05-01`, 'm'),
    );
    assert.match(stderr, /1 of 2 backups were not deleted$/m);
    assert.ok((await place.files()).includes(`${OLDER}.json`));
  });
});

test('a store that cannot be written is named by release and delete', async () => {
  await using scratch = await scratchFolder('read-only');
  await using mount = await mountTmpfs(join(scratch.path, 'store'), 'size=1m');
  await putFakeBackups(join(mount.path, 'prod'), BACKUPS);
  await mount.remount('ro');
  const env = { BACKUP_STORE: `file://${mount.path}` };
  const words = /the file system is read-only .*Mount the volume of the store read-write/;
  await assertCommandRefused(['release', HELD], env, 4, words);
  await assertCommandRefused(['delete', '--yes', OLDEST], env, 4, words);
});
