import assert from 'node:assert/strict';
import { test } from 'node:test';
import { getEnv, getPod, getValuesName, type Manifest, render } from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { listPresetFiles } from './values.ts';

/** Which data directory of the node the pods mount. */

const KUBEADM = '/var/lib/etcd';
const DEFAULT = { ETCD_DEFAULT_DATA_DIR: '/etcd-data' };

/** The read-only hostPath at /etcd-data and its variables, which are the same for the run and the guard. */
function findDataDir(manifests: Manifest[]): object {
  const [run, guard] = ([undefined, 'guard'] as const).map((component) => {
    const { volumes = [], containers } = getPod(manifests, component);
    const mount = containers[0].volumeMounts?.find((one) => one.mountPath === '/etcd-data' && one.readOnly);
    const env = Object.entries(getEnv(manifests, component)).filter(([name]) => name.endsWith('_DATA_DIR'));
    return {
      ...Object(volumes.find(({ name }) => name === mount?.name)).hostPath,
      ...Object.fromEntries(env),
    };
  });
  assert.deepEqual(guard, run);
  return run;
}

const PRESETS: Record<string, string> = {
  k0s: '/var/lib/k0s/etcd',
  k3s: '/var/lib/rancher/k3s/server/db/etcd',
  kubespray: KUBEADM,
  minikube: '/var/lib/minikube/etcd',
  rke2: '/var/lib/rancher/rke2/server/db/etcd',
};

test("a preset mounts its distribution's directory, and one without the host network has no hostPath", async () => {
  for (const file of await listPresetFiles()) {
    const manifests = await render({ file });
    const path = PRESETS[getValuesName(file)];
    assert.deepEqual(findDataDir(manifests), path === undefined ? {} : { path, ...DEFAULT }, file);
    if (getPod(manifests)['hostNetwork'] === false)
      assert.doesNotMatch(JSON.stringify(manifests), /hostPath/);
  }
});

const withFiles = (directory: string, more: object = {}, host = '127.0.0.1') => ({
  etcd: {
    endpoints: [`https://${host}:2379`],
    tls: {
      hostPath: { cacert: `${directory}/ca.crt`, cert: `${directory}/a.crt`, key: `${directory}/a.key` },
      ...more,
    },
  },
});
const SECRET = { existingSecret: 'etcd-client' };
const BUCKET = { clusterName: 'prod', backup: { store: 's3://bucket' } };
const mountOwn = (name: string, mountPath: string) => ({
  extraVolumes: [{ name, emptyDir: {} }],
  extraVolumeMounts: [{ name, mountPath }],
});

const CASES: [values: object, expected: object][] = [
  [{}, { path: KUBEADM, ...DEFAULT }],
  [{ etcd: { dataDir: '', mountDataDir: null } }, { path: KUBEADM, ...DEFAULT }],
  [BUCKET, { path: KUBEADM, ...DEFAULT }],
  [{ podSecurityContext: { runAsUser: 1000, runAsNonRoot: true } }, { path: KUBEADM, ...DEFAULT }],
  [{ etcd: { tls: { hostPath: { cert: '', key: '' } } } }, { path: KUBEADM, ...DEFAULT }],
  [mountOwn('other', '/etcd-database'), { path: KUBEADM, ...DEFAULT }],
  [withFiles('/data/k3s/server/tls/etcd'), { path: '/data/k3s/server/db/etcd', ...DEFAULT }],
  [withFiles('/opt/k0s//pki', { ca: { existingConfigMap: 'ca' } }), { path: '/opt/k0s/etcd', ...DEFAULT }],
  [
    { etcd: { dataDir: '/mnt/etcd' } },
    { path: '/mnt/etcd', type: 'DirectoryOrCreate', ETCD_DATA_DIR: '/etcd-data' },
  ],
  [{ etcd: { mountDataDir: false } }, {}],
  [{ etcd: { mountDataDir: 'false', dataDir: KUBEADM } }, {}],
  [withFiles('/etc/kubernetes/pki'), { path: KUBEADM, ...DEFAULT }],
  [withFiles('/etc/kubernetes/pki/etcd', {}, '10.0.0.1'), { path: KUBEADM, ...DEFAULT }],
  [withFiles('/etc/kubernetes/pki', {}, '10.0.0.1'), {}],
  [withFiles('/etc/ssl/etcd/ssl', {}, '10.0.0.1'), {}],
  [withFiles('/opt/etcd/pki'), {}],
  [{ etcd: { tls: SECRET } }, {}],
  [{ etcd: { tls: SECRET }, ...BUCKET }, {}],
  [{ etcd: { tls: { enabled: false }, endpoints: ['http://127.0.0.1:2379'] } }, {}],
  [{ extraEnv: [{ name: 'ETCD_DATA_DIR', value: '/mine' }] }, { ETCD_DATA_DIR: '/mine' }],
  [mountOwn('etcd-data', '/mine'), {}],
  [mountOwn('mine', '/etcd-data/'), {}],
  [{ backup: { store: 'file:///etcd-data/backups' } }, {}],
];

test("the default directory is mounted only next to a known distribution's certificates, and yields to other values", async () => {
  const rendered = await renderEach(CASES.map(([values]) => values));
  for (const [index, [values, expected]] of CASES.entries())
    assert.deepEqual(findDataDir(rendered[index] ?? []), expected, JSON.stringify(values));
});
