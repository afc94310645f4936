import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { observeCommands } from '../support/contract/commands.ts';
import { assertStillOffered, locateRelease, readContract } from '../support/contract/contract.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { runJson } from '../support/process/run-command.ts';
import { getJobScript } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

test('commands have the released exit codes, JSON fields, log messages, metrics and stored files', async () => {
  await using directory = await scratchFolder('contract');
  assertStillOffered(readContract().commands, await observeCommands(getJobScript(), directory.path));
});

test('the pause record of 7d4d01f7 still predicts a pause', async () => {
  await using cluster = await startCluster();
  const records = JSON.parse(await readFile(join(locateRelease('7d4d01f7'), 'records.json'), 'utf8'));
  const record = records['etcd-upkeep/pauses'];
  // A pause expires after 90 days, and its time must differ from the estimate without a record.
  Object.assign(record.pauses[0], { at: new Date().toISOString(), ms: 60_000 });
  await cluster.etcdctl('put', 'etcd-upkeep/pauses', JSON.stringify(record));
  const { members } = await runJson(['status'], cluster.env);
  assert.ok(members[0].expectedPauseSeconds > 30);
});
