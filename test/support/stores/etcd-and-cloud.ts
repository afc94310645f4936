import assert from 'node:assert/strict';
import type { Code } from '../../../src/codes.ts';
import { assertUntouched, captureState } from '../etcd/cluster-state.ts';
import { startCluster } from '../etcd/cluster.ts';
import { fill } from '../etcd/fill.ts';
import { type JobResult, runJob } from '../process/run-job.ts';
import type { FaultProxy, FaultRule } from '../proxies/fault-proxy.ts';
import { assertRunEnded, assertSteps } from '../run/assertions.ts';
import { LOW_THRESHOLDS } from '../run/settings.ts';
import { ACCOUNT_KEY } from './azure-server.ts';
import { ACCESS_KEY, SECRET_KEY } from './s3-server.ts';

/** An emulator of a cloud's store, behind a proxy that can fail. */
export interface CloudServer<Request> extends AsyncDisposable {
  readonly proxy: FaultProxy<Request>;
  readonly env: Record<string, string>;
  names(): Promise<string[]>;
  /** Uploads that were neither completed nor aborted. Empty for a service that needs no abort. */
  unfinished(): string[];
}

/** What the tests need of S3, Google Cloud Storage and Azure Blob Storage alike. */
export interface Bucket<Request> extends Omit<CloudServer<Request>, 'unfinished'> {
  unfinished(): string[] | Promise<string[]>;
  put(name: string, content: string): Promise<unknown>;
  read(name: string): Promise<Buffer>;
  clear(): Promise<void>;
}

/** So many values of 32 KiB make an upload of two parts in every store. They are random, so zstd does not shrink them. */
export const TWO_PARTS = 280;

export type EtcdAndCloud<Request> = Awaited<ReturnType<typeof startEtcdAndCloud<Request>>>;

/** Starts a cluster with `keys` values, which backs up to the URL `store`. The caller disposes of the server. */
export async function startEtcdAndCloud<Request>(store: string, server: Bucket<Request>, keys = TWO_PARTS) {
  const cluster = await startCluster();
  await fill(cluster, { keys, valueBytes: 32_768 });
  const settings = { CLUSTER_NAME: 'prod', BACKUP_STORE: store, BACKUP_COMPRESSION: 'none' };
  const env = (extra: Record<string, string> = {}) => ({
    ...cluster.env,
    ...server.env,
    ...settings,
    ...extra,
  });

  async function assertEmpty(): Promise<void> {
    assert.deepEqual([await server.names(), await server.unfinished()], [[], []]);
  }

  /** Asserts that a run fails in its backup with this code, and leaves the cluster unchanged. Returns the reason. */
  async function assertRunFails(rule: FaultRule<Request>, code: Code, extra = {}): Promise<string> {
    const before = await captureState(cluster);
    server.proxy.fail(rule);
    const result = await runJob(env({ ...LOW_THRESHOLDS, ...extra }));
    const report = assertRunEnded(result, 4, 'failed', code);
    assertSteps(report, {
      backup: ['failed', code],
      prune: 'skipped',
      compact: 'skipped',
      defragment: 'skipped',
    });
    assertNoSecret(result);
    await assertUntouched(cluster, before, { locked: true });
    return report.steps.backup.reason;
  }

  return {
    cluster,
    server,
    env,
    assertEmpty,
    assertRunFails,
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

/** Asserts that a job printed none of the secrets. By default these are the keys of the test servers. */
export function assertNoSecret(result: JobResult, secrets = [ACCESS_KEY, SECRET_KEY, ACCOUNT_KEY]): void {
  const output = `${result.stdout}${result.stderr}${result.terminationMessage}`;
  for (const secret of secrets) assert.ok(!output.includes(secret), output);
}
