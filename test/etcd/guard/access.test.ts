import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runJob } from '../../support/process/run-job.ts';
import { MIB } from '../../support/util/units.ts';

const auth = { user: 'root', password: 'päss:word' };
const args = ['guard'];

describe('a guard check', { concurrency: 2 }, () => {
  for (const version of ['3.4', '3.5', '3.7'] as const) {
    test(`the guard reads the size and quota of etcd ${version} with TLS and a password`, async () => {
      await using cluster = await startCluster({ size: 3, version, tls: true, auth, quotaBytes: 64 * MIB });
      const { code, lines, stdout, stderr } = await runJob(cluster.env, { args });
      assert.equal(code, 0, `${stdout}\n${stderr}`);
      assert.equal(lines.length, 1);
      assert.match(String(lines[0]?.reason), /of its quota of 64.0 MiB, below GUARD_QUOTA_USAGE/);
    });
  }

  test('the guard exits with 2 if etcd refuses the password, and with 3 if no endpoint responds', async () => {
    await using cluster = await startCluster({ tls: true, auth });
    const refused = await runJob({ ...cluster.env, ETCDCTL_PASSWORD: 'wrong' }, { args });
    assert.equal(refused.code, 2, refused.stderr);
    assert.match(refused.stderr, /etcd refused access at https:/);
    await cluster.member(0).stop();
    const silent = await runJob(cluster.env, { args });
    assert.equal(silent.code, 3, silent.stderr);
    assert.match(silent.stderr, /no endpoint in ETCDCTL_ENDPOINTS responded: https:.*ECONNREFUSED/);
  });
});
