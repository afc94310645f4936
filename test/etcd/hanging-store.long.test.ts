import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { assertCommandEnded } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { runInNewStore } from '../support/run/new-store.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { mountHanging, WITH_FUSE } from '../support/stores/mount-refusing.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { MIB } from '../support/util/units.ts';

/** A store whose calls never return. Each job has its own process, because that has to exit. */

const cluster = await startCluster();
after(() => cluster[Symbol.asyncDispose]());
await fill(cluster, { keys: 80, valueBytes: 100_000 });

async function mountShare(afterBytes: number) {
  await using stack = new AsyncDisposableStack();
  const server = stack.use(await scratchFolder('server')).path;
  const mount = stack.use(await scratchFolder('mount')).path;
  stack.use(await mountHanging(server, mount, afterBytes));
  return Object.assign(stack.move(), {
    path: join(mount, 'etcd-upkeep'),
    recovered: join(server, 'etcd-upkeep'),
  });
}

for (const [when, bytes] of Object.entries({
  'from the start': 0,
  'at the probe': 1,
  'in the snapshot': 5 * MIB,
})) {
  test(`a run reports, unlocks and exits if its store hangs ${when}`, WITH_FUSE, async () => {
    await using share = await mountShare(bytes);
    await using hook = await startWebhook();
    const env = { ...cluster.env, ...hook.env, BACKUP_STORE: share.path, BACKUP_TIMEOUT: '5s' };
    const result = await runJob(env, { isCold: true });
    assertRunEnded(result, 4, 'failed', 'backup-timeout');
    assert.equal(JSON.parse(result.terminationMessage ?? '').errorCode, 'backup-timeout');
    assert.equal(hook.take().length, 1);
    await assertUnlocked(cluster);

    assertCommandEnded(await runJob(env, { args: ['check'], isCold: true }), 4);
    assertCommandEnded(await runJob({ ...cluster.env, BACKUP_STORE: share.recovered }), 0);
  });
}

test('a second store that hangs costs only the copy', WITH_FUSE, async () => {
  for (const bytes of [0, 5 * MIB]) {
    await using share = await mountShare(bytes);
    const env = { ...cluster.env, BACKUP_COPY_STORE: share.path, BACKUP_COPY_TIMEOUT: '5s' };
    const { copy } = assertRunEnded(await runInNewStore(env, { isCold: true }), 0, 'nothing-needed');
    assert.equal(copy?.status, 'failed');
  }
});
