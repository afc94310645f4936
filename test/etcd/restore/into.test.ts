import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { chmod, cp, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Code } from '../../../src/codes.ts';
import { createAgeKey } from '../../support/backups/age.ts';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { assertCommandEnded, getPrintedCode } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { flipBit } from '../../support/util/chunks.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { createHost } from './host-files.ts';
import { runPrintedCommand } from './printed-command.ts';
import { runRestore, startRestore } from './run-restore.ts';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const backedUp = stack.use(await startBackedUpCluster());
const out = stack.use(await scratchFolder('restore')).path;
const { cluster } = backedUp;
const [, lease = ''] = /lease (\S+) granted/.exec(await cluster.etcdctl('lease', 'grant', '3600')) ?? [];
await fill(cluster, { keys: 200, valueBytes: 10_000, overwrites: 2, compressible: true });
await cluster.etcdctl('put', 'kept', 'as-it-was', `--lease=${lease}`);
const name = await backedUp.backUp();
await cluster.etcdctl('put', 'kept', 'changed');

const run = (source: string, into: string, env = backedUp.env) =>
  runRestore(out, [source, '--into', join(out, into)], env);
const restore = async (...args: Parameters<typeof run>) => assertCommandEnded(await run(...args), 0);

async function assertRefused(exitCode: number, code: Code, ...args: Parameters<typeof run>): Promise<void> {
  const result = assertCommandEnded(await run(...args), exitCode);
  assert.deepEqual([result.stdout, getPrintedCode(result)], ['', code], result.stderr);
}

test('the printed command starts etcd with the keys and leases, at a revision that follows the clock', async () => {
  await using etcd = await runPrintedCommand((await restore(name, "it's new")).stdout, out);
  assert.deepEqual(await readdir(join(out, "it's new")), ['member']);
  assert.equal((await stat(join(out, "it's new"))).mode & 0o777, 0o700);
  assert.match(await etcd.etcdctl('get', 'kept', '--print-value-only'), /^as-it-was$/m);
  // The lease of an API server that no longer exists must expire.
  assert.match(await etcd.etcdctl('lease', 'timetolive', lease, '--keys'), /remaining\(\d+s\).*\[kept\]/);
  await assert.rejects(
    etcd.etcdctl('get', 'kept', `--rev=${(await cluster.status())[0]?.revision}`),
    /has been compacted/,
  );

  await etcd.etcdctl('snapshot', 'save', join(out, 'restored.db'));
  await using second = await runPrintedCommand(
    (await restore(join(out, 'restored.db'), 'second', {})).stdout,
    out,
  );
  const revision = await second.revision();
  assert.ok(revision > (await etcd.revision()) && Math.abs(revision - Date.now()) < 1e8, `${revision}`);
});

test('a superfluous --start causes only a warning', async () => {
  const args = ['latest', '--into', join(out, 'started'), '--start'];
  const { stderr } = assertCommandEnded(await runRestore(out, args, backedUp.env), 0);
  assertMentions(stderr, '--start', 'config-suspicious');
  assert.deepEqual(await readdir(join(out, 'started')), ['member']);
});

test('a backup is found by its path, and decrypted with the identity', async () => {
  await restore(join(backedUp.folder, name), 'stored', {});
  const key = await createAgeKey(out, 'key');
  await assertRefused(
    2,
    'backup-key-missing',
    await backedUp.backUp({ BACKUP_AGE_RECIPIENTS: key.recipient }),
    'encrypted',
  );
  const bare = await runJob(
    { ...backedUp.env, PATH: out },
    { args: ['restore', '--into', join(out, 'bare')] },
  );
  assertMentions(assertCommandEnded(bare, 2).stderr, 'etcdutl', 'BACKUP_AGE_IDENTITY_FILE');
  await restore('latest', 'encrypted', { ...backedUp.env, BACKUP_AGE_IDENTITY_FILE: key.file });
});

for (const version of ['3.4', '3.5', '3.7'] as const)
  test(`etcd ${version} starts on its restored snapshot`, async () => {
    await using other = await startCluster({ version });
    await other.etcdctl('put', 'kept', version);
    // etcd 3.4 drops a compacted tombstone, so its snapshot has no key at its revision.
    await other.etcdctl('put', 'deleted', version);
    await other.etcdctl('del', 'deleted');
    await other.etcdctl('compact', '4', '--physical');
    const file = join(out, `${version}.db`);
    await other.etcdctl('snapshot', 'save', file);
    await using etcd = await runPrintedCommand((await restore(file, version, {})).stdout, out, version);
    assert.equal((await etcd.etcdctl('get', 'kept', '--print-value-only')).trim(), version);
  });

test('a refused restore overwrites nothing, and leaves nothing behind', async () => {
  await cp(backedUp.folder, join(out, 'store/prod'), { recursive: true });
  await assertRefused(2, 'file-unusable', name, 'store');
  assert.deepEqual(await readdir(join(out, 'store')), ['prod']);
  const bytes = await readFile(join(backedUp.folder, name));
  await writeFile(join(out, 'store/prod', name), flipBit(bytes, bytes.length * 4));
  await using disk = await mountTmpfs(join(out, 'disk'), 'size=100m');
  await assertRefused(4, 'disk-full', name, 'disk/data');
  await assertRefused(4, 'backup-damaged', name, 'refused', { BACKUP_STORE: join(out, 'store') });
  await assertRefused(4, 'file-unusable', join(out, 'nowhere.db'), 'refused', {});
  assert.deepEqual([existsSync(join(out, 'refused')), await readdir(disk.path)], [false, []]);
});

test('after a signal or a kill, the next attempt completes', async () => {
  const directory = join(out, 'again');
  // An etcdutl that waits keeps the restore from finishing before the signal.
  const script = '[ $1 = version ] || while kill -0 $PPID; do sleep 0.1; done; echo etcdutl version: 3.6.0';
  const hanging = await createHost({ '/bin/etcdutl': `#!/bin/sh\n${script}` });
  await chmod(join(stack.use(hanging).root, 'bin/etcdutl'), 0o755);
  for (const signal of ['SIGINT', 'SIGKILL'] as const) {
    await using job = await startRestore(hanging.root, [name, '--into', directory], backedUp.env);
    await waitUntil('the restore has begun', () => existsSync(join(directory, '.restore')));
    job.kill(signal);
    assert.deepEqual(
      [(await job.finished).code, existsSync(directory)],
      signal === 'SIGINT' ? [130, false] : [null, true],
    );
  }
  await restore(name, 'again');
  assert.deepEqual(await readdir(directory), ['member']);
});

test('the alarms of a snapshot are reported, with a command that clears them', async () => {
  for (const alarm of ['NOSPACE', 'CORRUPT'])
    await callGateway(cluster.member(0).clientUrl, {}, 'maintenance/alarm', {
      body: { action: 'ACTIVATE', memberID: '7', alarm },
    });
  await cluster.etcdctl('snapshot', 'save', join(out, 'alarms.db'));
  const { stdout, stderr } = await restore(join(out, 'alarms.db'), 'alarms', {});
  assertMentions(stderr, 'NOSPACE', 'CORRUPT', 'etcdctl alarm disarm', '[etcd-nospace]');
  await using etcd = await runPrintedCommand(stdout, out);
  await assert.rejects(etcd.etcdctl('put', 'key', 'value'), /space exceeded|corrupt/);
  await etcd.etcdctl('alarm', 'disarm');
  await etcd.etcdctl('put', 'key', 'value');
});
