import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startCluster } from '../../support/etcd/cluster.ts';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { runRestore } from './run-restore.ts';
import { runPrintedCommand } from './printed-command.ts';

const DEAD = '/registry/masterleases/192.0.2.7';
const SECONDS = 5;

test('an API server that no longer exists leaves the restored data when its lease expires', async () => {
  await using out = await scratchFolder('restore');
  await using cluster = await startCluster();
  const [, lease = ''] =
    /lease (\S+) granted/.exec(await cluster.etcdctl('lease', 'grant', `${SECONDS}`)) ?? [];
  await cluster.etcdctl('put', DEAD, 'address', `--lease=${lease}`);
  const file = join(out.path, 'saved.db');
  await cluster.etcdctl('snapshot', 'save', file);
  const { stdout } = assertCommandEnded(
    await runRestore(out.path, [file, '--into', join(out.path, 'new')], {}),
    0,
  );
  await using etcd = await runPrintedCommand(stdout, out.path);
  assert.match(await etcd.etcdctl('get', DEAD, '--print-value-only'), /address/);
  const began = performance.now();
  while ((await etcd.etcdctl('get', DEAD)) !== '') {
    assert.ok(performance.now() - began < 4 * SECONDS * 1000, 'it does not expire');
    await sleep(100);
  }
});
