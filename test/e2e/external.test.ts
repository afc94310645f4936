import assert from 'node:assert/strict';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type AgeKey, createAgeKey } from '../support/backups/age.ts';
import { listFiles, readSingleBackup, restoreBackup } from '../support/backups/stored-backup.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { readKeys } from '../support/etcd/read-keys.ts';
import { CHART } from '../support/kubernetes/chart.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { assertReport } from '../support/run/assertions.ts';
import { assertUnlocked } from '../support/run/lock.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { buildEtcdSecret, buildLocalVolume, buildNamespace, buildSecret } from './objects.ts';
import { completeJob, DRILL, install, readJobLog, RELEASE, runJob, waitForJob } from './release.ts';

/** etcd outside of the cluster, with the preset for it, in namespaces that enforce "restricted". */

const UID = 65_532;
const PRESET = join(CHART, 'presets/external.yaml');
const persistence = { storageClass: 'local', size: '1Gi' };
const LATE = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name: 'local' },
  provisioner: 'kubernetes.io/no-provisioner',
  volumeBindingMode: 'WaitForFirstConsumer',
};

const stack = new AsyncDisposableStack();
let node: Node;

before(async () => {
  node = stack.use(await startNode({ taint: false }));
  await apply(node, LATE);
});
after(() => stack.disposeAsync());

/** Creates a namespace with etcd's certificates, and a volume. Returns the volume's directory. */
async function prepareNamespace(namespace: string, etcd: Cluster): Promise<string> {
  const volume = await node.makeFolder(namespace);
  const secret = await buildEtcdSecret(namespace, 'etcd-client', etcd);
  await apply(node, buildNamespace(namespace, 'restricted'), buildLocalVolume(namespace, volume), secret);
  return volume;
}

test('helm waits for the first Job, which binds the PVC and maintains three members; backups stay private', async () => {
  const namespace = 'three';
  await using etcd = await startCluster({ size: 3, tls: true, host: node.address });
  await fill(etcd, { keys: 100, valueBytes: 20_000, overwrites: 60, compressible: true });
  const objects = await readKeys(etcd, '/registry/');
  const volume = await prepareNamespace(namespace, etcd);
  const values = {
    runOnInstall: true,
    clusterName: 'outside',
    schedule: '0 0 31 2 *',
    compaction: { retention: 20 },
    defrag: { minDbSize: '50Mi', wait: '1s' },
    etcd: { endpoints: etcd.endpoints.split(',') },
    backup: { persistence },
  };
  await install(node, {
    namespace,
    file: PRESET,
    values,
    args: ['--wait', '--wait-for-jobs', '--timeout=170s'],
  });
  const name = await node.kubectl(
    '-n',
    namespace,
    'get',
    'jobs',
    '--output=jsonpath={.items[*].metadata.name}',
  );
  assert.match(name, /^etcd-upkeep-first-[0-9a-f]{8}$/);
  const { report, text } = await readJobLog(node, await waitForJob(node, name, namespace), namespace);
  assertReport(report, 0, 'ok', text);
  assert.deepEqual(
    report.members.map(({ defragmented }) => defragmented),
    [true, true, true],
    text,
  );
  assert.deepEqual(await readKeys(etcd, '/registry/'), objects);
  await assertUnlocked(etcd);
  await using restored = await restoreBackup(await readSingleBackup(volume));
  assert.deepEqual(await readKeys(restored, '/registry/'), objects);

  // kubelet applies fsGroup to the existing files when the next pod starts.
  await completeJob(node, 'next-run', RELEASE, namespace);
  assert.equal((await stat(volume)).gid, UID);
  const files = await listFiles(volume);
  assert.equal(files.length, 4, files.join(', '));
  for (const file of files) {
    const { uid, gid, mode } = await stat(join(volume, file));
    assert.deepEqual({ file, uid, gid, mode: mode & 0o777 }, { file, uid: UID, gid: UID, mode: 0o600 });
  }
});

test('the drill of an encrypted backup of an etcd with passwords works with the right Secrets, and fails with others', async () => {
  const namespace = 'secrets';
  const auth = { user: 'root', password: 'of-the-tests' };
  await using etcd = await startCluster({ tls: true, host: node.address, auth });
  await fill(etcd, { keys: 100, valueBytes: 1000, overwrites: 3 });
  const key = await createAgeKey(node.folder, 'backup-key.txt');
  const volume = await prepareNamespace(namespace, etcd);
  const setSecrets = async (password: string, { file }: AgeKey) =>
    apply(
      node,
      buildSecret(namespace, 'etcd-root', { username: auth.user, password }),
      buildSecret(namespace, 'backup-key', { 'identity.txt': await readFile(file, 'utf8') }),
    );
  await setSecrets(auth.password, key);
  const values = {
    clusterName: 'outside',
    suspend: true,
    etcd: { endpoints: etcd.endpoints.split(','), auth: { existingSecret: 'etcd-root' } },
    backup: { ageRecipients: [key.recipient], persistence },
    drill: { enabled: true, ageIdentity: { existingSecret: 'backup-key' } },
  };
  await install(node, { namespace, file: PRESET, values });
  await completeJob(node, 'run', RELEASE, namespace);
  assert.match((await listFiles(volume)).join(' '), /\.db\.zst\.age /);
  const logs = await completeJob(node, 'right', DRILL, namespace);
  assert.doesNotMatch(logs, new RegExp(`AGE-SECRET-KEY|${auth.password}`));

  for (const [container, password, identity, code] of [
    ['drill', 'of-another-time', key, 'etcd-access-denied'],
    ['fetch', auth.password, await createAgeKey(node.folder, 'other-key.txt'), 'backup-key-missing'],
  ] as const) {
    await setSecrets(password, identity);
    const { reason, pods } = await runJob(node, `wrong-${container}`, DRILL, namespace);
    const { exitCode, message = '' } = pods[0]?.containers[container] ?? {};
    assert.deepEqual([reason, exitCode], ['PodFailurePolicy', 2], message);
    assertMentions(message, `[${code}]`);
    assert.ok(!message.includes(password), message);
  }
});
