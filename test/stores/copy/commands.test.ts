import assert from 'node:assert/strict';
import { cp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, test } from 'node:test';
import { fakeManifest, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import {
  ENCRYPTED,
  PLAIN,
  RELEASED_IDENTITY,
  RELEASED_STORE,
  ZSTD,
} from '../../support/backups/released-store.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { flipMiddleBit } from '../../support/backups/three-backups.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  getPrintedCode,
  runCommand,
  runJson,
} from '../../support/process/run-command.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { ACCESS_KEY, SECRET_KEY, startS3 } from '../../support/stores/s3-server.ts';
import { etcdutl } from '../../support/tools/tools.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import { normalize } from '../errors.ts';
import { share } from '../fixtures.ts';

const ALL = [ENCRYPTED, ZSTD, PLAIN];
const KEY = { BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY };

const server = share(await startS3());

describe('with two directories', () => {
  let first: Scratch;
  let second: Scratch;
  let env: Record<string, string>;
  const inFirst = (name: string): string => join(first.path, 'prod', name);
  const inSecond = (name: string): string => join(second.path, 'prod', name);

  beforeEach(async () => {
    first = await scratchFolder('first');
    second = await scratchFolder('second');
    await cp(RELEASED_STORE, first.path, { recursive: true });
    env = { BACKUP_STORE: `file://${first.path}`, BACKUP_COPY_STORE: `file://${second.path}`, ...KEY };
  });
  afterEach(async () => {
    await first[Symbol.asyncDispose]();
    await second[Symbol.asyncDispose]();
  });
  const copy = async (...names: string[]): Promise<string[]> =>
    (await runJson(['copy', ...names], env)).copied;
  async function withEtcdutl(): Promise<Record<string, string>> {
    await symlink(await etcdutl(), join(first.path, 'etcdutl'));
    return { ...env, PATH: `${first.path}:${process.env.PATH}` };
  }
  /** Runs `copy`, and returns its messages for a snapshot. Users read the last line before they delete the first store. */
  async function readNotes(exitCode: 0 | 4, ...names: string[]): Promise<string> {
    const result = assertCommandEnded(await runCommand(['copy', ...names], env), exitCode);
    assert.equal(getPrintedCode(result), exitCode === 0 ? undefined : 'copy-failed');
    return normalize(result.stderr);
  }

  test('the last line of copy says how many backups are there, and whether one is missing', async (t) => {
    t.assert.snapshot(await readNotes(0, PLAIN));
    await putFakeBackups(join(second.path, 'prod'), [fakeManifest({ at: Date.now() - 1000 })]);
    t.assert.snapshot(await readNotes(0));
    // The copy of a broken original counts.
    await rm(inFirst(`${PLAIN}.json`));
    t.assert.snapshot(await readNotes(0));
    await rm(inSecond(PLAIN));
    t.assert.snapshot(await readNotes(4));
  });

  test('copy takes names, each once, and latest', async () => {
    assert.deepEqual(await copy(PLAIN, 'latest', PLAIN), [PLAIN, ENCRYPTED]);
    assert.deepEqual(
      await listFiles(second.path),
      [PLAIN, ENCRYPTED].flatMap((name) => [`prod/${name}`, `prod/${name}.json`]),
    );
    await assertCommandRefused(['copy', 'tomorrow'], env, 2, 'argument-invalid');
  });

  test('copy continues with data whose manifest is missing, and replaces it if it is damaged', async () => {
    await copy();
    for (const name of [PLAIN, ZSTD]) await rm(inSecond(`${name}.json`));
    await flipMiddleBit(inSecond(ZSTD));
    assert.deepEqual(await copy(), [ZSTD, PLAIN]);
    for (const name of ALL) assert.deepEqual(await readFile(inSecond(name)), await readFile(inFirst(name)));
  });

  test('copy names a damaged backup, and copies the others', async (t) => {
    await flipMiddleBit(inFirst(ZSTD));
    const result = assertCommandEnded(await runCommand(['copy'], env), 4);
    t.assert.snapshot(normalize(result.stdout + result.stderr));
    assert.equal((await listFiles(second.path)).length, 4, 'nothing is left of it');
  });

  test('copy overwrites no copy that differs', async () => {
    await copy();
    await writeFile(inSecond(ZSTD), 'cut');
    const { failed, backups } = await runJson(['copy'], env, 4);
    assertMentions(failed[0].problem, `etcd-upkeep delete --store copy ${ZSTD}`);
    assert.equal(backups, 2, 'the truncated copy does not count');
    assertCommandEnded(await runCommand(['delete', '--store', 'copy', '--yes', ZSTD], env), 0);
    assert.deepEqual(await copy(), [ZSTD]);
  });

  test('copy does not count a copy whose manifest is damaged, or is that of other data', async () => {
    await copy();
    await writeFile(inSecond(`${PLAIN}.json`), '{');
    const manifest = JSON.parse(await readFile(inSecond(`${ZSTD}.json`), 'utf8'));
    manifest.stored.sha256 = '0'.repeat(64);
    await writeFile(inSecond(`${ZSTD}.json`), JSON.stringify(manifest));
    const result = await runJson(['copy'], env, 4);
    assert.partialDeepStrictEqual(result, { failed: [{ name: ZSTD }, { name: PLAIN }], backups: 1 });
  });

  test('copy refuses a second store that is the first one under another name', async () => {
    const link = join(second.path, 'link');
    await symlink(first.path, link);
    await assertCommandRefused(['copy'], { ...env, BACKUP_COPY_STORE: link }, 4, 'config-invalid', link);
    assert.deepEqual(await listFiles(first.path), await listFiles(RELEASED_STORE));
  });

  test('every reading command reads the copy', async () => {
    await copy();
    await rm(first.path, { recursive: true });
    const from = ['--store', 'copy'];
    const location = join(second.path, 'prod');
    const listed = await runJson(['list', ...from], env);
    assert.deepEqual([listed.store, listed.backups.length], [location, 3]);
    assert.equal((await runJson(['history', ...from], env)).store, location);
    assert.equal((await runJson(['usage', ZSTD, ...from], env)).store, location);
    assert.equal((await runJson(['verify', ...from], env)).store, location);
    assert.deepEqual((await runJson(['diff', PLAIN, ENCRYPTED, ...from], env)).created.length, 1);
    const file = join(second.path, 'snapshot.db');
    assert.equal((await runJson(['fetch', ZSTD, file, ...from], env)).store, location);
    const drill = await runCommand(['drill', ZSTD, ...from], {
      ...env,
      ETCDCTL_ENDPOINTS: 'http://127.0.0.1:9',
    });
    assert.equal(assertCommandEnded(drill, 3).stdout, '', 'the manifest was found, and etcd was not');
  });

  test('fetch reads the copy if the first store is gone, and says so', async (t) => {
    await copy();
    await rm(join(first.path, 'prod'), { recursive: true });
    const file = join(second.path, 'snapshot.db');
    const { stderr } = assertCommandEnded(await runCommand(['fetch', 'latest', file], env), 0);
    t.assert.snapshot(normalize(stderr));
    const { BACKUP_COPY_STORE: _, ...alone } = env;
    await assertCommandRefused(
      ['fetch', 'latest', `${file}.2`],
      alone,
      4,
      'backup-not-found',
      'BACKUP_STORE',
    );
  });

  test('latest is the newest backup of both stores, and each command names its store', async () => {
    await copy();
    const file = join(second.path, 'snapshot.db');
    const same = assertCommandEnded(await runCommand(['fetch', 'latest', `${file}.0`], env), 0);
    assertMentions(same.stderr, ENCRYPTED, inFirst(''));
    // Another node made the newest backup.
    for (const name of [ENCRYPTED, `${ENCRYPTED}.json`]) await rm(inFirst(name));
    const restore = ['restore', 'latest', '--into', join(second.path, 'restored')];
    const all = await withEtcdutl();
    for (const args of [
      ['fetch', 'latest', file],
      restore,
      ['verify'],
      ['usage'],
      ['diff', PLAIN, 'latest'],
    ]) {
      const { stderr } = assertCommandEnded(await runCommand(args, all), 0);
      assertMentions(stderr, ENCRYPTED, inSecond(''));
    }
    assert.deepEqual(
      (await runJson(['copy', 'latest'], env)).present,
      [ZSTD],
      'commands that change a store stay in the first one',
    );
    await writeFile(inSecond(`${ENCRYPTED}.json`), '{');
    assert.equal((await runJson(['fetch', 'latest', `${file}.1`], env)).manifest.name, ZSTD);
  });

  test('if the first store is empty, commands that read latest use the second one, and no other command does', async () => {
    await copy();
    await rm(inFirst(''), { recursive: true });
    for (const given of [env, { ...env, CLUSTER_NAME: 'prod' }])
      for (const args of [['verify', 'latest'], ['usage'], ['diff', PLAIN, 'latest']])
        assertMentions(assertCommandEnded(await runCommand(args, given), 0).stderr, inSecond(''));
    const drill = await runCommand(['drill'], {
      ...env,
      ETCDCTL_ENDPOINTS: 'http://127.0.0.1:9',
      ETCDCTL_DIAL_TIMEOUT: '1s',
    });
    assertMentions(assertCommandEnded(drill, 3).stderr, inSecond(''));
    for (const command of ['list', 'history'])
      assertMentions(assertCommandEnded(await runCommand([command], env), 0).stderr, '--store copy');
    for (const which of ['all', PLAIN])
      await assertCommandRefused(['verify', which], env, 4, 'backup-not-found', '--store copy');
    for (const args of [
      ['verify', '--store', 'first'],
      ['copy', 'latest'],
      ['release', PLAIN],
      ['delete', PLAIN],
    ])
      await assertCommandRefused(args, env, 4, 'backup-not-found');
  });

  test('verify still fails if the first store cannot be read, or if it is empty and the second one is invalid', async () => {
    await copy();
    await assertCommandRefused(
      ['verify'],
      { ...env, BACKUP_STORE: inFirst(PLAIN) },
      4,
      'store-not-found',
      '--store copy',
    );
    await rm(inFirst(''), { recursive: true });
    const invalid = { ...env, BACKUP_COPY_STORE: 'ftp://host' };
    await assertCommandRefused(['verify'], invalid, 4, 'backup-not-found', 'BACKUP_COPY_STORE');
  });

  test('latest comes from the first store, with a warning, if the second one cannot be read', async () => {
    const args = ['fetch', 'latest', join(second.path, 'snapshot.db')];
    const broken = { ...env, BACKUP_COPY_STORE: inFirst(PLAIN) };
    const { stderr } = assertCommandEnded(await runCommand(args, broken), 0);
    assertMentions(stderr, 'BACKUP_COPY_STORE', '[store-not-found]', ENCRYPTED);
  });

  test('verify points at the copy of a missing backup, and fetch reads it', async () => {
    await copy();
    const args = ['fetch', PLAIN, join(second.path, 'snapshot.db')];
    for (const name of [PLAIN, `${PLAIN}.json`]) await rm(inFirst(name));
    await assertCommandRefused(['verify', PLAIN], env, 4, 'backup-not-found', '--store copy');
    assert.equal((await runJson(args, env)).store, inSecond(''));
    for (const name of [ZSTD, ENCRYPTED]) await rm(inFirst(name));
    assert.equal((await runJson([...args.slice(0, 2), `${args[2]}.2`], env)).store, inSecond(''));
  });

  test('fetch names both faults if neither store can be read', async () => {
    const files = { CLUSTER_NAME: 'prod', BACKUP_STORE: inFirst(PLAIN), BACKUP_COPY_STORE: inFirst(ZSTD) };
    const args = ['fetch', 'latest', join(second.path, 'snapshot.db')];
    await assertCommandRefused(args, files, 4, 'store-not-found', 'BACKUP_STORE', 'BACKUP_COPY_STORE');
  });

  test('fetch of a damaged backup points at the copy', async () => {
    await copy();
    await flipMiddleBit(inFirst(ZSTD));
    const file = join(second.path, 'snapshot.db');
    await assertCommandRefused(['fetch', ZSTD, file], env, 4, 'backup-damaged', '--store copy');
    await assertCommandRefused(
      ['restore', ZSTD, '--into', `${file}.d`],
      await withEtcdutl(),
      4,
      'backup-damaged',
      '--store copy',
    );
    assertCommandEnded(await runCommand(['fetch', ZSTD, file, '--store', 'copy'], env), 0);
  });

  test('release and delete change one store, and copy carries a release over', async () => {
    const held = fakeManifest({ at: Date.now() - 1000, hold: 'before 1.37' });
    for (const { path } of [first, second]) await putFakeBackups(join(path, 'prod'), [held]);
    await copy();
    assertCommandEnded(await runCommand(['release', held.name], env), 0);
    await assertCommandRefused(
      ['delete', '--yes', '--store', 'copy', held.name],
      env,
      4,
      'backup-protected',
      'before 1.37',
    );
    await copy();
    assert.deepEqual(
      await readFile(inSecond(`${held.name}.released.json`)),
      await readFile(inFirst(`${held.name}.released.json`)),
    );
    assertCommandEnded(await runCommand(['delete', '--yes', '--store', 'copy', PLAIN], env), 0);
    assert.ok((await listFiles(first.path)).includes(`prod/${PLAIN}`));
  });
});

const ENV = { BACKUP_STORE: `file://${RELEASED_STORE}` };

test('an invalid second store is named by its own variables', async () => {
  const store = {
    ...ENV,
    ...toCopyEnv(server.env()),
    BACKUP_COPY_STORE: `s3://${server.bucket}?forcePathStyle=true`,
  };
  const wrongKey = { ...store, BACKUP_COPY_AWS_SECRET_ACCESS_KEY: 'wrong' };
  for (const args of [['copy'], ['list', '--store', 'copy']])
    await assertCommandRefused(args, wrongKey, 4, 'store-access-denied', 'BACKUP_COPY_AWS_SECRET_ACCESS_KEY');
  assert.deepEqual(await server.keys(), []);
});

test('an invalid second store is refused before anything is done', async () => {
  await assertCommandRefused(['copy'], ENV, 2, 'config-invalid', 'BACKUP_COPY_STORE');
  await assertCommandRefused(['list', '--store', 'copy'], ENV, 2, 'config-invalid', 'BACKUP_COPY_STORE');
  await assertCommandRefused(['list', '--store', 'second'], ENV, 2, 'argument-invalid', '--store');
  const same = { ...ENV, BACKUP_COPY_STORE: `${RELEASED_STORE}/` };
  await assertCommandRefused(['copy'], same, 2, 'config-invalid', 'BACKUP_COPY_STORE');
});

test('a second store is reached with a profile of its own', async () => {
  await using scratch = await scratchFolder('profiles');
  const file = join(scratch.path, 'credentials');
  await writeFile(
    file,
    `[second]\naws_access_key_id=${ACCESS_KEY}\naws_secret_access_key=${SECRET_KEY}\nregion=us-east-1\n`,
  );
  const env = {
    ...ENV,
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_ACCESS_KEY_ID: 'of-the-first',
    AWS_SECRET_ACCESS_KEY: 'of-the-first',
    BACKUP_COPY_STORE: `s3://${server.bucket}?forcePathStyle=true`,
    BACKUP_COPY_AWS_PROFILE: 'second',
    BACKUP_COPY_AWS_SHARED_CREDENTIALS_FILE: file,
    BACKUP_COPY_AWS_ENDPOINT_URL: server.url,
    BACKUP_COPY_AWS_REGION: 'us-east-1',
  };
  assert.deepEqual((await runJson(['copy', 'latest'], env)).copied, [ENCRYPTED]);
});
