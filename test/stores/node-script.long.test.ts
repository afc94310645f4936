import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { loadNodeEnvironment } from '../../src/node/environment.ts';
import { startFakeNode } from '../etcd/restore/fake-node.ts';
import { callGateway } from '../support/etcd/gateway.ts';
import { getEnv, getPod, type PodSpec, render } from '../support/kubernetes/chart.ts';
import { assertCommandEnded } from '../support/process/run-command.ts';
import { type JobResult, runJob } from '../support/process/run-job.ts';
import { getReport } from '../support/run/report.ts';
import { BUCKET, startS3 } from '../support/stores/s3-server.ts';
import { etcdutl } from '../support/tools/tools.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { MIB } from '../support/util/units.ts';
import { waitForNextSecond } from '../support/util/wait.ts';

// The node script's commands with each first and second store of the chart, after place.sh and a run. A directory stands
// for the node. test/e2e has the script itself, in a container runtime.

interface ChartStore {
  /** `backup` or `backup.copy`. */
  values: object;
  volume?: object;
  mount?: object;
  /** Whether the node can read it without a pod. */
  isReadable: boolean;
}

const FIRST: Record<string, ChartStore> = {
  'a hostPath': { values: { hostPath: '/srv/backups' }, isReadable: true },
  'a subPath': {
    values: { hostPath: '' },
    volume: { name: 'data', hostPath: { path: '/srv/data' } },
    mount: { name: 'data', mountPath: '/backups', subPath: 'etcd' },
    isReadable: true,
  },
  'a PVC': { values: { persistence: { enabled: true } }, isReadable: false },
  'a bucket': { values: { store: `s3://${BUCKET}/first?forcePathStyle=true` }, isReadable: true },
};

const MOUNTED_COPY = {
  values: { store: 'file:///copy', keepLast: 30 },
  mount: { name: 'copy', mountPath: '/copy' },
};
const SECOND: Record<string, ChartStore> = {
  'no copy': { values: {}, isReadable: false },
  'a copy in the default directory': {
    ...MOUNTED_COPY,
    volume: { name: 'copy', hostPath: { path: '/var/backups/etcd-upkeep' } },
    isReadable: true,
  },
  'a copy on a PVC': {
    ...MOUNTED_COPY,
    volume: { name: 'copy', persistentVolumeClaim: { claimName: 'copies' } },
    isReadable: false,
  },
  'a copy in a bucket': {
    values: { store: `s3://${BUCKET}/copy?forcePathStyle=true`, keepLast: 30 },
    isReadable: true,
  },
};

/** `source` is the path that kubelet gives the runtime, and `directory` is where the files stay. */
function listMounts({ volumes = [], containers: [{ volumeMounts = [] }] }: PodSpec) {
  const pod = '/var/lib/kubelet/pods/1234';
  return volumeMounts.map((mount, index) => {
    const { name, mountPath: destination, subPath = '' } = Object(mount);
    const hostPath: string | undefined = Object(volumes.find((one) => one.name === name)).hostPath?.path;
    const source = subPath
      ? `${pod}/volume-subpaths/${name}/etcd-upkeep/${index}`
      : (hostPath ?? `${pod}/volumes/kubernetes.io~csi/${name}/mount`);
    return { destination, source, directory: join(hostPath ?? `/remote/${name}`, subPath) };
  });
}

type Variables = Record<string, string>;

const mapStores = (env: Variables, map: (path: string) => string): Variables =>
  Object.fromEntries(
    Object.entries(env).map(([name, value]) => [
      name,
      name.endsWith('_STORE') && /^(file:|\/)/.test(value) ? map(value.replace('file://', '')) : value,
    ]),
  );

async function install(first: ChartStore, second: ChartStore) {
  await using stack = new AsyncDisposableStack();
  const s3 = stack.use(await startS3());
  const node = stack.use(await startFakeNode({ flags: { 'quota-backend-bytes': 4 * MIB } }));
  const toLocalPath = (path: string): string => join(node.root, path);
  const values = {
    clusterName: 'prod',
    etcd: { endpoints: [node.clientUrl], tls: { enabled: false }, dataDir: '' },
    nodeScript: { enabled: true },
    backup: { ...first.values, keepLast: 1, copy: second.values },
    extraVolumes: [first, second].flatMap(({ volume }) => volume ?? []),
    extraVolumeMounts: [first, second].flatMap(({ mount }) => mount ?? []),
  };
  const manifests = await render({ values });
  const podEnv = { ...getEnv(manifests), NODE_NAME: node.name };
  const mounts = listMounts(getPod(manifests));
  for (const { directory } of mounts) await mkdir(toLocalPath(directory), { recursive: true });

  const { data } = Object(manifests.find(({ kind }) => kind === 'ConfigMap'));
  const files = {
    'etc/etcd-upkeep-node/settings.json': data['settings.json'],
    'state/run-1.json': JSON.stringify({
      CreatedAt: new Date(Date.now() + 60_000),
      Spec: { process: { env: Object.entries(podEnv).map((pair) => pair.join('=')) }, mounts },
    }),
    'state/environ': '',
    'state/cwd': '/',
    'state/image': 'etcd-upkeep',
  };
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(toLocalPath(path)), { recursive: true });
    await writeFile(toLocalPath(path), text);
  }
  await symlink(await etcdutl(), toLocalPath('state/etcdutl'));

  const shared = { ...s3.env(), PATH: `${toLocalPath('state')}:${process.env.PATH}` };
  const toVolume = (path: string): string =>
    toLocalPath(mounts.find(({ destination }) => destination === path)?.directory ?? assert.fail(path));
  const owned = stack.move();
  return {
    node,
    runPod: () => runJob({ ...mapStores(podEnv, toVolume), ...shared }),
    async runScript(this: void, ...args: string[]) {
      const { env } = await loadNodeEnvironment(toLocalPath('state'), args, node.root);
      return runJob({ ...mapStores(env, toLocalPath), ...shared }, { args });
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

const getBackupName = (result: JobResult): string =>
  getReport(assertCommandEnded(result, 0)).backup?.name ?? assert.fail('no backup');

const listNames = (result: JobResult): string[] =>
  JSON.parse(assertCommandEnded(result, 0).stdout).backups.map(({ name }: { name: string }) => name);

const assertUnmounted = (result: JobResult): void =>
  assertMentions(assertCommandEnded(result, 4).stderr, 'store-not-found');

for (const [firstTitle, first] of Object.entries(FIRST))
  for (const [secondTitle, second] of Object.entries(SECOND))
    test(`the node script with ${firstTitle} and ${secondTitle}`, async (t) => {
      await using release = await install(first, second);
      const { node, runScript } = release;
      const listCopies = async () => listNames(await runScript('list', '--store', 'copy', '-o', 'json'));
      await node.etcdctl('put', 'key', 'backed up');
      const name = getBackupName(await release.runPod());

      await t.test('list shows the stores that the node can read', async () => {
        if (second.isReadable) assert.deepEqual(await listCopies(), [name]);
        const result = await runScript('list', '-o', 'json');
        if (first.isReadable) assert.deepEqual(listNames(result), [name]);
        else assertUnmounted(result);
      });

      await t.test('restore latest needs one of those stores', async () => {
        await node.etcdctl('put', 'key', 'changed');
        const result = await runScript(
          'restore',
          'latest',
          '--root',
          node.root,
          '--yes',
          '--replace-healthy',
        );
        const canRestore = first.isReadable || second.isReadable;
        if (canRestore) assertCommandEnded(result, 0);
        else assertUnmounted(result);
        const value = await node.etcdctl('get', 'key', '--print-value-only');
        assert.equal(value.trim(), canRestore ? 'backed up' : 'changed');
      });

      await t.test('backup works, and the copies keep their own retention', async () => {
        const names = [name];
        // The restored backup stays under any rule, so only a third backup shows which rule applies.
        while (names.length < 3) {
          await waitForNextSecond();
          names.unshift(getBackupName(await runScript('backup')));
        }
        assertCommandEnded(await runScript('fetch', String(names[0]), join(node.root, 'fetched.db')), 0);
        if (second.isReadable) assert.deepEqual(await listCopies(), names);
        assert.ok(!existsSync(join(node.root, 'var/lib/kubelet/pods')));
      });

      await t.test('a run repairs NOSPACE', async () => {
        const body = { key: btoa('large'), value: btoa('x'.repeat(MIB / 4)) };
        await assert.rejects(async () => {
          for (;;) await callGateway(node.clientUrl, {}, 'kv/put', { body });
        });
        assertMentions(await node.etcdctl('alarm', 'list'), 'NOSPACE');
        getBackupName(await runScript('run'));
        await node.etcdctl('put', 'key', 'repaired');
      });
    });
