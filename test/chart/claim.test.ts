import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { CHART, HELM_VERSIONS, SKIP_OPENAPI } from '../support/kubernetes/chart.ts';
import { type Cluster, startCluster } from '../support/etcd/cluster.ts';
import { type ApiServer, startApiServer } from '../support/kubernetes/apiserver.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { runProgram } from '../support/process/run-program.ts';
import { type HelmVersion, helm } from '../support/tools/tools.ts';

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

let cluster: Cluster;
let api: ApiServer;
let installer: string;

before(async () => {
  cluster = await startCluster();
  api = await startApiServer({ etcd: cluster });
  await apply(api, STANDARD);
  installer = await api.kubeconfigFor({ name: 'installer', user: 'installer' });
});

after(async () => {
  await api[Symbol.asyncDispose]();
  await cluster[Symbol.asyncDispose]();
});

for (const version of HELM_VERSIONS) {
  describe(`helm ${version}`, { concurrency: 2 }, () => {
    test('shrinking a PVC is refused, and the release is unchanged', async () => {
      const site = await createNamespace(version, 'shrink');
      await site.upgrade({ size: '50Gi' });
      await site.bind();
      await assert.rejects(
        site.upgrade({ size: '20Gi' }, { schedule: '1 2 3 4 5' }),
        /etcd-upkeep-backups exists.*size is 50Gi and cannot shrink to 20Gi: set backup\.persistence\.size to 50Gi or more.*existingClaim/s,
      );
      assert.notEqual(await site.get('cronjob/etcd-upkeep', '{.spec.schedule}'), '1 2 3 4 5');
      await site.upgrade({ size: '51200Mi' }, { schedule: '1 2 3 4 5' });
      assert.equal(await site.get('cronjob/etcd-upkeep', '{.spec.schedule}'), '1 2 3 4 5');
    });

    test('a bound PVC can grow, with the size in any notation', async () => {
      const site = await createNamespace(version, 'grow');
      await site.upgrade({ size: '0.5Gi' });
      await site.bind();
      for (const size of ['536870912', '0.6G', '1Ti', '1Ei']) await site.upgrade({ size });
      assert.equal(await site.get(`pvc/${CLAIM}`, '{.spec.resources.requests.storage}'), '1Ei');
      for (const size of ['1023Pi', '1E', '999T', '1Ki', '1'])
        await assert.rejects(site.upgrade({ size }), /cannot shrink/, size);
    });

    test('a manually created PVC can have its size in another notation', async () => {
      const site = await createNamespace(version, 'by-hand');
      await site.makeClaim('1e9');
      await assert.rejects(site.upgrade({ size: '1Gi' }), /size is 1e9 and cannot grow to 1Gi/);
      await assert.rejects(site.upgrade({ size: '999M' }), /size is 1e9 and cannot shrink to 999M/);
    });

    test('an unbound PVC cannot grow, but can be recreated', async () => {
      const site = await createNamespace(version, 'unbound');
      await site.upgrade({ size: '1Gi' });
      const said =
        /cannot grow to 2Gi before it is bound.*recreate it.*kubectl -n (\S+) delete pvc etcd-upkeep-backups/s;
      await assert.rejects(site.upgrade({ size: '2Gi' }), said);
    });

    test("changing a PVC's access modes or class is refused", async () => {
      const site = await createNamespace(version, 'rest');
      await site.upgrade({ storageClass: 'one' });
      await assert.rejects(
        site.upgrade({ storageClass: 'two', accessModes: ['ReadWriteMany'] }),
        /modes are ReadWriteOnce and cannot change: set backup\.persistence\.accessModes to \{ReadWriteOnce\}.*class is "one" and cannot change: set backup\.persistence\.storageClass to "one"/s,
      );
      await assert.rejects(site.upgrade({ storageClass: '-' }), /class is "one" and cannot change/);
      await assert.rejects(
        site.upgrade({}),
        /class is "one" and cannot change/,
        'nor can a wish be taken back',
      );
      await site.upgrade({ storageClass: 'one' });
    });

    test('naming the storage class that Kubernetes chose is optional', async () => {
      const site = await createNamespace(version, 'default');
      await site.upgrade({});
      assert.equal(await site.get(`pvc/${CLAIM}`, '{.spec.storageClassName}'), 'standard');
      await site.upgrade({});
      await site.upgrade({ storageClass: 'standard' });
    });

    test('a PVC without a storage class keeps having none', async () => {
      const site = await createNamespace(version, 'none');
      await site.upgrade({ storageClass: '-' });
      await site.upgrade({ storageClass: '-' });
      await assert.rejects(
        site.upgrade({ storageClass: 'one' }),
        /class is "" and cannot change.*storageClass to "-"/s,
      );
    });

    test('a new release checks a PVC that an earlier release left', async () => {
      const site = await createNamespace(version, 'again');
      await site.upgrade({ size: '50Gi' });
      await site.uninstall();
      await assert.rejects(site.upgrade({ size: '20Gi' }), /cannot shrink/);
      await site.upgrade({ size: '50Gi' });
    });

    test('the PVC in existingClaim is not checked', async () => {
      const site = await createNamespace(version, 'existing');
      await site.upgrade({ size: '50Gi' });
      await site.upgrade({ size: '1Gi', existingClaim: CLAIM });
    });

    test("the PVC check needs no permission beyond Helm's own", async () => {
      const site = await createNamespace(version, 'narrow', installer);
      await apply(api, ...buildMinimalRole(site.namespace));
      await site.upgrade({});
      await assert.rejects(site.upgrade({ size: '1Gi' }), /cannot shrink/);
      await site.upgrade({});
    });
  });
}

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

interface Site {
  readonly namespace: string;
  upgrade(persistence: object, values?: object): Promise<string>;
  uninstall(): Promise<string>;
  get(what: string, path: string): Promise<string>;
  makeClaim(storage: string): Promise<void>;
  /** Binds the PVC, as the volume controller would. */
  bind(): Promise<void>;
}

/** Creates a namespace for one release. */
async function createNamespace(
  version: HelmVersion,
  name: string,
  kubeconfig = api.kubeconfig,
): Promise<Site> {
  const namespace = `${name}-${version.replace('.', '-')}`;
  await api.kubectl('create', 'namespace', namespace);
  const env = { ...api.env, KUBECONFIG: kubeconfig };
  const program = await helm(version);
  const kubectl = (...args: string[]) => api.kubectl(`--namespace=${namespace}`, ...args);
  return {
    namespace,
    upgrade: (persistence, values = {}) => {
      const input = JSON.stringify({ ...values, backup: { persistence: { enabled: true, ...persistence } } });
      const args = ['upgrade', '--install', 'etcd-upkeep', CHART, '--values=-', `--namespace=${namespace}`];
      return runProgram(program, [...args, SKIP_OPENAPI], { env, input });
    },
    uninstall: () => runProgram(program, ['uninstall', 'etcd-upkeep', `--namespace=${namespace}`], { env }),
    get: (what, path) => kubectl('get', what, `--output=jsonpath=${path}`),
    makeClaim: (storage) => apply(api, buildReleaseClaim(namespace, storage)),
    bind: async () => {
      const status = { phase: 'Bound', accessModes: ['ReadWriteOnce'], capacity: { storage: '1Ei' } };
      await kubectl('patch', `pvc/${CLAIM}`, '--patch={"spec":{"volumeName":"volume"}}');
      const patch = `--patch=${JSON.stringify({ status })}`;
      await kubectl('patch', `pvc/${CLAIM}`, '--subresource=status', patch);
    },
  };
}
