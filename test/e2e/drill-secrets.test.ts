import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type AgeKey, createAgeKey } from '../support/backups/age.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { buildLocalVolume, buildNamespace, buildSecret, buildEtcdSecret } from './objects.ts';
import { createJob, install, type FinishedJob, waitForJob, readPodLog, upgrade } from './release.ts';
import { CHART } from '../support/kubernetes/chart.ts';

/** The drill of an etcd with passwords, of backups that are encrypted, in a namespace that enforces "restricted". */

const NAMESPACE = 'upkeep';
const CRON_JOB = 'etcd-upkeep-drill';
const AUTH = { user: 'root', password: 'of-the-tests' };

let node: Node;
let etcd: Cluster;
let volume: string;
let key: AgeKey;
let other: AgeKey;

before(async () => {
  node = await startNode({ taint: false });
  etcd = await startCluster({ tls: true, host: node.address, auth: AUTH });
  await fill(etcd, { keys: 100, valueBytes: 1000, overwrites: 3 });
  key = await createAgeKey(node.folder, 'backup-key.txt');
  other = await createAgeKey(node.folder, 'other-key.txt');
  volume = await node.makeFolder('backups');
  await apply(node, buildNamespace(NAMESPACE, 'restricted'), buildLocalVolume('backups', volume));
  await apply(
    node,
    await buildEtcdSecret(NAMESPACE, 'etcd-client', etcd),
    buildSecret(NAMESPACE, 'etcd-root', { username: AUTH.user, password: AUTH.password }),
    buildSecret(NAMESPACE, 'backup-key', { 'identity.txt': await readFile(key.file, 'utf8') }),
    buildSecret(NAMESPACE, 'other-key', { 'identity.txt': await readFile(other.file, 'utf8') }),
  );
  await install(node, release('backup-key'));
  await createJob(node, 'run', NAMESPACE);
  const { type, pods } = await waitForJob(node, 'run', NAMESPACE);
  assert.equal(type, 'Complete', (await readPodLog(node, pods[0]?.name ?? '', NAMESPACE)).text);
  assert.match((await listFiles(volume)).join(' '), /\.db\.zst\.age /);
});

after(async () => {
  await etcd[Symbol.asyncDispose]();
  await node[Symbol.asyncDispose]();
});

function release(identity: string) {
  const values = {
    clusterName: 'outside',
    suspend: true,
    etcd: { endpoints: etcd.endpoints.split(','), auth: { existingSecret: 'etcd-root' } },
    backup: {
      ageRecipients: [key.recipient],
      persistence: { storageClass: 'local', size: '1Gi' },
    },
    drill: { enabled: true, ageIdentity: { existingSecret: identity } },
  };
  return { namespace: NAMESPACE, file: join(CHART, 'presets/external.yaml'), values };
}

async function drill(name: string): Promise<FinishedJob> {
  await createJob(node, name, NAMESPACE, CRON_JOB);
  return waitForJob(node, name, NAMESPACE);
}

test('with the age identity and the password, the drill restores the backup intact, without root', async () => {
  const { type, pods } = await drill('whole');
  const text = await node.kubectl('-n', NAMESPACE, 'logs', 'job/whole', '--all-containers');
  assert.equal(type, 'Complete', text);
  assert.equal(pods.length, 1);
  assert.match(text, /^HashKV at revision \d+ +(\d+) +\1 +same$/m);
  assert.match(text, /was restored without a difference/);
  assert.doesNotMatch(text, new RegExp(`AGE-SECRET-KEY|${AUTH.password}`));
});

test('with another password than that of the backup, the drill exits with 2, says why and fails the Job immediately', async () => {
  await apply(
    node,
    buildSecret(NAMESPACE, 'etcd-other', { username: AUTH.user, password: 'of-another-time' }),
  );
  const { values, ...rest } = release('backup-key');
  const auth = { existingSecret: 'etcd-other' };
  await upgrade(node, { ...rest, values: { ...values, etcd: { ...values.etcd, auth } } });
  const { type, reason, pods } = await drill('password');
  assert.deepEqual({ type, reason }, { type: 'Failed', reason: 'PodFailurePolicy' });
  const { exitCode, message = '' } = pods[0]?.containers.drill ?? {};
  assert.equal(exitCode, 2, message);
  assert.match(message, /refused access/);
  assert.doesNotMatch(message, /of-another-time/);
});

test('with the wrong age identity, fetch exits with 2 and says that it cannot decrypt the backup', async () => {
  await upgrade(node, release('other-key'));
  const { type, pods } = await drill('other');
  assert.equal(type, 'Failed');
  const { exitCode, message = '' } = pods[0]?.containers.fetch ?? {};
  assert.equal(exitCode, 2, message);
  assert.match(message, /the given identity does not decrypt it/);
});
