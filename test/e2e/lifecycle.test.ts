import assert from 'node:assert/strict';
import { cp, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, afterEach, before, describe, test } from 'node:test';
import { listFiles } from '../support/backups/stored-backup.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { assertReport } from '../support/run/assertions.ts';
import type { KeyPair } from '../support/tls/pki.ts';
import { buildEtcdSecret } from './objects.ts';
import {
  createJob,
  install,
  NAMESPACE,
  readJobLog,
  RELEASE,
  runHelmOn,
  runJob,
  upgrade,
  waitForDescription,
  waitForJob,
} from './release.ts';

/** Tests a release and its backups through mistakes, upgrades, certificate rotation and reinstallation. */

let node: Node;
let runs = 0;

before(async () => {
  node = await startNode();
});

after(() => node[Symbol.asyncDispose]());

const run = async () => (await readJobLog(node, await runJob(node, `run-${runs++}`))).report;

const listBackups = async () => (await listFiles(node.backups)).filter((file) => file.endsWith('.zst'));

describe('after a mistake, kubectl describe shows enough to fix it', () => {
  const NON_ROOT = { runAsUser: 65_532, runAsGroup: 65_532 };
  const READABLE = { etcd: { tls: { existingSecret: 'readable' } } };
  const UNREACHABLE = { endpoints: ['https://127.0.0.1:2999'], dialTimeout: '1s' };
  /** The values, what the description shows, and the exit code of each pod. */
  const MISTAKES: Record<string, [object, RegExp, number[]]> = {
    'an invalid variable, which is not retried': [
      { extraEnv: [{ name: 'ETCDCTL_INSECURE_SKIP_TLS_VERIFY', value: 'true' }] },
      /ETCDCTL_INSECURE_SKIP_TLS_VERIFY.*config-invalid/,
      [2],
    ],
    'a TLS key that the pod cannot read': [
      { podSecurityContext: NON_ROOT },
      /ETCDCTL_KEY.*etcd\.tls\.existingSecret/,
      [2],
    ],
    'a host directory that the pod cannot write to': [
      { ...READABLE, podSecurityContext: NON_ROOT, backoffLimit: 0 },
      /\/backups.*podSecurityContext\.fsGroup.*store-access-denied/,
      [4],
    ],
    'an unreachable etcd, which is retried': [
      { backoffLimit: 1, etcd: UNREACHABLE },
      /127\.0\.0\.1:2999.*etcd-unreachable/,
      [3, 3],
    ],
  };

  before(async () => {
    await apply(node, await buildEtcdSecret(NAMESPACE, 'readable', node.etcd));
  });

  afterEach(async () => {
    await runHelmOn(node, 'uninstall', RELEASE, '--ignore-not-found', '--wait');
    await node.kubectl('-n', NAMESPACE, 'delete', 'jobs', '--all', '--wait');
  });

  for (const [index, [what, [values, shown, exitCodes]]] of Object.entries(MISTAKES).entries()) {
    test(what, async () => {
      const job = `attempt-${index}`;
      await install(node, { values: { suspend: true, ...values } });
      await createJob(node, job);
      const { pods } = await waitForJob(node, job);
      assert.deepEqual(
        pods.map(({ exitCode }) => exitCode),
        exitCodes,
      );
      await waitForDescription(node, job, shown);
      assert.deepEqual(await listFiles(node.backups), []);
    });
  }
});

test('the chart can be installed, upgraded with other values and rolled back', async () => {
  const notes = await install(node, { values: { clusterName: 'mine' } });
  assert.match(notes, /create job --from=cronjob\/etcd-upkeep/);
  assert.match((await run()).outcome, /^(ok|nothing-needed)$/);
  await run();
  assert.equal((await listBackups()).length, 2);

  await upgrade(node, {
    values: {
      clusterName: 'mine',
      schedule: '1 2 * * *',
      backup: { keepLast: 1, keepDaily: 0, keepWeekly: 0 },
    },
  });
  assert.equal(await readSchedule(), '1 2 * * *');
  await run();
  assert.equal((await listBackups()).length, 1, 'the new values count');

  await upgrade(node, { values: { clusterName: 'mine', dryRun: true } });
  assertReport(await run(), 0, 'dry-run');
  await runHelmOn(node, 'rollback', 'etcd-upkeep', '1');
  assert.notEqual(await readSchedule(), '1 2 * * *');
  await run();
  assert.equal((await listBackups()).length, 2, 'the old values count again');
});

test('the chart also works with Helm 3', async () => {
  await upgrade(node, {
    helm: '3.22',
    values: { clusterName: 'mine', schedule: '3 4 * * *', backoffLimit: 0 },
  });
  assert.equal(await readSchedule(), '3 4 * * *');
});

test('rotated certificates are used from the next run on', async () => {
  const expired = await node.etcd.pki?.authority.client({ name: 'expired', validity: 'expired' });
  const renewed = await node.etcd.pki?.authority.client({ name: 'renewed' });
  assert.ok(expired && renewed);
  await rotateCertificate(expired);
  const refused = await run();
  assertReport(refused, 3, 'failed');
  assert.equal(refused.errorCode, 'etcd-client-cert-rejected');
  await rotateCertificate(renewed);
  assert.equal((await run()).exitCode, 0);
});

test('backups survive an uninstall, and a new installation continues with them', async () => {
  const earlier = await listBackups();
  await runHelmOn(node, 'uninstall', 'etcd-upkeep');
  const left = await node.kubectl('-n', NAMESPACE, 'get', 'cronjob,job,serviceaccount', '-o', 'name');
  assert.doesNotMatch(left, /etcd-upkeep/);
  assert.deepEqual(await listBackups(), earlier);

  await install(node, { values: { clusterName: 'mine', backup: { keepLast: 2 } } });
  await run();
  const now = await listBackups();
  assert.equal(now.length, 2);
  assert.ok(earlier.includes(now[0] ?? ''), 'the older of them is from before');
  assert.deepEqual(await readdir(join(node.backups, 'etcd-upkeep')), ['mine']);
});

async function readSchedule(): Promise<string> {
  return node.kubectl('-n', NAMESPACE, 'get', 'cronjob/etcd-upkeep', '-o', 'jsonpath={.spec.schedule}');
}

/** Replaces certificates as kubeadm renews them: new files under the old names. */
async function rotateCertificate({ cert, key }: KeyPair): Promise<void> {
  for (const [extension, source] of Object.entries({ crt: cert, key })) {
    const target = join(node.etcdPki, `healthcheck-client.${extension}`);
    await rm(target);
    await cp(source, target);
  }
}
