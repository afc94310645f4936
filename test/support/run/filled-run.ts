import { readdir, readFile } from 'node:fs/promises';
import { fillAged, LARGE } from '../etcd/aged-data.ts';
import { setAlarm } from '../etcd/alarm.ts';
import { addHistory, QUOTA, SCALED_ETCD, SCALED_SETTINGS } from '../etcd/nearly-full.ts';
import { type Job, startJob } from '../process/run-job.ts';
import { type ProxiedCluster, startProxiedCluster } from '../proxies/proxied-cluster.ts';
import { hasMessage } from './log-lines.ts';
import { getReport } from './report.ts';
import { startWebhook } from './webhook.ts';

export type Fault = (proxied: ProxiedCluster, job: Job) => unknown;

interface Options {
  env?: Record<string, string>;
  args?: string[];
  /** Before which defragmentation etcd fills up. The default is the second. */
  beforeDefragmentation?: number;
  prepare?: (proxied: ProxiedCluster) => Promise<unknown>;
  /** Acts before the run's next call of this method, once the run has started to repeat its steps. */
  duringRepeat?: [method: string, Fault];
  /** Undoes a fault after the run. */
  cleanUp?: (proxied: ProxiedCluster) => Promise<unknown>;
}

/** Raises NOSPACE on files that leave just enough room to disarm it. */
export async function fillAlmost({ cluster }: ProxiedCluster): Promise<void> {
  await addHistory(cluster, 0.95);
  await setAlarm(cluster, 'NOSPACE');
}

const isRepeating = hasMessage('NOSPACE began during the run, running once more');

/** Starts a run, and fills etcd during its defragmentations. */
export async function fillDuringRun(fill: Fault, options: Options = {}) {
  const { env, args = ['run'], beforeDefragmentation = 2, prepare, duringRepeat, cleanUp } = options;
  await using proxied = await startProxiedCluster(SCALED_ETCD);
  await using hook = await startWebhook();
  const { cluster } = proxied;
  await fillAged(cluster, { sizes: LARGE, inUse: 0.6 * QUOTA });
  await prepare?.(proxied);
  const sinks = { ...hook.env, METRICS_TEXTFILE: `${cluster.folder}/run.prom` };
  const copies = `${cluster.folder}/copies`;
  await using job = await startJob(
    proxied.env({ ...SCALED_SETTINGS, ...sinks, BACKUP_COPY_STORE: copies, ...env }),
    { args },
  );
  let calls = 0;
  proxied.before('Maintenance/Defragment', async () => {
    if ((calls += 1) === beforeDefragmentation) await fill(proxied, job);
  });
  if (duringRepeat) {
    const [method, act] = duringRepeat;
    let acting: Promise<unknown> | undefined;
    proxied.before(method, async () => {
      if (job.lines.some(isRepeating)) await (acting ??= Promise.resolve(act(proxied, job)));
    });
  }
  const result = await job.finished;
  await cleanUp?.(proxied);
  const files = await readdir(copies, { recursive: true }).catch(() => []);
  return {
    ...result,
    report: getReport(result),
    reports: result.lines.filter(hasMessage('report')).length,
    repeats: result.lines.filter(isRepeating).length,
    messages: hook.take(),
    metrics: await readFile(sinks.METRICS_TEXTFILE, 'utf8').catch(() => ''),
    copies: files.filter((name) => name.endsWith('.db.zst')).length,
    usage: Math.max(...(await cluster.status()).map(({ dbSize }) => dbSize)) / QUOTA,
    roles: await cluster.etcdctl('role', 'list'),
    isFull: (await cluster.etcdctl('alarm', 'list')) !== '',
  };
}
