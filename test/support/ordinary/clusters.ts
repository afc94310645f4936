// The table's rows. Kubernetes' and the add-ons' objects were counted. The applications, rates and other sizes are assumptions.

/** The count and the size of each resource, or of each prefix that ends with a slash. */
export type Objects = Record<string, readonly [count: number, bytes: number]>;

export interface OrdinaryCluster {
  isPlain?: true;
  /** What survives the applications. The first item also returns after a wipe. */
  system: Objects[];
  applications: number;
  application: Objects;
  /** What a routine cleanup deletes. */
  generated: Objects;
  writesPerMinute: Record<string, number>;
  growth: [group: string, bytes: number];
  flood: [group: string, bytes: number];
  loop: [group: string, keys: number, bytes: number];
}

/** From `usage`, with kube-apiserver and the controller manager 1.34.3. */
const KUBERNETES: Objects = {
  clusterroles: [68, 859],
  clusterrolebindings: [49, 665],
  flowschemas: [11, 1037],
  'apiservices.apiregistration.k8s.io': [21, 881],
  configmaps: [6, 963],
  prioritylevelconfigurations: [8, 614],
  rolebindings: [7, 693],
  serviceaccounts: [38, 127],
  roles: [7, 615],
  servicecidrs: [1, 951],
  leases: [1, 594],
  namespaces: [4, 298],
  priorityclasses: [2, 391],
  services: [1, 638],
  ipaddresses: [1, 532],
  ranges: [1, 66],
};

const CRDS = 'customresourcedefinitions.apiextensions.k8s.io';

/** kubernetes/ingress-nginx 52c50467, deploy/static/provider/cloud/deploy.yaml */
const INGRESS_NGINX: Objects = {
  namespaces: [1, 200],
  serviceaccounts: [2, 400],
  roles: [2, 800],
  clusterroles: [2, 800],
  rolebindings: [2, 500],
  clusterrolebindings: [2, 500],
  configmaps: [1, 400],
  services: [2, 700],
  deployments: [1, 3000],
  jobs: [2, 1500],
  ingressclasses: [1, 400],
  validatingwebhookconfigurations: [1, 800],
};

/** kyverno/kyverno 1.19.1, config/install-latest-testing.yaml */
const KYVERNO: Objects = {
  namespaces: [1, 200],
  serviceaccounts: [4, 400],
  configmaps: [2, 3800],
  [CRDS]: [22, 136_700],
  clusterroles: [16, 1000],
  clusterrolebindings: [7, 600],
  roles: [4, 900],
  rolebindings: [4, 600],
  services: [6, 600],
  deployments: [4, 4100],
};

/** argoproj/argo-cd 3.6.7, manifests/install.yaml */
const ARGO_CD: Objects = {
  [CRDS]: [3, 201_200],
  serviceaccounts: [7, 200],
  roles: [6, 600],
  clusterroles: [3, 700],
  rolebindings: [6, 400],
  clusterrolebindings: [3, 500],
  configmaps: [7, 1500],
  secrets: [2, 200],
  services: [9, 400],
  deployments: [6, 7300],
  statefulsets: [1, 13_200],
  networkpolicies: [7, 600],
};

/** tektoncd/pipeline 1.19.0, config/ without the resolvers */
const TEKTON: Objects = {
  clusterroles: [6, 800],
  roles: [5, 500],
  serviceaccounts: [3, 300],
  clusterrolebindings: [4, 500],
  rolebindings: [7, 500],
  secrets: [1, 300],
  validatingwebhookconfigurations: [2, 600],
  mutatingwebhookconfigurations: [1, 500],
  configmaps: [13, 1700],
  deployments: [3, 3200],
  services: [3, 800],
  horizontalpodautoscalers: [1, 700],
  [CRDS]: [8, 101_700],
  namespaces: [1, 200],
};

/** An application in a shared namespace, with what the controllers add. */
const APPLICATION: Objects = {
  deployments: [1, 1854],
  services: [1, 534],
  ipaddresses: [1, 520],
  secrets: [1, 600],
  configmaps: [1, 1200],
  persistentvolumeclaims: [1, 900],
  replicasets: [3, 1596],
  pods: [3, 1718],
  endpoints: [1, 475],
  endpointslices: [1, 800],
};
const IN_OWN_NAMESPACE: Objects = {
  ...APPLICATION,
  namespaces: [1, 280],
  serviceaccounts: [1, 127],
  configmaps: [2, 1200],
};

/** kubelet renews its Lease every ten seconds, and the two leaders theirs every two. */
const withNodes = (nodes: number, ...addOns: Objects[]) => ({
  system: [
    KUBERNETES,
    { nodes: [nodes, 12_000], csinodes: [nodes, 400], leases: [nodes + 2, 550] } satisfies Objects,
    ...addOns,
  ],
  writesPerMinute: { nodes, pods: nodes, leases: 6 * nodes + 60 },
});

const WORKFLOWS = 'workflows.argoproj.io';
const SCANS = 'vulnerabilityreports.aquasecurity.github.io';
const EPHEMERAL = 'ephemeralreports.reports.kyverno.io';
const DATABASES = 'databases.example.com';
/** Just below etcd's default limit. */
const LARGEST = 1_570_000;

export const CLUSTERS: Record<string, OrdinaryCluster> = {
  '10 applications': {
    ...withNodes(3, INGRESS_NGINX, ARGO_CD, KYVERNO),
    applications: 10,
    application: APPLICATION,
    generated: { jobs: [20, 2000], pods: [20, 3000], events: [100, 589] },
    growth: ['configmaps', 50_000],
    flood: ['configmaps', LARGEST],
    loop: ['configmaps', 1, LARGEST],
  },
  '30 applications': {
    ...withNodes(3),
    applications: 30,
    application: APPLICATION,
    generated: { events: [300, 589] },
    growth: ['replicasets', 9000],
    flood: ['events', 3000],
    loop: ['deployments', 2, 20_000],
  },
  CI: {
    ...withNodes(10, INGRESS_NGINX, TEKTON),
    applications: 12,
    application: IN_OWN_NAMESPACE,
    generated: {
      pods: [1200, 5000],
      jobs: [200, 2000],
      'taskruns.tekton.dev': [600, 4000],
      [WORKFLOWS]: [100, 20_000],
      persistentvolumeclaims: [100, 900],
    },
    growth: ['taskruns.tekton.dev', 15_000],
    flood: ['pods', 7000],
    loop: [WORKFLOWS, 60, 100_000],
  },
  'Helm releases': {
    ...withNodes(6, INGRESS_NGINX),
    applications: 40,
    application: { ...IN_OWN_NAMESPACE, secrets: [4, 20_000] },
    generated: { secrets: [280, 20_000], replicasets: [280, 1596] },
    growth: ['secrets', 614_400],
    flood: ['secrets', 614_400],
    loop: ['secrets', 1, 614_400],
  },
  'policy and scanner reports': {
    ...withNodes(6, KYVERNO),
    applications: 60,
    application: IN_OWN_NAMESPACE,
    generated: {
      [EPHEMERAL]: [1100, 2500],
      [SCANS]: [150, 20_000],
      'configauditreports.aquasecurity.github.io': [950, 2500],
      'policyreports.wgpolicyk8s.io': [400, 2500],
    },
    growth: [SCANS, 300_000],
    flood: [EPHEMERAL, 4500],
    loop: ['policyreports.wgpolicyk8s.io', 150, 20_000],
  },
  '100 nodes with Cilium': {
    ...withNodes(100, INGRESS_NGINX),
    applications: 60,
    application: { ...IN_OWN_NAMESPACE, pods: [20, 1718], 'ciliumendpoints.cilium.io': [20, 1200] },
    generated: { 'ciliumidentities.cilium.io': [1100, 1000] },
    growth: ['secrets', 100_000],
    flood: ['certificaterequests.cert-manager.io', 6000],
    loop: ['endpoints', 3, 200_000],
  },
  // It has more resources than a manifest lists.
  'custom resources': {
    ...withNodes(
      3,
      ARGO_CD,
      Object.fromEntries(
        Array.from({ length: 60 }, (_, index) => [`kind${index}s.example.com`, [2, 10_000]]),
      ),
    ),
    applications: 50,
    application: { [DATABASES]: [6, 4000], 'buckets.example.com': [10, 3000] },
    generated: { events: [2000, 589] },
    growth: [DATABASES, 12_000],
    flood: ['snapshots.example.com', 30_000],
    loop: ['applications.argoproj.io', 5, 250_000],
  },
  'virtual machines on a large platform': {
    ...withNodes(6, { deployments: [60, 5000], configmaps: [1500, 2500] }),
    applications: 80,
    application: {
      'virtualmachines.kubevirt.io': [1, 5000],
      persistentvolumeclaims: [1, 900],
      secrets: [15, 2500],
    },
    generated: { events: [1000, 589] },
    growth: ['configmaps', 40_000],
    flood: ['secrets', 15_000],
    loop: ['virtualmachineinstances.kubevirt.io', 4, 12_000],
  },
  'databases beside Rollouts': {
    ...withNodes(6, ARGO_CD, { deployments: [6, 3000], 'rollouts.argoproj.io': [40, 3000] }),
    applications: 12,
    application: { statefulsets: [1, 3000], persistentvolumeclaims: [1, 900], pods: [1, 1718] },
    generated: { events: [300, 589] },
    growth: ['replicasets', 9000],
    flood: ['events', 3000],
    loop: ['rollouts.argoproj.io', 2, 20_000],
  },
  'no Kubernetes': {
    isPlain: true,
    system: [{ '/gateway/servers/': [5, 300] }],
    writesPerMinute: { '/gateway/servers/': 60 },
    applications: 40,
    application: { '/gateway/routes/': [10, 800], '/gateway/certificates/': [1, 5000] },
    generated: { '/gateway/tasks/': [200, 500] },
    growth: ['/gateway/certificates/', 5000],
    flood: ['/gateway/tasks/', 40_000],
    loop: ['/gateway/routes/', 1, 300_000],
  },
};
