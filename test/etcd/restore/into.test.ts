import assert from 'node:assert/strict';
import { copyFile, mkdir, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type AgeKey, createAgeKey } from '../../support/backups/age.ts';
import { type BackedUpCluster, startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { mountTmpfs } from '../../support/stores/mount-tmpfs.ts';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import { runRestore, startRestore } from './run-restore.ts';
import { runPrintedCommand } from './printed-command.ts';

let backedUp: BackedUpCluster;
let out: Scratch;
let key: AgeKey;
let name: string;
let encrypted: string;

before(async () => {
  backedUp = await startBackedUpCluster();
  out = await scratchFolder('restore');
  key = await createAgeKey(out.path, 'key');
  await fill(backedUp.cluster, { keys: 200, valueBytes: 10_000, overwrites: 2, compressible: true });
  await backedUp.cluster.etcdctl('put', 'kept', 'as-it-was');
  name = await backedUp.backUp();
  await backedUp.cluster.etcdctl('put', 'kept', 'changed');
  encrypted = await backedUp.backUp({ BACKUP_AGE_RECIPIENTS: key.recipient });
});

after(async () => {
  await backedUp[Symbol.asyncDispose]();
  await out[Symbol.asyncDispose]();
});

const run = (args: string[], env = backedUp.env) => runRestore(out.path, args, env);

async function assertRefused(args: string[], code: number, word: RegExp, env = backedUp.env): Promise<void> {
  const { stderr, stdout } = assertCommandEnded(await run(args, env), code);
  assert.equal(stdout, '');
  assert.match(stderr, word);
  assert.doesNotMatch(stderr, /^ +at /m, 'no stack');
}

async function appeared(path: string): Promise<void> {
  while ((await stat(path).catch(() => undefined)) === undefined) await sleep(2);
}

describe('restore --into', () => {
  test('restore --into creates a directory that the printed command starts an etcd on', async () => {
    const folder = join(out.path, "it's new");
    const { stdout } = assertCommandEnded(await run([name, '--into', folder, '--yes']), 0);
    assert.deepEqual(await readdir(folder), ['member']);
    assert.equal((await stat(folder)).mode & 0o777, 0o700);
    await using etcd = await runPrintedCommand(stdout, out.path);
    assert.match(await etcd.etcdctl('get', 'kept', '--print-value-only'), /^as-it-was$/m);
    const old = Number((await backedUp.cluster.status())[0]?.revision);
    assert.ok(old > 0 && (await etcd.revision()) > old, 'no client can remember a later revision');
    await assert.rejects(etcd.etcdctl('get', 'kept', `--rev=${old}`), /has been compacted/);
  });

  test('restore --into takes a file of etcdctl, and a backup by its path', async () => {
    const file = join(out.path, 'saved.db');
    await backedUp.cluster.etcdctl('snapshot', 'save', file);
    assertCommandEnded(await run([file, '--into', join(out.path, 'saved')], {}), 0);
    const stored = join(backedUp.folder, name);
    const { stdout } = assertCommandEnded(await run([stored, '--into', join(out.path, 'stored')], {}), 0);
    await using etcd = await runPrintedCommand(stdout, out.path);
    assert.match(await etcd.etcdctl('get', 'kept', '--print-value-only'), /^as-it-was$/m);
  });

  test('restore --into decrypts with the identity, and reports a missing one', async () => {
    const folder = join(out.path, 'encrypted');
    await assertRefused([encrypted, '--into', folder], 2, /BACKUP_AGE_IDENTITY_FILE/);
    const env = { ...backedUp.env, BACKUP_AGE_IDENTITY_FILE: key.file };
    assertCommandEnded(await run(['latest', '--into', folder], env), 0);
  });

  for (const version of ['3.4', '3.5', '3.7'] as const) {
    test(`restore --into takes a snapshot of etcd ${version}, which starts on the result`, async () => {
      await using cluster = await startCluster({ version });
      await cluster.etcdctl('put', 'kept', version);
      // etcd 3.4 drops a compacted tombstone, so its snapshot has no key at its revision.
      await cluster.etcdctl('put', 'deleted', version);
      await cluster.etcdctl('del', 'deleted');
      await cluster.etcdctl('compact', '4', '--physical');
      const file = join(out.path, `${version}.db`);
      await cluster.etcdctl('snapshot', 'save', file);
      const { stdout } = assertCommandEnded(await run([file, '--into', join(out.path, version)], {}), 0);
      await using etcd = await runPrintedCommand(stdout, out.path, version);
      assert.match(await etcd.etcdctl('get', 'kept', '--print-value-only'), new RegExp(`^${version}$`, 'm'));
    });
  }

  test('restore --into raises the revision of a restored cluster by a margin, and does not double it', async () => {
    let source = name;
    let previous = 0;
    for (const round of [1, 2, 3]) {
      const { stdout } = assertCommandEnded(
        await run([source, '--into', join(out.path, `round-${round}`)]),
        0,
      );
      await using etcd = await runPrintedCommand(stdout, out.path);
      const revision = await etcd.revision();
      assert.ok(
        revision > previous && Math.abs(revision - Date.now()) < 10 ** 8,
        `${revision} after ${previous}`,
      );
      previous = revision;
      source = join(out.path, `round-${round}.db`);
      if (round === 2) await etcd.etcdctl('put', 'written', 'value');
      await etcd.etcdctl('snapshot', 'save', source);
    }
  });

  test('restore --into reports the alarms of the snapshot, with a command that clears them', async () => {
    await using cluster = await startCluster();
    const file = join(out.path, 'alarms.db');
    for (const alarm of ['NOSPACE', 'CORRUPT']) {
      const body = JSON.stringify({ action: 'ACTIVATE', memberID: '7', alarm });
      const url = `${cluster.member(0).clientUrl}/v3/maintenance/alarm`;
      assert.ok((await fetch(url, { method: 'POST', body })).ok);
    }
    await cluster.etcdctl('snapshot', 'save', file);
    const { stdout, stderr } = assertCommandEnded(
      await run([file, '--into', join(out.path, 'alarms')], {}),
      0,
    );
    assert.match(stderr, /the alarm NOSPACE and CORRUPT, .* run: etcdctl alarm disarm/);
    await using etcd = await runPrintedCommand(stdout, out.path);
    await assert.rejects(etcd.etcdctl('put', 'key', 'value'), /space exceeded|corrupt/);
    await etcd.etcdctl('alarm', 'disarm');
    await etcd.etcdctl('put', 'key', 'value');
  });

  test('restore --into refuses a directory that is not empty, and leaves it as it is', async () => {
    const folder = join(out.path, 'full');
    await mkdir(folder);
    await writeFile(join(folder, 'mine'), 'mine');
    await assertRefused([name, '--into', folder], 2, /not empty \(mine\)/);
    assert.deepEqual(await readdir(folder), ['mine']);
  });

  test('restore --into refuses a damaged backup and a truncated file, and leaves nothing behind', async () => {
    const store = join(out.path, 'store/prod');
    await mkdir(store, { recursive: true });
    for (const file of [name, `${name}.json`]) await copyFile(join(backedUp.folder, file), join(store, file));
    const bytes = await readFile(join(store, name));
    const middle = Math.floor(bytes.length / 2);
    bytes[middle] = (bytes[middle] ?? 0) ^ 1;
    await writeFile(join(store, name), bytes);
    const folder = join(out.path, 'damaged');
    await assertRefused([name, '--into', folder], 4, /nothing was changed/, {
      BACKUP_STORE: `file://${join(out.path, 'store')}`,
    });
    const file = join(out.path, 'cut.db');
    await backedUp.cluster.etcdctl('snapshot', 'save', file);
    await truncate(file, 1_000_000);
    await assertRefused([file, '--into', folder], 4, /cut\.db cannot be restored/, {});
    await assertRefused([join(out.path, 'nowhere.db'), '--into', folder], 4, /cannot be read/, {});
    await assert.rejects(stat(folder), { code: 'ENOENT' });
  });

  test('restore --into refuses a disk that is too small before it writes', async () => {
    await using disk = await mountTmpfs(join(out.path, 'disk'), 'size=100m');
    const folder = join(disk.path, 'data');
    await assertRefused([name, '--into', folder], 4, /not enough space: .* needs/);
    assert.deepEqual(await readdir(disk.path), []);
  });

  test('restore --into can be ended by a signal or killed, and the next attempt completes', async () => {
    const folder = join(out.path, 'again');
    for (const signal of ['SIGINT', 'SIGKILL'] as const) {
      await using job = await startRestore(out.path, [name, '--into', folder], backedUp.env);
      await appeared(join(folder, '.restore'));
      job.kill(signal);
      const { code } = await job.finished;
      assert.equal(code, signal === 'SIGINT' ? 130 : null);
      if (signal === 'SIGINT') await assert.rejects(stat(folder), { code: 'ENOENT' });
    }
    assertCommandEnded(await run([name, '--into', folder]), 0);
    assert.deepEqual(await readdir(folder), ['member']);
    await rm(folder, { recursive: true });
  });
});
