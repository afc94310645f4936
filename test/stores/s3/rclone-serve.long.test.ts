import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import { assertCommandEnded, runCommand } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { startServerProcess } from '../../support/process/server-process.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { ACCESS_KEY, BUCKET, buildAwsEnv, SECRET_KEY } from '../../support/stores/s3-server.ts';
import { rclone } from '../../support/tools/tools.ts';
import { freePort } from '../../support/util/free-port.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const BACKUP_STORE = `s3://${BUCKET}/etcd?forcePathStyle=true`;
const WITH_MICROMAMBA = { skip: spawnSync('micromamba', ['--version']).status !== 0 && 'needs micromamba' };

/** Starts `rclone serve s3`, which serves each subdirectory as a bucket. */
async function startRclone() {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await scratchFolder('rclone-data'));
  const directory = join(path, BUCKET);
  await mkdir(directory);
  const address = `127.0.0.1:${await freePort()}`;
  const url = `http://${address}`;
  const args = ['serve', 's3', path, `--addr=${address}`, `--auth-key=${ACCESS_KEY},${SECRET_KEY}`];
  stack.use(await startServerProcess('rclone', [await rclone(), ...args, '--config='], { url }));
  return Object.assign(stack.move(), { directory, env: buildAwsEnv(url) });
}

describe('rclone serve s3', WITH_MICROMAMBA, () => {
  test('the conformance suite passes', async () => {
    await using server = await startRclone();
    const main = join(import.meta.dirname, '../bucket/main.ts');
    const options = { env: plainEnv(server.env), timeoutMs: 180_000 };
    assert.match(await runProgram(process.execPath, [main, BACKUP_STORE], options), / pass [1-9]/);
  });

  test('runs store and prune backups of one part and of several, which verify and check accept', async () => {
    await using server = await startRclone();
    await using cluster = await startCluster();
    const settings = { CLUSTER_NAME: 'prod', BACKUP_STORE, BACKUP_KEEP_LAST: '1' };
    const env = { ...cluster.env, ...server.env, ...BACKUP_ONLY, ...settings };
    for (const keys of [1, 400, 400]) {
      await fill(cluster, { keys, valueBytes: 32_768 });
      const { backup, warnings } = assertRunEnded(await runJob(env), 0, 'nothing-needed');
      assert.deepEqual(warnings, []);
      const stored = await readdir(join(server.directory, 'etcd/prod'));
      assert.deepEqual(stored.toSorted(), [backup?.name, `${backup?.name}.json`]);
      assertCommandEnded(await runCommand(['verify'], env), 0);
    }
    assertCommandEnded(await runCommand(['check'], env), 0);
  });
});
