import assert from 'node:assert/strict';
import { chmod, mkdir, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { toArchiveName } from '../../../src/backup/catalog.ts';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { assertCommandEnded, runCommand } from '../../support/process/run-command.ts';
import { getJobScript, runJob } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { startS3 } from '../../support/stores/s3-server.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { flipMiddleBit } from '../../support/backups/three-backups.ts';
import { age } from '../../support/tools/tools.ts';
import { createAgeKey } from '../../support/backups/age.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { mask } from './helpers.ts';

/** BACKUP_FILES in the store. Each test has its own cluster name, and so its own directory. */

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const site = stack.use(await startBackedUpCluster());
const scratch = stack.use(await scratchFolder('files')).path;
const pki = join(scratch, 'pki');
const { file: key, recipient } = await createAgeKey(scratch, 'key.txt');
await mkdir(join(pki, 'etcd'), { recursive: true });
await writeFile(join(pki, 'ca.crt'), 'certificate', { mode: 0o644 });
await writeFile(join(pki, 'etcd/ca.key'), 'private key', { mode: 0o600 });
await symlink('ca.crt', join(pki, 'link.crt'));
const settings = { BACKUP_AGE_RECIPIENTS: recipient, BACKUP_FILES: pki };

/** Changes the revision first, so that two backups of one second have different names. */
async function backUp(env: Record<string, string>) {
  await site.cluster.etcdctl('put', 'key', 'value');
  const result = await runJob({ ...site.cluster.env, ...site.env, ...BACKUP_ONLY, ...settings, ...env });
  const { backup, warnings, warningCodes } = assertRunEnded(result, 0, 'nothing-needed');
  return { name: backup?.name ?? '', warning: warnings[warningCodes.indexOf('backup-files-missing')] };
}

const run = async (code: number, args: string[], env: Record<string, string>) =>
  assertCommandEnded(await runCommand(args, { ...site.env, BACKUP_AGE_IDENTITY_FILE: key, ...env }), code);
const listFiles = async (...path: string[]): Promise<string[]> => (await readdir(join(...path))).toSorted();
const expectFiles = (...names: string[]): string[] =>
  names.flatMap((name) => [name, toArchiveName(name), `${name}.json`]).toSorted();

test('BACKUP_FILES needs encryption and absolute paths', async () => {
  const paths = ['pki', '/', '/a,,/b'].map((BACKUP_FILES) => ({ ...settings, BACKUP_FILES }));
  for (const env of [{ BACKUP_FILES: pki }, ...paths]) {
    const { configuration } = assertRunEnded(await run(2, ['run'], env), 2, 'failed', 'config-invalid');
    assert.partialDeepStrictEqual(configuration, [{ variable: 'BACKUP_FILES' }]);
  }
});

test('age and tar open the BACKUP_FILES archive, and verify detects damage to it', async () => {
  const env = { CLUSTER_NAME: 'open' };
  const { name, warning } = await backUp(env);
  assert.equal(warning, undefined);
  const archive = join(site.root, 'open', toArchiveName(name));
  const out = join(scratch, 'out');
  await mkdir(out);
  await runProgram('sh', ['-c', '"$0" -d -i "$1" "$2" | tar -xp -C "$3"', await age(), key, archive, out]);
  assert.equal(await readFile(join(out, pki, 'etcd/ca.key'), 'utf8'), 'private key');
  assert.equal((await stat(join(out, pki, 'etcd/ca.key'))).mode & 0o777, 0o600);
  assert.equal(await readFile(join(out, pki, 'link.crt'), 'utf8'), 'certificate');
  await run(0, ['verify'], env);
  await flipMiddleBit(archive);
  assertMentions((await run(4, ['verify'], env)).stdout, toArchiveName(name));
  await run(0, ['fetch', 'latest', join(out, 'snapshot.db')], env);
});

test('BACKUP_FILES paths that cannot be stored cause a warning, and the backup and the other files are stored', async (t) => {
  const odd = join(scratch, 'odd');
  await mkdir(odd);
  await symlink(odd, join(odd, 'loop'));
  await runProgram('mkfifo', [join(odd, 'fifo')]);
  await writeFile(join(odd, 'large'), Buffer.alloc(9 * 2 ** 20));
  const env = { CLUSTER_NAME: 'odd' };
  const some = await backUp({ ...env, BACKUP_FILES: `${scratch}/missing,${odd},${pki}` });
  const omitted = [`${scratch}/missing`, ...['fifo', 'large', 'loop'].map((name) => join(odd, name))];
  assertMentions(some.warning, ...omitted);
  t.assert.snapshot(mask(some.warning ?? ''));
  assertMentions((await run(0, ['verify'], env)).stderr, `${scratch}/missing`);
  const none = await backUp({ ...env, BACKUP_FILES: `${scratch}/missing` });
  assert.deepEqual(await listFiles(site.root, 'odd'), [
    ...expectFiles(some.name),
    none.name,
    `${none.name}.json`,
  ]);
});

test('the BACKUP_FILES archive is copied, held, pruned and deleted with its backup, and an orphan is removed', async () => {
  const copy = join(scratch, 'copy');
  await mkdir(copy);
  const env = { CLUSTER_NAME: 'kept', BACKUP_COPY_STORE: copy, BACKUP_KEEP_LAST: '1' };
  const held = await backUp({ ...env, BACKUP_HOLD: 'upgrade' });
  await backUp(env);
  for (const root of [site.root, copy])
    await writeFile(join(root, 'kept', toArchiveName('20200101T000000Z-1.db.zst.age')), 'orphan');
  const { name } = await backUp(env);
  for (const root of [site.root, copy])
    assert.deepEqual(await listFiles(root, 'kept'), expectFiles(held.name, name));

  await rm(join(copy, 'kept', toArchiveName(name)));
  await run(0, ['copy'], env);
  await run(0, ['verify', 'all', '--store', 'copy'], env);

  await run(0, ['release', held.name], { CLUSTER_NAME: 'kept' });
  await run(0, ['delete', held.name, '--yes'], { CLUSTER_NAME: 'kept' });
  assert.deepEqual(await listFiles(site.root, 'kept'), expectFiles(name));
});

test('a damaged archive does not prevent the copy of its snapshot', async () => {
  const env = { CLUSTER_NAME: 'damaged', BACKUP_COPY_STORE: join(scratch, 'second') };
  await mkdir(env.BACKUP_COPY_STORE);
  const { name } = await backUp({ CLUSTER_NAME: 'damaged' });
  await flipMiddleBit(join(site.root, 'damaged', toArchiveName(name)));
  assertMentions((await run(4, ['copy'], env)).stderr, toArchiveName(name));
  await run(0, ['fetch', name, join(scratch, 'copied.db'), '--store', 'copy'], env);
});

test('the BACKUP_FILES archive is written to, copied within and pruned from a bucket', async () => {
  await using s3 = await startS3();
  const [BACKUP_STORE = '', BACKUP_COPY_STORE = ''] = ['first', 'second'].map(
    (prefix) => `s3://${s3.bucket}/${prefix}?forcePathStyle=true`,
  );
  const env = { ...s3.env(), BACKUP_STORE, BACKUP_COPY_STORE, CLUSTER_NAME: 'c', BACKUP_KEEP_LAST: '1' };
  await backUp(env);
  const { name } = await backUp(env);
  assert.deepEqual(
    await s3.keys(),
    ['first', 'second'].flatMap((prefix) => expectFiles(name).map((file) => `${prefix}/c/${file}`)),
  );
  await run(0, ['verify', '--store', 'copy'], env);
});

test('root without capabilities needs the x bit of a directory in BACKUP_FILES, as the warning says', async () => {
  const directory = join(scratch, 'closed');
  await mkdir(directory);
  await writeFile(join(directory, 'ca.key'), 'private key', { mode: 0o600 });
  const own = { CLUSTER_NAME: 'closed', BACKUP_FILES: directory, TERMINATION_LOG: join(scratch, 'log') };
  const env = plainEnv({ ...site.cluster.env, ...site.env, ...BACKUP_ONLY, ...settings, ...own });
  async function findWarning(mode: number): Promise<string | undefined> {
    await chmod(directory, mode);
    await site.cluster.etcdctl('put', 'key', 'value');
    const args = ['--bounding-set=-all', '--inh-caps=-all', process.execPath, getJobScript()];
    const stdout = await runProgram('setpriv', args, { cwd: REPOSITORY, env });
    const { warnings, warningCodes } = JSON.parse(String(stdout.trim().split('\n').at(-1)));
    return warnings[warningCodes.indexOf('backup-files-missing')];
  }
  assertMentions(await findWarning(0o600), 'ca.key', 'x bit');
  assert.equal(await findWarning(0o700), undefined);
});
