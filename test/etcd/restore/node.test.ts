import assert from 'node:assert/strict';
import {
  chmod,
  chown,
  copyFile,
  mkdir,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import type { EtcdVersion } from '../../support/tools/tools.ts';
import { shiftClock } from '../../support/process/fake-clock.ts';
import { STATIC_PODS, type FakeNode, startFakeNode } from './fake-node.ts';
import { backUp } from './operator.ts';
import { runRestore } from './run-restore.ts';

/** One control-plane node. */

const OWNER = 4711;
const CONFIG_MAPS = '/registry/configmaps/default';

let out: Scratch;
let node: FakeNode;
let file: string;

before(async () => {
  out = await scratchFolder('restore');
  node = await startFakeNode();
  file = join(out.path, 'saved.db');
  await node.etcdctl('put', `${CONFIG_MAPS}/kept`, 'then');
  await node.etcdctl('put', `${CONFIG_MAPS}/changed`, 'then');
  await node.etcdctl('put', `${CONFIG_MAPS}/deleted`, 'then');
  await node.etcdctl('snapshot', 'save', file);
  await node.etcdctl('put', `${CONFIG_MAPS}/changed`, 'now');
  await node.etcdctl('del', `${CONFIG_MAPS}/deleted`);
  await node.etcdctl('put', '/registry/persistentvolumes/made', 'later');
});

after(async () => {
  await node[Symbol.asyncDispose]();
  await out[Symbol.asyncDispose]();
});

const run = (...args: string[]) => runRestore(out.path, [...args, '--root', node.root], {});

async function assertRefused(code: number, words: RegExp, ...args: string[]): Promise<void> {
  const { stderr } = assertCommandEnded(await run(...args), code);
  assert.match(stderr, words);
  assert.deepEqual(node.running(), STATIC_PODS);
  assert.deepEqual(await readdir(node.data), ['member'], 'nothing is left');
}

test('what cannot or should not be restored is refused before anything changes', async () => {
  await assertRefused(5, /healthy.*--replace-healthy/, file, '--yes');
  await assertRefused(2, /confirmation requires a terminal\. Add --yes/, file, '--replace-healthy');
  await assertRefused(4, /cannot be read/, join(out.path, 'nowhere.db'), '--replace-healthy', '--yes');
  await assertRefused(2, /no restore .* is waiting for /, '--accept');
  await assertRefused(2, /no restore .* to undo/, '--undo');
  const members = ['--initial-cluster', 'other=http://127.0.0.1:2380'];
  await assertRefused(2, /not one of the members other=/, file, '--replace-healthy', '--yes', ...members);
});

/** As an API server could write it. */
const namespaceOf = (uid: string): string => JSON.stringify({ metadata: { uid } });

/** The snapshot of another cluster, with one key. */
async function saveOther(name: string, version: EtcdVersion, key: string, value: string): Promise<string> {
  await using other = await startCluster({ version });
  await other.etcdctl('put', key, value);
  await other.etcdctl('snapshot', 'save', join(out.path, name));
  return join(out.path, name);
}

test('a backup of another cluster, of a newer etcd, or whose Secrets nobody could read, is refused', async () => {
  const system = '/registry/namespaces/kube-system';
  await node.etcdctl('put', system, namespaceOf('here'));
  const sure = ['--replace-healthy', '--yes'];
  const foreign = await saveOther('foreign.db', '3.6', system, namespaceOf('elsewhere'));
  await assertRefused(5, /backup of another cluster.*--another-cluster/, foreign, ...sure);
  const newer = await saveOther('newer.db', '3.7', system, namespaceOf('here'));
  await assertRefused(5, /etcd on this node is 3\.6\.16, and .* 3\.7/, newer, ...sure);
  const sealed = await saveOther(
    'sealed.db',
    '3.6',
    '/registry/secrets/default/one',
    'k8s:enc:aescbc:v1:key1:?',
  );
  await assertRefused(5, /encrypted with the key aescbc:key1/, sealed, ...sure);
});

test('a second manifest of etcd, which kubelet would start too, is refused by its name', async () => {
  const copy = join(node.manifests, 'etcd.yaml.bak');
  await writeFile(copy, await readFile(join(node.manifests, 'etcd.yaml')));
  const { stderr } = assertCommandEnded(await run(file, '--yes'), 2);
  assert.match(stderr, /two manifests for etcd: etcd\.yaml and etcd\.yaml\.bak/);
  await rename(copy, join(node.manifests, '.etcd.yaml.bak'));
});

test('the plan shows what will be gone and what comes back, and waits for a yes', async () => {
  const command = [process.execPath, 'src/main.ts', 'restore', file, '--replace-healthy'];
  const script = `${[...command, '--root', node.root].map((word) => `'${word}'`).join(' ')}; true`;
  const env = plainEnv({ PATH: `${join(out.path, 'bin')}:${process.env.PATH}` });
  const said = await runProgram('script', ['--quiet', '--command', script, '/dev/null'], {
    env,
    input: 'no\n',
  });
  assert.match(said, /configmaps +0 +1 +1/);
  assert.match(said, /persistentvolumes that will be gone: made/);
  assert.match(said, /Type yes:.*the answer was not yes/s);
  assert.deepEqual(await readdir(node.data), ['member']);
});

test('the plan says that the newest backup of this node is old', async () => {
  const job = await runJob({
    ...(await shiftClock(-30)),
    ETCDCTL_ENDPOINTS: node.clientUrl,
    BACKUP_STORE: `file://${node.root}/var/backups/etcd-upkeep`,
    CLUSTER_NAME: 'prod',
    COMPACTION_ENABLED: 'false',
    DEFRAG_ENABLED: 'false',
  });
  assertRunEnded(job, 0, 'nothing-needed');
  const { stdout } = assertCommandEnded(await run('latest', '--replace-healthy'), 2);
  assert.match(stdout, /newest backup in \S+ on this node is 30d old/);
});

test("restore uses the Kubespray preset's directory, and names the backups in the default one", async () => {
  const directory = `${node.root}/var/backups/upkeep`;
  const name = await backUp(node, { BACKUP_STORE: directory });
  const { stdout, stderr } = assertCommandEnded(await run('latest', '--replace-healthy'), 2);
  await rm(directory, { recursive: true });
  assert.ok(stdout.includes(name), stdout);
  assert.match(stderr, /--store \/var\/backups\/etcd-upkeep/);
});

test('a node is restored with the owner and mode of the old data, and accepted at once', async (t) => {
  const old = join(node.data, 'member');
  await chown(old, OWNER, OWNER);
  await chmod(old, 0o750);
  const { stdout, seconds } = assertCommandEnded(await run(file, '--replace-healthy', '--yes'), 0);
  t.diagnostic(`restored in ${seconds.toFixed(1)} s`);
  await node.untilRunning(...STATIC_PODS);
  assert.match(await node.etcdctl('get', `${CONFIG_MAPS}/deleted`), /then/);
  assert.match(await node.etcdctl('get', `${CONFIG_MAPS}/changed`), /then/);
  const [, kept = ''] = /The old data is in \/var\/lib\/etcd\/(\S+)\. /.exec(stdout) ?? [];
  assert.match(kept, /^member-before-restore-/);
  for (const path of ['', 'snap', 'snap/db', 'wal']) {
    const { uid, gid, mode } = await stat(join(old, path));
    assert.deepEqual({ path, uid, gid }, { path, uid: OWNER, gid: OWNER });
    if (path === '') assert.equal(mode & 0o777, 0o750);
  }
});

test('controllers start only when the operator accepts, and another backup is refused until then', async () => {
  await node.etcdctl('put', `${CONFIG_MAPS}/later`, 'now');
  const { stdout } = await runInSteps();
  assert.match(stdout, /kubectl .* get nodes,pods/);
  assert.deepEqual(node.running(), ['etcd', 'kube-apiserver']);
  const other = assertCommandEnded(await run(join(out.path, 'other.db')), 5);
  assert.match(other.stderr, /a restore of .*saved\.db is not finished/);
  assertCommandEnded(await run('--accept'), 0);
  await node.untilRunning(...STATIC_PODS);
});

/** As an operator who answers yes, but does not accept yet. */
async function runInSteps(): Promise<{ stdout: string }> {
  const command = [process.execPath, 'src/main.ts', 'restore', file, '--replace-healthy'];
  const script = [...command, '--root', node.root].map((word) => `'${word}'`).join(' ');
  const env = plainEnv({ PATH: `${join(out.path, 'bin')}:${process.env.PATH}` });
  const stdout = await runProgram('script', ['--quiet', '--return', '--command', script, '/dev/null'], {
    env,
    input: 'yes\n',
  });
  return { stdout };
}

test('a machine with nothing but certificates gets the data that kubeadm then finds', async () => {
  const root = join(out.path, 'new');
  await mkdir(join(root, 'etc/kubernetes/pki/etcd'), { recursive: true });
  await symlink('/proc', join(root, 'proc'));
  const authority = await createAuthority(join(out.path, 'pki'));
  const { cert } = await authority.server({ name: 'cp-9', hosts: ['cp-9', '192.0.2.9', '127.0.0.1'] });
  await copyFile(cert, join(root, 'etc/kubernetes/pki/etcd/peer.crt'));
  const { stdout } = assertCommandEnded(await runRestore(out.path, [file, '--yes', '--root', root], {}), 0);
  assert.match(stdout, /MEMBERS +cp-9=https:\/\/192\.0\.2\.9:2380/);
  assert.match(stdout, /kubeadm init --ignore-preflight-errors=DirAvailable--var-lib-etcd/);
  assert.ok((await readdir(join(root, 'var/lib/etcd'))).includes('member'));
});

test('a backup is restored on a new machine, on which etcd has no data', async () => {
  await node.pause();
  await rename(node.data, join(out.path, 'lost'));
  await mkdir(node.data);
  const restoring = run(file, '--yes');
  // As kubelet would do, it starts etcd when there are data again: until then its manifest is not there.
  while (!(await readdir(node.manifests)).every((name) => name.startsWith('.')))
    await new Promise(setImmediate);
  node.resume();
  const { stdout } = assertCommandEnded(await restoring, 0);
  assert.match(stdout, /OLD DATA +none/);
  assert.match(await node.etcdctl('get', `${CONFIG_MAPS}/deleted`), /then/);
  const { stderr } = assertCommandEnded(await run('--undo', '--yes'), 5);
  assert.match(stderr, /no old data.*restore NAME --replace-healthy/);
});
