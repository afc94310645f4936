import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadConfig } from '../../src/config/config.ts';
import { getEnv, renderText } from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { validateValues } from './schema.ts';

/** The bounds of what a run accepts: an install should refuse what would end a run with exit code 2. */

const PLAIN = { endpoints: ['http://127.0.0.1:2379'], tls: { enabled: false } };

/** A value's path -> valid values at its bounds, and invalid ones just beyond. */
const BOUNDS: Record<string, { right: unknown[]; wrong: unknown[] }> = {
  'compaction.retention': {
    right: [0, '0', 999_999_999_999_999, '999999999999999', ' 1'],
    wrong: [-1, '-1', 1.5, 2 ** 53, '9007199254740992', '1e3', '1 0'],
  },
  'backup.keepLast': { right: [0, '0', 999_999_999_999_999], wrong: [-1, 2 ** 53, '+1'] },
  'backup.timeout': {
    right: ['1ms', '0.5ms', '24h', '1440m', '86400s', '23h60m', '1d', '23 hours 60 mins', '1 Day'],
    wrong: [
      '0',
      '0s',
      '0h0m',
      '25h',
      '23h61m',
      '86400.5s',
      '-1m',
      '1d1s',
      '5',
      '5M',
      '1 month',
      '23 hours 61 mins',
    ],
  },
  'drill.kubernetes.startupTimeout': { right: ['1ms', '24h'], wrong: ['0s', '24h1s', '2'] },
  'browse.ttl': { right: ['1s', '24h', '1h30m'], wrong: ['0', '0s', '23h61m', '2d', 60] },
  'etcd.dialTimeout': { right: ['1ms', '24h'], wrong: ['0ms', '24h1s'] },
  'defrag.wait': { right: [0, '0', '0s', '24h', '1h30m0.5s'], wrong: [1, '1', '24h0m1s', '-1s'] },
  lockTtl: {
    right: ['1s', '60s', '3600s', '60m', '1h', '59m59s', '10 s', '1 Hour'],
    wrong: ['0s', '3601s', '61m', '2h', '1500ms', '60m1s'],
  },
  'etcd.quotaBytes': {
    right: [
      '',
      1,
      '1',
      '999T',
      '1.5Gi',
      '0.5Ki',
      '1.001k',
      999_999_999_999_999,
      '2GB',
      '8 GiB',
      '8gi',
      '1 byte',
    ],
    wrong: [0, '0', ' 0 GB', '0Gi', '0.0', '1.1Gi', '1.0001k', '0.5', '8Pi', '9Pi', 2 ** 53, '2g', '-1'],
  },
  'defrag.minDbSize': { right: [0, '0', '100Mi', '0.25Gi', '100MB'], wrong: [-1, '0.3', '0.3B', '1m'] },
  'defrag.minFragmentation': {
    right: [0, 1, '0', '1', '.5', '0.45', 0.000_000_000_1, 0.000_000_1, 0.999_999_999, '45%', '0 %', '100%'],
    wrong: [-0.1, 1.1, '1.1', '101%', '0.45%', '45', 45, '0,45', '2'],
  },
  'etcd.endpoints': {
    right: [
      ['http://127.0.0.1:65535'],
      ['http://a.b-c_d.svc.:1', 'http://[2001:db8::1]:2379/'],
      ['127.0.0.1:2379'],
      ['http://a', 'http://[::1]/', '10.0.0.1', ' localhost '],
      'http://a:1; http://b\nhttp://c,',
    ],
    wrong: [
      'http://127.0.0.1:65536',
      'http://127.0.0.1:0',
      'http://256.0.0.1:1',
      'http://1.2.3:1',
      'http://-a:1',
      'http://a..b:1',
      'http://a b:1',
      'http://u:p@a:1',
      'unix://a:1',
      'hunter2',
      'http://a:1/b',
      'http://a/b',
      'http://1.2.3',
    ].map((endpoint) => [endpoint]),
  },
  'backup.store': {
    right: ['file:///a', 's3://buc', 's3://b.u_c-k/a b?forcePathStyle=true', '/a', 'file:/a', 'S3://buc '],
    wrong: [
      'file://a',
      '//a/b',
      'a',
      'file:///a?b',
      's3://ab',
      's3://-ab',
      's3://a:80/b',
      's3://abc#d',
      's3://u:p@abc',
    ],
  },
  'backup.s3.endpoint': {
    right: ['', 'http://minio:9000', 'https://[::1]:1/a', 'https://s3.example.com'],
    wrong: ['minio:9000', 'http://a:65536', 'http://u:p@a', 'http:// a', 'http:///a'],
  },
  'backup.s3.region': { right: ['', 'eu-central-1'], wrong: ['-eu', 'eu central', 'x'.repeat(64)] },
  'metrics.pushgatewayUrl': {
    right: ['', 'http://a:1', 'https://[::1]:65535/a/', 'http://a.b'],
    wrong: ['http://a:65536', 'http://a:b', 'a:9091', 'http://u:p@a', 'http://a#b', 'http://[::1'],
  },
  clusterName: { right: ['', 'a', `a${'.'.repeat(62)}`], wrong: ['.a', 'a'.repeat(64), 'ä'] },
  objectPrefix: {
    right: ['/', 'by-dev/meta/', `/${'a'.repeat(200)}`],
    wrong: ['a b', `/${'a'.repeat(201)}`, '/ä'],
  },
};

function getValues(path: string, value: unknown): object {
  const [head = '', ...rest] = path.split('.').toReversed();
  const values: Record<string, unknown> = rest.reduce<Record<string, unknown>>(
    (inner, key) => ({ [key]: inner }),
    { [head]: value },
  );
  const { etcd, ...others } = values;
  return { clusterName: 'c', ...others, etcd: { ...PLAIN, ...(typeof etcd === 'object' ? etcd : {}) } };
}

for (const [path, { right, wrong }] of Object.entries(BOUNDS)) {
  test(`the chart accepts exactly what a run accepts at the bounds of ${path}`, async () => {
    for (const [index, manifests] of (await renderEach(right.map((one) => getValues(path, one)))).entries())
      assert.doesNotThrow(() => loadConfig(getEnv(manifests)), JSON.stringify(right[index]));
    const rows = wrong.map((one) => getValues(path, one));
    for (const [index, problems] of (await validateValues(rows)).entries()) {
      const details = JSON.stringify([wrong[index], problems]);
      assert.ok(problems.length <= 1, details);
      // The schema cannot add durations, so a template does.
      if (problems.length === 0)
        await assert.rejects(renderText({ values: rows[index] ?? {} }), /execution error.*24h/s, details);
    }
  });
}
