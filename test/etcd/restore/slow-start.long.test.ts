import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { runProgram } from '../../support/process/run-program.ts';
import { confirmOn, restoreOn, restorePaused } from './operator.ts';
import { countWrites, cutPower, WRITES } from './power-cut.ts';

/** More than the five minutes that etcd has to become ready. */
const LOADING_SECONDS = 320;

describe('the first of several nodes, after five minutes', { concurrency: true }, () => {
  test('an etcd that is still opening its database is not stopped', async () => {
    await using cut = await cutPower({ size: 2 });
    await using terminal = await confirmOn(cut.node, 'latest');
    await terminal.expect(/starting etcd/);
    // etcd waits for the lock where it would read a large database: after it has opened its ports.
    const args = [join(cut.node.data, 'member/snap/db'), 'sleep', `${LOADING_SECONDS}`];
    const released = runProgram('flock', ['--nonblock', ...args], { timeoutMs: 2000 * LOADING_SECONDS });
    await terminal.expect(/waiting for etcd/);
    cut.node.resume();
    await released;
    await terminal.expectExit(0);
    assert.equal(await countWrites(cut.node), WRITES.backup);
  });

  test('an etcd that has not started on the copy is stopped, and the advice leads to a backup', async () => {
    await using cut = await cutPower({ size: 2 });
    await using terminal = await confirmOn(cut.node, '--from-member');
    await sleep(180_000); // the terminal waits only four minutes
    assert.match(await terminal.expectExit(3), /--undo.*restore NAME.*restore-not-ready/);
    assert.deepEqual(await readdir(cut.node.manifests), []);
    await restoreOn(cut.node, '--undo');
    await restorePaused(cut.node, cut.backup, '--yes', '--start');
    assert.equal(await countWrites(cut.node), WRITES.backup);
  });
});
