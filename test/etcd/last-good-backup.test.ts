import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { cp, mkdir, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { listRestorableBackups } from '../../src/restore/backups.ts';
import type { Report } from '../../src/run/report.ts';
import { locateRelease } from '../support/contract/contract.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import { assertCommandEnded, runJson } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { runProgram } from '../support/process/run-program.ts';
import { getReport } from '../support/run/report.ts';
import { mountTmpfs } from '../support/stores/mount-tmpfs.ts';
import { etcdutl } from '../support/tools/tools.ts';
import { freePort } from '../support/util/free-port.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitForNextSecond } from '../support/util/wait.ts';
import { createContext } from './restore/command-context.ts';
import { STATIC_PODS, startFakeNode } from './restore/fake-node.ts';

// Histories in which the last good backup is easy to miss, on a real etcd. test/simulation combines their events at random.

type Env = Record<string, string>;

const OBJECTS = '/registry/configmaps/shop/';

async function startTestbed(settings: Env = {}) {
  const stack = new AsyncDisposableStack();
  const node = stack.use(await startFakeNode());
  // With a second member in its plan, a restore gives the cluster another ID.
  const members = `--initial-cluster=cp-1=${node.peerUrl},cp-2=http://127.0.0.1:${await freePort()}`;
  const { path } = stack.use(await scratchFolder('stores'));
  await symlink(await etcdutl(), join(path, 'etcdutl'));
  const env = {
    ETCDCTL_ENDPOINTS: node.clientUrl,
    PATH: `${path}:${process.env.PATH}`,
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: join(path, 'first'),
    BACKUP_KEEP_LAST: '1',
    COMPACTION_RETENTION: '0',
    ...settings,
  };
  // A restore keeps its lock until its process ends.
  const call = async (args: string[], more: Env = {}, code = 0) =>
    assertCommandEnded(await runJob({ ...env, ...more }, { args, isCold: args[0] === 'restore' }), code);

  const testbed = {
    node,
    path,
    env,
    call,
    on: (name: string) => ({ NODE_NAME: name, BACKUP_STORE: join(path, name) }),
    has: (store: string, name: string) => existsSync(join(path, store, 'prod', name)),
    run: async (more: Env = {}) => {
      await waitForNextSecond();
      const report = getReport(await call(['run'], more));
      return {
        ...report,
        name: String(report.backup?.name),
        lost: report.suspectedLosses?.map(({ backup }) => backup),
      };
    },
    /** Creates five groups of 100 objects. */
    async fill() {
      for (const group of '01234') {
        const success = Array.from({ length: 100 }, (_, index) => ({
          request_put: { key: btoa(`${OBJECTS}${group}-${index}`), value: btoa('x') },
        }));
        await callGateway(node.clientUrl, {}, 'kv/txn', { body: { success } });
      }
    },
    deleteObjects: (group = '') => node.etcdctl('del', '--prefix', OBJECTS + group),
    async wipe() {
      const [manifest, aside] = [join(node.manifests, 'etcd.yaml'), join(path, 'etcd.yaml')];
      await rename(manifest, aside);
      await node.untilRunning(...STATIC_PODS.slice(1));
      await rm(join(node.data, 'member'), { recursive: true });
      await rename(aside, manifest);
      await node.untilHealthy();
    },
    async restore(name: string, more: Env = {}) {
      await call(['restore', name, '--root', node.root, '--yes', '--replace-healthy', members], more);
      for (const step of ['--start', '--accept']) await call(['restore', step, '--root', node.root], more);
    },
    findProposed: async (more: Env = {}) =>
      (await listRestorableBackups(createContext({ ...env, ...more }))).find(({ isProposed }) => isProposed)
        ?.name,
    /** Runs a command exactly as the first warning of the report prints it. */
    follow({ warnings }: Report, command: 'diff' | 'release', more: Env = {}) {
      const [, line = ''] =
        new RegExp(`etcd-upkeep (${command} .*?)(\\. |$)`).exec(String(warnings[0])) ?? [];
      return call(line.split(' '), more);
    },
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
  await testbed.fill();
  return testbed;
}

describe('the last good backup', { concurrency: 3 }, () => {
  test('a release on another node names the node that still holds it', async () => {
    await using testbed = await startTestbed();
    const { run, on } = testbed;
    const good = await run(on('cp-3'));
    await testbed.deleteObjects();
    const found = await run(on('cp-1'));
    await run(on('cp-3'));
    assert.match((await testbed.follow(found, 'release', on('cp-1'))).stdout, /cp-3/);
    assert.deepEqual((await run(on('cp-3'))).lost, [good.name]);
    await testbed.follow(found, 'release', on('cp-3'));
    assert.deepEqual([(await run(on('cp-3'))).lost, (await run(on('cp-1'))).lost], [[], []]);
  });

  test('every node names the one on another node, which keeps it until it is released', async () => {
    await using testbed = await startTestbed();
    const { run, on, has, call } = testbed;
    await run(on('cp-2'));
    await testbed.node.etcdctl('put', `${OBJECTS}late`, 'x');
    const good = await run({ ...on('cp-3'), NODE_BACKUP_DIR: '/var/backups' });
    assert.partialDeepStrictEqual(good.backup, { node: 'cp-3', hostPath: `/var/backups/prod/${good.name}` });
    await testbed.deleteObjects();

    const reports = [
      await run({ ...on('cp-1'), DRY_RUN: 'true' }),
      await run(on('cp-1')),
      await run(on('cp-2')),
    ];
    for (const { suspectedLosses = [] } of reports)
      assert.deepEqual(
        suspectedLosses.map(({ backup, node, isUncertain }) => [backup, node, isUncertain]),
        [[good.name, 'cp-3', undefined]],
      );
    assert.deepEqual(
      reports.map(({ steps }) => steps.compact.code),
      ['data-loss-suspected', 'data-loss-suspected', undefined],
    );
    const offered = await listRestorableBackups(createContext({ ...testbed.env, ...on('cp-2') }));
    assert.deepEqual(
      offered.map(({ isProposed, isAfterLoss, caveat }) => [
        isProposed,
        isAfterLoss,
        caveat?.includes(good.name),
      ]),
      [
        [false, true, true],
        [false, false, true],
      ],
    );
    assert.ok((await call(['verify', 'latest'], on('cp-2'))).stderr.includes(good.name));
    assert.partialDeepStrictEqual((await runJson(['list'], { ...testbed.env, ...on('cp-3') })).backups, [
      { beforeSuspectedLoss: true },
    ]);

    assert.match((await call(['list'], on('cp-3'))).stderr, /^ +etcd-upkeep backup && etcd-upkeep diff /m);

    await testbed.fill();
    const later = await run(on('cp-3'));
    assert.match((await testbed.follow(later, 'diff', on('cp-3'))).stdout, /late/);
    const { stderr } = await call(['list'], on('cp-3'));
    const [, release = ''] = /^ +etcd-upkeep (release .*)$/m.exec(stderr) ?? assert.fail(stderr);
    await call(release.split(' '), on('cp-3'));
    for (const node of ['cp-1', 'cp-3']) assert.deepEqual((await run(on(node))).lost, []);
    assert.ok(!has('cp-3', good.name));
  });

  test('after a wipe, a node says that it cannot know, and the node with a newer one holds it', async () => {
    await using testbed = await startTestbed();
    const { run, on } = testbed;
    const [older, good] = [await run(on('cp-1')), await run(on('cp-3'))];
    await testbed.wipe();
    assert.partialDeepStrictEqual((await run(on('cp-1'))).suspectedLosses, [
      { backup: older.name, isUncertain: true },
    ]);
    await testbed.fill();
    assert.deepEqual((await run(on('cp-3'))).lost, [good.name, older.name]);
  });

  for (const CLUSTER_NAME of ['prod', ''])
    test(`is that of the restored cluster if etcd starts empty with its first ID, with CLUSTER_NAME=${CLUSTER_NAME}`, async () => {
      await using testbed = await startTestbed({ CLUSTER_NAME });
      const before = await testbed.run();
      await testbed.restore(before.name);
      const good = await testbed.run();
      await testbed.wipe();
      const wiped = await testbed.run();
      assert.deepEqual(
        [good, wiped].map(({ clusterId }) => clusterId === before.clusterId),
        [false, true],
      );
      assert.deepEqual([good.lost, wiped.lost], [[], [good.name]]);
      assert.match((await testbed.follow(wiped, 'diff')).stdout, /500/);
      assert.equal(await testbed.findProposed({ CLUSTER_NAME: String(good.cluster) }), good.name);
      await testbed.follow(wiped, 'release');
      assert.deepEqual((await testbed.run()).lost, []);
    });

  test('is the restored one if the objects are deleted again before the next backup, even after its release', async () => {
    await using testbed = await startTestbed();
    const { run, on } = testbed;
    const good = await run(on('cp-1'));
    await testbed.deleteObjects();
    await testbed.follow(await run(on('cp-1')), 'release', on('cp-1'));
    await testbed.restore(good.name, on('cp-1'));
    await testbed.deleteObjects();
    for (const node of ['cp-2', 'cp-1']) assert.deepEqual((await run(on(node))).lost, [good.name]);
    assert.equal(await testbed.findProposed(on('cp-1')), good.name);
  });

  test('is held in the second store by a manual copy, after etcd and the first store were lost', async () => {
    await using testbed = await startTestbed();
    const { path, run } = testbed;
    const copy = { BACKUP_COPY_STORE: join(path, 'second') };
    const good = await run(copy);
    await testbed.wipe();
    await rm(testbed.env.BACKUP_STORE, { recursive: true });
    await writeFile(join(path, 'file'), '');
    const blind = await run({ BACKUP_COPY_STORE: join(path, 'file/down') });
    assert.deepEqual([blind.copy?.status, blind.backup?.comparedWith], ['failed', undefined]);
    assert.equal(await testbed.findProposed(copy), good.name);

    assert.match((await testbed.call(['copy'], copy)).stderr, /\[data-loss-suspected\]/);
    const later = await run(copy);
    assert.deepEqual([later.lost, testbed.has('second', good.name)], [[good.name], true]);
    await testbed.follow(later, 'release', copy);
    assert.deepEqual((await run(copy)).lost, []);
  });

  test("keeps an operator's hold after the advised release, but not after a plain one", async () => {
    await using testbed = await startTestbed();
    const { run, has } = testbed;
    const copy = { BACKUP_COPY_STORE: join(testbed.path, 'second') };
    const { name } = await run({ ...copy, BACKUP_HOLD: 'audit' });
    await testbed.deleteObjects();
    const { stdout } = await testbed.call(['run'], { ...copy, LOG_FORMAT: 'text' });
    const [, line = ''] = /^ +etcd-upkeep (release .*)$/m.exec(stdout) ?? [];
    await testbed.call(line.split(' '), copy);
    assert.deepEqual([(await run(copy)).lost, has('first', name), has('second', name)], [[], true, true]);
    await testbed.call(['release', name], copy);
    const last = await run(copy);
    for (const store of ['first', 'second'])
      assert.deepEqual(await readdir(join(testbed.path, store, 'prod')), [last.name, `${last.name}.json`]);
  });

  test('postpones one compaction if the second store is read-only', async () => {
    await using testbed = await startTestbed();
    const copy = { BACKUP_COPY_STORE: join(testbed.path, 'second') };
    await mkdir(copy.BACKUP_COPY_STORE);
    await using _disk = await mountTmpfs(copy.BACKUP_COPY_STORE, 'size=16m');
    await testbed.run(copy);
    await runProgram('mount', ['-o', 'remount,ro', copy.BACKUP_COPY_STORE]);
    await testbed.deleteObjects();
    const found = await testbed.run(copy);
    await testbed.follow(found, 'release', copy);
    const reports = [found, await testbed.run(copy), await testbed.run(copy)];
    assert.deepEqual(
      reports.map(({ steps, lost }) => [steps.compact.status, lost?.length]),
      [
        ['skipped', 1],
        ['done', 0],
        ['done', 0],
      ],
    );
  });

  test('is not claimed by a node that has missed a gradual decline', async () => {
    await using testbed = await startTestbed();
    const { run, on } = testbed;
    await run(on('cp-3'));
    for (const group of '012') {
      await testbed.deleteObjects(group);
      await run(on('cp-1'));
    }
    const { lost, steps, warnings } = await run(on('cp-3'));
    assert.deepEqual([lost, steps.compact.status, warnings], [[], 'done', []]);
  });

  test('stays held in a store that 58fc3b3c wrote, and in its copy', async () => {
    await using testbed = await startTestbed({ BACKUP_LOSS_THRESHOLD: '0' });
    await cp(join(locateRelease('58fc3b3c'), 'losses'), testbed.env.BACKUP_STORE, { recursive: true });
    const env = { ...testbed.env, BACKUP_COPY_STORE: join(testbed.path, 'second') };
    const listHeld = async (...flags: string[]) =>
      (await runJson(['list', ...flags], env)).backups.flatMap(({ name, held }: Env) => (held ? name : []));
    const held = await listHeld();
    await testbed.call(['copy'], env);
    assert.equal(held.length, 2);
    assert.deepEqual(
      [(await testbed.run(env)).lost, await listHeld(), await listHeld('--store', 'copy')],
      [held, held, held],
    );
  });
});
