import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { checkLink, read } from '../../support/docs/pages.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runCommand,
  runJson,
} from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { startMinio } from '../../support/stores/minio-server.ts';
import { awsCli, etcdutl } from '../../support/tools/tools.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

type Env = Record<string, string>;

const LOCK = '&objectLockMode=COMPLIANCE&objectLockDays=30';
const LOCK_PERMISSIONS = ['s3:PutObjectRetention', 's3:GetObjectRetention', 's3:GetObjectLegalHold'];
const DENY_PLAIN = {
  Effect: 'Deny',
  Action: ['s3:PutObject'],
  Condition: { Null: { 's3:x-amz-server-side-encryption': 'true' } },
};

/** The statements of the manual's policy for a bucket. */
const readPolicy = (bucket: string): { Action: string[] }[] =>
  JSON.parse(read('docs/examples/s3-policy.json').replaceAll('my-bucket', bucket)).Statement;

let server: Awaited<ReturnType<typeof startMinio>>;
let cluster: Cluster;

/** Creates a bucket with Object Lock, and a user of the same name with the manual's policy and one more statement. */
async function createBucket(name: string, query = '', statement: object = {}): Promise<Env> {
  await server.mc('mb', '--with-lock', `minio/${name}`);
  const more = {
    Effect: 'Allow',
    Action: LOCK_PERMISSIONS,
    Resource: `arn:aws:s3:::${name}/*`,
    ...statement,
  };
  return {
    ...cluster.env,
    ...(await server.addUser(name, [...readPolicy(name), more])),
    ...BACKUP_ONLY,
    CLUSTER_NAME: 'prod',
    BACKUP_KEEP_LAST: '1',
    BACKUP_STORE: `s3://${name}/etcd?forcePathStyle=true${query}`,
  };
}

const withQuery = (env: Env, query: string): Env => ({ ...env, BACKUP_STORE: `${env.BACKUP_STORE}${query}` });

/** Returns the name of the run's backup, and of those that the bucket kept. */
async function run(env: Env) {
  const result = await runJob(env);
  const { backup } = assertRunEnded(result, 0, 'nothing-needed');
  const kept = result.lines
    .filter(hasMessage('old backup kept by the store'))
    .map(({ backupName }) => backupName);
  return { name: backup?.name ?? assert.fail(), kept };
}

async function listNames(env: Env, ...args: string[]): Promise<string[]> {
  const { backups } = await runJson(['list', ...args], env);
  return backups.map(({ name }: { name: string }) => name);
}

describe('MinIO', { skip: spawnSync('micromamba', ['--version']).status !== 0 && 'needs micromamba' }, () => {
  const stack = new AsyncDisposableStack();
  before(async () => {
    server = stack.use(await startMinio());
    cluster = stack.use(await startCluster());
  });
  after(() => stack.disposeAsync());

  test('the conformance suite passes', async () => {
    await server.mc('mb', 'minio/conformance');
    const args = [join(import.meta.dirname, '../bucket/main.ts'), 's3://conformance?forcePathStyle=true'];
    const options = { env: plainEnv(server.env), timeoutMs: 180_000 };
    assert.match(await runProgram(process.execPath, args, options), / pass [1-9]/);
  });

  for (const [bucket, query] of [
    ['compliance', LOCK],
    ['default-retention', ''],
  ] as const) {
    test(`a locked backup stays listed and intact, and delete refuses it: ${bucket}`, async () => {
      const env = await createBucket(bucket, query);
      if (query === '')
        await server.mc('retention', 'set', '--default', 'GOVERNANCE', '1d', `minio/${bucket}`);
      const [first, second] = [await run(env), await run(env)];
      assert.deepEqual(second.kept, [first.name]);
      await assertCommandRefused(['delete', first.name, '--yes'], env, 4, 'backup-protected');
      assert.deepEqual(await listNames(env), [second.name, first.name]);
      assertCommandEnded(await runCommand(['verify', first.name], env), 0);
      assertCommandEnded(await runCommand(['check'], env), 0);
      assert.doesNotMatch(await server.mc('ls', '--recursive', `minio/${bucket}`), /probe/);
    });
  }

  test('a backup with a legal hold is deleted only after the hold is cleared', async () => {
    const env = await createBucket('hold');
    const { name } = await run(env);
    await server.mc('legalhold', 'set', `minio/hold/etcd/prod/${name}`);
    assert.deepEqual((await run(env)).kept, [name]);
    assertCommandEnded(await runCommand(['verify', name], env), 0);
    await server.mc('legalhold', 'clear', `minio/hold/etcd/prod/${name}`);
    assert.deepEqual([(await run(env)).name], await listNames(env));
  });

  test("a backup is deleted completely when the snapshot's lock has ended, even if its manifest's has not", async () => {
    const env = await createBucket('expiry');
    const until = new Date(Date.now() + 20_000).toISOString().replace(/\.\d+/, '');
    const { name } = await run(withQuery(env, `&objectLockMode=COMPLIANCE&objectLockUntil=${until}`));
    await server.mc('retention', 'set', 'COMPLIANCE', '1d', `minio/expiry/etcd/prod/${name}.json`);
    await sleep(Math.max(0, Date.parse(until) - Date.now()));
    assert.deepEqual([(await run(env)).name], await listNames(env));
  });

  test('a locked copy stays in the second store', async () => {
    await using first = await scratchFolder('first');
    const { BACKUP_STORE: BACKUP_COPY_STORE = '', ...rest } = await createBucket('copies', LOCK);
    const env = { ...rest, BACKUP_STORE: `file://${first.path}`, BACKUP_COPY_STORE };
    const [older, newer] = [await run(env), await run(env)];
    assert.deepEqual(await listNames(env), [newer.name]);
    assert.deepEqual(await listNames(env, '--store', 'copy'), [newer.name, older.name]);
  });

  for (const [index, action] of readPolicy('any')
    .flatMap(({ Action }) => Action)
    .entries())
    test(`without ${action}, a bucket gets backups as the second store if it does as the first`, async () => {
      await using directory = await scratchFolder('first');
      const name = `without-${index}`;
      await server.mc('mb', `minio/${name}`);
      const statements = readPolicy(name).map((one) => ({
        ...one,
        Action: one.Action.filter((other) => other !== action),
      }));
      const env = { ...cluster.env, ...(await server.addUser(name, statements)), ...BACKUP_ONLY };
      const bucket = `s3://${name}/etcd?forcePathStyle=true`;
      async function countBackups(CLUSTER_NAME: string, stores: Env): Promise<number> {
        for (let runs = 0; runs < 3; runs++) await runJob({ ...env, CLUSTER_NAME, ...stores });
        return (await listNames({ ...server.env, CLUSTER_NAME, BACKUP_STORE: bucket })).length;
      }
      const expected = ['s3:ListBucketMultipartUploads', 's3:DeleteObject'].includes(action) ? 3 : 0;
      const asFirst = await countBackups('first', { BACKUP_STORE: bucket });
      const asSecond = await countBackups('second', {
        BACKUP_STORE: directory.path,
        BACKUP_COPY_STORE: bucket,
      });
      assert.deepEqual([asFirst, asSecond], [expected, expected]);
    });

  test('a key that may not read locks still prunes, and the locked version remains', async () => {
    const env = await createBucket('minimal', LOCK, { Action: ['s3:PutObjectRetention'] });
    const [first, second] = [await run(env), await run(env)];
    assert.deepEqual(await listNames(env), [second.name]);
    assertMentions(await server.mc('ls', '--versions', 'minio/minimal/etcd/prod/'), `PUT ${first.name}\n`);
  });

  test('an empty listing points to the procedure that recovers deleted backups, and one of them restores', async () => {
    await using home = await scratchFolder('home');
    await symlink(await awsCli(), join(home.path, 'aws'));
    await symlink(await etcdutl(), join(home.path, 'etcdutl'));
    const PATH = `${home.path}:${process.env.PATH}`;
    const options = {
      cwd: home.path,
      env: plainEnv({ ...server.env, HOME: home.path, PATH }),
      timeoutMs: 240_000,
    };
    const shell = (script: string) => runProgram('bash', ['-ec', script], options);
    const [, section = ''] = /^### Recover deleted backups$(.*?)^## /ms.exec(read('docs/stores.md')) ?? [];
    const procedure = Array.from(section.matchAll(/^```sh\n(.*?)^```$/gms), ([, block]) => block).join('');

    const unlocked = await createBucket('my-bucket');
    assert.equal(await shell(procedure), '', 'without markers, it does nothing');
    await run(unlocked); // the next run deletes this backup, and it must stay deleted
    await cluster.etcdctl('put', 'precious', 'data');
    const env = withQuery(unlocked, LOCK);
    const [first, second] = [await run(env), await run(env)];
    const since = new Date().toISOString().slice(0, -1);
    await shell(`aws s3 rm --recursive s3://my-bucket; aws s3 rm s3://my-bucket/etcd/prod/${second.name}`);
    for (const CLUSTER_NAME of ['prod', '']) {
      const { stderr } = assertCommandEnded(await runCommand(['list'], { ...env, CLUSTER_NAME }), 0);
      const [link] = /docs\/stores\.md#[\w-]+/.exec(stderr) ?? assert.fail(stderr);
      assert.equal(checkLink(link, 'README.md'), undefined);
    }

    await shell(procedure.replace(/SINCE=\S+/, `SINCE=${since}`));
    assert.deepEqual(await listNames(env), [second.name, first.name]);
    assertCommandEnded(
      await runCommand(['restore', 'latest', '--into', join(home.path, 'data')], { ...env, PATH }),
      0,
    );
    const snapshot = join(home.path, 'snapshot.db');
    assertCommandEnded(await runCommand(['fetch', 'latest', snapshot], env), 0);
    await using restored = await restoreSnapshot(snapshot);
    assert.equal(await restored.etcdctl('get', 'precious', '--print-value-only'), 'data\n');
    assert.equal((await run(env)).kept.length, 2);
  });

  test('if a policy requires encryption, the advised parameter lets the run succeed', async () => {
    const env = await createBucket('encrypted', '', DENY_PLAIN);
    const { steps } = assertRunEnded(await runJob(env), 4, 'failed', 'store-access-denied');
    assertMentions(steps.backup.reason, 'serverSideEncryption');
    await run(withQuery(env, '&serverSideEncryption=AES256'));
  });

  test("that policy denies a backup with several parts, and the bucket's default encryption replaces it", async () => {
    await using large = await startCluster();
    await fill(large, { keys: 200, valueBytes: 32_768 });
    const env = {
      ...(await createBucket('parts', '&serverSideEncryption=AES256', DENY_PLAIN)),
      ...large.env,
    };
    assertCommandEnded(await runCommand(['check'], env), 0);
    assertRunEnded(await runJob(env), 4, 'failed', 'store-access-denied');

    await server.mc('encrypt', 'set', 'sse-s3', 'minio/parts');
    const allowed = await server.addUser('parts-allowed', readPolicy('parts'));
    const { name } = await run({ ...env, ...allowed, BACKUP_STORE: 's3://parts/etcd?forcePathStyle=true' });
    assertMentions(await server.mc('stat', `minio/parts/etcd/prod/${name}`), 'SSE-S3');
  });

  test('if the policy does not allow locking, the error names the permission', async () => {
    const env = await createBucket('unlockable', LOCK, { Action: ['s3:GetObjectRetention'] });
    const { steps } = assertRunEnded(await runJob(env), 4, 'failed', 'store-access-denied');
    assertMentions(steps.backup.reason, 's3:PutObjectRetention');
  });

  test("a bucket's quota is reported as a full store, and raising it helps", async () => {
    const env = { ...(await createBucket('quota')), BACKUP_COMPRESSION: 'none' };
    await server.mc('quota', 'set', 'minio/quota', '--size', '1KiB');
    const { steps } = assertRunEnded(await runJob(env), 4, 'failed', 'store-full');
    assertMentions(steps.backup.reason, 'XMinioAdminBucketQuotaExceeded');
    await server.mc('quota', 'set', 'minio/quota', '--size', '1GiB');
    await run(env);
  });

  test('a user called etcd-upkeep does not damage the output', async () => {
    const env = await createBucket('etcd-upkeep');
    for (const args of [['run'], ['list'], ['verify', '-o', 'json']]) {
      const { stdout, stderr } = assertCommandEnded(await runCommand(args, env), 0);
      assert.doesNotMatch(stdout + stderr, /\*\*\*/);
    }
  });

  test('with wildcard DNS and without forcePathStyle, the advice names it, and following it works', async () => {
    const env = await createBucket('wildcard');
    const nodeArgs = ['--import=./test/support/process/loopback-dns.ts'];
    const byName = {
      ...env,
      AWS_ENDPOINT_URL_S3: env.AWS_ENDPOINT_URL_S3?.replace('127.0.0.1', 's3.test') ?? '',
    };
    for (const command of ['check', 'run', 'list']) {
      const options = { args: [command], nodeArgs };
      const failed = await runJob({ ...byName, BACKUP_STORE: 's3://wildcard/etcd' }, options);
      assert.notEqual(failed.code, 0);
      assertMentions(failed.stdout + failed.stderr, 'forcePathStyle=true');
      assertCommandEnded(await runJob(byName, options), 0);
    }
  });
});
