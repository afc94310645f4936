import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { read } from '../support/docs/pages.ts';
import { fillFreePages } from '../support/etcd/fill.ts';
import { startControlPlane } from '../support/kubernetes/control-plane.ts';
import { GATEWAY, startNetwork } from '../support/kubernetes/network.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { listFiles } from '../support/backups/stored-backup.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { MIB } from '../support/util/units.ts';
import { poll } from './api.ts';
import { addBallast, BALLAST, installFullRelease, listNames, placeOn, writeBallast } from './full-release.ts';
import { buildSecret } from './objects.ts';
import { completeJob, createJob, NAMESPACE, RELEASE } from './release.ts';
import {
  checkMembers,
  createPrograms,
  getHost,
  IMAGES,
  installNodeScript,
  waitForEtcdPod,
} from './restore-setup.ts';
import { readRunbook } from './runbook.ts';

/**
 * Follows "A full database" in docs/operations.md, and the rows of its table. The tests build on each other. Only the
 * first ones start Jobs: each NOSPACE ends the controller manager, and kubelet restarts it later each time.
 */

const GUARD = `${RELEASE}-guard`;
const QUOTA = 140 * MIB;
const DISK_BYTES = 4096 * MIB;

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const network = stack.use(await startNetwork());
const plane = stack.use(await startControlPlane(network, { size: 1, ...IMAGES }));
const host = getHost(plane);
const programs = await createPrograms(stack);
const path = `/usr/local/sbin:${programs}`;
const operations = await readRunbook(path, { page: 'docs/operations.md' });
const run = (script: string): Promise<string> =>
  host.inside('env', `PATH=${path}:${process.env.PATH}`, 'bash', '-ec', `exec 2>&1\n${script}`);

// etcd gets a disk that a test can shrink.
await run(`cd /etc/kubernetes; mv manifests/etcd.yaml .
  while pgrep -x etcd || { sleep 3; pgrep -x etcd; }; do sleep 1; done
  mv /var/lib/etcd/member /run/; mount -t tmpfs -o size=${DISK_BYTES} tmpfs /var/lib/etcd; mv /run/member /var/lib/etcd/
  mv etcd.yaml manifests/`);
await setQuota(QUOTA);
const release = await installFullRelease(stack, plane, GATEWAY);
await addBallast(plane);
// The node script takes its settings from the newest container. After the installation guide, that is a dry run.
await release.change({ dryRun: true, logFormat: 'text' });
await completeJob(plane, 'dry');
await release.change();
await installNodeScript(host);

/** Sets the quota as "Prevention" says. */
async function setQuota(bytes: number): Promise<void> {
  const flag = `--quota-backend-bytes=${bytes}`;
  await run(`cd /etc/kubernetes
    sed -e /--quota-backend-bytes/d -e 's/^\\( *\\)- etcd$/&\\n\\1- ${flag}/' manifests/etcd.yaml >etcd.yaml
    mv etcd.yaml manifests/
    until pgrep -ax etcd | grep -qe ${flag}; do sleep 1; done`);
  await poll('etcd is back', () => plane.kubectl('get', '--raw', '/api/v1/namespaces/default'));
}

/** Sends a signal to etcd in the middle of its next defragmentation. */
const interruptDefragmentation = (signal: 'KILL' | 'STOP'): Promise<string> =>
  run(`etcd=$(pgrep -x etcd)
    until compgen -G '/var/lib/etcd/member/snap/db.tmp.*'; do sleep 0.01; done; kill -${signal} $etcd`);

/** One client overwrites one ConfigMap until etcd refuses it. */
async function fillWithHistory(): Promise<void> {
  await assert.rejects(async () => {
    for (;;) await writeBallast(plane, 'replace', Array(10).fill('data-0'));
  }, /database space exceeded/);
}

/** Tops up a full etcd with small values, until a defragmentation alone does not get below the limit for disarming. */
const topUp = (nameKey: (suffix: string) => string): Promise<void> =>
  fillFreePages(plane, QUOTA, (pass) =>
    assert.rejects(async () => {
      for (let index = 0; ; index += 1)
        await plane.etcdctl('put', nameKey(`${pass}-${index}`), 'x'.repeat(100_000));
    }, /database space exceeded/),
  );

/** Pastes the command of step 2, with variables in front of it. */
const repair = (variables = ''): Promise<string> =>
  operations.follow(host, 'A full database', { edit: (block) => `${variables} ${block}` });

/** Expects the command to print the text of a row. @returns the variables that the row's fix names */
async function expectRow(text: string, variables = '', printed = text): Promise<string> {
  const output = await repair(variables).then(assert.fail, String);
  assertMentions(output.replaceAll(/\s+/g, ' '), printed); // Text output is wrapped.
  const row = read('docs/operations.md')
    .split('\n')
    .find((line) => line.startsWith('|') && line.includes(text));
  return (row ?? assert.fail(text)).match(/(?<=`)[A-Z_]+=[^`]+/g)?.join(' ') ?? '';
}

async function assertWritable(): Promise<void> {
  assert.equal(await plane.etcdctl('alarm', 'list'), '');
  await writeBallast(plane, 'replace', ['data-1']);
}

test("without place.sh, the bucket's CA is gone with the pod, and the row of a bucket error works", async () => {
  await fillWithHistory();
  const [, freeSpace = ''] = /```console\n(du [^]*?)```/.exec(read('docs/operations.md')) ?? [];
  await run(freeSpace);
  await repair(await expectRow('A bucket error', '', '"errorCode":"store-'));
  await assertWritable();
  await run('ls /var/backups/etcd-upkeep/shop/*.db.zst.age /var/backups/etcd-upkeep/shop/*.files.tar.age');
});

test('place.sh works at NOSPACE, the command then needs no fix, and a normal run follows', async () => {
  await fillWithHistory();
  await assert.rejects(createJob(plane, 'too-late'), /database space exceeded/);
  await placeOn(host, programs);
  assertMentions(await repair(), '"outcome":"ok"', 's3://backups/etcd');
  await assertWritable();
  await run('kubectl etcd-upkeep run');
  // That run is now the newest source of settings. A command that starts while kubelet removes its volumes can lose the CA.
  await poll('the volumes of the run are gone', async () => {
    const files = await listFiles(join(host.folder, 'kubelet', 'root', 'pods'));
    return files.length > 0 && !files.some((file) => file.includes('/kubernetes.io~secret/'));
  });
  const [first, copies] = [await run('etcd-upkeep list'), await run('etcd-upkeep list --store copy')];
  assert.deepEqual(copies.match(/^\d{8}T\S+/gm), first.match(/^\d{8}T\S+/gm));
});

test("after a key rotation, the command uses the key of the guard's last check, or of place.sh", async () => {
  async function rotateKey(): Promise<void> {
    await release.first.rotateKey();
    await apply(plane, buildSecret(NAMESPACE, 'first-store', release.first.secret));
  }
  await rotateKey();
  await completeJob(plane, 'check', GUARD);
  await fillWithHistory();
  assertMentions(await repair(), '"outcome":"ok"', 's3://backups/etcd');
  await assertWritable();

  await rotateKey();
  await fillWithHistory();
  await expectRow('A bucket error', '', 'store-access-denied');
  await placeOn(host, programs);
  await repair();
  await assertWritable();
});

test('a second command is busy until the first one has repaired etcd', async () => {
  await fillWithHistory();
  // The first run holds the lock while it waits for its bucket.
  const pid = release.first.server.pid ?? assert.fail();
  process.kill(pid, 'SIGSTOP');
  const first = repair();
  try {
    await poll('the lock', async () => (await plane.etcdctl('role', 'list')).includes('etcd-upkeep/lock/'));
    await expectRow('lock-held', 'LOCK_WAIT=0s');
  } finally {
    process.kill(pid, 'SIGCONT');
    await first;
  }
  await assertWritable();
});

test('if the release keeps its history when etcd is full, the row for history works', async (t) => {
  t.after(() => run('rm /var/restore/env'));
  await run('echo COMPACTION_SHORTEN_WHEN_FULL=false >/var/restore/env');
  const { header } = JSON.parse(await plane.etcdctl('get', 'none', '--write-out=json'));
  // kube-apiserver compacts while the client is already writing, so it still needs most of the history.
  await writeBallast(plane, 'replace', Array(20).fill('data-0'));
  await plane.etcdctl('put', 'compact_rev_key', String(header.revision));
  await fillWithHistory();
  await topUp(() => '/filler/same');
  await repair(await expectRow('History takes'));
  await assertWritable();
});

test('if live data fills etcd, deleting objects works', async () => {
  await assert.rejects(writeBallast(plane, 'create', listNames('more', 60)), /database space exceeded/);
  await topUp((suffix) => `/filler/${suffix}`);
  await expectRow('Delete what is not needed');
  await plane.etcdctl('del', '--prefix', '/filler/');
  await plane.kubectl('delete', 'events', '--all', '--all-namespaces', '--wait=false');
  await plane.kubectl('-n', BALLAST, 'delete', 'configmaps', '--selector=group=more');
  await repair();
  await assertWritable();
});

test('if etcd refuses the certificate, a password in /var/restore/env works', async () => {
  await plane.etcdctl('role', 'add', 'root');
  const apiServer = await run(
    'openssl x509 -noout -subject -in /etc/kubernetes/pki/apiserver-etcd-client.crt',
  );
  for (const user of ['root', 'test', /CN ?= ?([^,\n]+)/.exec(apiServer)?.[1] ?? '']) {
    await plane.etcdctl('user', 'add', `${user}:a-long-password`);
    await plane.etcdctl('user', 'grant-role', user, 'root');
  }
  await plane.etcdctl('auth', 'enable');
  await fillWithHistory();
  const line = (await expectRow('etcd refused access')).replace('NAME:PASSWORD', 'root:a-long-password');
  await run(`echo ${line} >/var/restore/env`);
  await repair();
  await assertWritable();
  await plane.etcdctl('auth', 'disable');
  await run('rm /var/restore/env');
});

test('if etcd is killed or hangs during the defragmentation, the row applies, and the command can be repeated', async () => {
  await waitForEtcdPod(plane);
  await fillWithHistory();
  await Promise.all([expectRow('its response was lost'), interruptDefragmentation('KILL')]);
  await poll('the health check shows only the alarm', () =>
    checkMembers(run, host.name).then(assert.fail, (error) => String(error).includes('Alarm(s): NOSPACE')),
  );
  const impatient = 'DEFRAG_TIMEOUT=2s ETCDCTL_COMMAND_TIMEOUT=5s';
  try {
    await Promise.all([expectRow('it has not responded since', impatient), interruptDefragmentation('STOP')]);
  } finally {
    await run('kill -CONT $(pgrep -x etcd)');
  }
  await repair();
  await assertWritable();
});

test('"Not enough disk space" leads to a repair, also after a defragmentation has filled the disk', async (t) => {
  const leaveFree = (bytes: number) =>
    run(
      `mount -o remount,size=$(($(df --output=used -B1 /var/lib/etcd | tail -n 1) + ${bytes})) /var/lib/etcd`,
    );
  t.after(() => leaveFree(DISK_BYTES));
  await fillWithHistory();
  await leaveFree(20 * MIB);
  const [, file] = /`(\S+\/db\.tmp\.\*)`/.exec(read('docs/troubleshooting.md')) ?? assert.fail();
  const leftover = `/var/lib/etcd/${file}`;
  await expectRow('Anything else', '', 'etcd-disk-full');
  await assert.rejects(run(`ls ${leftover}`));
  await expectRow('Anything else', 'ETCD_DATA_DIR=', 'etcd-disk-full');

  await plane.etcdctl('endpoint', 'status', '--cluster');
  await run(`rm ${leftover}`);
  const { members } = JSON.parse(await run('etcd-upkeep status -o json 2>/dev/null || [ $? = 5 ]'));
  await leaveFree(Math.round(1.2 * members[0].dbSizeInUse));
  await repair();
  await leaveFree(DISK_BYTES);
  await assertWritable();
});

test('a higher quota lets the command repair a database that is full of live data', async () => {
  await assert.rejects(writeBallast(plane, 'create', listNames('more', 60)), /database space exceeded/);
  await setQuota(180 * MIB);
  await repair();
  await assertWritable();
});

test("the guard's static pod can be installed at NOSPACE, repairs etcd, and notifies", async () => {
  await release.change({
    guard: { enabled: true, minPause: '0s', staticPod: { enabled: true, every: '3s' } },
  });
  await fillWithHistory();
  release.webhook.take();
  assertMentions(await placeOn(host, programs), `installed /etc/kubernetes/manifests/${GUARD}.yaml`);
  await poll('the notification', async () => release.webhook.take().length > 0);
  await poll('the rescue', () => assertWritable().then(() => true));
});

test('the installed guard starts no run while etcd has space, and repairs it again', async () => {
  // kubectl logs needs the mirror pod. kubelet could not create it at NOSPACE, and retries only after a minute.
  const log = `${host.folder}/kubelet/logs/*${GUARD}*/*/*.log`;
  await poll('a check without a run', () => run(`grep '"msg":"no run is needed"' ${log}`));
  await fillWithHistory();
  await poll('the rescue', () => assertWritable().then(() => true));
});
