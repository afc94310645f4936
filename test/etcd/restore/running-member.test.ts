import assert from 'node:assert/strict';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { openDatabase } from '../../../src/bolt/database.ts';
import { findRecoverableData } from '../../../src/restore/data/recoverable.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { fakeTarget } from '../../unit/restore/facts.ts';
import { DAMAGES, PAGE_BYTES } from './damages.ts';
import { assertRunsOn, failOn, KEY, startInteractiveRestore } from './operator.ts';
import { cutPower, judge } from './power-cut.ts';

// The check of a database on which etcd runs. returning.long.test.ts has more cases of an etcd that comes back.

const cut = await cutPower();
const { node, reset } = cut;
after(() => cut[Symbol.asyncDispose]());
const member = join(node.data, 'member');

async function commitWrite(): Promise<void> {
  await callGateway(node.clientUrl, {}, 'kv/put', { body: { key: btoa(KEY), value: btoa('now') } });
  await callGateway(node.clientUrl, {}, 'maintenance/hash');
}

async function boot(): Promise<void> {
  await reset();
  assert.equal(await judge(node), 'works');
  await commitWrite();
}

/**
 * Checks the running member, while `afterRead` changes what the check has read. Real etcd overwrites the same page during two
 * checks only by chance.
 */
async function check(t: TestContext, afterRead: (bytes: Buffer, position: number) => Promise<void>) {
  await using file = await open(join(member, 'snap/db'));
  const prototype = Object.getPrototypeOf(file);
  const { read } = prototype;
  t.mock.method(
    prototype,
    'read',
    async function (this: FileHandle, ...args: [Buffer, number, number, number]) {
      const result = await read.apply(this, args);
      if ((await this.stat()).ino === (await file.stat()).ino) await afterRead(args[0], args[3]);
      return result;
    },
  );
  return await findRecoverableData({ ...fakeTarget(), data: node.data, signal: t.signal });
}

async function locateFirstLeaf(): Promise<number> {
  await using database = await openDatabase(join(member, 'snap/db'));
  await using file = await open(join(member, 'snap/db'));
  const { buffer } = await file.read({ position: database.locateBucket('key') ?? assert.fail() });
  return Number(buffer.readBigUInt64LE(24)) * PAGE_BYTES;
}

for (const [title, commits, type] of [
  ['a finding that repeats is no damage while etcd commits', Infinity, 'object'],
  ['a finding is damage once etcd has stopped committing, as in a crash loop', 2, 'string'],
] as const)
  test(title, async (t) => {
    await boot();
    const leaf = await locateFirstLeaf();
    let scans = 0;
    const own = await check(t, async (bytes, position) => {
      if (position !== 2 * PAGE_BYTES || bytes.length < 2 ** 20) return;
      bytes.fill(0, leaf - position, leaf - position + PAGE_BYTES);
      scans += 1;
      if (scans <= commits) await commitWrite();
    });
    assert.ok(scans > 1);
    assert.equal(typeof own, type, JSON.stringify(own));
  });

test('a root page that etcd reuses while the revision is read is no damage', async (t) => {
  await boot();
  let isReused = false;
  const own = await check(t, async (bytes, position) => {
    if (position === 0 || isReused) return;
    isReused = true;
    bytes.fill(0);
    await commitWrite();
  });
  assert.partialDeepStrictEqual(own, { damage: undefined });
});

test('broken pages are found while etcd hangs with its lock, and in its crash loop', async () => {
  await boot();
  node.signalEtcd('SIGSTOP');
  await DAMAGES['db with a page referenced twice'](member, '');
  await failOn(node, 4, 'database-damaged', '--from-member');
  await node.pause('SIGKILL');
  assert.equal(await judge(node), 'crashes');
  await failOn(node, 4, 'database-damaged', '--from-member');
});

test('an etcd whose pause ends during the prompt is not replaced', async () => {
  await boot();
  const starts = node.started.length;
  node.signalEtcd('SIGSTOP');
  await using terminal = await startInteractiveRestore(node);
  await terminal.expect(/Type yes:/);
  node.signalEtcd('SIGCONT');
  await terminal.answer(/^/, 'yes');
  assert.match(await terminal.expectExit(5), /\[restore-cluster-healthy\]/);
  await assertRunsOn(node, 'now');
  assert.equal(node.started.length, starts);
});
