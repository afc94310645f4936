import type { Random } from '../../../support/util/random.ts';
import type { Json } from '../api.ts';
import { fakeImage, buildLabels, repeat, fakeName, fakeSuffix, fakeUid, fakeWord } from '../text.ts';

/** A pod as a controller creates it, from the template of its workload. */
export function buildPod(random: Random, pod: string, app: string): Json {
  const replicaSet = pod.replace(/-[^-]+$/, '');
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name: pod,
      labels: { ...buildLabels(app), 'pod-template-hash': replicaSet.split('-').at(-1) },
      annotations: {
        'checksum/config': fakeUid(random),
        'prometheus.io/scrape': 'true',
        'prometheus.io/port': '9090',
      },
      ownerReferences: [
        {
          apiVersion: 'apps/v1',
          kind: 'ReplicaSet',
          name: replicaSet,
          uid: fakeUid(random),
          controller: true,
          blockOwnerDeletion: true,
        },
      ],
    },
    spec: buildPodSpec(random, app),
  };
}

export function buildPodSpec(random: Random, app: string): Json {
  return {
    containers: [container(random, app), container(random, 'proxy')],
    initContainers: [
      {
        name: 'migrate',
        image: fakeImage(random),
        command: ['/bin/sh', '-c', `exec /app/${app} migrate --wait`],
      },
    ],
    affinity: {
      podAntiAffinity: {
        preferredDuringSchedulingIgnoredDuringExecution: [
          {
            weight: 100,
            podAffinityTerm: {
              labelSelector: { matchLabels: buildLabels(app) },
              topologyKey: 'topology.kubernetes.io/zone',
            },
          },
        ],
      },
    },
    securityContext: { runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000 },
    serviceAccountName: 'default',
    terminationGracePeriodSeconds: 30,
    volumes: [
      { name: 'config', configMap: { name: `${app}-config` } },
      { name: 'tmp', emptyDir: {} },
      { name: 'tls', secret: { secretName: `${app}-tls` } },
    ],
  };
}

function container(random: Random, own: string): Json {
  return {
    name: own,
    image: fakeImage(random),
    args: ['--config=/etc/app/config.yaml', `--log-level=${random.pick(['info', 'debug', 'warn'])}`],
    env: [
      ...repeat(8, (index) => ({
        name: `${fakeWord(random)}_${fakeWord(random)}_${index}`.toUpperCase(),
        value: `http://${fakeName(random)}.${fakeWord(random)}.svc:8080/${fakeSuffix(random)}`,
      })),
      { name: 'POD_NAME', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } },
      { name: 'PASSWORD', valueFrom: { secretKeyRef: { name: `${own}-credentials`, key: 'password' } } },
    ],
    ports: [
      { name: 'http', containerPort: 8080 },
      { name: 'metrics', containerPort: 9090 },
    ],
    livenessProbe: probe('/healthz'),
    readinessProbe: probe('/readyz'),
    resources: {
      requests: { cpu: `${50 + random.below(900)}m`, memory: '256Mi' },
      limits: { memory: '1Gi' },
    },
    securityContext: {
      allowPrivilegeEscalation: false,
      readOnlyRootFilesystem: true,
      capabilities: { drop: ['ALL'] },
    },
    volumeMounts: [
      { name: 'config', mountPath: '/etc/app' },
      { name: 'tmp', mountPath: '/tmp' },
    ],
  };
}

const probe = (path: string): Json => ({
  httpGet: { path, port: 'http', scheme: 'HTTP' },
  initialDelaySeconds: 5,
  periodSeconds: 10,
  timeoutSeconds: 2,
});
