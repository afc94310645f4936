import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, beforeEach, describe, test } from 'node:test';
import { type CloudServer, type EtcdAndCloud, startEtcdAndCloud } from '../support/stores/etcd-and-cloud.ts';
import type { FaultRule } from '../support/proxies/fault-proxy.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob, startJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { restoreBackup } from '../support/backups/stored-backup.ts';
import { waitUntil } from '../support/util/wait.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';

const REGISTRY = '/registry/';

interface Server<Request> extends CloudServer<Request> {
  read(name: string): Promise<Buffer>;
  clear(): Promise<void>;
}

interface CloudRuns<Request> {
  /** `gs://bucket`. */
  root: string;
  start(): Promise<Server<Request>>;
  /** Whether this request sends a part of the snapshot. */
  isPart: (request: Request) => boolean;
  /** What no output may show. */
  secrets: string[];
  /** What a run says when its store fails. Nothing may be left of its backup. */
  faults: Record<string, { rule: FaultRule<Request>; env?: Record<string, string>; says: RegExp }>;
  /** From what a run recovers. */
  recovers: Record<string, FaultRule<Request>>;
}

/** Runs the job on a store of a cloud. */
export function testCloudRuns<Request extends { count: number }>(
  kind: string,
  runs: CloudRuns<Request>,
): void {
  describe(`a backup to ${kind}`, () => {
    let server: Server<Request>;
    let both: EtcdAndCloud<Request>;

    before(async () => {
      both = await startEtcdAndCloud(`${runs.root}/etcd`, async () => (server = await runs.start()));
    });
    beforeEach(async () => {
      await server.clear();
      server.proxy.reset();
    });
    after(() => both[Symbol.asyncDispose]());

    for (const compression of ['none', 'zstd']) {
      test(`a backup to ${kind} holds everything that was in etcd (${compression})`, async () => {
        const content = await readKeys(both.cluster, REGISTRY);
        const result = await runJob(both.env({ ...BACKUP_ONLY, BACKUP_COMPRESSION: compression }));
        const report = assertRunEnded(result, 0, 'nothing-needed');
        assertSteps(report, { backup: 'done', prune: 'skipped' });
        assert.equal(report.backup?.store, `${runs.root}/etcd/prod`);
        const name = `etcd/prod/${report.backup?.name}`;
        assert.deepEqual(await server.names(), [name, `${name}.json`]);
        assert.deepEqual(server.unfinished(), []);
        await using folder = await scratchFolder('fetched');
        const file = join(folder.path, report.backup?.name ?? '');
        await writeFile(file, await server.read(name));
        await using restored = await restoreBackup({ file });
        assert.deepEqual(await readKeys(restored, REGISTRY), content);
      });
    }

    test(`backups in ${kind} are pruned, each cluster on its own`, async () => {
      const names: Record<string, string[]> = { a: [], ab: [] };
      for (let run = 1; run <= 3; run += 1) {
        for (const CLUSTER_NAME of ['a', 'ab']) {
          const result = await runJob(both.env({ ...BACKUP_ONLY, CLUSTER_NAME, BACKUP_KEEP_LAST: '2' }));
          const report = assertRunEnded(result, 0, 'nothing-needed');
          names[CLUSTER_NAME]?.push(`etcd/${CLUSTER_NAME}/${report.backup?.name}`);
        }
      }
      const expected = Object.values(names).flatMap((all) =>
        all.slice(-2).flatMap((name) => [name, `${name}.json`]),
      );
      assert.deepEqual(await server.names(), expected.toSorted());
    });

    test(`a backup to ${kind} leaves nothing behind when it is interrupted`, async () => {
      server.proxy.fail((request) =>
        runs.isPart(request) && request.count === 1 ? { kind: 'hang' } : undefined,
      );
      await using job = await startJob(both.env({ ...BACKUP_ONLY, BACKUP_COMPRESSION: 'none' }));
      await waitUntil('a part is sent', () => server.proxy.requests.filter(runs.isPart).length > 1);
      job.kill('SIGTERM');
      assertRunEnded(await job.finished, 143, 'aborted');
      assert.deepEqual(await server.names(), []);
      assert.deepEqual(server.unfinished(), []);
    });

    for (const [fault, { rule, env, says }] of Object.entries(runs.faults)) {
      test(`a backup to ${kind} fails and leaves nothing: ${fault}`, async (context) => {
        const reason = await both.assertRunFails(rule, env, runs.secrets);
        context.diagnostic(reason);
        assert.match(reason, says);
      });
    }

    for (const [fault, rule] of Object.entries(runs.recovers)) {
      test(`a backup to ${kind} succeeds despite a fault: ${fault}`, () => both.assertRunRecovers(rule));
    }
  });
}
