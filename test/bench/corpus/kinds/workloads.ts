import type { Json } from '../api.ts';
import type { WriterContext, Step } from '../context.ts';
import { fakeAddress, buildLabels, repeat, fakeName, fakeSuffix, fakeUid } from '../text.ts';
import { buildPodSpec } from './pod.ts';

/** The number of Deployments per writer. */
const DEPLOYMENTS = 6;
const REPLICA_SETS_KEPT = 5;
const MAX_ENDPOINTS = 30;

interface Deployment {
  app: string;
  replicaSets: string[];
}

/** Applies, scales and rolls Deployments, with their ReplicaSets and the endpoints of their Services. */
export function createWorkloadStep(context: WriterContext): Step {
  const { random } = context;
  const all: Deployment[] = [];
  return async function roll() {
    if (all.length < DEPLOYMENTS) {
      const deployment = { app: `${fakeName(random)}-${fakeSuffix(random, 3)}`, replicaSets: [] };
      all.push(deployment);
      await apply(context, deployment);
      await createSlice(context, deployment);
      return replicaSet(context, deployment);
    }
    const deployment = random.pick(all);
    const chance = random.below(20);
    if (chance === 0) return apply(context, deployment);
    if (chance === 1) return replicaSet(context, deployment);
    if (chance < 10) return endpoints(context, deployment);
    return status(context, deployment, chance < 15 ? 'deployments' : 'replicasets');
  };
}

const getPath = ({ namespace }: WriterContext, resource: string): string =>
  `/apis/apps/v1/namespaces/${namespace}/${resource}`;
const getSlicesPath = ({ namespace }: WriterContext): string =>
  `/apis/discovery.k8s.io/v1/namespaces/${namespace}/endpointslices`;

/** Uses server-side apply, as a GitOps tool does. */
async function apply(context: WriterContext, { app }: Deployment): Promise<void> {
  const { api } = context;
  const deployment = {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: {
      name: app,
      labels: buildLabels(app),
      annotations: { 'argocd.argoproj.io/tracking-id': `apps:${app}` },
    },
    spec: { revisionHistoryLimit: REPLICA_SETS_KEPT, ...buildSpec(context, app) },
  };
  await api.change(`${getPath(context, 'deployments')}/${app}`, 'argocd-controller', 'apply', deployment);
}

const buildSpec = ({ random }: WriterContext, app: string): Json => ({
  replicas: 1 + random.below(8),
  selector: { matchLabels: buildLabels(app) },
  template: { metadata: { labels: buildLabels(app) }, spec: buildPodSpec(random, app) },
});

async function replicaSet(context: WriterContext, { app, replicaSets }: Deployment): Promise<void> {
  const { api, random } = context;
  const path = getPath(context, 'replicasets');
  const created = `${app}-${fakeSuffix(random, 10)}`;
  const owner = {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    name: app,
    uid: fakeUid(random),
    controller: true,
  };
  replicaSets.push(created);
  await api.create(path, 'kube-controller-manager', {
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    metadata: {
      name: created,
      labels: buildLabels(app),
      annotations: { 'deployment.kubernetes.io/revision': String(replicaSets.length) },
      ownerReferences: [owner],
    },
    spec: buildSpec(context, app),
  });
  if (replicaSets.length > REPLICA_SETS_KEPT) await api.remove(`${path}/${replicaSets.shift()}`);
}

async function status(
  context: WriterContext,
  { app, replicaSets }: Deployment,
  resource: 'deployments' | 'replicasets',
): Promise<void> {
  const { api, random, time } = context;
  const counts = { replicas: 9, readyReplicas: random.below(9), availableReplicas: 0, observedGeneration: 1 };
  const available = {
    type: 'Available',
    status: 'True',
    reason: 'MinimumReplicasAvailable',
    message: 'Deployment has minimum availability.',
    lastUpdateTime: time(),
    lastTransitionTime: time(),
  };
  const isDeployment = resource === 'deployments';
  const object = isDeployment ? app : replicaSets.at(-1);
  await api.change(`${getPath(context, resource)}/${object}/status`, 'kube-controller-manager', 'strategic', {
    status: isDeployment ? { ...counts, conditions: [available] } : counts,
  });
}

const createSlice = (context: WriterContext, { app }: Deployment): Promise<void> =>
  context.api.create(getSlicesPath(context), 'kube-controller-manager', {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: app, labels: { ...buildLabels(app), 'kubernetes.io/service-name': app } },
    addressType: 'IPv4',
    endpoints: [],
    ports: [{ name: 'http', port: 8080, protocol: 'TCP' }],
  });

async function endpoints(context: WriterContext, { app }: Deployment): Promise<void> {
  const { api, random, nodes } = context;
  const ready = random.below(8) !== 0;
  const found = repeat(1 + random.below(MAX_ENDPOINTS), () => ({
    addresses: [fakeAddress(random)],
    conditions: { ready, serving: ready, terminating: false },
    nodeName: random.pick(nodes),
    targetRef: { kind: 'Pod', name: `${app}-${fakeSuffix(random)}`, uid: fakeUid(random) },
    zone: 'eu-1a',
  }));
  await api.change(`${getSlicesPath(context)}/${app}`, 'kube-controller-manager', 'merge', {
    endpoints: found,
  });
}
