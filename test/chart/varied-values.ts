export const POD_EXTRAS = {
  hostAliases: [
    { ip: '10.0.0.1', hostnames: ['etcd-0.internal', 'etcd-1.internal'] },
    { ip: '2001:db8::1', hostnames: ['s3.internal'] },
  ],
  dnsPolicy: 'None',
  dnsConfig: {
    nameservers: ['10.96.0.10'],
    searches: ['svc.cluster.local'],
    options: [{ name: 'ndots', value: '2' }, { name: 'edns0' }],
  },
};
const SPREAD = {
  maxSkew: 1,
  topologyKey: 'kubernetes.io/hostname',
  whenUnsatisfiable: 'ScheduleAnyway',
  labelSelector: { matchLabels: { 'app.kubernetes.io/name': 'etcd-upkeep' } },
};
export const POD_SPEC = {
  runtimeClassName: 'kata',
  schedulerName: 'volcano',
  shareProcessNamespace: false,
  topologySpreadConstraints: [SPREAD],
};

export const EXTRA_EGRESS = [
  { ports: [{ port: '8443', endPort: '8500', protocol: 'TCP' }, { port: 'https' }], to: [] },
  { ports: [], to: [{ ipBlock: { cidr: '10.0.0.0/8', except: [] } }] },
  { to: [{ podSelector: { matchLabels: {}, matchExpressions: [] }, namespaceSelector: {} }] },
  { to: [{ podSelector: { matchLabels: { a: null } } }] },
];

/** The PrometheusRule and the dashboard in a shared namespace. */
export const SHARED_NAMESPACE = {
  prometheusRule: {
    enabled: true,
    namespace: 'monitoring',
    additionalRuleLabels: { team: 'platform' },
    alerts: { EtcdAlarm: { for: '90s', labels: { a: 'b' } }, EtcdUpkeepRunFailed: { for: '' } },
    extraRules: [
      { alert: 'EtcdDown', expr: 'up == 0', keep_firing_for: '1h', labels: {} },
      { record: 'etcd:size:max', expr: 'max(etcd_mvcc_db_total_size_in_bytes)' },
    ],
  },
  dashboard: { enabled: true, namespace: 'monitoring' },
};

const DRILL = { drill: { enabled: true } };
const NO_CLIENT = { cert: '', key: '' };

/** Features that no values file has. Helm 3 and 4 must render them the same, and kube-apiserver must accept them. */
export const VARIED: object[] = [
  {
    ...DRILL,
    ...POD_EXTRAS,
    extraPodSpec: POD_SPEC,
    etcd: { tls: { ca: { existingConfigMap: 'internal-ca' } }, dataDir: '/var/lib/etcd' },
    guard: { staticPod: { enabled: true } },
    backup: { schedule: '*/7 * * * *', keepDaily: '030' },
    metrics: { textfile: { enabled: true, hostPath: '' } },
    extraVolumes: [
      { name: 'certs', secret: { secretName: 'certs' } },
      { name: 'node-exporter', hostPath: { path: '/srv' } },
    ],
    extraVolumeMounts: [
      { name: 'certs', mountPath: '/certs', readOnly: true },
      { name: 'certs', mountPath: '/etc/ssl/one.pem', subPath: 'one.pem' },
      { name: 'node-exporter', mountPath: '/textfile' },
      { name: 'backups', mountPath: '/elsewhere' },
    ],
  },
  {
    ...DRILL,
    ...POD_EXTRAS,
    ...SHARED_NAMESPACE,
    extraPodSpec: POD_SPEC,
    clusterName: 'c',
    hostNetwork: false,
    etcd: { tls: { ca: { existingSecret: 'ca' }, hostPath: NO_CLIENT } },
    backup: { store: 'S3://bucket', s3: { existingSecret: 'keys', ca: { existingSecret: 'minio' } } },
    networkPolicy: {
      enabled: true,
      extraEgress: EXTRA_EGRESS,
      store: { ports: ['9000'], to: [{ podSelector: {} }] },
    },
  },
  {
    ...DRILL,
    hostNetwork: 'False',
    schedule: '0-8,10/10,21-27/2 2 * * *',
    etcd: { endpoints: 'a:1; b:2', tls: { ca: { existingConfigMap: 'ca' }, existingSecret: 'client' } },
    backup: { timeout: '2 hours', persistence: { enabled: true, size: '50 GiB' } },
    compaction: { retention: '2 days' },
    defrag: { minFragmentation: '45%', minReclaim: 5e11, moveLeader: false },
    global: { imageRegistry: 'mirror.example:5000', imagePullSecrets: ['ours', { name: 'all' }] },
    podSecurityContext: { runAsUser: '065532' },
    commonLabels: { team: 'storage' },
    prometheusRule: { enabled: true, runs: { shrunkTo: 0.00001, slow: { factor: 10.5 } } },
    networkPolicy: { enabled: true },
  },
];
