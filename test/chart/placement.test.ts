import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type PodSpec, getPods, render } from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { omitNodeLimit } from './node-limit.ts';

/** On which nodes, and as which user, run and drill start. */

const ROLE = 'node-role.kubernetes.io/control-plane';

const LINUX = { 'kubernetes.io/os': 'linux' };

/** The affinity and tolerations of a pod on the control plane. */
const ON_CONTROL_PLANE = {
  tolerations: [{ key: ROLE, operator: 'Exists', effect: 'NoSchedule' }],
  affinity: {
    nodeAffinity: {
      requiredDuringSchedulingIgnoredDuringExecution: {
        nodeSelectorTerms: [{ matchExpressions: [{ key: ROLE, operator: 'Exists' }] }],
      },
    },
  },
};

/** The affinity of pods that share a PVC. */
const SAME_NODE = {
  podAffinity: {
    preferredDuringSchedulingIgnoredDuringExecution: [
      {
        weight: 100,
        podAffinityTerm: {
          topologyKey: 'kubernetes.io/hostname',
          labelSelector: {
            matchLabels: {
              'app.kubernetes.io/name': 'etcd-upkeep',
              'app.kubernetes.io/instance': 'etcd-upkeep',
            },
          },
        },
      },
    ],
  },
};

const PREFERS_WORKERS = {
  nodeAffinity: {
    preferredDuringSchedulingIgnoredDuringExecution: [
      { weight: 100, preference: { matchExpressions: [{ key: ROLE, operator: 'DoesNotExist' }] } },
    ],
  },
};

const withDrill = (values: object): object => ({ ...values, drill: { enabled: true } });

const getNodes = ({ nodeSelector, tolerations, affinity }: PodSpec) => ({
  nodeSelector,
  ...(tolerations !== undefined && { tolerations }),
  ...(affinity !== undefined && { affinity }),
});

const { tolerations: TOLERATED, affinity: CONTROL_PLANE } = ON_CONTROL_PLANE;
const ANYWHERE = { nodeSelector: LINUX };
const PINNED = { 'kubernetes.io/hostname': 'cp-1' };
const CLAIM = { backup: { persistence: { enabled: true } } };
const BUCKET = { clusterName: 'c', backup: { store: 's3://bucket' } };
/** A pod on the pod network that needs no node in particular. */
const ELSEWHERE = { ...CLAIM, hostNetwork: false, etcd: { tls: { existingSecret: 'etcd-client' } } };

const OWN_AFFINITY = {
  nodeAffinity: {
    requiredDuringSchedulingIgnoredDuringExecution: {
      nodeSelectorTerms: [{ matchExpressions: [{ key: 'etcd', operator: 'Exists' }] }],
    },
  },
};
const OWN_TOLERATIONS = [{ operator: 'Exists' }];

const OWN_TAINT = [{ key: 'dedicated', operator: 'Exists' }];
const OTHER_EFFECT = [{ operator: 'Exists', effect: 'NoExecute' }];
const APART = {
  podAntiAffinity: {
    requiredDuringSchedulingIgnoredDuringExecution: [
      { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: { app: 'busy' } } },
    ],
  },
};

const ARM = { 'kubernetes.io/arch': 'arm64' };
const ON_ARM = {
  requiredDuringSchedulingIgnoredDuringExecution: {
    nodeSelectorTerms: [
      { matchExpressions: [{ key: 'kubernetes.io/arch', operator: 'In', values: ['arm64'] }] },
    ],
  },
};
const prefer = (...keys: string[]) => ({
  nodeAffinity: {
    preferredDuringSchedulingIgnoredDuringExecution: keys.map((key) => ({
      weight: 100,
      preference: { matchExpressions: [{ key, operator: 'Exists' }] },
    })),
  },
});
const WITH_VALUE = [{ key: ROLE, value: 'true', effect: 'NoSchedule' }];

/** Values -> the nodes of the run, and those of the drill if they differ. */
const NODES: Record<string, [values: object, run: object, drill?: object]> = {
  'by default: the control plane, whatever the value of its label': [
    {},
    { ...ANYWHERE, ...ON_CONTROL_PLANE },
  ],
  'a node selector takes the place of that, and the taint still does not matter': [
    { nodeSelector: PINNED },
    { nodeSelector: { ...LINUX, ...PINNED }, tolerations: TOLERATED },
  ],
  'so does an affinity': [
    { affinity: OWN_AFFINITY },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: OWN_AFFINITY },
  ],
  'tolerations take the place of the one by default': [
    { tolerations: OWN_TOLERATIONS },
    { ...ANYWHERE, tolerations: OWN_TOLERATIONS, affinity: CONTROL_PLANE },
  ],
  'an affinity about pods is added to that': [
    { affinity: APART },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: { ...APART, ...CONTROL_PLANE } },
  ],
  'with an empty one about nodes, too': [
    { affinity: { ...APART, nodeAffinity: {} } },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: { ...APART, ...CONTROL_PLANE } },
  ],
  'and stays beside a node selector': [
    { affinity: APART, nodeSelector: PINNED },
    { nodeSelector: { ...LINUX, ...PINNED }, tolerations: TOLERATED, affinity: APART },
  ],
  'with a bucket, the drill still prefers a worker': [
    { ...BUCKET, affinity: APART },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: { ...APART, ...CONTROL_PLANE } },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: { ...APART, ...PREFERS_WORKERS } },
  ],
  'a toleration of another taint does not keep the run away from there': [
    { tolerations: OWN_TAINT },
    { ...ANYWHERE, ...ON_CONTROL_PLANE, tolerations: [...OWN_TAINT, ...TOLERATED] },
  ],
  'nor from a node that the values choose': [
    { tolerations: OWN_TAINT, nodeSelector: PINNED },
    { nodeSelector: { ...LINUX, ...PINNED }, tolerations: [...OWN_TAINT, ...TOLERATED] },
  ],
  'nor does a toleration of every taint with another effect': [
    { tolerations: OTHER_EFFECT },
    { ...ANYWHERE, ...ON_CONTROL_PLANE, tolerations: [...OTHER_EFFECT, ...TOLERATED] },
  ],
  'what is empty or null is not given': [
    { nodeSelector: { disk: null }, affinity: {}, tolerations: [] },
    { ...ANYWHERE, ...ON_CONTROL_PLANE },
  ],
  'an empty string is no node affinity': [
    { affinity: { nodeAffinity: '' } },
    { ...ANYWHERE, ...ON_CONTROL_PLANE },
  ],
  'the [] of --set is no node affinity': [
    { affinity: { nodeAffinity: '[]' } },
    { ...ANYWHERE, ...ON_CONTROL_PLANE },
  ],
  'an empty list is no node affinity': [
    { affinity: { nodeAffinity: [] } },
    { ...ANYWHERE, ...ON_CONTROL_PLANE },
  ],
  'an empty string is no list of preferences': [
    { affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: '' } } },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: prefer(ROLE) },
  ],
  'another operating system, if there is an image for it': [
    { nodeSelector: { 'kubernetes.io/os': 'plan9' } },
    { nodeSelector: { 'kubernetes.io/os': 'plan9' }, tolerations: TOLERATED, affinity: prefer(ROLE) },
  ],
  'with only a CPU architecture, the run prefers the control plane, and a drill from a bucket does not': [
    { ...BUCKET, nodeSelector: ARM },
    { nodeSelector: { ...LINUX, ...ARM }, tolerations: TOLERATED, affinity: prefer(ROLE) },
    { nodeSelector: { ...LINUX, ...ARM }, tolerations: TOLERATED },
  ],
  'an affinity that requires only a CPU architecture also gets that preference': [
    { affinity: { nodeAffinity: ON_ARM } },
    {
      ...ANYWHERE,
      tolerations: TOLERATED,
      affinity: { nodeAffinity: { ...ON_ARM, ...prefer(ROLE).nodeAffinity } },
    },
  ],
  "the control plane is added to the operator's preferences": [
    { affinity: prefer('ssd') },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: prefer('ssd', ROLE) },
  ],
  'runs that need nothing of their node stay where they are, with their backups': [
    { nodeSelector: LINUX, etcd: { ...ELSEWHERE.etcd, endpoints: ['https://10.0.0.1:2379'] } },
    { ...ANYWHERE, tolerations: TOLERATED },
  ],
  'a local endpoint needs the control plane, also with certificates from a Secret': [
    { nodeSelector: LINUX, etcd: ELSEWHERE.etcd },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: prefer(ROLE) },
  ],
  'a toleration with a value does not cover the taint of kubeadm': [
    { tolerations: WITH_VALUE },
    { ...ANYWHERE, ...ON_CONTROL_PLANE, tolerations: [...WITH_VALUE, ...TOLERATED] },
  ],
  'a toleration without a value covers the taint of kubeadm': [
    { tolerations: [{ key: ROLE }] },
    { ...ANYWHERE, ...ON_CONTROL_PLANE, tolerations: [{ key: ROLE }] },
  ],
  'a drill reads a claim from anywhere, and its volume may be on the control plane, where the run is': [
    CLAIM,
    { ...ANYWHERE, tolerations: TOLERATED, affinity: { ...CONTROL_PLANE, ...SAME_NODE } },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: SAME_NODE },
  ],
  'so may an existing claim among the extra volumes': [
    {
      backup: { hostPath: '' },
      extraVolumes: [{ name: 'disk', persistentVolumeClaim: { claimName: 'disk' } }],
      extraVolumeMounts: [{ name: 'disk', mountPath: '/backups' }],
    },
    { ...ANYWHERE, ...ON_CONTROL_PLANE },
    { ...ANYWHERE, tolerations: TOLERATED },
  ],
  'a bucket it reads from a worker if there is one, and otherwise from the control plane': [
    BUCKET,
    { ...ANYWHERE, ...ON_CONTROL_PLANE },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: PREFERS_WORKERS },
  ],
  'where a selector names a node of the control plane, the drill may be there too': [
    { ...BUCKET, nodeSelector: PINNED },
    { nodeSelector: { ...LINUX, ...PINNED }, tolerations: TOLERATED },
  ],
  'and where an affinity does': [
    { ...BUCKET, affinity: OWN_AFFINITY },
    { ...ANYWHERE, tolerations: TOLERATED, affinity: OWN_AFFINITY },
  ],
  'except on the chosen nodes': [
    { ...CLAIM, nodeSelector: PINNED, tolerations: OWN_TOLERATIONS },
    { nodeSelector: { ...LINUX, ...PINNED }, tolerations: OWN_TOLERATIONS, affinity: SAME_NODE },
  ],
  'it follows the run to a store that is a folder of the node among the extra volumes': [
    {
      backup: { hostPath: '' },
      extraVolumes: [{ name: 'disk', hostPath: { path: '/mnt/disk' } }],
      extraVolumeMounts: [{ name: 'disk', mountPath: '/backups' }],
    },
    { ...ANYWHERE, ...ON_CONTROL_PLANE },
  ],
  'without the host network: any node': [ELSEWHERE, { ...ANYWHERE, affinity: SAME_NODE }],
  'without it, with what is given': [
    { ...ELSEWHERE, nodeSelector: PINNED, affinity: OWN_AFFINITY, tolerations: OWN_TOLERATIONS },
    {
      nodeSelector: { ...LINUX, ...PINNED },
      tolerations: OWN_TOLERATIONS,
      affinity: { ...OWN_AFFINITY, ...SAME_NODE },
    },
  ],
};

const rendered = await renderEach(Object.values(NODES).map(([values]) => withDrill(values)));

for (const [index, [what, [, run, drill = run]]] of Object.entries(NODES).entries()) {
  test(`node placement: ${what}`, () => {
    const pods = getPods(rendered[index] ?? []);
    assert.deepEqual(getNodes(omitNodeLimit(pods.run)), run);
    assert.deepEqual(getNodes(pods.drill), drill, 'the drill');
    assert.equal(pods.drill['hostNetwork'], false);
  });
}

test("the control plane has four times the weight of the operator's preferences, and at most 100", async () => {
  const key = 'preferredDuringSchedulingIgnoredDuringExecution';
  const [term] = prefer('ssd').nodeAffinity[key];
  const results = await renderEach(
    [[1], [10, 5], [30, 30], []].map((weights) =>
      withDrill({ affinity: { nodeAffinity: { [key]: weights.map((weight) => ({ ...term, weight })) } } }),
    ),
  );
  assert.deepEqual(
    results.map((manifests) => Object(getPods(manifests).run.affinity).nodeAffinity[key].at(-1).weight),
    [4, 60, 100, 100],
  );
});

const ROOT = { runAsUser: 0, runAsGroup: 0 };
const OWN = { runAsNonRoot: true, runAsUser: 65_532, runAsGroup: 65_532, fsGroup: 65_532 };
const FOR_ALL = { fsGroupChangePolicy: 'OnRootMismatch', seccompProfile: { type: 'RuntimeDefault' } };
const as = (podSecurityContext: object, values: object = ELSEWHERE) => ({ ...values, podSecurityContext });

/** Values -> the user of run and drill. */
const USERS: Record<string, [values: object, user: object, on?: 'OpenShift']> = {
  'root, by default: certificates and backups are files of the node': [{}, ROOT],
  'root, for certificates of the node': [{ ...CLAIM, hostNetwork: false }, ROOT],
  'root, for backups on the node': [{ etcd: ELSEWHERE.etcd }, ROOT],
  'root, for metrics on the node': [{ ...ELSEWHERE, metrics: { textfile: { enabled: true } } }, ROOT],
  'root, for a folder of the node among the extra volumes': [
    { ...ELSEWHERE, extraVolumes: [{ name: 'disk', hostPath: { path: '/mnt' } }] },
    ROOT,
  ],
  'a user of its own, with a Secret and a claim': [ELSEWHERE, OWN],
  'with a Secret and a bucket': [{ ...BUCKET, etcd: ELSEWHERE.etcd }, OWN],
  'without TLS and without a backup': [
    {
      ...CLAIM,
      etcd: { endpoints: ['http://etcd:2379'], tls: { enabled: false } },
      extraVolumes: [{ name: 'empty', emptyDir: {} }],
    },
    OWN,
  ],
  'the user of the namespace, on OpenShift': [ELSEWHERE, { runAsNonRoot: true }, 'OpenShift'],
  'root on OpenShift too, for files of the node': [{}, ROOT, 'OpenShift'],
  'what is given wins, key by key': [
    as({ runAsUser: 1000, fsGroup: 2000 }),
    { ...OWN, runAsUser: 1000, fsGroup: 2000 },
  ],
  'on files of the node too': [as({ runAsUser: 65_532 }, {}), { ...ROOT, runAsUser: 65_532 }],
  'an ID may come as text, and one that begins with 0 is not octal': [
    as({ runAsUser: '065532', fsGroup: '010' }),
    { ...OWN, fsGroup: 10 },
  ],
  'on OpenShift too': [as({ fsGroup: 7 }), { runAsNonRoot: true, fsGroup: 7 }, 'OpenShift'],
  'a 0 is not lost, and a root has no default group but his': [as({ runAsUser: 0 }), ROOT],
  'nor is a false': [as({ runAsNonRoot: false }), { ...OWN, runAsNonRoot: false }],
  'a null takes nothing away': [as({ runAsUser: null, runAsNonRoot: null }), OWN],
  'the settings of the containers count, too': [
    { ...ELSEWHERE, securityContext: { runAsUser: 0 } },
    { runAsGroup: 0 },
  ],
};

for (const [what, [values, user, on]] of Object.entries(USERS)) {
  test(`the pod's user: ${what}`, async () => {
    const apiVersions = on === undefined ? [] : ['security.openshift.io/v1'];
    const { run, drill } = getPods(await render({ values: withDrill(values), apiVersions }));
    assert.deepEqual(run['securityContext'], { ...FOR_ALL, ...user });
    assert.deepEqual(drill['securityContext'], run['securityContext'], 'only one user can read the backups');
  });
}
