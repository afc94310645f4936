import assert from 'node:assert/strict';
import { test } from 'node:test';
import packageJson from '../../package.json' with { type: 'json' };
import { loadConfig } from '../../src/config/config.ts';
import { CHART, getEnv, parseManifests, renderText, runHelm } from '../support/kubernetes/chart.ts';
import { readAdvisedFlag } from '../support/kubernetes/notes.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** The notes that `helm install` and `helm upgrade` print, and the objects. */
async function install(values: object, ...flags: string[]) {
  const printed = await runHelm(['install', 'etcd-upkeep', CHART, '--dry-run=client', ...flags], { values });
  const [, manifests = '', notes = ''] = printed.split(/^(?:MANIFEST|NOTES):$/m);
  return { manifests, notes: notes.replaceAll(packageJson.version, 'VERSION').trim() };
}

const REMOTE = { hostNetwork: false, etcd: { endpoints: ['https://etcd:2379'] } };
const SECRET = { ...REMOTE, etcd: { ...REMOTE.etcd, tls: { existingSecret: 'etcd-client' } } };
const PINNED = { nodeSelector: { 'kubernetes.io/hostname': 'cp-1' } };
const APART = { affinity: { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [] } } };
const kubernetes = { image: 'kube-apiserver:v1.37.4', startupTimeout: '1 hour' };
const prometheusRule = { enabled: true };
const serviceAccount = { annotations: { 'iam.gke.io/gcp-service-account': 'etcd@project' } };
const guard = { schedule: '*/15 * * * *' };
const setEnv = (name: string, value: string) => ({ extraEnv: [{ name, value }] });
const fromSecret = (name: string) => ({
  extraEnv: [{ name, valueFrom: { secretKeyRef: { name: 'settings', key: name } } }],
});
const BACKUP_ONLY = { compaction: { enabled: false }, defrag: { enabled: false } };

/** The values, and for each expected warning a name that it mentions. */
const CASES: [values: object, ...warnings: string[]][] = [
  [{ hostNetwork: false }, 'etcd.tls.hostPath', 'etcd.endpoints'],
  [{ ...REMOTE, ...APART }, 'etcd.tls.hostPath'],
  [{ ...REMOTE, ...PINNED }],
  [{ ...SECRET, serviceAccount }],
  [{ serviceAccount }, 'hostNetwork'],
  [{ ...APART, activeDeadlineSeconds: 12_650, etcd: { dataDir: '/var/lib/etcd' } }],
  [{ activeDeadlineSeconds: '012649' }, '12649'],
  [{ activeDeadlineSeconds: 6010, etcd: { members: 1 } }],
  [{ activeDeadlineSeconds: 6009, etcd: { members: 1 } }, '6010'],
  [{ drill: { enabled: true, kubernetes: { ...kubernetes, enabled: true } } }, 'startupTimeout'],
  [{ browse: { enabled: true }, drill: { kubernetes } }, 'startupTimeout'],
  [{ drill: { enabled: true, kubernetes } }],
  [{ guard: { staticPod: { enabled: true } } }],
  [{ guard: { enabled: false } }],
  [{ prometheusRule }, 'EtcdUpkeepNotSeen'],
  [{ prometheusRule, metrics: { pushgatewayUrl: 'http://pushgateway:9091' } }],
  [{ prometheusRule, metrics: { textfile: { enabled: true } } }],
  [{ prometheusRule: { ...prometheusRule, runs: { enabled: false } } }],
  [{ dryRun: true }, 'dryRun'],
  [{ guard, schedule: '30 2 * * *' }, 'guard.schedule'],
  [{ guard, drill: { enabled: true, schedule: '31 6 * * 0' }, schedule: '31 2 * * *' }],
  [{ backup: { schedule: '@hourly', persistence: { enabled: true } } }],
  [
    { schedule: '0 2 * * *', backup: { schedule: '@hourly', keepLast: 14 } },
    'keepDaily=14',
    'backup.schedule',
  ],
  [{ backup: { schedule: '@every 1h' } }, '@every'],
  [{ image: { tag: '0.1.0' } }, 'image.tag'],
  [{ image: { tag: 'latest' } }],
  [{ image: { tag: `${packageJson.version}@sha256:${'a'.repeat(64)}` } }],
  [{ image: { tag: `0.1.0@sha256:${'a'.repeat(64)}` } }, 'image.tag'],
  [{ etcd: { endpoints: ['https://10.0.0.1:2379'] } }, '127.0.0.1'],
  [{ ...BACKUP_ONLY, activeDeadlineSeconds: 5400 }],
  [{ ...BACKUP_ONLY, activeDeadlineSeconds: 5399 }, '5400'],
  [{ defrag: { enabled: false } }],
  [{ backup: { enabled: false, skipConfirmed: true }, compaction: { retention: '72h' } }],
  [{ ...fromSecret('BACKUP_STORE'), backup: { schedule: '@hourly' } }],
  [fromSecret('BACKUP_COPY_STORE')],
  [{ ...fromSecret('ETCDCTL_ENDPOINTS'), ...PINNED, hostNetwork: false }],
  [{ prometheusRule, ...setEnv('METRICS_TEXTFILE', '/metrics/etcd.prom') }],
  [setEnv('COMPACTION_RETENTION', '72h'), 'compaction.retention'],
  [fromSecret('BACKUP_ENABLED'), 'backup.enabled'],
];

const listMissing = (from: string, to: string, sign: string) =>
  from.split('\n').flatMap((line) => (to.split('\n').includes(line) ? [] : `${sign} ${line}`));

test('the notes have exactly the warnings that apply to the values', async (t) => {
  const { notes: standard } = await install({});
  assert.doesNotMatch(standard, /WARNING/);
  const differences = [standard];
  for (const [values, ...names] of CASES) {
    const { notes } = await install(values);
    const warnings = notes.split('\n\n').filter((paragraph) => paragraph.startsWith('WARNING'));
    assert.equal(warnings.length, names.length, notes);
    for (const [index, name] of names.entries()) assertMentions(warnings[index], name);
    differences.push(
      [
        JSON.stringify(values).replace(packageJson.version, 'VERSION'),
        ...listMissing(standard, notes, '-'),
        ...listMissing(notes, standard, '+'),
      ].join('\n'),
    );
  }
  t.assert.snapshot(differences.join('\n\n'));
});

/** Values that cause a piece of advice, a part of it, and the flags that follow it if it does not print them. */
const ADVICE: [values: object, part: string, ...flags: string[]][] = [
  [{}, 'choose one node'],
  [{ etcd: { mountDataDir: false } }, 'several control-plane nodes'],
  [{ etcd: { tls: SECRET.etcd.tls } }, 'data directory'],
  [{ nodeSelector: { 'kubernetes.io/arch': 'arm64' } }, 'require the control plane'],
  [{ image: { tag: '0.1.0' } }, 'image.tag'],
  [{ etcd: { endpoints: ['https://10.0.0.1:2379'] } }, 'etcd.endpoints'],
  [{ backup: { schedule: '@hourly', keepLast: 14 } }, 'earlier days'],
  [{ dryRun: true }, 'dryRun', '--set=dryRun=false'],
  [setEnv('DEFRAG_ENABLED', 'false'), 'extraEnv', '--set=extraEnv=null', '--set=defrag.enabled=false'],
  [REMOTE, 'any node', '--set=nodeSelector.etcd=here'],
  [
    { ...SECRET, etcd: { tls: SECRET.etcd.tls } },
    'the pod itself',
    '--set=etcd.endpoints={https://etcd:2379}',
  ],
  [{ ...SECRET, hostNetwork: true, serviceAccount }, 'Workload Identity', '--set=hostNetwork=false'],
  [{ clusterName: 'c' }, 'backup.copy.store', '--set=backup.copy.store=s3://bucket'],
  [{ prometheusRule }, 'EtcdUpkeepNotSeen', '--set=metrics.textfile.enabled=true'],
  [{ activeDeadlineSeconds: 60 }, 'activeDeadlineSeconds', '--set=activeDeadlineSeconds=null'],
  [{ guard, schedule: '30 2 * * *' }, 'guard.schedule', '--set=guard.schedule='],
  [{ backup: { schedule: '@every 1h' } }, 'no fixed minute', '--set=backup.schedule=7 * * * *'],
  [
    { browse: { enabled: true }, drill: { kubernetes } },
    'startupTimeout',
    '--set=drill.activeDeadlineSeconds=7200',
  ],
];

test('advice that is followed disappears from the notes, and causes no warning', async () => {
  for (const [values, part, ...own] of ADVICE) {
    const before = (await install(values)).notes.replaceAll('VERSION', packageJson.version);
    assertMentions(before, part);
    const { notes } = await install(values, ...(own.length > 0 ? own : await readAdvisedFlag(before, part)));
    assert.ok(!notes.includes(part) && !notes.includes('WARNING'), `${part}:\n${notes}`);
  }
});

const RISKS = ['backup.ageRecipients', 'heartbeat.existingSecret', 'defrag.maxPause'] as const;
const [ENCRYPTION, ALERTS, PAUSE] = RISKS;
const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';

/** The values, and the risks that no longer apply with them. */
const MITIGATIONS: [values: object, ...gone: string[]][] = [
  [{}],
  [{ backup: { ageRecipients: [RECIPIENT] } }, ENCRYPTION],
  [setEnv('BACKUP_AGE_RECIPIENTS', RECIPIENT), ENCRYPTION],
  [{ backup: { enabled: false, skipConfirmed: true } }, ENCRYPTION],
  [{ heartbeat: { existingSecret: 'url' } }, ALERTS],
  [setEnv('HEARTBEAT_URL', 'https://monitor.example/1'), ALERTS],
  [{ notify: { existingSecret: 'url' } }],
  [{ prometheusRule }, ALERTS],
  [{ metrics: { pushgatewayUrl: 'http://pushgateway:9091' } }, ALERTS],
  [{ metrics: { textfile: { enabled: true } } }, ALERTS],
  [{ prometheusRule: { ...prometheusRule, jobs: { enabled: false } } }],
  [{ defrag: { maxPause: '7s' } }, PAUSE],
  [{ defrag: { enabled: false } }, PAUSE],
  [{ defrag: { maxPause: '0s' } }],
  [{ defrag: { maxPause: '7s' }, ...setEnv('DEFRAG_MAX_PAUSE', '0s') }],
];

test('the notes begin with one line for each risk that the values leave', async () => {
  for (const [values, ...gone] of MITIGATIONS) {
    const { notes } = await install(values);
    const lines = notes.split('\n\n')[1]?.split('\n') ?? [];
    assert.deepEqual(
      lines.map((line) => RISKS.find((name) => line.includes(name))),
      RISKS.filter((name) => !gone.includes(name)),
      JSON.stringify(values),
    );
  }
});

test('the notes do not advise keeping more after the advice for store-full was followed', async () => {
  const keep = { keepLast: 3, keepHourly: 0, keepDaily: 0, keepWeekly: 0, keepMonthly: 0 };
  const { notes } = await install({
    clusterName: 'c',
    backup: { schedule: '@hourly', ...keep, copy: { store: 's3://bucket', ...keep } },
  });
  assert.doesNotMatch(notes, /keepDaily/);
  assert.deepEqual(notes.match(/(?<=^Keep +)\d+ \w+,?/gm), ['3 last', '3 last']);
});

test('the notes name the volume of the store only if the runs use it', async () => {
  const cases: [values: object, isUsed: boolean][] = [
    [fromSecret('BACKUP_STORE'), false],
    [{ ...fromSecret('BACKUP_STORE'), backup: { persistence: { enabled: true } } }, false],
    [setEnv('BACKUP_STORE', 's3://bucket'), false],
    [setEnv('BACKUP_STORE', '/backups/production'), true],
  ];
  for (const [values, isUsed] of cases) {
    const { notes } = await install(values);
    assert.equal(/\/var\/backups|etcd-upkeep-backups/.test(notes), isUsed, notes);
  }
});

test('a deadline that can interrupt a run is accepted', async () => {
  assert.match(await renderText({ values: { activeDeadlineSeconds: 60 } }), /activeDeadlineSeconds: 60\n/);
});

const formatRules = (keep: object = {}): string =>
  Object.entries(keep)
    .flatMap(([rule, count]) => (count > 0 ? `${count} ${rule}` : []))
    .join(', ');

test('the notes show the retention rules that a run applies, in both stores', async () => {
  const cases: [first: object, copy: object, expected: string, extraEnv?: object[]][] = [
    [{}, { keepHourly: 24 }, '7 last, 7 daily, 4 weekly'],
    [{ keepHourly: 24 }, { keepMonthly: 12 }, '7 last, 24 hourly, 7 daily, 4 weekly'],
    [{ keepMonthly: 12 }, {}, '7 last, 7 daily, 4 weekly, 12 monthly'],
    [{ keepLast: 14 }, { keepHourly: 0 }, '14 last'],
    [{ keepDaily: 30, keepHourly: 0 }, { keepLast: 0 }, '7 last, 30 daily'],
    [{ keepHourly: 24, keepDaily: 0 }, { keepWeekly: '08' }, '24 hourly'],
    [{ keepLast: 0 }, { keepDaily: 0 }, ''],
    [{ keepLast: 9 }, {}, '3 last', [{ name: 'BACKUP_KEEP_LAST', value: '3' }]],
  ];
  const base = {
    etcd: { endpoints: ['http://127.0.0.1:2379'], tls: { enabled: false } },
    extraVolumes: [{ name: 'copy', emptyDir: {} }],
    extraVolumeMounts: [{ name: 'copy', mountPath: '/copy' }],
  };
  for (const [first, copy, expected, extraEnv] of cases) {
    const { manifests, notes } = await install({
      ...base,
      extraEnv,
      backup: { ...first, copy: { ...copy, store: 'file:///copy' } },
    });
    const { backup } = loadConfig(getEnv(parseManifests(manifests)));
    assert.equal(formatRules(backup.keep), expected);
    const shown = notes.match(/^Keep .*/gm)?.map((line) => line.match(/\d+ \w+/g)?.join(', ') ?? '');
    assert.deepEqual(shown, [expected, formatRules(backup.copy?.keep)]);
  }
});
