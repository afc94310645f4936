import { copyFile, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startFakeNode } from '../../etcd/restore/fake-node.ts';
import { type Cluster, startCluster } from '../etcd/cluster.ts';
import { callGateway } from '../etcd/gateway.ts';
import { fill } from '../etcd/fill.ts';
import { freePort } from '../util/free-port.ts';
import { fakeHundredNights, putFakeBackups } from '../backups/fake-manifests.ts';
import { RELEASED_RECIPIENT } from '../backups/released-store.ts';
import { startPushgateway } from '../tools/pushgateway.ts';
import { restoreSnapshot } from '../etcd/restored-cluster.ts';
import { LOCK_KEY } from '../run/lock.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { startTcpProxy } from '../proxies/tcp-proxy.ts';
import { etcdutl } from '../tools/tools.ts';
import { MIB } from '../util/units.ts';
import { waitForNextSecond, waitUntil } from '../util/wait.ts';
import { listFields } from './contract.ts';
import { Observer } from './observer.ts';

const AS_JSON = ['-o', 'json'];

interface Testbed {
  observer: Observer;
  cluster: Cluster;
  directory: string;
  env: Record<string, string>;
}

/**
 * Runs the commands of a version against a real etcd, and returns facts about their results.
 * @param directory gets `store/`, `losses/`, `dismissed/`, `records.json`, `journal.json` and `ticket.txt`
 */
export async function observeCommands(script: string, directory: string): Promise<string[]> {
  const observer = new Observer(script);
  await using cluster = await startCluster({ size: 3, quotaBytes: 16 * MIB });
  await using gateway = await startPushgateway();
  const env = {
    ...cluster.env,
    CLUSTER_NAME: 'prod',
    NODE_NAME: 'cp-1',
    BACKUP_STORE: `file://${directory}/store`,
    COMPACTION_RETENTION: '2',
    DEFRAG_WAIT: '0s',
    DEFRAG_MOVE_LEADER: 'true',
    DEFRAG_MIN_DB_SIZE: '0',
    DEFRAG_MIN_FRAGMENTATION: '0',
    METRICS_PUSHGATEWAY_URL: gateway.url,
    METRICS_TEXTFILE: join(directory, 'metrics.prom'),
  };
  await observer.run('help', ['help'], {});
  const testbed = { observer, cluster, directory, env };
  const stages = [
    observeBackups,
    observeDrill,
    observeHolds,
    observeFilesAndFleet,
    observeRestore,
    observeLosses,
    observeRecords,
    observeFailures,
    observeFullCluster,
  ];
  for (const stage of stages) {
    await stage(testbed);
    observer.addMetrics('pushed', await gateway.metrics());
    observer.addMetrics('textfile', await readFile(env.METRICS_TEXTFILE, 'utf8'));
  }
  for (const name of await readdir(join(directory, 'store/prod'))) {
    const pattern = name.replace(/^\d{8}T\d{6}Z-\d+/, 'TIME-REVISION');
    observer.add('store', [pattern]);
    if (name.endsWith('.json')) await observer.addFile(pattern, join(directory, 'store/prod', name));
  }
  return observer.facts;
}

async function backUp({ observer, env }: Testbed, name: string, extra = {}): Promise<string> {
  return Object((await observer.run(name, ['run'], { ...env, ...extra })).report?.backup).name;
}

async function observeBackups(testbed: Testbed): Promise<void> {
  const { observer, cluster, directory, env } = testbed;
  await fill(cluster, { keys: 3, valueBytes: 100, overwrites: 9 });
  await observer.run('dry run', ['run'], { ...env, DRY_RUN: 'true' });
  const older = await backUp(testbed, 'first run');
  await fill(cluster, { keys: 1, valueBytes: 100, overwrites: 9 });
  await cluster.etcdctl('del', '/registry/configmaps/default/000002');
  await fill(cluster, { prefix: '/registry/events/shop/', keys: 9, valueBytes: 100 });
  await backUp(testbed, 'second run');
  for (const args of [
    ['status'],
    ['list'],
    ['history'],
    ['usage'],
    ['verify', 'all'],
    ['diff', older, 'latest'],
  ])
    await observer.run(String(args[0]), [...args, ...AS_JSON], env);
  // A forecast needs backups of several days.
  await putFakeBackups(join(directory, 'past/prod'), fakeHundredNights(Date.now()));
  const past = { BACKUP_STORE: `file://${directory}/past` };
  for (const command of ['history', 'list'])
    await observer.run(`long ${command}`, [command, ...AS_JSON], past);
}

async function observeDrill({ observer, directory, env }: Testbed): Promise<void> {
  const [file, receipt] = [join(directory, 'snapshot.db'), join(directory, 'receipt.json')];
  await observer.run('fetch', ['fetch', 'latest', file, '--receipt', receipt, ...AS_JSON], env);
  await observer.addFile('receipt', receipt);
  await using restored = await restoreSnapshot(file);
  const drill = ['drill', '--receipt', receipt, ...AS_JSON];
  await observer.run('drill', drill, { ...env, ...restored.env });
  await using empty = await startCluster();
  await observer.run('drill with a difference', drill, { ...env, ...empty.env });
}

async function observeHolds(testbed: Testbed): Promise<void> {
  const { observer, directory, env } = testbed;
  const copy = { BACKUP_COPY_STORE: `file://${directory}/copy` };
  const released = await backUp(testbed, 'held run with a copy', {
    ...copy,
    BACKUP_HOLD: 'before the upgrade',
  });
  await backUp(testbed, 'held run', { BACKUP_HOLD: 'for the audit' });
  await observer.run('release', ['release', released], env);
  await observer.run('copy', ['copy', ...AS_JSON], { ...env, ...copy });
  await observer.run('list of holds', ['list', ...AS_JSON], env);
  await observer.run('delete', ['delete', released, '--yes', '--store', 'copy'], { ...env, ...copy });
}

async function observeFilesAndFleet(testbed: Testbed): Promise<void> {
  const { observer, directory, env } = testbed;
  const file = join(directory, 'ca.crt');
  await writeFile(file, 'a certificate\n');
  await backUp(testbed, 'run with files', { BACKUP_FILES: file, BACKUP_AGE_RECIPIENTS: RELEASED_RECIPIENT });
  await observer.run('backup', ['backup'], env);
  await observer.run('check', ['check', ...AS_JSON], env);
  await observer.run('fleet', ['fleet', '--max-age', '1h', ...AS_JSON], env);
  await observer.run('fleet with a missing cluster', ['fleet', '--expect', 'other', ...AS_JSON], env);
}

async function observeRestore({ observer, directory }: Testbed): Promise<void> {
  await using bin = await scratchFolder('bin');
  await symlink(await etcdutl(), join(bin.path, 'etcdutl'));
  const env = { PATH: `${bin.path}:${process.env.PATH}` };
  const file = join(directory, 'snapshot.db');
  await observer.run('restore --into', ['restore', file, '--into', join(directory, 'into')], env);
  const peerPort = await freePort();
  await using node = await startFakeNode({ peerPort });
  const members = `cp-1=http://127.0.0.1:${peerPort},cp-2=http://127.0.0.1:${await freePort()}`;
  const args = ['restore', file, '--root', node.root, '--yes', '--initial-cluster', members];
  await observer.run('restore of a healthy etcd', args, env);
  const { stdout } = await observer.run('restore', [...args, '--replace-healthy', '--another-cluster'], env);
  const [, ticket = ''] = /--ticket (\S+)/.exec(stdout) ?? [];
  observer.add('ticket', listFields(JSON.parse(Buffer.from(ticket, 'base64url').toString())));
  await observer.addFile('journal', join(node.data, 'restore/journal.json'));
  await copyFile(join(node.data, 'restore/journal.json'), join(directory, 'journal.json'));
  await writeFile(join(directory, 'ticket.txt'), ticket);
}

/** Enough keys for a loss alarm, in one revision. */
async function putConfigMaps(clientUrl: string): Promise<void> {
  const success = Array.from({ length: 120 }, (_, index) => ({
    request_put: { key: btoa(`/registry/configmaps/shop/${index}`), value: btoa('x') },
  }));
  await callGateway(clientUrl, {}, 'kv/txn', { body: { success } });
}

/** Three mass deletions, and a restore. The first loss is released, and the second one follows an operator's hold. */
async function observeLosses({ observer, directory, env: shared }: Testbed): Promise<void> {
  await using node = await startFakeNode();
  await using bin = await scratchFolder('bin');
  await symlink(await etcdutl(), join(bin.path, 'etcdutl'));
  const env = {
    ...shared,
    ETCDCTL_ENDPOINTS: node.clientUrl,
    BACKUP_STORE: `file://${directory}/losses`,
    PATH: `${bin.path}:${process.env.PATH}`,
  };
  const run = async (name: string, extra = {}): Promise<string> => {
    await waitForNextSecond();
    return Object((await observer.run(name, ['run'], { ...env, ...extra })).report?.backup).name;
  };
  const good: string[] = [];
  for (const extra of [{}, { BACKUP_HOLD: 'for the audit' }, {}]) {
    await putConfigMaps(node.clientUrl);
    good.push(await run('run before a loss', extra));
    await node.etcdctl('del', '--prefix', '/registry/');
    await run('run after a loss');
  }
  await observer.run('release of a loss hold', ['release', String(good[0])], env);
  const restore = ['restore', String(good[2]), '--root', node.root, '--yes', '--replace-healthy'];
  await observer.run('restore after a loss', restore, env);
  const last = await run('run after a restore');
  for (const command of ['list', 'fleet'])
    await observer.run(`${command} after a loss`, [command, ...AS_JSON], env);
  await observer.addFile('loss hold', join(directory, `losses/prod/${good[2]}.held.json`));
  await observer.addFile('manifest after a restore', join(directory, `losses/prod/${last}.json`));
}

/** Two losses, of which the first is dismissed, and a defragmentation. Then the records that the runs have left in etcd. */
async function observeRecords({ observer, directory, env: shared }: Testbed): Promise<void> {
  await using cluster = await startCluster();
  const env = { ...shared, ...cluster.env, BACKUP_STORE: `file://${directory}/dismissed` };
  const run = async (name: string, extra = {}): Promise<string> => {
    await waitForNextSecond();
    return Object((await observer.run(name, ['run'], { ...env, ...extra })).report?.backup).name;
  };
  const good: string[] = [];
  for (const extra of [{ BACKUP_HOLD: 'for the audit' }, {}]) {
    await putConfigMaps(cluster.member(0).clientUrl);
    good.push(await run('run before a loss', extra));
    await cluster.etcdctl('del', '--prefix', '/registry/');
    await run('run after a loss');
  }
  await observer.run('release --loss-only', ['release', String(good[0]), '--loss-only'], env);
  await observer.addFile('dismissal', join(directory, `dismissed/prod/${good[0]}.dismissed.json`));
  const last = await run('run after a dismissal');
  await observer.addFile('manifest after a dismissal', join(directory, `dismissed/prod/${last}.json`));

  // Only the pause of a large database is recorded.
  await fill(cluster, { keys: 50, valueBytes: 700_000, compressible: true });
  await run('run on a large database', { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' });
  const records: Record<string, unknown> = {};
  for (const key of ['etcd-upkeep/nodes/prod/cp-1', 'etcd-upkeep/pauses']) {
    records[key] = JSON.parse(await cluster.etcdctl('get', key, '--print-value-only'));
    observer.add(key, listFields(records[key]));
  }
  await writeFile(join(directory, 'records.json'), JSON.stringify(records));
}

async function observeFailures({ observer, cluster, directory, env }: Testbed): Promise<void> {
  await observer.run('unknown flag', ['list', '--unknown'], env);
  await observer.run('wrong variable', ['run'], { ...env, DRY_RUN: 'maybe' });
  const dead = { ...env, ETCDCTL_ENDPOINTS: `http://127.0.0.1:${await freePort()}` };
  for (const command of ['run', 'status']) await observer.run(`${command} without etcd`, [command], dead);
  const broken = { ...env, BACKUP_STORE: `file://${directory}/receipt.json/store` };
  for (const command of ['run', 'list', 'verify'])
    await observer.run(`${command} without a store`, [command], broken);
  await cluster.etcdctl('put', LOCK_KEY, 'another run', `--lease=${await grantLease(cluster)}`);
  await observer.run('locked run', ['run'], { ...env, LOCK_TTL: '5s' });
  await cluster.etcdctl('del', LOCK_KEY);
  for (const signal of ['SIGTERM', 'SIGINT'] as const) {
    await using silent = await startTcpProxy(cluster.member(0).clientUrl);
    silent.hang();
    await using job = await observer.start(['run'], { ETCDCTL_ENDPOINTS: silent.url });
    await waitUntil('a connection', () => silent.connections > 0);
    job.kill(signal);
    observer.add(signal, [`exits with ${(await job.finished).code}`]);
  }
}

const grantLease = async (cluster: Cluster): Promise<string | undefined> =>
  (await cluster.etcdctl('lease', 'grant', '600')).split(' ')[1];

async function observeFullCluster({ observer, cluster, directory, env }: Testbed): Promise<void> {
  const large = { ...env, BACKUP_STORE: `file://${directory}/large` };
  const events = { prefix: '/registry/events/shop/', valueBytes: 16_384 };
  await observer.run('quiet guard', ['guard'], env);
  const [{ memberId } = { memberId: '' }] = await cluster.status();
  const alarm = { action: 'ACTIVATE', alarm: 'NOSPACE', memberID: BigInt(`0x${memberId}`).toString() };
  await callGateway(cluster.member(0).clientUrl, cluster.access, 'maintenance/alarm', { body: alarm });
  // The guard of the member with the lowest ID starts at once.
  const [first] = cluster.members.toSorted((a, b) => Number(BigInt(`0x${a.id}`) - BigInt(`0x${b.id}`)));
  await observer.run('rescue', ['guard'], { ...env, ETCDCTL_ENDPOINTS: String(first?.clientUrl) });
  await observer.run('run before the flood', ['run'], large);
  await fill(cluster, { ...events, keys: 400 });
  await observer.run('guard with live data', ['guard'], { ...large, GUARD_QUOTA_USAGE: '0.3' });
  observer.addMetrics('textfile', await readFile(String(env['METRICS_TEXTFILE']), 'utf8'));
  await cluster.followers().then(([follower]) => follower?.kill());
  await observer.run('status with a member down', ['status', ...AS_JSON], large);
  await observer.run('run with a member down', ['run'], large);
}
