import assert from 'node:assert/strict';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { parseBackupName, toReleaseName } from '../../../src/backup/catalog.ts';
import { fakeManifest, type ManifestChanges, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { runOnTerminal } from '../../support/process/on-terminal.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  getPrintedCode,
  runCommand,
  runJson,
} from '../../support/process/run-command.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { type S3Server, startS3 } from '../../support/stores/s3-server.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { DAY_MS } from '../../support/util/units.ts';
import { normalize } from '../errors.ts';
import { share } from '../fixtures.ts';

const HOLD = 'before 1.37';
const NOW = Date.now();

const ago = (days: number): number => NOW - days * DAY_MS;

/** Newest first: the third one is held. The last two are of other months. */
const BACKUPS = [0.5, 1.5, 2.5, 40, 80].map((days, index) =>
  fakeManifest({ at: ago(days), revision: 900 - index, ...(index === 2 && { hold: HOLD }) }),
);
const [NEWEST = '', SECOND = '', HELD = '', OLDER = '', OLDEST = ''] = BACKUPS.map(({ name }) => name);
const toFiles = (...names: string[]): string[] => names.flatMap((name) => [name, `${name}.json`]).toSorted();

interface Place extends AsyncDisposable {
  env: Record<string, string>;
  /** the files of the cluster, sorted */
  files: () => Promise<string[]>;
}

async function createDirectory(...more: ManifestChanges[]): Promise<Place & { path: string }> {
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

async function fillBucket(server: S3Server): Promise<Place> {
  await using source = await createDirectory();
  await server.clear();
  for (const file of await source.files())
    await server.put(`etcd/prod/${file}`, await readFile(join(source.path, file)));
  return {
    env: { ...server.env(), BACKUP_STORE: `s3://${server.bucket}/etcd?forcePathStyle=true` },
    files: async () => (await server.keys()).map((key) => key.replace('etcd/prod/', '')),
    [Symbol.asyncDispose]: async () => undefined,
  };
}

const s3 = share(await startS3());

/** Asserts that `delete --yes` refuses, and that it names the last backup. */
const assertProtected = (env: Record<string, string>, ...names: string[]) =>
  assertCommandRefused(['delete', '--yes', ...names], env, 4, 'backup-protected', ...names.slice(-1));

for (const [kind, open] of [
  ['a directory', createDirectory] as const,
  ['a bucket', () => fillBucket(s3)] as const,
]) {
  test(`a held backup in ${kind} is listed with its reason, released, and then deleted`, async (t) => {
    await using place = await open();
    const { env } = place;
    const listHeld = async () =>
      (await runJson(['list'], env)).backups.flatMap(({ name, held }: { name: string; held?: string }) =>
        held === undefined ? [] : [[name, held]],
      );
    assert.deepEqual(await listHeld(), [[HELD, HOLD]]);
    await assertProtected(env, OLDEST, HELD);
    assert.deepEqual(await place.files(), toFiles(...BACKUPS.map(({ name }) => name)));

    const released = assertCommandEnded(await runCommand(['release', HELD, OLDER], env), 0);
    assert.deepEqual(await listHeld(), []);
    const again = assertCommandEnded(await runCommand(['release', HELD], env), 0);
    assert.ok((await place.files()).includes(toReleaseName(HELD)));

    const deleted = assertCommandEnded(await runCommand(['delete', HELD, OLDEST, HELD, '--yes'], env), 0);
    t.assert.snapshot(
      normalize(released.stdout + again.stdout + deleted.stdout.split(/^/m).toSorted().join('')),
    );
    assert.deepEqual(await place.files(), toFiles(NEWEST, SECOND, OLDER));
  });
}

test('list has the reasons in a table of their own, which fits into 80 columns', async () => {
  await using place = await createDirectory();
  const { stdout } = assertCommandEnded(await runCommand(['list'], place.env), 0);
  const [, held = ''] = stdout.split('\n\n');
  const [head = '', row = '', ...rest] = held.trimEnd().split('\n');
  assert.match(head, /^HELD +REASON$/);
  assert.equal(row, `${HELD}  ${HOLD}`);
  assert.deepEqual(rest, []);
});

describe('delete', () => {
  test('delete asks on a terminal, and deletes only after yes', async () => {
    await using place = await createDirectory();
    const all = await place.files();
    for (const typed of ['\n', 'y\n']) {
      const { code, shown } = await runOnTerminal(['delete', OLDER], place.env, typed);
      assert.equal(code, 4, shown);
      assertMentions(shown, '[not-confirmed]');
    }
    assert.deepEqual(await place.files(), all);
    const { code, shown } = await runOnTerminal(['delete', OLDER, SECOND], place.env, 'yes\n');
    assert.equal(code, 0, shown);
    assertMentions(shown, OLDER, SECOND, place.path);
    assert.deepEqual(await place.files(), toFiles(NEWEST, HELD, OLDEST));
  });

  test('delete shows what it would delete, and refuses, without a terminal', async (t) => {
    await using place = await createDirectory();
    const result = assertCommandEnded(await runCommand(['delete', OLDER], place.env), 2);
    assert.equal(getPrintedCode(result), 'not-confirmed');
    t.assert.snapshot(normalize(result.stderr));
    assert.equal((await place.files()).length, 10);
  });

  test('delete checks every name before it deletes anything', async () => {
    await using place = await createDirectory();
    const missing = OLDER.replace(/-\d+/, '-1');
    for (const [name, exitCode, code] of [
      [NEWEST, 4, 'backup-protected'],
      ['latest', 4, 'backup-protected'],
      [missing, 4, 'backup-not-found'],
      [`${OLDER}.json`, 2, 'argument-invalid'],
      [`prod/${OLDER}`, 2, 'argument-invalid'],
    ] as const)
      await assertCommandRefused(['delete', '--yes', OLDEST, name], place.env, exitCode, code);
    assert.equal((await place.files()).length, 10);
  });

  test('delete protects the newest intact backup, not a damaged one after it', async () => {
    await using place = await createDirectory();
    await writeFile(join(place.path, NEWEST), 'cut');
    await assertProtected(place.env, SECOND);
    assertCommandEnded(await runCommand(['delete', '--yes', NEWEST], place.env), 0);
    assert.deepEqual(await place.files(), toFiles(SECOND, HELD, OLDER, OLDEST));
  });

  test('delete removes the remains of a backup, unless it may be held or in progress', async () => {
    await using place = await createDirectory();
    await rm(join(place.path, OLDEST));
    await rm(join(place.path, `${OLDER}.json`));
    assertCommandEnded(await runCommand(['delete', '--yes', OLDEST, OLDER], place.env), 0);
    await writeFile(join(place.path, `${HELD}.json`), '{');
    await assertProtected(place.env, HELD);
    await rm(join(place.path, `${NEWEST}.json`));
    await assertProtected(place.env, NEWEST);
    assert.deepEqual(await place.files(), [...toFiles(HELD, SECOND), NEWEST].toSorted());
  });

  test('delete keeps the newest backup of each of two clusters in one directory', async () => {
    const other = { cluster: { name: 'prod', id: 'cafe' } };
    await using place = await createDirectory(
      { at: ago(0.4), ...other },
      { at: ago(0.3) },
      { at: ago(0.2), ...other },
    );
    const names = (await place.files()).filter((file) => parseBackupName(file)).toReversed();
    const [ofOther = '', ofThis = '', olderOfOther = ''] = names;
    for (const name of [ofOther, ofThis]) await assertProtected(place.env, name);
    const env = { ...place.env, CLUSTER_ID: '5cb4cc4d2c7d2c3a' };
    await assertCommandRefused(['delete', '--yes', olderOfOther], env, 4, 'backup-protected', 'cafe');
    assertCommandEnded(await runCommand(['delete', '--yes', olderOfOther], place.env), 0);
  });

  test('delete says until when a bucket keeps a backup', async () => {
    await using locking = await startS3({ objectLock: true });
    await using place = await fillBucket(locking);
    await locking.client.send(
      new PutObjectCommand({
        Bucket: locking.bucket,
        Key: `etcd/prod/${OLDER}`,
        Body: 'xxxxx',
        ObjectLockMode: 'COMPLIANCE',
        ObjectLockRetainUntilDate: new Date('2131-05-01T00:00:00Z'),
        ChecksumAlgorithm: 'CRC32',
      }),
    );
    const result = assertCommandEnded(await runCommand(['delete', '--yes', OLDER, OLDEST], place.env), 4);
    assert.equal(getPrintedCode(result), 'backup-protected');
    assertMentions(result.stderr, OLDER, '2131-05-01');
    assert.deepEqual(await place.files(), toFiles(NEWEST, SECOND, HELD, OLDER));
  });
});

test('a store that cannot be written is named by release and delete', async () => {
  await using scratch = await scratchFolder('read-only');
  await using mount = await mountTmpfs(join(scratch.path, 'store'), 'size=1m');
  await putFakeBackups(join(mount.path, 'prod'), BACKUPS);
  await mount.remount('ro');
  const env = { BACKUP_STORE: `file://${mount.path}` };
  for (const args of [
    ['release', HELD],
    ['delete', '--yes', OLDEST],
  ])
    await assertCommandRefused(args, env, 4, 'store-access-denied', 'EROFS');
});
