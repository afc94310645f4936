import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { parse } from 'yaml';
import { read } from '../support/docs/pages.ts';
import type { Job, JobSpec } from '../support/kubernetes/chart.ts';
import { startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { poll } from './api.ts';
import { addBallast, BALLAST, installFullRelease } from './full-release.ts';
import { buildEtcdSecret, buildSecret } from './objects.ts';
import { openShell } from './plugin.ts';
import {
  completeJob,
  createJob,
  listJobPods,
  NAMESPACE,
  RELEASE,
  runJob,
  waitForDescription,
  waitForJob,
} from './release.ts';

/** Follows docs/troubleshooting.md with full-values.yaml. */

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const node = stack.use(await startNode());
const etcd = { dataDir: node.etcd.member(0).dataDir };
const release = await installFullRelease(stack, node, node.address, { etcd, backoffLimit: 0 });
const type = await openShell(node, await node.makeFolder('checkout'));
await addBallast(node);
await apply(node, await buildEtcdSecret(NAMESPACE, 'etcd', node.etcd));
afterEach(() => node.kubectl('-n', NAMESPACE, 'delete', 'jobs', '--all', '--cascade=foreground'));

const setSecret = (name: string, data: Record<string, string>) =>
  apply(node, buildSecret(NAMESPACE, name, data));

test("the plugin's commands lead from a failed run to a good one", async () => {
  await setSecret('first-store', { ...release.first.secret, AWS_SECRET_ACCESS_KEY: 'revoked-key' });
  assert.equal((await runJob(node, 'failed')).type, 'Failed');
  assert.equal(release.webhook.take().length, 1);
  const runs = await type('kubectl etcd-upkeep runs');
  const [, code = ''] = /\[(store-[a-z-]+)\]/.exec(runs) ?? assert.fail(runs);
  assertMentions(await type(`kubectl etcd-upkeep help ${code}`), code);
  await assert.rejects(type('kubectl etcd-upkeep check'));

  await setSecret('first-store', release.first.secret);
  await type('kubectl etcd-upkeep check');
  await type('kubectl etcd-upkeep run');
});

test('check finds a second store that refuses its key, and the next run copies what is missing', async () => {
  await setSecret('second-store', { ...release.second.secret, AWS_SECRET_ACCESS_KEY: 'revoked-key' });
  assertMentions(await completeJob(node, 'uncopied'), 'copy-failed');
  assertMentions(await type('kubectl etcd-upkeep check || echo "code $?"'), 'code 5');
  await setSecret('second-store', release.second.secret);
  assertMentions(await completeJob(node, 'copied'), '"copied":2');
});

test('diff finds a deleted object in encrypted backups', async () => {
  const [{ name }] = JSON.parse(await type('kubectl etcd-upkeep list -o json')).backups;
  await node.kubectl('-n', BALLAST, 'delete', 'configmap', 'data-104');
  await type('kubectl etcd-upkeep run');
  const diff = await type(`kubectl etcd-upkeep diff ${name} latest --identity ${release.keyFile} -o json`);
  assertMentions(JSON.stringify(JSON.parse(diff).deleted), 'data-104');
});

/** The rows of "The run does not start" that a wrong value causes. Their fix is the right value. */
const MISTAKES: [row: string, message: RegExp, values: object][] = [
  [
    'hostPath type check failed',
    /FailedMount.*hostPath type check failed. \/etc\/none/,
    { etcd: { ...etcd, tls: { hostPath: { cacert: '/etc/none' } } } },
  ],
  [
    'secret "..." not found',
    /secret "none" not found/,
    { backup: { copy: { s3: { existingSecret: 'none' } } } },
  ],
  [
    'references non-existent secret key',
    /references non-existent secret key/,
    { etcd: { ...etcd, tls: { existingSecret: 'sinks' } } },
  ],
  [
    'persistentvolumeclaim "..." not found',
    /persistentvolumeclaim "none" not found/,
    { backup: { store: 'file:///backups', s3: null, persistence: { enabled: true, existingClaim: 'none' } } },
  ],
  [
    'untolerated taint',
    /untolerated taint/,
    {
      hostNetwork: false,
      etcd: { endpoints: [`https://${node.address}:2379`], tls: { existingSecret: 'sinks' } },
    },
  ],
  [
    "didn't match Pod's node affinity/selector",
    /didn't match Pod's node affinity/,
    { nodeSelector: { none: 'none' } },
  ],
  [
    'ErrImageNeverPull',
    /ErrImageNeverPull/,
    { image: { repository: 'localhost/none', pullPolicy: 'Never' } },
  ],
  ['OOMKilled', /OOMKilled/, { resources: { requests: { memory: '24Mi' }, limits: { memory: '24Mi' } } }],
];

for (const [index, [row, message, values]] of MISTAKES.entries()) {
  test(`the pod shows the message of its row: ${row}`, async () => {
    assertMentions(read('docs/troubleshooting.md'), `\`${row}\``);
    await release.change(values);
    await createJob(node, `mistake-${index}`);
    await waitForDescription(node, `mistake-${index}`, message);
  });
}

const waitForRuns = (text: string) =>
  poll(`runs shows ${text}`, async () => (await type('kubectl etcd-upkeep runs')).includes(text));

const NON_ROOT = { podSecurityContext: { runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 } };
const WITH_SECRET = { etcd: { ...etcd, tls: { existingSecret: 'etcd' } } };

async function expectFailure(name: string, values: object, code: string): Promise<void> {
  await release.change(values);
  assertMentions(String((await runJob(node, name)).pods[0]?.message), code);
}

test('the rows for a key that the pod cannot read work', async (t) => {
  const key = '/etc/kubernetes/pki/etcd/healthcheck-client.key';
  t.after(() => node.inside('chown', '0', key));
  await node.inside('chown', '999', key);
  await expectFailure('root', {}, 'config-invalid');
  await release.change({ securityContext: { capabilities: { add: ['DAC_OVERRIDE'] } } });
  await completeJob(node, 'capable');

  await expectFailure('user', NON_ROOT, 'config-invalid');
  await release.change({ ...NON_ROOT, ...WITH_SECRET });
  await completeJob(node, 'with-secret');
});

test('the rows for a directory that the pod cannot write to work', async () => {
  const hostPath = await node.makeFolder('store');
  const backup = { store: 'file:///backups', s3: null, hostPath };
  await node.inside('sh', '-c', `chown 999:999 ${hostPath}; chmod 700 ${hostPath}`);
  await expectFailure('root', { backup }, 'store-access-denied');
  await node.inside('chmod', '-R', 'g+rwX', hostPath);
  await release.change({ backup, podSecurityContext: { supplementalGroups: [999] } });
  await completeJob(node, 'in-group');

  await expectFailure('user', { backup, ...NON_ROOT, ...WITH_SECRET }, 'store-access-denied');
  await node.inside('chown', '-R', '1000', hostPath);
  await completeJob(node, 'owner');
});

test('the row for Pod Security leads to a pod that is admitted', async (t) => {
  const label = (text: string) =>
    node.kubectl('label', 'namespace', NAMESPACE, `pod-security.kubernetes.io/${text}`);
  t.after(() => label('enforce-'));
  await release.change();
  await label('enforce=baseline');
  await createJob(node, 'refused');
  await waitForRuns('violates PodSecurity');
  await release.change({
    hostNetwork: false,
    etcd: { endpoints: [`https://${node.address}:2379`], tls: { existingSecret: 'etcd' }, dataDir: '' },
    backup: { files: [] },
    metrics: { textfile: { enabled: false } },
  });
  await createJob(node, 'admitted');
  await poll('a pod', async () => (await listJobPods(node, 'admitted')).length > 0);
});

test('a run follows one that has exceeded its deadline, and an upgrade follows a manual change', async () => {
  await release.change({ activeDeadlineSeconds: 2 });
  assert.equal((await runJob(node, 'late')).reason, 'DeadlineExceeded');
  await node.kubectl(
    '-n',
    NAMESPACE,
    'patch',
    'cronjob',
    RELEASE,
    '--patch={"spec":{"schedule":"1 1 * * *"}}',
  );
  await assert.rejects(release.change(), /conflict with "kubectl-patch"/);
  await release.change({}, '--force-conflicts');
  await type('kubectl etcd-upkeep run');
});

const find = (pattern: RegExp): string =>
  pattern.exec(read('docs/install.md'))?.[0] ?? assert.fail(`${pattern}`);

/** Creates a Job of the release, with the changes of an injector or a scheduler. */
async function createChangedJob(name: string, change: (spec: JobSpec) => void): Promise<void> {
  const args = ['create', 'job', `--from=cronjob/${RELEASE}`, name, '--dry-run=client', '--output=json'];
  const job: Job = JSON.parse(await node.kubectl('-n', NAMESPACE, ...args));
  change(job.spec);
  await apply(node, job);
}

/** Adds a proxy that never exits, and obeys Istio's annotation. */
function injectSidecar({ template: { metadata, spec } }: JobSpec): void {
  const command = ['node', '-e', 'process.on("SIGTERM", () => process.exit()); setInterval(() => {}, 1000)'];
  const sidecar = { name: 'mesh-proxy', image: spec.containers[0].image, env: [], command };
  if (JSON.stringify(metadata).includes('"sidecar.istio.io/nativeSidecar":"true"'))
    spec.initContainers = [{ ...sidecar, restartPolicy: 'Always' }];
  else Object.assign(spec, { containers: [...spec.containers, sidecar] });
}

test("runs names a sidecar that does not exit, and the manual's annotation lets the Job end", async () => {
  await release.change();
  await createChangedJob('meshed', injectSidecar);
  await poll('a note', async () => (await type('kubectl etcd-upkeep runs 2>&1')).includes('mesh-proxy'));
  await release.change(parse(find(/^podAnnotations:[^`]+/m)));
  await node.kubectl('-n', NAMESPACE, 'delete', 'job/meshed');
  await createChangedJob('native', injectSidecar);
  assert.equal((await waitForJob(node, 'native')).type, 'Complete');
});

test('a Job on a dead node stays active until its Node is deleted', async () => {
  await apply(node, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'dead' } });
  await createChangedJob('stuck', (spec) => {
    spec.activeDeadlineSeconds = 2;
    spec.template.spec['nodeName'] = 'dead';
  });
  await waitForDescription(node, 'stuck', /Terminating/);
  const conditions = '--output=jsonpath={.status.conditions[*].type}';
  assert.doesNotMatch(await node.kubectl('-n', NAMESPACE, 'get', 'job/stuck', conditions), /Failed/);
  await type('kubectl delete node dead');
  assert.equal((await waitForJob(node, 'stuck')).type, 'Failed');
});

test('Helm accepts the value that it has quoted', async () => {
  const drill = { ageIdentity: { existingSecret: '' } };
  await assert.rejects(release.change({ drill }), /value must be '.*drill.enabled to false/);
  await release.change({ drill: { ...drill, enabled: false } });
});

test('runOnInstall ends the wait for a PVC', async () => {
  const spec = {
    accessModes: ['ReadWriteOnce'],
    storageClassName: 'late',
    capacity: { storage: '1Gi' },
    hostPath: { path: await node.makeFolder('volume') },
  };
  await apply(
    node,
    {
      apiVersion: 'storage.k8s.io/v1',
      kind: 'StorageClass',
      metadata: { name: 'late' },
      provisioner: 'kubernetes.io/no-provisioner',
      volumeBindingMode: 'WaitForFirstConsumer',
    },
    { apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name: 'late' }, spec },
  );
  const persistence = { enabled: true, storageClass: 'late', size: '1Gi' };
  const backup = { store: 'file:///backups', s3: null, persistence };
  await assert.rejects(release.change({ backup }, '--wait', '--timeout=5s'), /context deadline exceeded/);
  await release.change({ backup, runOnInstall: true, suspend: false }, '--wait', '--wait-for-jobs');
  await release.change();
});

test("runs shows a cordoned node, and the manual's toleration works", async (t) => {
  t.after(() => node.kubectl('uncordon', node.name));
  await node.kubectl('cordon', node.name);
  await release.change();
  await createJob(node, 'cordoned');
  await waitForRuns('Unschedulable');
  await waitForDescription(node, 'cordoned', /were unschedulable/);
  await release.change(parse(find(/^tolerations:[^`]+/m)));
  await completeJob(node, 'tolerant');
});

test("runs shows why a quota blocks a Job, and the manual's values satisfy a quota and a LimitRange", async () => {
  const metadata = { name: 'strict', namespace: NAMESPACE };
  await apply(node, {
    apiVersion: 'v1',
    kind: 'ResourceQuota',
    metadata,
    spec: { hard: { 'limits.cpu': '4' } },
  });
  await type(`kubectl -n ${NAMESPACE} wait --for=jsonpath={.status.used} resourcequota/strict`);
  await createJob(node, 'blocked');
  await waitForRuns('must specify limits.cpu');
  await release.change({ resources: { limits: { cpu: 1 } } });
  await completeJob(node, 'limited');

  const limits = [{ type: 'Container', min: { cpu: '150m' } }];
  await apply(node, { apiVersion: 'v1', kind: 'LimitRange', metadata, spec: { limits } });
  await createJob(node, 'small', `${RELEASE}-guard`);
  await poll('a refused check', async () =>
    (await node.kubectl('-n', NAMESPACE, 'describe', 'job/small')).includes(
      'minimum cpu usage per Container',
    ),
  );
  await release.change({ resources: { limits: { cpu: 1 }, requests: { cpu: '150m' } } });
  assertMentions(await type(find(/^kubectl .* delete jobs .*/m)), 'small');
  await completeJob(node, 'check', `${RELEASE}-guard`);
});
