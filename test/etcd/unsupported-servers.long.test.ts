import assert from 'node:assert/strict';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { test } from 'node:test';
import { listFiles } from '../support/backups/stored-backup.ts';
import { type Server, startEtcd33, startKine, WITH_ETCD_3_3 } from '../support/etcd/unsupported-servers.ts';
import { assertCommandEnded, runJson, runCommand, getPrintedCode } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { getReport } from '../support/run/report.ts';
import { assertMentions } from '../support/util/mentions.ts';

const readRevision = async (server: Server): Promise<number> =>
  JSON.parse(await server.etcdctl('get', '/registry/a', '-w', 'json')).header.revision;

test('every command names kine, also with a password, and writes nothing', async () => {
  await using kine = await startKine();
  await using store = await scratchFolder('store');
  const env = { ETCDCTL_ENDPOINTS: kine.url, BACKUP_STORE: `file://${store.path}` };
  const revision = await readRevision(kine);
  for (const extra of [{}, { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'unused password' }])
    for (const args of [['run'], ['status'], ['guard'], ['check'], ['backup']]) {
      const { stdout, stderr } = assertCommandEnded(await runCommand(args, { ...env, ...extra }), 2);
      assertMentions(stdout + stderr, 'etcd-is-kine');
    }
  assert.equal(await readRevision(kine), revision);
  assert.deepEqual(await listFiles(store.path), []);
});

test("the remedy for kine works: SQLite's own backup has the keys", async () => {
  await using folder = await scratchFolder('kine');
  const [live, saved] = [join(folder.path, 'state.db'), join(folder.path, 'saved.db')];
  await using kine = await startKine(`--endpoint=sqlite://${live}`);
  await kine.etcdctl('put', '/registry/a', 'value');
  const env = { ETCDCTL_ENDPOINTS: kine.url, BACKUP_STORE: folder.path };
  assertMentions(assertRunEnded(await runJob(env), 2, 'failed', 'etcd-is-kine').error, 'SQLite');

  using database = new DatabaseSync(live, { readOnly: true });
  database.prepare('VACUUM INTO ?').run(saved);
  await using restored = await startKine(`--endpoint=sqlite://${saved}`);
  assert.equal((await restored.etcdctl('get', '/registry/a', '--print-value-only')).trim(), 'value');
});

test(
  'etcd 3.3 is backed up, nothing is written to it, and every command asks for 3.4',
  WITH_ETCD_3_3,
  async () => {
    await using etcd = await startEtcd33();
    await using store = await scratchFolder('store');
    const env = { ETCDCTL_ENDPOINTS: etcd.url, BACKUP_STORE: `file://${store.path}` };
    await etcd.etcdctl('put', '/registry/a', 'value');
    const revision = await readRevision(etcd);

    const report = assertRunEnded(await runJob(env), 5, 'partial');
    assertSteps(report, { backup: 'done', compact: 'refused' });
    assert.deepEqual(report.problemCodes, ['etcd-version-unsafe']);
    assertMentions(report.problems[0], '3.3.', '3.4');
    assertCommandEnded(await runCommand(['verify', 'latest'], env), 0);

    const status = await runJson(['status'], env, 5);
    assert.deepEqual([status.problemCodes, status.members[0].fragmentation], [report.problemCodes, 0]);
    assert.deepEqual(getReport(await runJob({ ...env, DRY_RUN: 'true' })).problemCodes, report.problemCodes);
    assert.equal(
      getPrintedCode(assertCommandEnded(await runCommand(['guard'], env), 5)),
      'etcd-version-unsafe',
    );
    assertMentions((await runCommand(['check'], env)).stdout, 'etcd-version-unsafe');
    assert.equal(await readRevision(etcd), revision);
  },
);
