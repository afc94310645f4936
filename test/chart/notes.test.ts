import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadConfig } from '../../src/config/config.ts';
import {
  CHART,
  getEnv,
  HELM_VERSIONS,
  parseManifests,
  renderText,
  runHelm,
} from '../support/kubernetes/chart.ts';

/** The notes that `helm install` and `helm upgrade` print. */
async function renderNotes(values: object): Promise<string> {
  const printed = await runHelm(['install', 'etcd-upkeep', CHART, '--dry-run=client'], { values });
  return printed.slice(printed.indexOf('NOTES:'));
}

const SECRET = { tls: { existingSecret: 'etcd-client' } };
const PINNED = { nodeSelector: { 'kubernetes.io/hostname': 'cp-1' } };
const APART = { affinity: { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [] } } };

test("the notes warn if a run needs a node's certificates but can start on any node", async () => {
  const anywhere = { hostNetwork: false };
  for (const values of [anywhere, { ...anywhere, ...APART }])
    assert.match(await renderNotes(values), /WARNING: The runs need certificates from the node's disk/);
  for (const values of [{}, { ...anywhere, etcd: SECRET }, { ...anywhere, ...PINNED }])
    assert.doesNotMatch(await renderNotes(values), /certificates from the node/);
});

test('the notes say which nodes can have backups, and how to keep them together', async () => {
  for (const [values, nodes] of [
    [{}, 'each control-plane node'],
    [APART, 'each control-plane node'],
    [{ hostNetwork: false, etcd: SECRET }, 'each node of the cluster'],
    [{ hostNetwork: false, etcd: SECRET, ...PINNED }, 'each node that nodeSelector and affinity allow'],
  ] as const) {
    const notes = await renderNotes(values);
    assert.ok(notes.includes(`so ${nodes} can have backups`), notes);
    assert.match(notes, /use a bucket.* or a PVC.*, or choose one node/s);
  }
});

test("the notes recommend etcd.dataDir for runs on etcd's node", async () => {
  assert.match(await renderNotes({}), /--set etcd\.dataDir=\/var\/lib\/etcd/);
  for (const values of [{ etcd: { dataDir: '/var/lib/etcd' } }, { hostNetwork: false, etcd: SECRET }])
    assert.doesNotMatch(await renderNotes(values), /dataDir/);
});

test("the notes warn if the Job's deadline can interrupt a run, but the value is accepted", async () => {
  const warning =
    /WARNING: Kubernetes ends a run after 10849 s \(activeDeadlineSeconds\), but a run can take 10850 s/;
  for (const activeDeadlineSeconds of [10849, '010849'])
    assert.match(await renderNotes({ activeDeadlineSeconds }), warning);
  for (const activeDeadlineSeconds of ['', 10850])
    assert.doesNotMatch(await renderNotes({ activeDeadlineSeconds }), /WARNING/);
  for (const helm of HELM_VERSIONS)
    assert.match(
      await renderText({ helm, values: { activeDeadlineSeconds: 60 } }),
      /activeDeadlineSeconds: 60\n/,
    );
});

test('the notes warn if a drill can end before its API server has started', async () => {
  const kubernetes = { image: 'kube-apiserver:v1.36.3', startupTimeout: '1 hour' };
  const warning = /WARNING: Kubernetes ends a drill after 3600 s .* can take 3600 s to/;
  assert.match(
    await renderNotes({ drill: { enabled: true, kubernetes: { ...kubernetes, enabled: true } } }),
    warning,
  );
  assert.match(await renderNotes({ browse: { enabled: true }, drill: { kubernetes } }), warning);
  // Without a kube-apiserver, nothing waits for it.
  assert.doesNotMatch(await renderNotes({ drill: { enabled: true, kubernetes } }), /WARNING/);
});

test('the notes say when the guard checks, and how to place it on a node', async () => {
  const notes = await renderNotes({ guard: { staticPod: { enabled: true } } });
  assert.match(notes, /^Guard {2}\d-59\/10 \* \* \* \*: checks how full the databases are/m);
  assert.match(
    notes,
    /get configmap etcd-upkeep-guard -o jsonpath='\{\.data\.place\\\.sh\}' > place-guard\.sh$/m,
  );
  assert.doesNotMatch(await renderNotes({ guard: { enabled: false } }), /^Guard|place-guard/m);
});

test('the notes warn if there are alerts on metrics, but no run sends any', async () => {
  const prometheusRule = { enabled: true };
  assert.match(await renderNotes({ prometheusRule }), /WARNING: The alert EtcdUpkeepNotSeen will fire/);
  for (const values of [
    { prometheusRule, metrics: { pushgatewayUrl: 'http://pushgateway:9091' } },
    { prometheusRule, metrics: { textfile: { enabled: true } } },
    { prometheusRule: { ...prometheusRule, runs: { enabled: false } } },
  ])
    assert.doesNotMatch(await renderNotes(values), /WARNING/);
});

test('the notes warn if GKE will not give the pods the identity of their service account', async () => {
  const serviceAccount = { annotations: { 'iam.gke.io/gcp-service-account': 'etcd@project' } };
  const warning = /WARNING: These pods get the identity of their node/;
  assert.match(await renderNotes({ serviceAccount }), warning);
  assert.doesNotMatch(await renderNotes({ serviceAccount, hostNetwork: false }), warning);
});

test('the notes warn that a dry run creates no backup', async () => {
  assert.match(await renderNotes({ dryRun: true }), /WARNING: dryRun is true\. Runs take NO BACKUP/);
  assert.doesNotMatch(await renderNotes({}), /dryRun/);
});

test("the notes warn if two of the user's schedules start at the same time", async () => {
  const guard = { schedule: '*/15 * * * *' };
  const warning = /WARNING: guard\.schedule and schedule start at the same time/;
  assert.match(await renderNotes({ guard, schedule: '30 2 * * *' }), warning);
  const drill = { enabled: true, schedule: '31 6 * * 0' };
  assert.doesNotMatch(await renderNotes({ guard, drill, schedule: '31 2 * * *' }), /WARNING/);
});

const describeRules = (keep: object = {}): string =>
  Object.entries(keep)
    .flatMap(([rule, count]) => (count > 0 ? `${count} ${rule}` : []))
    .join(', ') || 'every backup';

test('the notes show the retention rules that a run applies, in both stores', async () => {
  const cases: [first: object, copy: object, expected: string][] = [
    [{}, { keepHourly: 24 }, '7 last, 7 daily, 4 weekly'],
    [{ keepHourly: 24 }, { keepMonthly: 12 }, '7 last, 24 hourly, 7 daily, 4 weekly'],
    [{ keepMonthly: 12 }, {}, '7 last, 7 daily, 4 weekly, 12 monthly'],
    [{ keepLast: 14 }, { keepHourly: 0 }, '14 last'],
    [{ keepDaily: 30, keepHourly: 0 }, { keepLast: 0 }, '7 last, 30 daily'],
    [{ keepHourly: 24, keepDaily: 0 }, { keepWeekly: '08' }, '24 hourly'],
    [{ keepLast: 0 }, { keepDaily: 0 }, 'every backup'],
  ];
  const etcd = { endpoints: ['http://127.0.0.1:2379'], tls: { enabled: false } };
  const mounted = {
    extraVolumes: [{ name: 'copy', emptyDir: {} }],
    extraVolumeMounts: [{ name: 'copy', mountPath: '/copy' }],
  };
  for (const [first, copy, expected] of cases) {
    const values = { etcd, ...mounted, backup: { ...first, copy: { ...copy, store: 'file:///copy' } } };
    const printed = await runHelm(['install', 'etcd-upkeep', CHART, '--dry-run=client'], { values });
    const [, manifests = '', notes = ''] = printed.split(/^(?:MANIFEST|NOTES):$/m);
    const { backup } = loadConfig(getEnv(parseManifests(manifests)));
    assert.equal(describeRules(backup.keep), expected);
    assert.deepEqual(notes.match(/(?<=^Keep {3}).*/gm), [
      expected,
      `${describeRules(backup.copy?.keep)} in the copy`,
    ]);
  }
  const extraEnv = [{ name: 'BACKUP_KEEP_LAST', value: '3' }];
  assert.match(await renderNotes({ extraEnv, backup: { keepLast: 9 } }), /^Keep {3}3 last$/m);
});

test('the notes warn about what backup.schedule cannot arrange', async () => {
  const schedule = '@hourly';
  const plain = await renderNotes({ backup: { schedule } });
  assert.match(plain, /^Keep {3}7 last, 24 hourly, 7 daily, 4 weekly\n.*has space/m);
  assert.doesNotMatch(plain, /WARNING/);
  const notes = await renderNotes({ schedule: '0 2 * * *', backup: { schedule, keepLast: 14 } });
  assert.match(notes, /WARNING: backup\.schedule and schedule start at the same time/);
  assert.match(notes, /WARNING: .* no longer span 14 days.*\n.*--set backup\.keepDaily=14/);
  assert.match(await renderNotes({ backup: { schedule: '@every 1h' } }), /WARNING: With @every/);
});
