import assert from 'node:assert/strict';
import { copyFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { QUOTA_RULE_ONLY, fillToQuota, QUOTA } from '../../support/etcd/full-cluster.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { startJob } from '../../support/process/run-job.ts';
import { waitUntil } from '../../support/util/wait.ts';

const args = ['guard', '--every', '200ms'];
const quiet = hasMessage('no run is needed');
const silent = hasMessage('could not look at the cluster');

describe('guard --every', { concurrency: 2 }, () => {
  test('guard --every logs a failing check once, resumes when etcd is back, and exits on SIGTERM', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    await using job = await startJob(proxied.env(), { args });
    await job.waitForLine(quiet);
    const member = cluster.member(0);
    await member.stop();
    await job.waitForLine(silent);
    await member.start();
    const isBack = () => job.lines.findLastIndex(quiet) > job.lines.findIndex(silent);
    await job.waitForLine(isBack);
    job.kill('SIGTERM');
    const { code, lines } = await job.finished;
    assert.equal(code, 143);
    assert.equal(lines.filter(silent).length, 1);
    assert.equal(lines.filter(quiet).length, 2);
  });

  test('guard --every frees a cluster that fills up, in a run with its own report, and keeps checking', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    const { cluster } = proxied;
    // No run starts before NOSPACE here, because a single member is left alone until then.
    await using job = await startJob(proxied.env(QUOTA_RULE_ONLY), { args });
    await job.waitForLine(quiet);
    await fillToQuota(proxied);
    const report = await job.waitForLine(hasMessage('report'), 60_000);
    assert.equal(report.outcome, 'ok', JSON.stringify(report));
    assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
    await job.waitForLine(() => job.lines.findLastIndex(quiet) > job.lines.indexOf(report));
  });

  test('guard --every does not repeat a run that leaves the alarm to an operator', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    await fillToQuota(proxied);
    await using job = await startJob(proxied.env({ ...QUOTA_RULE_ONLY, ALARM_DISARM: 'false' }), { args });
    await job.waitForLine(hasMessage('etcd is full, and another run would not help'), 60_000);
    assert.deepEqual(
      job.lines.filter(hasMessage('report')).map(({ exitCode }) => exitCode),
      [0],
    );
  });

  test('guard --every warns of a refused certificate, and the metrics show it until a check works', async () => {
    await using cluster = await startCluster({ tls: true });
    const stranger = await (await createAuthority(join(cluster.folder, 'other'))).client({ name: 'client' });
    const [cert, key] = [join(cluster.folder, 'guard.crt'), join(cluster.folder, 'guard.key')];
    await Promise.all([copyFile(stranger.cert, cert), copyFile(stranger.key, key)]);
    const textfile = join(cluster.folder, 'guard.prom');
    const env = { ...cluster.env, ETCDCTL_CERT: cert, ETCDCTL_KEY: key, METRICS_TEXTFILE: textfile };
    const untilCheckOk = (value: number) =>
      waitUntil(`the metric is ${value}`, async () =>
        new RegExp(`^etcd_upkeep_guard_check_ok{.*} ${value}$`, 'm').test(
          await readFile(textfile, 'utf8').catch(() => ''),
        ),
      );
    await using job = await startJob(env, { args });
    assert.equal((await job.waitForLine(silent)).level, 'warn');
    await untilCheckOk(0);
    await Promise.all([
      copyFile(cluster.env.ETCDCTL_CERT ?? '', cert),
      copyFile(cluster.env.ETCDCTL_KEY ?? '', key),
    ]);
    await untilCheckOk(1);
  });
});
