import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { captureState } from '../support/etcd/cluster-state.ts';
import { QUOTA_RULE_ONLY, startFullCluster } from '../support/etcd/full-cluster.ts';
import { hasMessage } from '../support/run/log-lines.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertOnlyLogLines, assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJson } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { listFiles, readSingleBackup } from '../support/backups/stored-backup.ts';

const args = ['guard'];

describe('guard', { concurrency: 2 }, () => {
  test('a guard check of a healthy cluster logs one line, and leaves no trace in etcd or in the store', async () => {
    await using proxied = await startProxiedCluster({ size: 3 });
    const { cluster, store } = proxied;
    const before = await captureState(cluster);
    const result = await runJob(proxied.env(), { args });
    assert.equal(result.code, 0, `${result.stdout}\n${result.stderr}`);
    assertOnlyLogLines(result);
    assert.equal(result.lines.length, 1);
    assert.equal(result.lines[0]?.msg, 'no run is needed');
    assert.match(
      String(result.lines[0]?.reason),
      /uses 0 % of its quota of 2048.0 MiB, below GUARD_QUOTA_USAGE/,
    );
    assert.deepEqual(await captureState(cluster), before);
    assert.deepEqual(await listFiles(store), []);
    assert.equal(result.terminationMessage, undefined);
  });

  test('at NOSPACE the guard starts a run, whose backup is marked, and writes work again', async () => {
    await using proxied = await startFullCluster();
    const { cluster, store } = proxied;
    const dry = await runJob(proxied.env({ ...QUOTA_RULE_ONLY, DRY_RUN: 'true' }), { args });
    assertSteps(assertRunEnded(dry, 0, 'dry-run'), { disarm: ['skipped', /would be done: NOSPACE on m0/] });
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
});
