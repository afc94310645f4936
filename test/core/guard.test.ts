import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadConfig } from '../../src/config/config.ts';
import { Connection } from '../../src/etcd/client/connection.ts';
import { deleteKeys } from '../../src/etcd/cluster/changes.ts';
import { QUOTA_RULE_ONLY, startFullCluster } from '../support/etcd/full-cluster.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps, assertOnlyLogLines } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { readSingleBackup, listFiles } from '../support/backups/stored-backup.ts';
import { ANY_PERMIT } from '../support/etcd/any-permit.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { captureState } from '../support/etcd/cluster-state.ts';
import { waitForStableSize } from '../support/etcd/stable-size.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { runJson } from '../support/process/run-command.ts';
import { assertMentions } from '../support/util/mentions.ts';

const args = ['guard'];

test('a guard check of a healthy cluster logs one line, and leaves no trace in etcd or in the store', async () => {
  await using proxied = await startProxiedCluster();
  const { cluster, store } = proxied;
  await waitForStableSize(cluster); // a new member's file can still grow with its first commits
  const before = await captureState(cluster);
  const result = await runJob(proxied.env(), { args });
  assert.equal(result.code, 0, `${result.stdout}\n${result.stderr}`);
  assertOnlyLogLines(result);
  assert.equal(result.lines.length, 1);
  assert.equal(result.lines[0]?.msg, 'no run is needed');
  assertMentions(String(result.lines[0]?.reason), '2048.0 MiB', 'GUARD_QUOTA_USAGE');
  assert.deepEqual(await captureState(cluster), before);
  assert.deepEqual(await listFiles(store), []);
  assert.equal(result.terminationMessage, undefined);
});

test('at NOSPACE the guard starts a run, whose backup is marked, and writes work again', async () => {
  await using proxied = await startFullCluster();
  const { cluster, store } = proxied;
  const dry = await runJob(proxied.env({ ...QUOTA_RULE_ONLY, DRY_RUN: 'true' }), { args });
  assertSteps(assertRunEnded(dry, 0, 'dry-run'), { disarm: ['skipped', 'dry-run'] });
  const result = await runJob(proxied.env({ ...QUOTA_RULE_ONLY, BACKUP_COPY_STORE: 'nowhere://' }), {
    args,
  });
  const report = assertRunEnded(result, 0, 'ok');
  assertSteps(report, { backup: 'done', compact: 'done', defragment: 'done', disarm: 'done' });
  assert.ok(result.lines.some(hasMessage('starting a run')));
  assert.equal((await readSingleBackup(store)).manifest.rescue, true);
  assert.equal((await runJson(['list'], proxied.env())).backups[0].rescue, true);
  assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
});

test('the deletion of an expendable key spares the keys whose names start with it', async () => {
  await using cluster = await startCluster();
  const keys = ['/events/web', '/events/web-1', '/events/web/x'];
  for (const key of keys) await cluster.etcdctl('put', key, 'x');
  const connection = new Connection(
    cluster.endpoints,
    loadConfig(cluster.env).etcd,
    AbortSignal.timeout(60_000),
  );
  await deleteKeys(ANY_PERMIT, connection, [Buffer.from('/events/web')]).finally(() => connection.close());
  const left = await cluster.etcdctl('get', '--prefix', '/events/', '--keys-only');
  assert.deepEqual(left.match(/\S+/g), keys.slice(1));
});
