import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadConfig } from '../../src/config/config.ts';
import { getEnv, type Manifest, getPod } from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { maskHashes } from './node-limit.ts';

/** Values that can mean only one thing: the job reads them as the documented ones, and so do the templates. */

const PLAIN = { endpoints: ['http://127.0.0.1:2379'], tls: { enabled: false } };
const ELSEWHERE = { hostNetwork: false, networkPolicy: { enabled: true } };

/** What people write -> what is documented. */
const SPELLINGS: Record<string, [given: object, documented: object]> = {
  'true and false as text': [
    { dryRun: 'True', objectCounts: 'FALSE', suspend: 'true', runOnInstall: 'false' },
    { dryRun: true, objectCounts: false, suspend: true, runOnInstall: false },
  ],
  'the host network as text': [{ hostNetwork: 'False', networkPolicy: { enabled: 'True' } }, ELSEWHERE],
  'words in capitals': [
    { logLevel: 'WARNING', backup: { compression: 'ZSTD' } },
    { logLevel: 'warn', backup: { compression: 'zstd' } },
  ],
  'durations, which the deadline of the Job adds up': [
    {
      lockTtl: '10 s',
      backup: { timeout: '2 hours' },
      compaction: { timeout: '90 Seconds' },
      defrag: { timeout: '5 min', wait: '1 minute' },
    },
    {
      lockTtl: '10s',
      backup: { timeout: '2h' },
      compaction: { timeout: '90s' },
      defrag: { timeout: '5m', wait: '1m' },
    },
  ],
  'a day': [{ backup: { timeout: '1d' } }, { backup: { timeout: '24h' } }],
  sizes: [
    { etcd: { ...PLAIN, quotaBytes: '8 GiB' }, defrag: { minDbSize: '200MB' } },
    { etcd: { ...PLAIN, quotaBytes: '8Gi' }, defrag: { minDbSize: '200M' } },
  ],
  'percentages, which the alerts compare with': [
    {
      defrag: { minFragmentation: '45%', quotaUsage: '90 %' },
      prometheusRule: { enabled: true, runs: { shrunkTo: '25%' }, etcd: { quota: { info: '65%' } } },
    },
    {
      defrag: { minFragmentation: 0.45, quotaUsage: 0.9 },
      prometheusRule: { enabled: true, runs: { shrunkTo: 0.25 }, etcd: { quota: { info: 0.65 } } },
    },
  ],
  'room on disks': [
    {
      backup: { persistence: { enabled: true, size: '50 GiB' } },
      drill: { enabled: true, sizeLimit: '20gb' },
    },
    { backup: { persistence: { enabled: true, size: '50Gi' } }, drill: { enabled: true, sizeLimit: '20G' } },
  ],
  'numbers with a blank': [
    {
      activeDeadlineSeconds: '20000 ',
      backoffLimit: ' 1',
      compaction: { retention: '10000 ' },
      backup: { keepDaily: '9 ' },
    },
    {
      activeDeadlineSeconds: 20_000,
      backoffLimit: 1,
      compaction: { retention: 10_000 },
      backup: { keepDaily: 9 },
    },
  ],
  'a folder for the store': [{ backup: { store: '/elsewhere' } }, { backup: { store: 'file:///elsewhere' } }],
  'a bucket in capitals, whose ports the policy opens': [
    { ...ELSEWHERE, clusterName: 'c', backup: { store: 'S3://bucket/etcd', s3: { region: 'r' } } },
    { ...ELSEWHERE, clusterName: 'c', backup: { store: 's3://bucket/etcd', s3: { region: 'r' } } },
  ],
  'endpoints in one text, whose ports the policy opens': [
    { ...ELSEWHERE, etcd: { ...PLAIN, endpoints: 'http://a:1;http://b:2\n http://c,' } },
    { ...ELSEWHERE, etcd: { ...PLAIN, endpoints: ['http://a:1', 'http://b:2', 'http://c:2379'] } },
  ],
  'endpoints without a port': [
    { ...ELSEWHERE, etcd: { ...PLAIN, endpoints: ['http://a', ' http://[::1]/ ', '10.0.0.1', 'localhost'] } },
    {
      ...ELSEWHERE,
      etcd: {
        ...PLAIN,
        endpoints: ['http://a:2379', 'http://[::1]:2379', '10.0.0.1:2379', 'localhost:2379'],
      },
    },
  ],
};

/** Everything except the variables of run and guard, whose spelling may differ, and the hash that includes them. */
function withoutVariables(manifests: Manifest[]): Manifest[] {
  const copy = maskHashes(manifests);
  for (const component of [undefined, 'guard'] as const) getPod(copy, component).containers[0].env = [];
  return copy;
}

const rendered = await renderEach(
  Object.values(SPELLINGS).flatMap((pair) => pair.map((one) => ({ etcd: PLAIN, ...one }))),
);

for (const [index, what] of Object.keys(SPELLINGS).entries()) {
  test(`the chart accepts ${what}`, () => {
    const [given = [], documented = []] = rendered.slice(2 * index);
    assert.deepEqual(withoutVariables(given), withoutVariables(documented));
    assert.deepEqual(loadConfig(getEnv(given)), loadConfig(getEnv(documented)));
    assert.deepEqual(loadConfig(getEnv(given, 'guard')), loadConfig(getEnv(documented, 'guard')));
  });
}
