import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type Manifest,
  render,
  renderCronJob,
  renderPod,
  CHART,
  getCronJob,
  parseManifests,
  runHelm,
  getPod,
} from '../support/kubernetes/chart.ts';
import { maskHashes, omitNodeLimit, POD_HASH } from './node-limit.ts';
import { ALL_KINDS, maskVersion } from './values.ts';

/** The CronJob's spec without the variables, which environment.test.ts checks. */
async function renderSpec(values: object) {
  const { spec } = await renderCronJob({ values });
  for (const container of spec.jobTemplate.spec.template.spec.containers)
    Reflect.deleteProperty(container, 'env');
  return spec;
}

test('by default, a run is a control-plane pod with no privileges except root, to read the keys', async (t) => {
  const spec = await renderSpec({ schedule: '1 2 * * *' });
  const { template, activeDeadlineSeconds } = spec.jobTemplate.spec;
  // The wait for another run, four attempts of 15 + 30 minutes, and five members' compaction, defragmentation and wait.
  assert.equal(activeDeadlineSeconds, 1800 + 1800 + 4 * (900 + 1800) + 5 * (600 + 600 + 10) + 2 * 600);
  assert.equal(spec.concurrencyPolicy, 'Allow');
  assert.equal(template.spec['automountServiceAccountToken'], false);
  assert.deepEqual(template.spec.containers[0]['securityContext'], {
    readOnlyRootFilesystem: true,
    allowPrivilegeEscalation: false,
    capabilities: { drop: ['ALL'] },
  });
  t.assert.snapshot(maskVersion(maskHashes(spec)));
});

test('every value reaches the CronJob', async (t) => {
  const affinity = { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [] } };
  const spec = await renderSpec({
    schedule: '@daily',
    timeZone: 'Asia/Kolkata',
    suspend: true,
    startingDeadlineSeconds: 100,
    activeDeadlineSeconds: 10_000,
    backoffLimit: 0,
    successfulJobsHistoryLimit: 0,
    failedJobsHistoryLimit: 9,
    terminationGracePeriodSeconds: 30,
    image: { repository: 'r', tag: 't', digest: `sha256:${'0'.repeat(64)}`, pullPolicy: 'Always' },
    imagePullSecrets: [{ name: 'pull' }],
    etcd: { tls: { existingSecret: '1e3', secretKeys: { cacert: 'a', cert: 'b', key: 'c' } } },
    backup: {
      store: 'file:///elsewhere',
      persistence: { enabled: true, existingClaim: 'mine' },
    },
    extraVolumes: [{ name: 'more', emptyDir: {} }],
    extraVolumeMounts: [{ name: 'more', mountPath: '/more' }],
    hostNetwork: false,
    dnsPolicy: 'Default',
    nodeSelector: { disk: 'ssd' },
    tolerations: [{ operator: 'Exists' }],
    affinity,
    priorityClassName: '',
    podSecurityContext: { runAsUser: 1_000_650_000, runAsGroup: 1, fsGroup: 2 },
    securityContext: { privileged: false },
    resources: { limits: { cpu: 2 } },
    podAnnotations: { a: 'b' },
    podLabels: { team: 'etcd', 'app.kubernetes.io/name': 'not-mine-to-change' },
    serviceAccount: { create: false },
  });
  t.assert.snapshot(maskVersion(spec));
});

test('strings in the CronJob stay strings, however YAML would parse them', async () => {
  const hostPath = '/srv/etcd #1: a';
  const { volumes } = await renderPod({ values: { clusterName: '0123', backup: { hostPath } } });
  assert.deepEqual(volumes?.at(-1), {
    name: 'backups',
    hostPath: { path: hostPath, type: 'DirectoryOrCreate' },
  });
  const manifests = await render({ release: '123' });
  assert.equal(manifests[0]?.metadata.labels['app.kubernetes.io/instance'], '123');
});

test('the PVC survives the release, and has the requested class and size', async () => {
  const standard = await renderClaim({});
  assert.partialDeepStrictEqual(standard?.metadata.annotations, { 'helm.sh/resource-policy': 'keep' });
  assert.deepEqual(standard?.spec, {
    accessModes: ['ReadWriteOnce'],
    resources: { requests: { storage: '20Gi' } },
  });
  const own = await renderClaim({
    storageClass: 'fast',
    size: '1Ti',
    accessModes: ['ReadWriteMany'],
    annotations: { a: 'b' },
  });
  assert.deepEqual(own?.metadata.annotations, { a: 'b', ...standard?.metadata.annotations });
  assert.deepEqual(own?.spec, {
    accessModes: ['ReadWriteMany'],
    storageClassName: 'fast',
    resources: { requests: { storage: '1Ti' } },
  });
  const byHand = await renderClaim({ storageClass: '-' });
  assert.ok(byHand && 'storageClassName' in byHand.spec && byHand.spec.storageClassName === '');
});

test('the service account has no token, and has the requested annotations', async () => {
  const annotations = { 'eks.amazonaws.com/role-arn': 'arn' };
  const account = getKind(await render({ values: { serviceAccount: { annotations } } }), 'ServiceAccount');
  assert.deepEqual(account?.metadata.annotations, annotations);
  assert.ok(
    account && 'automountServiceAccountToken' in account && account.automountServiceAccountToken === false,
  );
});

function getKind(manifests: Manifest[], kind: string): Manifest | undefined {
  return manifests.find((manifest) => manifest.kind === kind);
}

async function renderClaim(persistence: object): Promise<Manifest | undefined> {
  const values = { backup: { persistence: { enabled: true, ...persistence } } };
  return getKind(await render({ values }), 'PersistentVolumeClaim');
}

const PKI = '/etc/kubernetes/pki';

test('runs and guards mount backup.files read-only as root, and a missing path does not stop them', async () => {
  const values = {
    etcd: { tls: { existingSecret: 'etcd' } },
    backup: { files: [PKI], ageRecipients: [`age1${'q'.repeat(58)}`], persistence: { enabled: true } },
  };
  const manifests = await render({ values });
  for (const pod of [getPod(manifests), getPod(manifests, 'guard')]) {
    const name = 'backup-file-0';
    assert.deepEqual(
      pod.volumes?.find((volume) => volume.name === name),
      { name, hostPath: { path: PKI } },
    );
    assert.deepEqual(
      pod.containers[0].volumeMounts?.find((mount) => mount.name === name),
      { name, mountPath: PKI, readOnly: true },
    );
    assert.equal(Object(pod.securityContext).runAsUser, 0);
  }
});

test('the test is a bare Pod that runs check with the settings of a run', async () => {
  const values = { ...ALL_KINDS, podLabels: { a: 'b' }, podAnnotations: { c: 'd' } };
  const manifests = parseManifests(await runHelm(['template', 'etcd-upkeep', CHART], { values }));
  const { metadata, spec } = manifests.find(({ kind }) => kind === 'Pod') ?? assert.fail();
  const run = getCronJob(manifests).spec.jobTemplate.spec.template;
  const { [POD_HASH]: _hash, ...labels } = run.metadata.labels;
  assert.deepEqual(metadata.labels, { ...labels, 'app.kubernetes.io/component': 'test' });
  assert.deepEqual(metadata.annotations, {
    c: 'd',
    'helm.sh/hook': 'test',
    'helm.sh/hook-delete-policy': 'before-hook-creation',
  });
  const containers = [{ ...run.spec.containers[0], args: ['check'] }];
  assert.deepEqual(spec, { ...omitNodeLimit(run.spec), containers, activeDeadlineSeconds: 600 });
});
