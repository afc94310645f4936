import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  alignColumns,
  formatAge,
  formatByteRate,
  formatBytes,
  formatCount,
  formatDuration,
  formatMebibytes,
  formatPercent,
  formatRoundedPercent,
  formatTime,
  formatWhen,
  toMegabytesPerSecond,
} from '../../../src/util/format.ts';
import { parseResource } from '../../../src/util/etcd-keys.ts';
import { MIB } from '../../support/util/units.ts';

const MB = 1_000_000;
const DAY = 24 * 60 * 60;

describe('formatting', () => {
  const rows: [what: string, found: string, expected: string][] = [
    ['few bytes', formatBytes(1023), '1023 B'],
    ['bytes in the largest unit of which there is one', formatBytes(1.5 * MIB), '1.5 MiB'],
    ['bytes beyond the largest unit', formatBytes(2 ** 51), '2048.0 TiB'],
    ['bytes in one unit', formatMebibytes(2 ** 31), '2048.0 MiB'],
    ['bytes a second', formatByteRate(3 * MIB), '3.0 MiB/s'],
    ['a share just below a threshold', formatPercent(0.44999), '44.9 %'],
    ['a share without a decimal', formatPercent(0.45), '45 %'],
    ['a share to the nearest', formatRoundedPercent(0.44999), '45.0 %'],
    ['seconds', formatDuration(119.96), '120.0 s'],
    ['minutes', formatDuration(150), '2.5 min'],
    ['hours', formatDuration(7200), '2.0 h'],
    ['an age in seconds', formatAge(119.9), '119s'],
    ['an age in minutes', formatAge(120), '2m'],
    ['an age in hours', formatAge(2 * DAY - 1), '47h'],
    ['an age in days', formatAge(2 * DAY), '2d'],
    ['an age that is yet to come', formatAge(-1), 'in 1s'],
    ['a time', formatTime(new Date(Date.UTC(2026, 10, 22, 2, 17))), '2026-11-22 02:17:00'],
    ['a count', formatCount(12_300), '12,300'],
  ];
  for (const [what, found, expected] of rows) test(what, () => assert.equal(found, expected));
});

describe('toMegabytesPerSecond', () => {
  const rows: [name: string, bytes: number, ms: number, rate: number][] = [
    ['is millions of bytes a second', 535 * MB, 1_000, 535],
    ['has one decimal', 1_234_567, 1_000, 1.2],
    ['is rounded to the nearest', 1_250_001, 1_000, 1.3],
    ['of nothing is nothing', 0, 1_000, 0],
    ['over no time is nothing rather than infinite', 5 * MB, 0, 0],
    ['over a clock that was put back is nothing', 5 * MB, -3, 0],
  ];
  for (const [name, bytes, ms, expected] of rows) {
    test(name, () => assert.equal(toMegabytesPerSecond(bytes, ms), expected));
  }
});

describe('a table on a narrow terminal', () => {
  const long = 'clustervulnerabilityreports.aquasecurity.github.io';
  const table = [
    ['RESOURCE', 'LIVE', 'KEYS'],
    [long, '146.5 KiB', '5'],
    ['configmaps', '39.1 KiB', '20'],
  ];

  test('a narrow table gives a long name its own line, and keeps the columns aligned', () => {
    assert.deepEqual(alignColumns(table, 60), [
      'RESOURCE    LIVE       KEYS',
      long,
      '            146.5 KiB  5',
      'configmaps  39.1 KiB   20',
    ]);
  });

  test('a table keeps one line per row if everything fits, or if wrapping would not help', () => {
    for (const width of [67, Infinity, 10]) assert.equal(alignColumns(table, width).length, 3);
  });

  test('a narrow table wraps the last column at its spaces', () => {
    const lines = alignColumns([['backup', 'from a follower, at the revision that the leader reported']], 40);
    assert.deepEqual(lines, ['backup  from a follower, at the revision', '        that the leader reported']);
  });
});

test('a time is shown with its age, also if it is in the future', (t) => {
  const now = new Date('2026-11-22T05:20:00Z');
  t.assert.snapshot(
    ['2026-11-22T02:17:00.412Z', '2026-11-22T17:20:00Z'].map((time) => formatWhen(time, now)),
  );
});

describe('the resource of a key', () => {
  const keys: [key: string, name: string, part: string][] = [
    ['pods/default/web-0', 'pods', 'pods/'],
    ['namespaces/default', 'namespaces', 'namespaces/'],
    ['minions/cp-1', 'nodes', 'minions/'],
    ['controllers/default/rc', 'replicationcontrollers', 'controllers/'],
    ['ingress/default/web', 'ingresses', 'ingress/'],
    ['services/specs/default/kubernetes', 'services', 'services/specs/'],
    ['services/endpoints/default/kubernetes', 'endpoints', 'services/endpoints/'],
    ['services/other/x', 'services/other', 'services/other/'],
    [
      'cert-manager.io/certificates/shop/tls',
      'certificates.cert-manager.io',
      'cert-manager.io/certificates/',
    ],
    ['a.k8s.io/apiservices/v1.', 'apiservices.a.k8s.io', 'a.k8s.io/apiservices/'],
    ['ranges/serviceips', 'ranges', 'ranges/'],
    ['health', 'health', 'health'],
    ['example.com/only', 'only.example.com', 'example.com/only'],
    ['/empty', '(no name)', '/'],
    ['', '(no name)', ''],
    ['constructor/x', 'constructor', 'constructor/'],
    ['__proto__/x', '__proto__', '__proto__/'],
    ['po ds\n\u0000"/x', 'po?ds??"', 'po ds\n\u0000"/'],
  ];
  for (const [key, name, part] of keys) {
    test(`the resource of the key ${JSON.stringify(key)} is ${name}`, () => {
      assert.deepEqual(parseResource(Buffer.from(key)), { name, length: Buffer.byteLength(part) });
    });
  }

  test('parseResource accepts keys of any bytes and any length', () => {
    assert.equal(parseResource(Buffer.from([0xff, 0xfe, 0x2f, 0x61])).length, 3);
    assert.equal(parseResource(Buffer.from(`${'x'.repeat(5000)}/y`)).name.length, 120);
  });
});
