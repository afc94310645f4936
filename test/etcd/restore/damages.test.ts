import assert from 'node:assert/strict';
import { copyFile, mkdir, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { createAuthority } from '../../support/tls/pki.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { DAMAGES, listFiles } from './damages.ts';
import { CONFIRM_PROMPT, failOn, restoreOn, restorePaused, startInteractiveRestore } from './operator.ts';
import { countWrites, cutPower, judge, LOOKS_INTACT, takeProposal, WRITES } from './power-cut.ts';
import { startRestore } from './run-restore.ts';

// The most reported outages of one node. damages.long.test.ts has all damages, on all versions.

const cut = await cutPower();
const { node, reset, backup } = cut;
after(() => cut[Symbol.asyncDispose]());

const showPlan = () => failOn(node, 2, 'not-confirmed', 'latest');

test("a database that is older than Raft's snapshot gets all writes back from the WAL", async () => {
  await reset(DAMAGES['db stale']);
  assert.equal(await judge(node), 'crashes');
  assert.partialDeepStrictEqual(await takeProposal(node), { source: 'member', writes: WRITES.all });
});

test('damaged files are refused before anything stops, and a backup can be planned', async () => {
  for (const name of ['db with a page referenced twice', 'db with a cycle', 'WAL unreadable'] as const) {
    await reset(DAMAGES[name]);
    await failOn(node, 4, 'database-damaged', '--from-member', '--yes');
    assert.equal((await readdir(node.manifests)).length, 4);
    assert.ok(!(await showPlan()).includes(LOOKS_INTACT));
  }
});

test('a database that has lost pages is damaged, although etcd starts on it', async () => {
  for (const name of ['db without pages in the middle', 'db without its last pages'] as const) {
    await reset(DAMAGES[name]);
    await failOn(node, 4, 'database-damaged', '--from-member', '--yes');
    assert.ok(!(await showPlan()).includes(LOOKS_INTACT));
  }
});

test('--from-member does not fall back to an old .snap.db by itself', async () => {
  await reset(DAMAGES['db with a page referenced twice'], async (member, earlier) => {
    await copyFile(join(earlier, 'snap/db'), join(member, 'snap/0000000000000080.snap.db'));
    await truncate((await listFiles(member, '.wal'))[0] ?? '', 8192);
  });
  await failOn(node, 4, 'database-damaged', '--from-member', '--yes');
});

test('with a damaged WAL, the database is proposed beside the newest backup, but not to a script', async () => {
  await reset(DAMAGES['WAL altered']);
  await failOn(node, 4, 'database-damaged', '--from-member', '--yes');
  await restorePaused(node, '--yes');
  assert.equal(await countWrites(node), WRITES.backup);

  await reset(DAMAGES['WAL altered']);
  const { output, ...result } = await takeProposal(node);
  assert.deepEqual(result, { source: 'database', writes: WRITES.database });
  assertMentions(output, backup);
});

test('after a recovery whose etcd does not start, the printed way to a backup waits for nothing', async () => {
  await reset();
  {
    await using _killed = await startRestore(node.root, ['--from-member', '--yes', '--root', node.root], {});
    await waitUntil('the copy is in place', async () => (await readdir(node.data)).length === 3);
  }
  assertMentions(await failOn(node, 5, 'restore-unfinished', backup, '--yes'), '--undo');
  await restoreOn(node, '--undo');
  await restorePaused(node, backup, '--yes');
  assert.equal(await countWrites(node), WRITES.backup);
});

test('damage that appears after the plan does not end in "nothing was changed"', async () => {
  await reset();
  await using terminal = await startInteractiveRestore(node);
  await terminal.expect(CONFIRM_PROMPT);
  await DAMAGES['db with a page referenced twice'](join(node.data, 'member'), '');
  await terminal.answer(/^/, 'yes');
  assert.doesNotMatch(await terminal.expectExit(4), /nothing was changed/i);
});

test("with a mistyped flag, the plan says that the data is intact, and quotes etcd's log safely", async () => {
  await reset();
  await node.editManifest((text) => text.replace('--snapshot-count', '--snapshot-cuont'));
  assert.equal(await judge(node), 'crashes');
  await node.pause();
  const logs = join(node.root, 'var/log/pods/kube-system_etcd-cp-1_0/etcd');
  const log = await readFile(join(node.root, 'etcd.log'), 'utf8');
  await mkdir(logs, { recursive: true });
  await writeFile(
    join(logs, '0.log'),
    log.slice(log.lastIndexOf('flag provided')).replaceAll(/^/gm, 'TIME stderr F '),
  );
  assertMentions(await showPlan(), LOOKS_INTACT, 'ECONNREFUSED', '/var/log/pods', '-snapshot-cuont');

  await writeFile(join(logs, '1.log'), `TIME stderr F panic: \u001B[2J${'x'.repeat(5000)}\n`);
  assert.match(await showPlan(), /panic: <U\+001B>\[2Jx{1,1000}\n/);
});

test('an etcd that has started empty is diagnosed with its directory', async () => {
  await reset((member) => rm(member, { recursive: true }));
  assert.equal(await judge(node), 'works');
  await using terminal = await startInteractiveRestore(node);
  await terminal.answer(/\/var\/lib\/etcd[^]*\[1\]:/, 'no');
  await terminal.expectExit(4);
});

test('an expired CA is refused, unless it only stands beside the one in use', async () => {
  await reset();
  const pki = join(node.root, 'etc/kubernetes/pki');
  const valid = await readFile(join(pki, 'ca.crt'), 'utf8');
  const expired = await createAuthority(pki, 'expired', { validity: 'expired' });
  await writeFile(join(pki, 'ca.crt'), `${await readFile(expired.ca, 'utf8')}\n${valid}`);
  await showPlan();

  await expired.server({ name: 'apiserver' });
  assertMentions(await failOn(node, 5, 'certificate-expiring', '--yes'), 'pki/ca.crt');
});
