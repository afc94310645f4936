import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { readIfExists } from '../../../src/util/fs.ts';
import { getJobScript } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { openTerminal } from '../../support/process/terminal.ts';
import { waitUntil } from '../../support/util/wait.ts';
import { confirmOn, startInteractiveRestore } from './operator.ts';
import { countWrites, cutPower, WRITES } from './power-cut.ts';
import { createPath } from './run-restore.ts';

describe('the connection drops while the first node starts etcd', { concurrency: true }, () => {
  for (const [arg, isClosed, writes] of [
    ['latest', false, WRITES.backup],
    ['--from-member', true, WRITES.all],
  ] as const)
    test(`restore ${arg} continues from ${isClosed ? 'a closed' : 'an abandoned'} terminal, if etcd takes 25 s to stop`, async () => {
      await using cut = await cutPower({ size: 2 });
      await using lost = await confirmOn(cut.node, arg);
      await lost.expect(/waiting for etcd/);
      // For a restore, etcd runs while its database is locked.
      const stopped = runProgram('flock', [join(cut.node.data, 'member/snap/db'), 'sleep', '25']);
      if (isClosed) await lost[Symbol.asyncDispose]();
      await using again = await startInteractiveRestore(cut.node, arg);
      await stopped;
      cut.node.resume();
      await again.expectExit(0);
      assert.equal(await countWrites(cut.node), writes);
    });

  test('etcd is stopped even if the command that takes over is refused', async () => {
    await using cut = await cutPower({ size: 2 });
    await using lost = await confirmOn(cut.node, 'latest');
    await lost.expect(/waiting for etcd/);
    await using other = await startInteractiveRestore(cut.node, '--from-member');
    await other.expectExit(5);
    await lost.expectExit(6);
    assert.deepEqual(await readdir(cut.node.manifests), []);
  });

  test('a restore whose terminal is closed stops etcd, and exits with 129', async () => {
    await using cut = await cutPower({ size: 2 });
    const { root, manifests } = cut.node;
    // The shell passes SIGHUP on, as a login shell does, and stays to record the exit code.
    const script = `"$@" & trap "kill -HUP $!" HUP; wait $!; wait $!; echo $? >${root}/code`;
    const command = [
      process.execPath,
      getJobScript(),
      'restore',
      'latest',
      '--yes',
      '--start',
      '--root',
      root,
    ];
    {
      await using terminal = openTerminal(
        ['sh', '-c', script, 'sh', ...command],
        plainEnv({ PATH: await createPath(root) }),
      );
      await terminal.expect(/waiting for etcd/);
    }
    await waitUntil('the restore has ended', async () => Boolean(await readIfExists(`${root}/code`)));
    assert.deepEqual(await readdir(manifests), []);
    assert.equal(await readIfExists(`${root}/code`), '129\n');
  });
});
