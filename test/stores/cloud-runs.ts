import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { basename } from 'node:path/posix';
import { beforeEach, test } from 'node:test';
import type { Code } from '../../src/codes.ts';
import { restoreBackup } from '../support/backups/stored-backup.ts';
import { assertUntouched, captureState } from '../support/etcd/cluster-state.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import type { FaultRule } from '../support/proxies/fault-proxy.ts';
import { assertRunEnded } from '../support/run/assertions.ts';
import { BACKUP_ONLY, LOW_THRESHOLDS } from '../support/run/settings.ts';
import { assertNoSecret, type EtcdAndCloud } from '../support/stores/etcd-and-cloud.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitUntil } from '../support/util/wait.ts';
import { HANG, injectAt } from './faults.ts';

const REGISTRY = '/registry/';

interface CloudRuns<Request> {
  /** The URL of the cluster's directory, as the report shows it. */
  location: string;
  /** The operation that sends a part of the snapshot. */
  part: string;
  /** Faults that fail a run, each with its code and with the data that the reason names. */
  faults: Record<string, [rule: FaultRule<Request>, code: Code, data?: string, env?: Record<string, string>]>;
  /** Faults that a run survives. */
  transientFaults: Record<string, FaultRule<Request>>;
}

/** Defines the tests of runs on a bucket. Each test of the file starts with an empty bucket. */
export function testCloudRuns<Request extends { operation: string; count: number }>(
  { cluster, server, env, assertEmpty, assertRunFails }: EtcdAndCloud<Request>,
  { location, part, faults, transientFaults }: CloudRuns<Request>,
): void {
  beforeEach(() => server.clear().then(() => server.proxy.reset()));

  /** Takes a backup, asserts that the bucket has nothing else, and returns its name there. */
  async function backUp(extra: Record<string, string> = {}): Promise<string> {
    const result = await runJob(env({ ...BACKUP_ONLY, ...extra }));
    const { backup } = assertRunEnded(result, 0, 'nothing-needed');
    assertNoSecret(result);
    assert.equal(backup?.store, location);
    const name = `etcd/prod/${backup.name}`;
    assert.deepEqual([await server.names(), await server.unfinished()], [[name, `${name}.json`], []]);
    return name;
  }

  test(`a backup in ${location} replaces the previous one, and has everything that was in etcd`, async () => {
    await backUp();
    const name = await backUp({ BACKUP_COMPRESSION: 'zstd', BACKUP_KEEP_LAST: '1' });
    await using folder = await scratchFolder('fetched');
    const file = join(folder.path, basename(name));
    await writeFile(file, await server.read(name));
    await using restored = await restoreBackup({ file });
    assert.deepEqual(await readKeys(restored, REGISTRY), await readKeys(cluster, REGISTRY));
  });

  test(`an interrupted backup to ${location} leaves nothing behind`, async () => {
    const before = await captureState(cluster);
    const hangAtSecondPart = injectAt(part, HANG, 1);
    server.proxy.fail(hangAtSecondPart);
    await using job = await startJob(env(LOW_THRESHOLDS));
    await waitUntil('the second part is sent', () => server.proxy.requests.some(hangAtSecondPart));
    job.kill('SIGTERM');
    assertRunEnded(await job.finished, 143, 'aborted', 'interrupted');
    await assertEmpty();
    await assertUntouched(cluster, before, { locked: true });
  });

  for (const [fault, [rule, code, data = location, extra]] of Object.entries(faults)) {
    test(`a backup to ${location} fails and leaves nothing: ${fault}`, async () => {
      assertMentions(await assertRunFails(rule, code, extra), data);
      await assertEmpty();
    });
  }

  for (const [fault, rule] of Object.entries(transientFaults)) {
    test(`a backup to ${location} succeeds despite ${fault}`, async () => {
      server.proxy.fail(rule);
      await backUp();
    });
  }
}
