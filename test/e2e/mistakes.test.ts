import assert from 'node:assert/strict';
import { stat } from 'node:fs/promises';
import { after, afterEach, before, test } from 'node:test';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import {
  createJob,
  waitForDescription,
  runHelmOn,
  install,
  type FinishedJob,
  waitForJob,
  NAMESPACE,
} from './release.ts';

/** After a mistake, helm or `kubectl describe` must show enough to fix it. */

let node: Node;

before(async () => {
  node = await startNode();
});

after(() => node[Symbol.asyncDispose]());

afterEach(async () => {
  await runHelmOn(node, 'uninstall', 'etcd-upkeep', '--ignore-not-found', '--wait');
  await node.kubectl('-n', NAMESPACE, 'delete', 'jobs', '--all', '--wait');
});

async function installed(values: object): Promise<void> {
  await install(node, { values: { suspend: true, ...values } });
  await createJob(node, 'attempt');
}

async function ended(values: object): Promise<FinishedJob> {
  await installed(values);
  return waitForJob(node, 'attempt');
}

test('kubectl describe names a wrong certificate path', async () => {
  const cert = '/etc/kubernetes/pki/etcd/nobody.crt';
  await installed({ etcd: { tls: { hostPath: { cert } } } });
  await waitForDescription(
    node,
    'attempt',
    /FailedMount.*"etcd-cert".*hostPath type check failed: .*nobody\.crt/,
  );
});

test('kubectl describe names a missing certificate Secret', async () => {
  await installed({ etcd: { tls: { existingSecret: 'nobody' } } });
  await waitForDescription(node, 'attempt', /FailedMount.*secret "nobody" not found/);
});

test('kubectl describe names a key that the Secret lacks', async () => {
  await node.kubectl('-n', NAMESPACE, 'create', 'secret', 'generic', 'half', '--from-literal=ca.crt=x');
  await installed({ etcd: { tls: { existingSecret: 'half' } } });
  await waitForDescription(node, 'attempt', /FailedMount.*references non-existent secret key: tls\.crt/);
});

test('kubectl describe names a missing password Secret', async () => {
  await installed({ etcd: { auth: { existingSecret: 'nobody' } } });
  await waitForDescription(node, 'attempt', /secret "nobody" not found/);
});

test('kubectl describe names a missing PVC', async () => {
  await installed({ backup: { persistence: { enabled: true, existingClaim: 'nobody' } } });
  await waitForDescription(node, 'attempt', /FailedScheduling.*persistentvolumeclaim "nobody" not found/);
});

test('helm refuses an invalid value and says what to do', async () => {
  await assert.rejects(
    install(node, { values: { backup: { enabled: false } } }),
    /\/backup\/skipConfirmed': value must be 'true if backup\.enabled is false/,
  );
});

test('an invalid variable fails the Job immediately: exit code 2, no second pod', async () => {
  const extraEnv = [{ name: 'ETCDCTL_INSECURE_SKIP_TLS_VERIFY', value: 'true' }];
  const { type, reason, message, pods } = await ended({ extraEnv });
  assert.deepEqual({ type, reason }, { type: 'Failed', reason: 'PodFailurePolicy' });
  assert.match(message, /exit code 2/);
  assert.deepEqual(
    pods.map(({ exitCode }) => exitCode),
    [2],
  );
  await waitForDescription(node, 'attempt', /ETCDCTL_INSECURE_SKIP_TLS_VERIFY/);
});

test('if the pod cannot read the TLS key, the message names the chart value', async () => {
  const { reason, pods } = await ended({ podSecurityContext: { runAsUser: 65_532, runAsGroup: 65_532 } });
  assert.equal(reason, 'PodFailurePolicy');
  assert.equal(pods[0]?.exitCode, 2);
  const text = await waitForDescription(node, 'attempt', /podSecurityContext\.runAsUser/);
  assert.match(text, /ETCDCTL_KEY.*mode 0600.*uid 0/);
});

test('if the pod cannot write to the host directory, the message names the chart value', async () => {
  await node.etcd.etcdctl('put', '/any', 'thing');
  const values = {
    etcd: { tls: { existingSecret: 'readable' } },
    podSecurityContext: { runAsUser: 65_532, runAsGroup: 65_532 },
    backoffLimit: 0,
  };
  const { tls } = node.etcd.access;
  assert.ok(tls);
  const files = [`ca.crt=${tls.ca}`, `tls.crt=${tls.cert}`, `tls.key=${tls.key}`];
  const args = files.map((file) => `--from-file=${file}`);
  await node.kubectl('-n', NAMESPACE, 'create', 'secret', 'generic', 'readable', ...args);
  const { pods } = await ended(values);
  assert.equal(pods[0]?.exitCode, 4);
  await waitForDescription(node, 'attempt', /\/backups.*podSecurityContext\.fsGroup/);
  assert.deepEqual(await listFiles(node.backups), []);
});

test('the Job retries if etcd is unreachable: exit code 3', async () => {
  const { type, reason, pods } = await ended({
    backoffLimit: 1,
    etcd: { endpoints: ['https://127.0.0.1:2999'], dialTimeout: '1s' },
  });
  assert.deepEqual({ type, reason }, { type: 'Failed', reason: 'BackoffLimitExceeded' });
  assert.deepEqual(
    pods.map(({ exitCode }) => exitCode),
    [3, 3],
  );
  await waitForDescription(
    node,
    'attempt',
    /127\.0\.0\.1:2999.*ECONNREFUSED|ECONNREFUSED.*127\.0\.0\.1:2999/,
  );
  assert.equal((await stat(node.backups)).isDirectory(), true);
});
