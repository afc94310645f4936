import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { copyFile, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { assertMentions } from '../../support/util/mentions.ts';
import { toArchiveName } from '../../../src/backup/catalog.ts';
import { type ArchivedFile, writeArchive } from '../../../src/backup/files.ts';
import { parseStore } from '../../../src/config/stores/store.ts';
import { openStore } from '../../../src/storage/open.ts';
import { type BackedUpCluster, startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { age } from '../../support/tools/tools.ts';
import { createHost, type HostFiles } from './host-files.ts';
import { runRestore } from './run-restore.ts';

/** A restore on a machine that has nothing but the age key and the store. */

const PKI = '/etc/kubernetes/pki';
const stack = new AsyncDisposableStack();
let site: BackedUpCluster;
let scratch: string;
let name: string;
let recipient: string;
let pki: ArchivedFile[];

const createFile = (path: string, text: string, mode = 0o600): ArchivedFile => ({
  path,
  mode,
  content: Buffer.from(text),
});

before(async () => {
  site = stack.use(await startBackedUpCluster());
  scratch = stack.use(await scratchFolder('new-machine')).path;
  const key = await runProgram(await age('age-keygen'), []);
  await writeFile(join(scratch, 'key.txt'), key);
  [recipient = ''] = /age1\w+/.exec(key) ?? [];
  name = await site.backUp({ BACKUP_AGE_RECIPIENTS: recipient });
  await copyFile(join(site.folder, `${name}.json`), join(scratch, 'manifest.json'));
  const authority = await createAuthority(join(scratch, 'pki'));
  const peer = await authority.server({ name: 'cp-9', hosts: ['cp-9', '192.0.2.99', '127.0.0.1'] });
  pki = [
    { path: PKI, mode: 0o750 },
    createFile(`${PKI}/etcd/ca.crt`, await readFile(authority.ca, 'utf8'), 0o644),
    createFile(`${PKI}/etcd/ca.key`, 'the key of the CA'),
    createFile(`${PKI}/etcd/peer.crt`, await readFile(peer.cert, 'utf8')),
    createFile(`${PKI}/etcd/peer.key`, 'the key of the peer'),
    createFile(`${PKI}/sa.key`, 'private'),
    createFile(`${PKI}/sa.pub`, 'public'),
  ];
});

after(() => stack.disposeAsync());

/** Gives the backup these files. A run would read them from this machine's own /etc/kubernetes. */
async function storeFiles(files: readonly ArchivedFile[], paths = [PKI]): Promise<void> {
  const store = await openStore(parseStore(site.root), 'prod', AbortSignal.timeout(30_000));
  await store.remove(toArchiveName(name));
  const stored = await writeArchive(await store.create(toArchiveName(name)), files, [recipient]);
  const manifest = JSON.parse(await readFile(join(scratch, 'manifest.json'), 'utf8'));
  await writeFile(
    join(site.folder, `${name}.json`),
    JSON.stringify({ ...manifest, files: { ...stored, paths, skipped: [] } }),
  );
}

const createMachine = async (files: HostFiles = {}) => stack.use(await createHost(files)).root;

async function restore(root: string, code: number, ...args: string[]): Promise<string> {
  const env = { ...site.env, BACKUP_AGE_IDENTITY_FILE: join(scratch, 'key.txt') };
  const { stdout, stderr } = assertCommandEnded(
    await runRestore(scratch, ['latest', '--root', root, ...args], env),
    code,
  );
  return stdout + stderr;
}

const readMode = async (path: string): Promise<number> => (await stat(path)).mode & 0o7777;

test('the plan shows the files, and they are unpacked with their modes only after the confirmation', async () => {
  await storeFiles(pki);
  const root = await createMachine();
  assert.match(await restore(root, 2), /0600 {2}\/etc\/kubernetes\/pki\/etcd\/ca\.key/);
  assert.ok(!existsSync(join(root, 'etc')));
  const printed = await restore(root, 0, '--yes');
  assert.equal(await readFile(join(root, PKI, 'sa.key'), 'utf8'), 'private');
  const modes = await Promise.all(
    ['', 'sa.key', 'etcd/ca.crt'].map((path) => readMode(join(root, PKI, path))),
  );
  assert.deepEqual(modes, [0o750, 0o600, 0o644]);
  assert.ok(existsSync(join(root, 'var/lib/etcd/member/snap/db')));
  assert.deepEqual(
    await readdir(join(root, PKI, 'etcd')),
    ['ca.crt', 'ca.key'],
    "not the old node's certificate",
  );
  assert.ok(printed.includes(`--node-name=${hostname().toLowerCase()} `), printed);
});

test('a machine that takes the old name and address gets the old certificate', async (t) => {
  await storeFiles(pki);
  const root = await createMachine();
  const args = ['--initial-cluster', 'cp-9=https://192.0.2.99:2380'];
  t.assert.snapshot(
    (await restore(root, 2, ...args)).replace(/^[^]*?\n\n/, '').replace(/\S+etcd-upkeep-store-\w+/, 'STORE'),
  );
  const printed = await restore(root, 0, '--yes', ...args);
  assertMentions(printed, '--node-name=cp-9 --apiserver-advertise-address=192.0.2.99');
  assert.ok(existsSync(join(root, PKI, 'etcd/peer.key')));
});

test('a file that differs stays, and does not get the key of the backup', async () => {
  await storeFiles(pki);
  const root = await createMachine({ [`${PKI}/sa.pub`]: 'mine' });
  assertMentions(await restore(root, 0, '--yes'), `\n  ${PKI}/sa.pub`);
  assert.equal(await readFile(join(root, PKI, 'sa.pub'), 'utf8'), 'mine');
  assert.ok(!existsSync(join(root, PKI, 'sa.key')));
});

test('nothing is written outside of the listed paths, or through a symlink', async () => {
  for (const path of [`${PKI}/../../cron.d/job`, '/etc/kubernetes/pki-other/file']) {
    await storeFiles([...pki, createFile(path, 'text')]);
    const root = await createMachine();
    assertMentions(await restore(root, 4, '--yes'), '[backup-damaged]', path.slice(1));
    assert.ok(!existsSync(join(root, 'etc')));
  }
  await storeFiles(pki);
  const root = await createMachine({ '/etc/kubernetes/pki/other': '', '/elsewhere/other': '' });
  await symlink('../../../elsewhere', join(root, PKI, 'etcd'));
  assertMentions(await restore(root, 5, '--yes'), '[restore-node-misconfigured]', 'pki/etcd');
  assert.deepEqual(await readdir(join(root, 'elsewhere')), ['other']);
});

test('without the PKI a machine is refused, and with its own CA or certificate it needs no archive', async () => {
  await storeFiles([createFile('/etc/kubernetes/enc/config.yaml', 'keys')], ['/etc/kubernetes/enc']);
  assertMentions(await restore(await createMachine(), 2, '--yes'), '[restore-keys-missing]');
  await rm(join(site.folder, toArchiveName(name)));
  const root = await createMachine({ [`${PKI}/etcd/ca.key`]: 'the key of the CA' });
  assertMentions(await restore(root, 0, '--yes'), toArchiveName(name), 'kubeadm init');
  const certificate = pki.find(({ path }) => path.endsWith('peer.crt'))?.content ?? [];
  const named = await createMachine({ [`${PKI}/etcd/peer.crt`]: Buffer.from(certificate) });
  assertMentions(await restore(named, 0, '--yes'), 'cp-9=https://192.0.2.99:2380');
});

test('settings that name certificates which the machine does not have yet are ignored with one plain line', async () => {
  const root = await createMachine({ [`${PKI}/etcd/ca.key`]: 'the key of the CA' });
  const env = {
    ...site.env,
    BACKUP_AGE_IDENTITY_FILE: join(scratch, 'key.txt'),
    ETCDCTL_CACERT: join(root, 'missing-ca.crt'),
  };
  const { stderr } = assertCommandEnded(
    await runRestore(scratch, ['latest', '--root', root, '--yes'], env),
    0,
  );
  assertMentions(stderr, 'missing-ca.crt');
  assert.doesNotMatch(stderr, /U\+000A/);
});
