import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import {
  CHART,
  HELM_VERSIONS,
  isJob,
  type Job,
  type RenderOptions,
  render,
  renderCronJob,
  renderText,
} from '../support/kubernetes/chart.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { type ApiServer, startApiServer } from '../support/kubernetes/apiserver.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { runProgram } from '../support/process/run-program.ts';
import { type HelmVersion, helm } from '../support/tools/tools.ts';

/** The run on install. Controllers and scheduler are real, but the node has no kubelet, so no pod starts. */

async function firstJob(values: object, options: RenderOptions = {}): Promise<Job | undefined> {
  return (await render({ ...options, values: { runOnInstall: true, ...values } })).find(isJob);
}

const EXTERNAL = join(CHART, 'presets/external.yaml');
/** Otherwise a Job could appear during a test, and bind its claim. */
const NO_SCHEDULED_JOBS = { schedule: '0 0 31 2 *', guard: { enabled: false } };
/** A storage class whose PVCs are bound when a pod needs them. */
const LATE = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name: 'late' },
  provisioner: 'kubernetes.io/no-provisioner',
  volumeBindingMode: 'WaitForFirstConsumer',
};
const NODE = {
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name: 'node-1', labels: { 'kubernetes.io/hostname': 'node-1', 'kubernetes.io/os': 'linux' } },
  status: { allocatable: { cpu: '8', memory: '16Gi', pods: '100' } },
};

function volume(name: string): object {
  const expression = { key: 'kubernetes.io/hostname', operator: 'Exists' };
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name },
    spec: {
      accessModes: ['ReadWriteOnce'],
      storageClassName: 'late',
      capacity: { storage: '1Gi' },
      local: { path: `/${name}` },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [expression] }] } },
    },
  };
}

describe('the first Job', () => {
  test('runOnInstall creates the first Job, unless runs are suspended', async () => {
    assert.deepEqual((await render()).filter(isJob), []);
    assert.equal(await firstJob({ suspend: true }), undefined);
    assert.ok(await firstJob({}));
  });

  test('the first Job equals a scheduled run', async () => {
    const values = { runOnInstall: true, podLabels: { team: 'a' }, podAnnotations: { note: 'b' } };
    const job = await firstJob(values, { file: EXTERNAL });
    const { jobTemplate } = (await renderCronJob({ file: EXTERNAL, values })).spec;
    assert.deepEqual(job?.spec, jobTemplate.spec);
  });

  test("the first Job's name changes exactly when its spec does", async () => {
    const [usual, scheduled, tagged, annotated] = await Promise.all(
      [
        {},
        { schedule: '1 2 * * *', startingDeadlineSeconds: 60 },
        { image: { tag: 'next' } },
        { podAnnotations: { a: 'b' } },
      ].map(async (values) => (await firstJob(values))?.metadata.name),
    );
    assert.match(usual ?? '', /^etcd-upkeep-first-[0-9a-f]{8}$/);
    assert.equal(scheduled, usual);
    assert.notEqual(tagged, usual);
    assert.notEqual(annotated, usual);
  });

  test("the first Job's name fits the length limit", async () => {
    const job = await firstJob({}, { release: 'r'.repeat(53) });
    assert.ok((job?.metadata.name.length ?? 99) <= 63, job?.metadata.name);
  });
});

describe('installers that wait', () => {
  const stack = new AsyncDisposableStack();
  let api: ApiServer;

  before(async () => {
    api = stack.use(await startApiServer({ etcd: stack.use(await startCluster()) }));
    stack.use(await startControllers(api));
    await apply(
      api,
      LATE,
      NODE,
      ...HELM_VERSIONS.map((version) => volume(`volume-${formatVersion(version)}`)),
    );
  });
  after(() => stack.disposeAsync());

  for (const version of HELM_VERSIONS) {
    test(`helm ${version}: the first Job lets a PVC that waits for a pod bind`, async () => {
      const namespace = `late-${formatVersion(version)}`;
      await api.kubectl('create', 'namespace', namespace);
      const values = {
        // The node never becomes ready.
        tolerations: [{ operator: 'Exists' }],
        backup: { persistence: { storageClass: 'late', size: '1Gi' } },
      };
      const install = (runOnInstall: boolean, ...args: string[]) =>
        runHelmInNamespace(version, namespace, { ...values, runOnInstall }, 'install', ...args);
      const claim = () => get(namespace, 'pvc/etcd-upkeep-backups', '{.status.phase}');

      await assert.rejects(install(false, '--wait', '--timeout=10s'), /context deadline exceeded/);
      assert.equal(await claim(), 'Pending');
      await callHelm(version, namespace, 'uninstall', 'etcd-upkeep');

      await install(true, '--wait', '--timeout=170s');
      assert.equal(await claim(), 'Bound');
    });

    test(`helm ${version}: an upgrade starts no run, and removes the first Job`, async () => {
      const namespace = `upgrade-${formatVersion(version)}`;
      await api.kubectl('create', 'namespace', namespace);
      const upgrade = (values: object = {}) =>
        runHelmInNamespace(version, namespace, { runOnInstall: true, ...values }, 'upgrade', '--install');
      const jobs = () => get(namespace, 'jobs', '{.items[*].metadata.name}');

      const notes = await upgrade();
      const first = await jobs();
      assert.match(first, /^etcd-upkeep-first-[0-9a-f]{8}$/);
      assert.match(notes, new RegExp(`logs --follow job/${first}`));

      const later = await upgrade({ image: { tag: 'next' } });
      assert.equal(await jobs(), '');
      assert.doesNotMatch(later, /job\/etcd-upkeep-first/);
      await upgrade();
      assert.equal(await jobs(), '');

      await callHelm(version, namespace, 'rollback', 'etcd-upkeep', '1');
      assert.equal(await jobs(), first, 'what revision 1 was is what a rollback brings back');
      await callHelm(version, namespace, 'uninstall', 'etcd-upkeep');
      assert.equal(await jobs(), '');
    });
  }

  test('the API server refuses a changed first Job under the same name', async () => {
    const namespace = 'one-name';
    await api.kubectl('create', 'namespace', namespace);
    const text = await renderText({ namespace, values: { runOnInstall: true } });
    await api.kubectlWithInput(text, 'apply', '--filename=-');
    const changed = text.replaceAll(/image: .*/g, 'image: another');
    await assert.rejects(
      api.kubectlWithInput(changed, 'apply', '--filename=-'),
      /spec\.template: .*field is immutable/s,
    );
  });

  const callHelm = async (version: HelmVersion, namespace: string, ...args: string[]) =>
    runProgram(await helm(version), [...args, `--namespace=${namespace}`], { env: api.env });
  const get = (namespace: string, what: string, path: string) =>
    api.kubectl('--namespace', namespace, 'get', what, `--output=jsonpath=${path}`);

  async function runHelmInNamespace(
    version: HelmVersion,
    namespace: string,
    values: object,
    ...how: string[]
  ) {
    const preset = 'backup' in values ? [`--values=${EXTERNAL}`] : [];
    const args = [...how, 'etcd-upkeep', CHART, ...preset, '--values=-', `--namespace=${namespace}`];
    return runProgram(await helm(version), args, {
      env: api.env,
      input: JSON.stringify({ ...NO_SCHEDULED_JOBS, ...values }),
      timeoutMs: 180_000,
    });
  }
});

/** The Helm version in a form that is valid in object names. */
function formatVersion(version: HelmVersion): string {
  return `helm-${version.replace('.', '-')}`;
}
