import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { CHART, SKIP_OPENAPI } from '../support/kubernetes/chart.ts';
import type { ApiServer } from '../support/kubernetes/apiserver.ts';
import { type Server, startServer } from './server.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { runProgram } from '../support/process/run-program.ts';
import { type HelmVersion, helm } from '../support/tools/tools.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** Changes to immutable fields of a PVC are refused with an explanation, before an upgrade changes anything. */

const CLAIM = 'etcd-upkeep-backups';
const STANDARD = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: {
    name: 'standard',
    annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' },
  },
  provisioner: 'kubernetes.io/no-provisioner',
  allowVolumeExpansion: true,
};

/** The minimal permissions of an installer in one namespace. */
function buildMinimalRole(namespace: string): object[] {
  const all = ['get', 'create', 'patch', 'delete'];
  const rules = [
    { apiGroups: [''], resources: ['secrets'], verbs: [...all, 'list', 'update'] },
    { apiGroups: [''], resources: ['serviceaccounts'], verbs: all },
    { apiGroups: [''], resources: ['persistentvolumeclaims'], verbs: ['get', 'create', 'patch'] },
    { apiGroups: ['batch'], resources: ['cronjobs'], verbs: all },
  ];
  const metadata = { name: 'installer', namespace };
  const apiVersion = 'rbac.authorization.k8s.io/v1';
  return [
    { apiVersion, kind: 'Role', metadata, rules },
    {
      apiVersion,
      kind: 'RoleBinding',
      metadata,
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'installer' },
      subjects: [{ apiGroup: 'rbac.authorization.k8s.io', kind: 'User', name: 'installer' }],
    },
  ];
}

let server: Server;
let api: ApiServer;

before(async () => {
  server = await startServer();
  api = server.api;
  await apply(api, STANDARD);
});
after(() => server[Symbol.asyncDispose]());

/** Asserts that a template refuses the upgrade, and names this key of backup.persistence and these values. */
async function assertRefused(upgrade: Promise<string>, key: string, ...values: string[]): Promise<void> {
  const message = await upgrade.then(() => '', String);
  assertMentions(message, 'execution error', CLAIM, `backup.persistence.${key}`, ...values);
}

describe('an existing PVC', { concurrency: 2 }, () => {
  test('shrinking a PVC is refused, and the release is unchanged', async () => {
    const release = await createNamespace('4.3', 'shrink');
    await release.upgrade({ size: '50Gi' });
    await release.bind();
    const shrunk = release.upgrade({ size: '20Gi' }, { schedule: '1 2 3 4 5' });
    await assertRefused(shrunk, 'size', '50Gi', '20Gi', 'existingClaim');
    assert.notEqual(await release.get('cronjob/etcd-upkeep', '{.spec.schedule}'), '1 2 3 4 5');
    await release.upgrade({ size: '51200Mi' }, { schedule: '1 2 3 4 5' });
    assert.equal(await release.get('cronjob/etcd-upkeep', '{.spec.schedule}'), '1 2 3 4 5');
  });

  test('a bound PVC can grow, with the size in any notation', async () => {
    const release = await createNamespace('3.22', 'grow');
    await release.upgrade({ size: '0.5Gi' });
    await release.bind();
    for (const size of ['536870912', '0.6G', '1Ti', '1Ei']) await release.upgrade({ size });
    assert.equal(await release.get(`pvc/${CLAIM}`, '{.spec.resources.requests.storage}'), '1Ei');
    for (const size of ['1023Pi', '1E', '999T', '1Ki', '1'])
      await assertRefused(release.upgrade({ size }), 'size', size);
  });

  test('a manually created PVC can have its size in another notation', async () => {
    const release = await createNamespace('4.3', 'by-hand');
    await release.createClaim('1e9');
    await assertRefused(release.upgrade({ size: '1Gi' }), 'size', '1e9', '1Gi');
    await assertRefused(release.upgrade({ size: '999M' }), 'size', '1e9', '999M');
    await release.upgrade({ size: '1G' }, {}, '--dry-run=server');
  });

  test('an unbound PVC cannot grow, but can be recreated', async () => {
    const release = await createNamespace('3.22', 'unbound');
    await release.upgrade({ size: '1Gi' });
    await assertRefused(release.upgrade({ size: '2Gi' }), 'size', '1Gi', '2Gi', `delete pvc ${CLAIM}`);
  });

  test("changing a PVC's access modes or class is refused", async () => {
    const release = await createNamespace('4.3', 'rest');
    await release.upgrade({ storageClass: 'one' });
    const changed = release.upgrade({ storageClass: 'two', accessModes: ['ReadWriteMany'] });
    await assertRefused(changed, 'accessModes', '{ReadWriteOnce}', 'storageClass', '"one"');
    await assertRefused(release.upgrade({ storageClass: '-' }), 'storageClass', '"one"');
    await assertRefused(release.upgrade({}), 'storageClass', '"one"');
    await release.upgrade({ storageClass: 'one' });
  });

  test('naming the storage class that Kubernetes chose is optional', async () => {
    const release = await createNamespace('3.22', 'default-class');
    await release.upgrade({});
    assert.equal(await release.get(`pvc/${CLAIM}`, '{.spec.storageClassName}'), 'standard');
    await release.upgrade({});
    await release.upgrade({ storageClass: 'standard' });
  });

  test('a PVC without a storage class keeps having none', async () => {
    const release = await createNamespace('4.3', 'none');
    await release.upgrade({ storageClass: '-' });
    await release.upgrade({ storageClass: '-' });
    await assertRefused(release.upgrade({ storageClass: 'one' }), 'storageClass', '"-"');
  });

  test('a new release checks a PVC that an earlier release left', async () => {
    const release = await createNamespace('3.22', 'again');
    await release.upgrade({ size: '50Gi' });
    await release.uninstall();
    await assertRefused(release.upgrade({ size: '20Gi' }), 'size');
    await release.upgrade({ size: '50Gi' });
  });

  test('the PVC in existingClaim is not checked', async () => {
    const release = await createNamespace('4.3', 'existing');
    await release.upgrade({ size: '50Gi' });
    await release.upgrade({ size: '1Gi', existingClaim: CLAIM });
  });

  test("the PVC check needs no permission beyond Helm's own", async () => {
    const kubeconfig = await api.kubeconfigFor({ name: 'installer', user: 'installer' });
    const release = await createNamespace('3.22', 'narrow', kubeconfig);
    await apply(api, ...buildMinimalRole(release.namespace));
    await release.upgrade({});
    await assertRefused(release.upgrade({ size: '1Gi' }), 'size');
    await release.upgrade({});
  });
});

/** A PVC that Helm treats as the release's own. */
function buildReleaseClaim(namespace: string, storage: string): object {
  const annotations = {
    'meta.helm.sh/release-name': 'etcd-upkeep',
    'meta.helm.sh/release-namespace': namespace,
  };
  const labels = { 'app.kubernetes.io/managed-by': 'Helm' };
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: CLAIM, namespace, annotations, labels },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage } } },
  };
}

/** Creates a namespace for one release. */
async function createNamespace(version: HelmVersion, namespace: string, kubeconfig = api.kubeconfig) {
  await api.kubectl('create', 'namespace', namespace);
  const env = { ...api.env, KUBECONFIG: kubeconfig };
  const program = await helm(version);
  const kubectl = (...args: string[]) => api.kubectl(`--namespace=${namespace}`, ...args);
  return {
    namespace,
    upgrade: (persistence: object, values: object = {}, ...flags: string[]) => {
      const input = JSON.stringify({ ...values, backup: { persistence: { enabled: true, ...persistence } } });
      const args = ['upgrade', '--install', 'etcd-upkeep', CHART, '--values=-', `--namespace=${namespace}`];
      return runProgram(program, [...args, SKIP_OPENAPI, ...flags], { env, input });
    },
    uninstall: () => runProgram(program, ['uninstall', 'etcd-upkeep', `--namespace=${namespace}`], { env }),
    get: (what: string, path: string) => kubectl('get', what, `--output=jsonpath=${path}`),
    createClaim: (storage: string) => apply(api, buildReleaseClaim(namespace, storage)),
    /** Binds the PVC, as the volume controller would. */
    bind: async () => {
      const status = { phase: 'Bound', accessModes: ['ReadWriteOnce'], capacity: { storage: '1Ei' } };
      await kubectl('patch', `pvc/${CLAIM}`, '--patch={"spec":{"volumeName":"volume"}}');
      const patch = `--patch=${JSON.stringify({ status })}`;
      await kubectl('patch', `pvc/${CLAIM}`, '--subresource=status', patch);
    },
  };
}
