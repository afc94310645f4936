import assert from 'node:assert/strict';
import { cp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, afterEach, before, beforeEach, describe, test } from 'node:test';
import { CONTAINER, startAzure } from '../../support/stores/azure-server.ts';
import { toCopyEnv } from '../../support/stores/copy-variables.ts';
import { BUCKET, startGcs } from '../../support/stores/gcs-server.ts';
import { fakeManifest, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import {
  ENCRYPTED,
  PLAIN,
  RELEASED_IDENTITY,
  RELEASED_STORE,
  ZSTD,
} from '../../support/backups/released-store.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
} from '../../support/process/run-command.ts';
import { type S3Server, startS3 } from '../../support/stores/s3-server.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import { listFiles } from '../../support/backups/stored-backup.ts';
import { flipMiddleBit } from '../../support/backups/three-backups.ts';
import { etcdutl } from '../../support/tools/tools.ts';

const ALL = [ENCRYPTED, ZSTD, PLAIN];
const KEY = { BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY };

/** A second store, empty at the beginning. */
interface Place extends AsyncDisposable {
  env: Record<string, string>;
  files(): Promise<string[]>;
}

const PLACES: Record<string, () => Promise<Place>> = {
  'a folder': async () => {
    const scratch = await scratchFolder('copies');
    return {
      env: { BACKUP_COPY_STORE: `file://${scratch.path}` },
      files: () => listFiles(scratch.path),
      [Symbol.asyncDispose]: scratch[Symbol.asyncDispose],
    };
  },
  'an S3 bucket': async () => {
    const server = await startS3();
    return {
      env: { ...toCopyEnv(server.env()), BACKUP_COPY_STORE: `s3://${server.bucket}?forcePathStyle=true` },
      files: () => server.keys(),
      [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
    };
  },
  'Google Cloud Storage': async () => {
    const server = await startGcs();
    return {
      env: { ...toCopyEnv(server.env), BACKUP_COPY_STORE: `gs://${BUCKET}` },
      files: () => server.names(),
      [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
    };
  },
  'Azure Blob Storage': async () => {
    const server = await startAzure();
    return {
      env: { ...toCopyEnv(server.env), BACKUP_COPY_STORE: `azblob://${CONTAINER}` },
      files: () => server.names(),
      [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
    };
  },
};

for (const [where, start] of Object.entries(PLACES)) {
  test(`backups are copied to ${where} without a key, and are intact there`, async () => {
    await using place = await start();
    const env = { ...place.env, BACKUP_STORE: `file://${RELEASED_STORE}` };
    const first = await runJson(['copy'], env);
    assert.deepEqual([first.copied, first.present, first.failed, first.backups], [ALL, [], [], 3]);
    assert.deepEqual(await place.files(), await listFiles(RELEASED_STORE));
    const { backups } = await runJson(['verify', 'all', '--store', 'copy'], { ...env, ...KEY });
    assert.deepEqual(
      backups.map(({ name, whole }: { name: string; whole: boolean }) => [name, whole]),
      ALL.map((name) => [name, true]),
    );
    const second = await runJson(['copy'], env);
    assert.deepEqual([second.copied, second.present, second.failed], [[], ALL, []]);
    assert.deepEqual(await place.files(), await listFiles(RELEASED_STORE));
  });
}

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
  const copy = async (...names: string[]): Promise<string> =>
    assertCommandEnded(await runCommand(['copy', ...names], env), 0).stdout;
  async function withEtcdutl(): Promise<Record<string, string>> {
    await symlink(await etcdutl(), join(first.path, 'etcdutl'));
    return { ...env, PATH: `${first.path}:${process.env.PATH}` };
  }
  /** Who moves to another store reads this line before deleting the first one. */
  const lastLine = async (code: number, ...names: string[]): Promise<string> =>
    assertCommandEnded(await runCommand(['copy', ...names], env), code)
      .stderr.trimEnd()
      .split('\n')
      .at(-1) ?? '';

  test('the last line of copy says how many backups are there, and whether one is missing', async () => {
    assert.match(await lastLine(0, PLAIN), /: 1, of which 1 were copied now\. 2 of 3 in .* are missing/);
    await putFakeBackups(join(second.path, 'prod'), [fakeManifest({ at: Date.now() - 1000 })]);
    assert.match(await lastLine(0), /: 4, of which 2 were copied now\. All backups of .* are there/);
    await rm(inFirst(`${PLAIN}.json`));
    assert.match(
      await lastLine(0),
      /: 4, of which 0 .* All backups of/,
      'the copy of a broken original counts',
    );
    await rm(inSecond(PLAIN));
    const failed = await lastLine(4);
    assert.match(failed, /could not copy 1 of 3 backups.*: 3, of which 0 were copied now/);
    assert.ok(failed.includes(`${PLAIN} was not copied: it has no manifest`), failed);
    assert.ok(failed.includes(`Keep ${join(first.path, 'prod')} until`), failed);
  });

  test('copy takes names, each once, and latest', async () => {
    assert.equal(await copy(PLAIN, 'latest', PLAIN), `${PLAIN} copied\n${ENCRYPTED} copied\n`);
    assert.deepEqual(
      await listFiles(second.path),
      [PLAIN, ENCRYPTED].flatMap((name) => [`prod/${name}`, `prod/${name}.json`]),
    );
    await assertCommandRefused(['copy', 'tomorrow'], env, 2, /is not the name of a backup/);
  });

  test('copy continues with data whose manifest is missing, and replaces it if it is damaged', async () => {
    await copy();
    for (const name of [PLAIN, ZSTD]) await rm(inSecond(`${name}.json`));
    await flipMiddleBit(inSecond(ZSTD));
    assert.equal(await copy(), `${ZSTD} copied\n${PLAIN} copied\n`);
    for (const name of ALL) assert.deepEqual(await readFile(inSecond(name)), await readFile(inFirst(name)));
  });

  test('copy names a damaged backup, and copies the others', async () => {
    await flipMiddleBit(inFirst(ZSTD));
    const result = assertCommandEnded(await runCommand(['copy'], env), 4);
    assert.equal(result.stdout, `${ENCRYPTED} copied\n${PLAIN} copied\n`);
    assert.match(result.stderr, new RegExp(`^${ZSTD} was not copied, .* is damaged in .*SHA-256`, 'm'));
    assert.match(result.stderr, /could not copy 1 of 3 backups.*: 2, of which 2 were copied now/);
    assert.equal((await listFiles(second.path)).length, 4, 'nothing is left of it');
  });

  test('copy overwrites no copy that differs', async () => {
    await copy();
    await writeFile(inSecond(ZSTD), 'cut');
    const { stderr } = assertCommandEnded(await runCommand(['copy'], env), 4);
    assert.match(stderr, new RegExp(`its copy has 3 B .*etcd-upkeep delete --store copy ${ZSTD}`));
    assert.match(stderr, /: 2, of which 0/, 'the one that was cut does not count');
    assertCommandEnded(await runCommand(['delete', '--store', 'copy', '--yes', ZSTD], env), 0);
    assert.equal(await copy(), `${ZSTD} copied\n`);
  });

  test('copy does not count a copy whose manifest is damaged, or is that of other data', async () => {
    await copy();
    await writeFile(inSecond(`${PLAIN}.json`), '{');
    const manifest = JSON.parse(await readFile(inSecond(`${ZSTD}.json`), 'utf8'));
    manifest.stored.sha256 = '0'.repeat(64);
    await writeFile(inSecond(`${ZSTD}.json`), JSON.stringify(manifest));
    assert.match(await lastLine(4), /could not copy 2 of 3 backups: .* is not valid: .*: 1, of which 0/);
  });

  test('copy refuses a second store that is the first one under another name', async () => {
    const link = join(second.path, 'link');
    await symlink(first.path, link);
    await assertCommandRefused(['copy'], { ...env, BACKUP_COPY_STORE: link }, 4, /is the same location as/);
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

  test('fetch reads the copy if the first store is gone, and says so', async () => {
    await copy();
    await rm(join(first.path, 'prod'), { recursive: true });
    const file = join(second.path, 'snapshot.db');
    const { stderr } = assertCommandEnded(await runCommand(['fetch', 'latest', file], env), 0);
    assert.match(stderr, /^the backup is read from the second store, .*, because there is no backup/m);
    await assertCommandRefused(['verify'], env, 4, /there is no backup of any cluster in the store/);
    const { BACKUP_COPY_STORE: _, ...alone } = env;
    await assertCommandRefused(['fetch', 'latest', `${file}.2`], alone, 4, /check BACKUP_STORE/);
  });

  test('latest is the newest backup of both stores, and each command names its store', async () => {
    await copy();
    const file = join(second.path, 'snapshot.db');
    const same = assertCommandEnded(await runCommand(['fetch', 'latest', `${file}.0`], env), 0);
    assert.ok(same.stderr.includes(`latest is ${ENCRYPTED}, from the first store, ${inFirst('')}`));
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
      assert.ok(stderr.includes(`latest is ${ENCRYPTED}, from the second store, ${inSecond('')}`), stderr);
    }
    assert.equal(await copy('latest'), '', 'commands that change a store stay in the first one');
    await writeFile(inSecond(`${ENCRYPTED}.json`), '{');
    assert.equal((await runJson(['fetch', 'latest', `${file}.1`], env)).manifest.name, ZSTD);
  });

  test('latest comes from the first store, with a warning, if the second one cannot be read', async () => {
    const args = ['fetch', 'latest', join(second.path, 'snapshot.db')];
    const broken = { ...env, BACKUP_COPY_STORE: inFirst(PLAIN) };
    const { stderr } = assertCommandEnded(await runCommand(args, broken), 0);
    assert.match(stderr, /^warning: the second store may have a newer backup.*BACKUP_COPY_STORE/m);
    assert.match(stderr, /^latest is .*, from the first store/m);
  });

  test('fetch points at the copy of a missing backup, and reads it if no complete one is left', async () => {
    await copy();
    const args = ['fetch', PLAIN, join(second.path, 'snapshot.db')];
    for (const name of [PLAIN, `${PLAIN}.json`]) await rm(inFirst(name));
    await assertCommandRefused(args, env, 4, /try again with --store copy/);
    for (const name of [ZSTD, ENCRYPTED]) await rm(inFirst(name));
    const { stderr } = assertCommandEnded(await runCommand(args, env), 0);
    assert.match(stderr, /read from the second store, .*, because there is no complete backup/);
  });

  test('fetch names both faults if neither store can be read', async () => {
    const files = { CLUSTER_NAME: 'prod', BACKUP_STORE: inFirst(PLAIN), BACKUP_COPY_STORE: inFirst(ZSTD) };
    const args = ['fetch', 'latest', join(second.path, 'snapshot.db')];
    await assertCommandRefused(args, files, 4, /set BACKUP_STORE/, /set BACKUP_COPY_STORE/);
  });

  test('fetch of a damaged backup points at the copy', async () => {
    await copy();
    await flipMiddleBit(inFirst(ZSTD));
    const file = join(second.path, 'snapshot.db');
    await assertCommandRefused(['fetch', ZSTD, file], env, 4, /try again with --store copy/);
    await assertCommandRefused(
      ['restore', ZSTD, '--into', `${file}.d`],
      await withEtcdutl(),
      4,
      /--store copy/,
    );
    assertCommandEnded(await runCommand(['fetch', ZSTD, file, '--store', 'copy'], env), 0);
  });

  test('release and delete change one store, and copy carries a release over', async () => {
    const held = fakeManifest({ at: Date.now() - 1000, hold: 'before 1.37' });
    for (const { path } of [first, second]) await putFakeBackups(join(path, 'prod'), [held]);
    await copy();
    assertCommandEnded(await runCommand(['release', held.name], env), 0);
    await assertCommandRefused(['delete', '--yes', '--store', 'copy', held.name], env, 4, /it is held/);
    await copy();
    assert.deepEqual(
      await readFile(inSecond(`${held.name}.released.json`)),
      await readFile(inFirst(`${held.name}.released.json`)),
    );
    assertCommandEnded(await runCommand(['delete', '--yes', '--store', 'copy', PLAIN], env), 0);
    assert.ok((await listFiles(first.path)).includes(`prod/${PLAIN}`));
  });
});

describe('a second store that is wrong', () => {
  let server: S3Server;
  before(async () => {
    server = await startS3();
  });
  after(() => server[Symbol.asyncDispose]());
  const ENV = { BACKUP_STORE: `file://${RELEASED_STORE}` };

  test('an invalid second store is named by its own variables', async () => {
    const store = {
      ...ENV,
      ...toCopyEnv(server.env()),
      BACKUP_COPY_STORE: `s3://${server.bucket}?forcePathStyle=true`,
    };
    const wrongKey = { ...store, BACKUP_COPY_AWS_SECRET_ACCESS_KEY: 'wrong' };
    for (const args of [['copy'], ['list', '--store', 'copy']])
      await assertCommandRefused(args, wrongKey, 4, /BACKUP_COPY_AWS_SECRET_ACCESS_KEY/);
    assert.deepEqual(await server.keys(), []);
  });

  test('an invalid second store is refused before anything is done', async () => {
    await assertCommandRefused(['copy'], ENV, 2, /BACKUP_COPY_STORE is not set/);
    await assertCommandRefused(['list', '--store', 'copy'], ENV, 2, /BACKUP_COPY_STORE is not set/);
    await assertCommandRefused(['list', '--store', 'second'], ENV, 2, /--store should be first, copy, a URL/);
    const same = { ...ENV, BACKUP_COPY_STORE: `${RELEASED_STORE}/` };
    await assertCommandRefused(
      ['copy'],
      same,
      2,
      /BACKUP_COPY_STORE is the same location as the first store/,
    );
  });

  test('a second store is reached with a profile of its own', async () => {
    await using scratch = await scratchFolder('profiles');
    const {
      AWS_ACCESS_KEY_ID: id,
      AWS_SECRET_ACCESS_KEY: secret,
      AWS_ENDPOINT_URL_S3: url = '',
    } = server.env();
    const file = join(scratch.path, 'credentials');
    await writeFile(
      file,
      `[second]\naws_access_key_id=${id}\naws_secret_access_key=${secret}\nregion=us-east-1\n`,
    );
    const env = {
      ...ENV,
      AWS_EC2_METADATA_DISABLED: 'true',
      AWS_ACCESS_KEY_ID: 'of-the-first',
      AWS_SECRET_ACCESS_KEY: 'of-the-first',
      BACKUP_COPY_STORE: `s3://${server.bucket}?forcePathStyle=true`,
      BACKUP_COPY_AWS_PROFILE: 'second',
      BACKUP_COPY_AWS_SHARED_CREDENTIALS_FILE: file,
      BACKUP_COPY_AWS_ENDPOINT_URL: url,
      BACKUP_COPY_AWS_REGION: 'us-east-1',
    };
    assert.deepEqual((await runJson(['copy', 'latest'], env)).copied, [ENCRYPTED]);
  });
});
