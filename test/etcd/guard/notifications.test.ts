import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { deleteAll, fillWithLiveData } from '../../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, QUOTA } from '../../support/etcd/full-cluster.ts';
import { startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { getReport } from '../../support/run/report.ts';
import { startWebhook, WEBHOOK_TOKEN } from '../../support/run/webhook.ts';
import { freePort } from '../../support/util/free-port.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { hasMessage } from '../../support/run/log-lines.ts';
import { assertMentions } from '../../support/util/mentions.ts';

const check = (env: Record<string, string>) => runJob(env, { args: ['guard'] });
const IN_POD = { KUBERNETES_SERVICE_HOST: '127.0.0.1', CLUSTER_NAME: 'prod' };

describe('notifications', { concurrency: 3 }, () => {
  test('a run and a drill send their problems, and a failing webhook changes no exit code', async () => {
    await using cluster = await startCluster({ tls: true });
    await using hook = await startWebhook();
    await using folder = await scratchFolder('notify');
    const [file, textfile] = [join(folder.path, 'file'), join(folder.path, 'run.prom')];
    await writeFile(file, '');
    const env = { ...cluster.env, ...hook.env, ...IN_POD, BACKUP_STORE: join(folder.path, 'store') };
    const expectOne = (...names: string[]): void => {
      const [message, ...others] = hook.take();
      assert.deepEqual(others, []);
      assertMentions(message?.text, 'prod', ...names);
    };

    const { clientCertificateExpiresAt = '' } = getReport(
      await runJob({ ...env, METRICS_TEXTFILE: textfile }),
    );
    const { validToDate } = new X509Certificate(await readFile(cluster.env.ETCDCTL_CERT ?? ''));
    assert.equal(clientCertificateExpiresAt, validToDate.toISOString());
    const metric = `client_certificate_expiry_timestamp_seconds{cluster="prod"} ${validToDate.getTime() / 1000}`;
    assert.ok((await readFile(textfile, 'utf8')).includes(metric));
    assert.deepEqual(hook.take(), []);

    assert.equal((await runJob({ ...env, BACKUP_COPY_STORE: `file://${file}` })).code, 0);
    expectOne('etcd-upkeep run', 'copy-failed');
    assert.equal((await runJob({ ...env, LOCK_TTL: 'x' })).code, 2);
    expectOne('config-invalid', 'LOCK_TTL');
    await runJob(env, { args: ['drill'] });
    expectOne('etcd-upkeep drill');
    await runJob(env, { args: ['fetch', 'latest', file, '--receipt', `${file}.json`] });
    expectOne('file-unusable');

    hook.behaviour.status = 403;
    const refused = await runJob({ ...env, NOTIFY_ON: 'always' });
    assert.equal(refused.code, 0);
    assert.equal(getReport(refused).warningCodes.at(-1), 'sink-failed');
    assertMentions(getReport(refused).warnings.at(-1), 'NOTIFY_WEBHOOK_URL', 403);
    assert.ok(!`${refused.stdout}${refused.terminationMessage}`.includes(WEBHOOK_TOKEN));
  });

  test('guards that cannot reach etcd send one message, and repeat one that was refused', async () => {
    await using hook = await startWebhook();
    await using folder = await scratchFolder('notify');
    const dead = { ETCDCTL_ENDPOINTS: `http://127.0.0.1:${await freePort()}`, ETCDCTL_DIAL_TIMEOUT: '1s' };
    const env = { ...hook.env, ...IN_POD, ...dead, BACKUP_STORE: folder.path };
    hook.behaviour.status = 403;
    assert.equal((await check(env)).code, 3);
    hook.behaviour.status = 200;
    await check(env);
    await Promise.all([check(env), check(env)]);
    assert.deepEqual(
      hook.take().map(({ report }) => report?.exitCode),
      [3],
    );
    await check({ ...env, LOCK_TTL: 'x' });
    assert.match(hook.take()[0]?.text ?? '', /LOCK_TTL/, 'another problem is sent at once');
  });

  test('at NOSPACE, guard --every frees the cluster after a deletion, and each result is sent once, even if the store is broken', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    await fillWithLiveData(proxied.cluster);
    await using hook = await startWebhook();
    const env = proxied.env({ ...QUOTA_RULE_ONLY, ...hook.env, ...IN_POD });
    const broken = { ...env, BACKUP_STORE: '/dev/null/backups' };
    assert.deepEqual([(await check(broken)).code, (await check(broken)).code], [4, 4]);

    await using loop = await startJob(env, { args: ['guard', '--every', '200ms'] });
    await loop.waitForLine(({ msg }) => msg === 'etcd is full, and another run would not help', 60_000);
    assert.equal((await check(env)).code, 5);
    await deleteAll(proxied.cluster);
    await loop.waitForLine(({ msg }) => msg === 'no run is needed', 60_000);
    const messages = hook.take();
    assert.deepEqual(
      messages.map(({ report }) => report?.exitCode),
      [4, 5, 0],
    );
    assertMentions(messages[2]?.text, 'etcd-upkeep guard', 'prod', 'NOSPACE');
    assert.deepEqual(
      loop.lines.filter(hasMessage('report')).map(({ exitCode }) => exitCode),
      [5, 0],
    );
  });
});
