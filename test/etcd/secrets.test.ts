import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import {
  assertNoLeak,
  createCanary,
  MALFORMED_URLS,
  buildMalformedEnv,
  startEchoServer,
} from '../support/run/canaries.ts';
import { freePort } from '../support/util/free-port.ts';
import { runJob } from '../support/process/run-job.ts';
import { type Scratch, scratchFolder } from '../support/util/scratch-folder.ts';
import { getReport } from '../support/run/report.ts';
import { assertMentions } from '../support/util/mentions.ts';

// test/unit/run/secrets.test.ts checks the output of the commands without a process.

describe('a run reveals no secret', () => {
  let scratch: Scratch;
  before(async () => {
    scratch = await scratchFolder('secrets');
  });
  after(() => scratch[Symbol.asyncDispose]());

  for (const [what, written] of MALFORMED_URLS) {
    test(`a run reveals no secret from addresses with ${what}`, async () => {
      const { env, canaries } = buildMalformedEnv(written);
      const result = await runJob(env);
      assert.equal(result.code, 2);
      assert.notEqual(result.stdout, '');
      assertNoLeak(result, canaries);
    });
  }

  test('a run reveals no secret that was set instead of a file path', async () => {
    const key = randomBytes(60).toString('base64');
    const canaries = ['ETCDCTL_KEY', 'ETCDCTL_CERT', 'BACKUP_AGE_IDENTITY_FILE'].map((variable) => ({
      variable,
      value: `MIG${key}${variable.length}`,
    }));
    const env = Object.fromEntries(canaries.map(({ variable, value }) => [variable, value]));
    for (const command of ['run', 'verify']) assertNoLeak(await runJob(env, { args: [command] }), canaries);
  });

  test('a run reveals no secret that a sink echoes', async () => {
    await using sink = await startEchoServer(403, (all) => all);
    const [password, path, query, user] = [
      'METRICS',
      'HEARTBEAT path',
      'HEARTBEAT query',
      'HEARTBEAT user',
    ].map((name) => createCanary(name));
    assert.ok(password && path && query && user);
    const result = await runJob({
      ETCDCTL_ENDPOINTS: `http://127.0.0.1:${await freePort()}`,
      ETCDCTL_DIAL_TIMEOUT: '1s',
      CLUSTER_NAME: 'prod',
      METRICS_PUSHGATEWAY_URL: `http://user:${password.value}%2F%40@${sink.host}`,
      HEARTBEAT_URL: `http://me:${user.value}@${sink.host}/ping/${path.value}?key=${query.value}`,
    });
    assert.equal(result.code, 3, result.stdout);
    assertMentions(getReport(result).warnings.join(), 'METRICS_PUSHGATEWAY_URL', 403);
    assertNoLeak(result, [password, path, query, user], sink.bodies);
  });

  test('neither the termination message nor a dry run reveals a secret', async () => {
    const password = createCanary('ETCDCTL_PASSWORD', '\n');
    const env = {
      ETCDCTL_ENDPOINTS: `http://127.0.0.1:${await freePort()}`,
      ETCDCTL_DIAL_TIMEOUT: '1s',
      ETCDCTL_USER: `root:${password.value}`,
      DRY_RUN: 'true',
      TERMINATION_LOG: join(scratch.path, 'end'),
    };
    const result = await runJob(env);
    assert.equal(result.code, 3);
    assert.equal(JSON.parse(result.terminationMessage ?? '').exitCode, 3);
    assertNoLeak(result, [{ ...password, value: password.value.trim() }]);
  });
});
