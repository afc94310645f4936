import { setTimeout as sleep } from 'node:timers/promises';
import type { Api } from '../api.ts';
import type { WriterContext, Step } from '../context.ts';
import { fakeDigest, fakeHex, buildLabels, repeat, fakeName, fakeUid, fakeWord } from '../text.ts';

const GROUP = 'example.com';
const PLURAL = 'applications';
/** The number of objects per writer. */
const OBJECTS = 10;
const RESOURCES = 20;
const POLL_MS = 100;

/** Creates the CRDs, and waits until they are served. */
export async function createCrds(api: Api): Promise<void> {
  const open = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true };
  const schema = { openAPIV3Schema: { type: 'object', properties: { spec: open, status: open } } };
  await api.create('/apis/apiextensions.k8s.io/v1/customresourcedefinitions', 'kubectl-create', {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${PLURAL}.${GROUP}` },
    spec: {
      group: GROUP,
      scope: 'Namespaced',
      names: { plural: PLURAL, singular: 'application', kind: 'Application', listKind: 'ApplicationList' },
      versions: [{ name: 'v1', served: true, storage: true, schema, subresources: { status: {} } }],
    },
  });
  while (!(await api.serves(`/apis/${GROUP}/v1/${PLURAL}`))) await sleep(POLL_MS);
}

/** Writes custom resources, which are JSON in etcd. The spec is written once, and the status repeatedly. */
export function createCustomResourceStep({ api, random, namespace, time }: WriterContext): Step {
  const path = `/apis/${GROUP}/v1/namespaces/${namespace}/${PLURAL}`;
  const all: string[] = [];
  return async function reconcile() {
    if (all.length < OBJECTS) {
      const app = `${fakeName(random)}-${all.length}`;
      await api.create(path, 'argocd', {
        apiVersion: `${GROUP}/v1`,
        kind: 'Application',
        metadata: { name: app, labels: buildLabels(app), finalizers: [`${GROUP}/finalizer`] },
        spec: {
          source: { repoURL: `https://git.example.com/${fakeName(random)}.git`, path: fakeWord(random) },
          project: 'default',
        },
      });
      all.push(app);
      return;
    }
    const status = {
      reconciledAt: time(),
      sync: { status: random.pick(['Synced', 'OutOfSync']), revision: fakeHex(random, 40) },
      resources: repeat(RESOURCES, () => ({
        kind: random.pick(['Deployment', 'Service', 'ConfigMap']),
        namespace,
        name: fakeName(random),
        uid: fakeUid(random),
        digest: fakeDigest(random),
        health: { status: 'Healthy' },
      })),
    };
    await api.change(`${path}/${random.pick(all)}/status`, 'argocd-controller', 'merge', { status });
  };
}
