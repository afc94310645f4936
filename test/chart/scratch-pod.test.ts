import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import {
  CHART,
  type Container,
  listContainers,
  getCronJob,
  getValuesName,
  type PodSpec,
  listValuesFiles,
  renderPod,
} from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { validateValues } from './schema.ts';
import { readValues } from './values.ts';

/**
 * No values may let the pods of drill and browse harm a cluster: by using the real etcd, exposing the temporary one,
 * leaking a Secret, or never ending.
 */

const COMPONENTS = ['drill', 'browse'] as const;
const IMAGE = 'registry.example.com/kube-apiserver:v1.37.4';
const SCRATCH = {
  drill: {
    enabled: true,
    ageIdentity: { existingSecret: 'backup-key' },
    kubernetes: { enabled: true, image: IMAGE },
  },
  browse: { enabled: true },
};

/** Risky values for the runs, which must not reach drill and browse. */
const RISKY: Record<string, object> = {
  'the host network': { hostNetwork: true, dnsPolicy: 'ClusterFirstWithHostNet' },
  'a priority class': { priorityClassName: 'system-node-critical' },
  'other capabilities': { securityContext: { capabilities: { add: ['SYS_PTRACE'], drop: null } } },
  'suspend, and a schedule': { suspend: false, schedule: '* * * * *', timeZone: 'Asia/Kolkata' },
};

const all = Object.entries(RISKY);
for (const file of await listValuesFiles()) all.push([getValuesName(file), await readValues(file)]);
const rendered = await renderEach(all.map(([, values]) => ({ ...values, ...SCRATCH })));
const rows = rendered.map((manifests, index) => ({
  name: all[index]?.[0] ?? '',
  cronJobs: { drill: getCronJob(manifests, 'drill'), browse: getCronJob(manifests, 'browse') },
  manifests,
}));
assert.ok(rows.length > 15);

function eachPod(check: (pod: PodSpec, what: string) => void): void {
  for (const { name, cronJobs } of rows) {
    for (const component of COMPONENTS)
      check(cronJobs[component].spec.jobTemplate.spec.template.spec, `${component} with ${name}`);
  }
}

describe('drill and browse with any values', () => {
  test('drill and browse never use the host network, where they would reach the real etcd', () => {
    eachPod((pod, what) => {
      assert.equal(pod['hostNetwork'], false, what);
      for (const field of ['hostPID', 'hostIPC', 'shareProcessNamespace']) assert.ok(!(field in pod), what);
    });
  });

  test('drill and browse connect only to their own etcd, without a certificate of the cluster', () => {
    eachPod((pod, what) => {
      const text = JSON.stringify(listContainers(pod));
      const asked =
        text.match(/(?:ETCDCTL_ENDPOINTS","value":|--endpoints=|--etcd-servers=)"?([^"]*)/g) ?? [];
      assert.ok(asked.length >= 3, what);
      for (const flag of asked) assert.match(flag, /http:\/\/127\.0\.0\.1:2379$/, what);
      assert.doesNotMatch(JSON.stringify(pod), /"(pki|etcd-cert|etcd-key|etcd-ca)"/, what);
    });
  });

  test('drill and browse listen only on loopback, without ports, network probes or a Service', () => {
    eachPod((pod, what) => {
      for (const container of listContainers(pod)) {
        assert.ok(!('ports' in container), what);
        assert.doesNotMatch(JSON.stringify(container), /httpGet|tcpSocket|"grpc"/, what);
        const listening = (container.command ?? []).filter((flag) =>
          /^--(listen|bind|advertise|secure)/.test(flag),
        );
        for (const flag of listening)
          assert.match(flag, /=(http:\/\/)?127\.0\.0\.1(:\d+)?$|^--secure-port=6443$/, what);
      }
    });
    for (const { manifests } of rows)
      assert.ok(manifests.every(({ kind }) => !/Service$|Ingress|Route/.test(kind)));
  });

  test('drill and browse have no Kubernetes token, and only one container has one capability', () => {
    eachPod((pod, what) => {
      assert.equal(pod['automountServiceAccountToken'], false, what);
      assert.ok(!('priorityClassName' in pod), what);
      // What securityContext adds applies to every pod of the release.
      const own = [
        ...(what.includes('capabilities') ? ['SYS_PTRACE'] : []),
        ...(/kubespray|k0s/.test(what) ? ['DAC_OVERRIDE'] : []),
      ];
      for (const { name, securityContext } of listContainers(pod)) {
        const { capabilities = {} }: { capabilities?: { add?: string[] } } = Object(securityContext);
        const added = name === 'kube-apiserver' ? [...own, 'NET_BIND_SERVICE'] : own;
        assert.deepEqual(capabilities.add ?? [], added, `${what}: ${name}`);
      }
    });
  });

  test('drill and browse mount the store read-only, and keep restored data in the pod', () => {
    eachPod((pod, what) => {
      for (const { name, volumeMounts = [] } of listContainers(pod)) {
        for (const mount of volumeMounts) {
          if (mount.name === 'backups') assert.equal(mount.readOnly, true, `${what}: ${name}`);
        }
      }
      const scratch = (pod.volumes ?? []).filter(({ name }) => ['drill', 'apiserver'].includes(name));
      assert.deepEqual(
        scratch.map((volume) => 'emptyDir' in volume),
        [true, true],
        what,
      );
      assert.match(JSON.stringify(scratch[1]), /"medium":"Memory"/, 'keys and tokens are on no disk');
    });
  });

  test('the pods and Jobs of drill and browse have deadlines, and browse Jobs are deleted', () => {
    eachPod((pod, what) => {
      assert.equal(pod['restartPolicy'], 'Never', what);
      assert.ok(Number(pod['activeDeadlineSeconds']) <= 7200, what);
    });
    for (const { name, cronJobs } of rows) {
      const { suspend, jobTemplate } = cronJobs.browse.spec;
      assert.equal(suspend, true, name);
      const { spec } = jobTemplate;
      assert.equal(spec.backoffLimit, 0, name);
      // A pod's own deadline does not start before the pod is on a node.
      assert.equal(spec.activeDeadlineSeconds, 7260, name);
      assert.match(JSON.stringify(jobTemplate), /"ttlSecondsAfterFinished":600/, name);
    }
  });
});

/** The names of a container's variables and volumes that come from Secrets. */
function getSecrets({ env = [], volumeMounts = [] }: Partial<Container>, pod: PodSpec): string[] {
  const volumes = (pod.volumes ?? []).filter((volume) => 'secret' in volume).map(({ name }) => name);
  const mounted = volumeMounts.map(({ name }) => name).filter((name) => volumes.includes(name));
  const variables = env.filter(({ valueFrom = {} }) => 'secretKeyRef' in valueFrom).map(({ name }) => name);
  return [...mounted, ...variables];
}

describe('a Secret is in the one container that needs it', () => {
  const file = join(CHART, 'ci/browse-values.yaml');
  const ETCD = ['ETCDCTL_USER', 'ETCDCTL_PASSWORD'];
  const EXPECTED: Record<string, string[]> = {
    fetch: ['identity', 'AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'],
    restore: [],
    etcd: [],
    alarms: ETCD,
    auth: ETCD,
    'apiserver-files': ['encryption-config'],
    'kube-apiserver': [],
  };
  for (const component of COMPONENTS) {
    test(`each Secret of ${component} is only in the container that needs it`, async () => {
      const pod = await renderPod({ file }, component);
      const found = listContainers(pod).map((container) => [container.name, getSecrets(container, pod)]);
      assert.deepEqual(Object.fromEntries(found), { ...EXPECTED, [component]: [] });
      const files = listContainers(pod).filter(({ volumeMounts = [] }) =>
        volumeMounts.some(({ name }) => name === 'apiserver'),
      );
      assert.deepEqual(
        files.map(({ name }) => name),
        ['apiserver-files', 'kube-apiserver', component],
        'keys and tokens',
      );
    });
  }
});

/** Flags that would open kube-apiserver to others, let it connect out, or point it at another etcd. */
const REFUSED = [
  '--bind-address=0.0.0.0',
  '--bind_address=0.0.0.0',
  '--etcd-servers=https://10.0.0.1:2379',
  '--etcd-servers-overrides=/events#https://10.0.0.1:2379',
  '--advertise-address=10.0.0.1',
  '--secure-port=443',
  '--anonymous-auth=true',
  '--anonymous-auth',
  '--authorization-mode=AlwaysAllow',
  '--authorization-config=/x',
  '--authentication-config=/x',
  '--client-ca-file=/x',
  '--token-auth-file=/x',
  '--egress-selector-config-file=',
  '--enable-admission-plugins=ValidatingAdmissionWebhook',
  '--admission-control-config-file=/x',
  '--audit-webhook-config-file=/x',
  '--endpoint-reconciler-type=lease',
  '--etcd-compaction-interval=5m',
  '--encryption-provider-config=/x',
  '--service-cluster-ip-range=10.0.0.0/8',
];
const NO_FLAG = ['0.0.0.0', '-v=2', 'v=2', '', '--', '--V=2'];
const ACCEPTED = [
  '--v=2',
  '--runtime-config=api/all=true',
  '--feature-gates=A=true',
  '--watch-cache=false',
  '--profiling',
];

test('kube-apiserver flags that would expose or redirect it are refused, and others accepted', async () => {
  const messages = new Set<string>();
  for (const flags of [REFUSED, NO_FLAG, ACCEPTED]) {
    const reported = await validateValues(
      flags.map((flag) => ({ drill: { kubernetes: { extraArgs: [flag] } } })),
    );
    for (const [index, problems] of reported.entries()) {
      assert.equal(problems.length, flags === ACCEPTED ? 0 : 1, flags[index]);
      for (const { message } of problems) messages.add(message);
    }
  }
  assert.equal(messages.size, 2, 'one message for each kind of mistake');
});
