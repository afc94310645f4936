import assert from 'node:assert/strict';
import { assertUntouched, captureState } from '../etcd/cluster-state.ts';
import { type Cluster, startCluster } from '../etcd/cluster.ts';
import type { FaultProxy, FaultRule } from '../proxies/fault-proxy.ts';
import { fill } from '../etcd/fill.ts';
import { assertRunEnded, assertSteps } from '../run/assertions.ts';
import { type JobResult, runJob } from '../process/run-job.ts';
import { BACKUP_ONLY, LOW_THRESHOLDS } from '../run/settings.ts';

/** Random values: with zstd there are still several parts. */
const FILL = { keys: 700, valueBytes: 32_768 };

/** An emulator of a cloud's store, behind a proxy that can fail. */
export interface CloudServer<Request> extends AsyncDisposable {
  readonly proxy: FaultProxy<Request>;
  readonly env: Record<string, string>;
  names(): Promise<string[]>;
  /** Uploads that were neither completed nor aborted. Empty for a service that needs no abort. */
  unfinished(): string[];
}

/** A cluster with data in it, and the store of a cloud. */
export interface EtcdAndCloud<Request> extends AsyncDisposable {
  readonly cluster: Cluster;
  readonly server: CloudServer<Request>;
  /** The job's environment. */
  env(extra?: Record<string, string>): Record<string, string>;
  /**
   * Runs the job on a store that fails: exit 4, nothing in the store, and the cluster unchanged. Returns the reason.
   * @param secrets values that no output may contain
   */
  assertRunFails(
    rule: FaultRule<Request>,
    extra?: Record<string, string>,
    secrets?: string[],
  ): Promise<string>;
  /** Runs the job on a store that recovers. */
  assertRunRecovers(rule: FaultRule<Request>): Promise<void>;
}

export async function startEtcdAndCloud<Request>(
  store: string,
  startServer: () => Promise<CloudServer<Request>>,
): Promise<EtcdAndCloud<Request>> {
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster());
  const server = stack.use(await startServer());
  await fill(cluster, FILL);
  const env = (extra: Record<string, string> = {}) => ({
    ...cluster.env,
    ...server.env,
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: store,
    ...extra,
  });

  async function assertRunFails(
    rule: FaultRule<Request>,
    extra = {},
    secrets: string[] = [],
  ): Promise<string> {
    const traces = await captureState(cluster);
    server.proxy.fail(rule);
    const result = await runJob(env({ ...LOW_THRESHOLDS, BACKUP_COMPRESSION: 'none', ...extra }));
    const report = assertRunEnded(result, 4, 'failed');
    assertSteps(report, { backup: ['failed', /Nothing was changed in the cluster$/], compact: 'skipped' });
    assertShowsNone(result, secrets);
    await assertUntouched(cluster, traces, { locked: true });
    assert.deepEqual(await server.names(), []);
    assert.deepEqual(server.unfinished(), []);
    return report.steps.backup.reason;
  }

  async function assertRunRecovers(rule: FaultRule<Request>): Promise<void> {
    server.proxy.fail(rule);
    const only = { ...BACKUP_ONLY, BACKUP_COMPRESSION: 'none' };
    assertRunEnded(await runJob(env(only)), 0, 'nothing-needed');
    assert.equal((await server.names()).length, 2);
    assert.deepEqual(server.unfinished(), []);
  }

  const started = stack.move();
  return {
    cluster,
    server,
    env,
    assertRunFails,
    assertRunRecovers,
    [Symbol.asyncDispose]: () => started.disposeAsync(),
  };
}

function assertShowsNone({ stdout, stderr, terminationMessage = '' }: JobResult, secrets: string[]): void {
  for (const secret of secrets) assert.ok(!`${stdout}${stderr}${terminationMessage}`.includes(secret));
}
