import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readFile } from 'node:fs/promises';
import {
  CHART,
  HELM_VERSIONS,
  renderEnv,
  renderText,
  runHelm,
  pickHelm,
} from '../support/kubernetes/chart.ts';
import { renderTexts, renderEach } from './batch-render.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { startApiServer } from '../support/kubernetes/apiserver.ts';
import { ACCEPTED, INVALID, LEFT_TO_APISERVER, REFUSED, STRICTER, VALID } from './schema-cases.ts';
import { mergeValues, parseProblems, validateValues } from './schema.ts';
import { createValidator } from './validator.ts';
import { SCHEMA, SCHEMA_FILE } from '../../build/chart-schema.ts';

const KEY = `age1${'q'.repeat(58)}`;

const RENDERED: Record<string, object> = {
  global: { global: { imageRegistry: 'anything' } },
  zeros: {
    backoffLimit: 0,
    successfulJobsHistoryLimit: 0,
    backup: { keepLast: 0 },
    compaction: { retention: 0 },
    defrag: { minFragmentation: 0, minDbSize: 0, quotaUsage: 0, minReclaim: '0', wait: 0 },
  },
  'what is set to null': {
    backup: { keepLast: null, timeout: null },
    compaction: { retention: null, timeout: null },
    defrag: { minDbSize: null, wait: null, timeout: null },
    timeZone: null,
    clusterName: null,
    nodeSelector: null,
    tolerations: null,
    priorityClassName: null,
  },
  'a Pushgateway under a path, a dashboard under a label of its own': {
    metrics: { pushgatewayUrl: 'http://[2001:db8::1]:9091/path/' },
    objectPrefix: null,
    dashboard: { enabled: true, labels: { grafana_dashboard: null, mine: 'yes' } },
    prometheusRule: { enabled: true },
  },
  'to be a part of another chart': { enabled: true },
  'a schedule of the kind "@every"': { schedule: '@every 24h' },
  'no backup where nothing is changed': {
    backup: { enabled: false },
    compaction: { enabled: false },
    defrag: { enabled: false },
  },
  'no backup where that is confirmed': { backup: { enabled: false, skipConfirmed: true } },
  'a store that one of the extra volumes is': {
    backup: { hostPath: '' },
    extraVolumes: [{ name: 'nfs', nfs: { server: 'nfs.example.com', path: '/etcd' } }],
    extraVolumeMounts: [{ name: 'nfs', mountPath: '/backups' }],
  },
  'a bucket of Google': { clusterName: 'c', backup: { store: 'gs://my.backups/etcd' } },
  'a container whose account is in a connection string': {
    clusterName: 'c',
    backup: {
      store: 'azblob://backups',
      azure: { existingSecret: 'azure', variable: 'AZURE_STORAGE_CONNECTION_STRING' },
    },
  },
  'a container whose account is in extraEnv': {
    clusterName: 'c',
    backup: { store: 'azblob://backups' },
    extraEnv: [{ name: 'AZURE_STORAGE_ACCOUNT', value: 'acme' }],
  },
  'encrypted backups without a drill': { backup: { ageRecipients: [KEY] } },
  'a drill of encrypted backups, old and new': {
    backup: { ageRecipients: [KEY] },
    drill: { enabled: true, ageIdentity: { existingSecret: 'backup-key' } },
  },
  'an endpoint without a scheme': { etcd: { endpoints: ['10.0.0.1:2379', '[2001:db8::1]:2379'] } },
  'all that Go takes for a duration': { defrag: { timeout: '1h30m0.5s', wait: '1500ms' } },
  'a deadline just long enough': { activeDeadlineSeconds: 10_850 },
};

/** Arguments of --set that helm converts to a number, or leaves as a string. */
const TYPED = [
  'defrag.minFragmentation=0.3',
  'defrag.wait=0',
  'defrag.minDbSize=104857600',
  'etcd.quotaBytes=8589934592',
  'backup.keepLast=0',
  'compaction.retention=0',
  'etcd.endpoints={https://10.0.0.1:2379,https://10.0.0.2:2379}',
  'nodeSelector.kubernetes\\.io/hostname=node-1',
];

test('the schema reports each mistake once, at its path, in Helm 3 and 4', async (t) => {
  const mistakes = [...INVALID, ...REFUSED, ...STRICTER];
  const rows = mistakes.map(([values]) => values);
  const reported = await validateValues(rows);
  const label = (index: number) => JSON.stringify(rows[index]);
  assert.deepEqual(
    reported.map((problems, index) => `${label(index)} ${problems.map(({ at }) => at).join()}`),
    mistakes.map(([, at], index) => `${label(index)} ${at}`),
  );
  assert.deepEqual(await validateValues(rows, '3.22'), reported);
  assert.doesNotMatch(JSON.stringify(reported), /hunter2/);
  t.assert.snapshot(reported.map(([problem], index) => `${label(index)}\n  ${problem?.message}`).join('\n'));
});

for (const helm of HELM_VERSIONS) {
  test(`helm ${helm} reports nothing for correct values`, async () => {
    const rows = [...VALID, ...ACCEPTED, ...LEFT_TO_APISERVER, ...Object.values(RENDERED)];
    for (const [index, problems] of (await validateValues(rows, helm)).entries())
      assert.deepEqual(problems, [], JSON.stringify(rows[index]));
  });

  test(`helm ${helm} reports all schema errors when it renders the chart`, async () => {
    const values = { backup: { keepLatest: 3, timeout: 30 }, dryRun: 'no' };
    const paths = parseProblems(await renderText({ helm, values }).catch(String)).map(({ at }) => at);
    assert.deepEqual(paths.toSorted(), ['/backup', '/backup/timeout', '/dryRun']);
  });

  test(`helm ${helm} accepts the types that --set infers`, async () => {
    assert.partialDeepStrictEqual(await renderEnv({ helm, set: TYPED }), {
      DEFRAG_MIN_FRAGMENTATION: '0.3',
      DEFRAG_WAIT: '0',
      DEFRAG_MIN_DB_SIZE: '104857600',
      BACKUP_KEEP_LAST: '0',
      ETCDCTL_ENDPOINTS: 'https://10.0.0.1:2379,https://10.0.0.2:2379',
    });
  });
}

test('unusual values that the schema accepts render and pass lint', async () => {
  await renderTexts(Object.values(RENDERED));
  for (const [index, values] of Object.values(RENDERED).entries())
    await runHelm(['lint', '--strict', CHART], { helm: pickHelm(index), values });
});

/** Base values that enable the features under test. */
const AROUND = {
  etcd: { auth: { existingSecret: 'a' } },
  backup: { persistence: { enabled: true } },
  drill: { enabled: true },
};

test('a real kube-apiserver refuses and accepts the same values as the schema', async () => {
  await using cluster = await startCluster();
  await using api = await startApiServer({ etcd: cluster });
  const validate = await createValidator(api);

  async function check(cases: readonly object[], isAccepted: boolean): Promise<void> {
    const rows = cases.map((values) => mergeValues(AROUND, values));
    for (const [index, manifests] of (await renderEach(rows, { withoutSchema: true })).entries()) {
      const errors = (await Promise.all(manifests.map(validate))).filter((text) => text !== undefined);
      assert.equal(errors.length === 0, isAccepted, `${JSON.stringify(cases[index])} ${errors.join(' ')}`);
    }
  }
  await check(
    REFUSED.map(([values]) => values),
    false,
  );
  await check(LEFT_TO_APISERVER, false);
  await check([...STRICTER.map(([values]) => values), ...ACCEPTED], true);
});

test('values.schema.json matches its source in build/chart-schema', async () => {
  const committed: unknown = JSON.parse(await readFile(SCHEMA_FILE, 'utf8'));
  assert.deepEqual(committed, SCHEMA, 'chart/values.schema.json is out of date: npm run docs updates it');
});
