import assert from 'node:assert/strict';
import { join, resolve } from 'node:path';
import { startCluster } from '../support/etcd/cluster.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { getJobScript, runJob } from '../support/process/run-job.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { runTimedCommand, type Timing } from './measure.ts';
import { median } from './pairs.ts';
import { buildFigureRow, formatMebibytes, type Row, formatSeconds } from './rows.ts';

const CHECKS = 10;
/** One check every ten minutes. */
const CHECKS_PER_DAY = 144;
/** As in the chart, a check probes twice. The pause in between is shorter. */
const args = ['guard', '--stay=9m', '--every=1s'];

/**
 * Measures a `guard` check that finds nothing to do, on three members with TLS, bundled as in the
 * image.
 */
export async function benchIdleCheck(): Promise<Row[]> {
  await using scratch = await scratchFolder('quiet-look');
  await using cluster = await startCluster({ size: 3, tls: true });
  const env = { ...cluster.env, NODE_COMPILE_CACHE: join(scratch.path, 'cache') };
  const check = () => runTimedCommand(process.execPath, [resolve(REPOSITORY, getJobScript()), ...args], env);
  await check(); // fills the cache of compiled sources
  const spent: Timing[] = [];
  for (let run = 0; run < CHECKS; run += 1) spent.push(await check());
  const { peakRssBytes } = await runJob(env, { args, isCold: true });
  const cpuSeconds = median(spent.map((timing) => timing.cpuSeconds));
  const requests = await countRequests();
  return [
    buildFigureRow('an idle guard check, in all', formatSeconds(median(spent.map(({ seconds }) => seconds)))),
    buildFigureRow('an idle guard check, CPU time', formatSeconds(cpuSeconds)),
    buildFigureRow('an idle guard check, peak memory', formatMebibytes(peakRssBytes)),
    buildFigureRow('an idle guard check, requests to three members', String(requests)),
    buildFigureRow(
      `a day of ${CHECKS_PER_DAY} idle guard checks, CPU time`,
      formatSeconds(cpuSeconds * CHECKS_PER_DAY),
    ),
    buildFigureRow(
      `a day of ${CHECKS_PER_DAY} idle guard checks, requests`,
      String(requests * CHECKS_PER_DAY),
    ),
  ];
}

async function countRequests(): Promise<number> {
  await using proxied = await startProxiedCluster({ size: 3 });
  for (const proxy of proxied.proxies) proxy.reset();
  const { code, stdout } = await runJob(proxied.env(), { args });
  assert.equal(code, 0, stdout);
  return proxied.proxies.reduce((sum, { calls }) => sum + calls.length, 0);
}
