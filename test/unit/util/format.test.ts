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
  type ProgressFields,
  createProgressReporter,
  decodeText,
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

/** Feeds `[ms since the last, bytes]` pairs to a reporter, and returns its reports. */
function listReports(
  totalBytes: number,
  steps: readonly (readonly [ms: number, bytes: number])[],
): ProgressFields[] {
  const all: ProgressFields[] = [];
  let clock = 5_000;
  const pass = createProgressReporter(
    totalBytes,
    (fields) => all.push(fields),
    () => clock,
  );
  for (const [ms, bytes] of steps) {
    clock += ms;
    pass(bytes);
  }
  return all;
}

const times = <T>(count: number, value: T): T[] => Array.from({ length: count }, () => value);
const percents = (fields: readonly ProgressFields[]) => fields.map(({ percent }) => percent);

describe('createProgressReporter', () => {
  test('progress is reported at every 10 % of a slow stream', () => {
    const fields = listReports(100 * MB, times(100, [200, MB] as const));
    assert.deepEqual(percents(fields), [10, 20, 30, 40, 50, 60, 70, 80, 90, 100]);
    assert.deepEqual(fields[4], { percent: 50, bytes: 50 * MB, megabytesPerSecond: 5 });
  });

  test('progress is reported at most once a second', () => {
    const fields = listReports(100 * MB, times(100, [30, MB] as const));
    assert.deepEqual(percents(fields), [34, 68]);
  });

  test('progress is not reported for a stream that ends within a second', () => {
    assert.deepEqual(listReports(100 * MB, times(100, [9, MB] as const)), []);
  });

  test('progress is reported at least every ten seconds', () => {
    const fields = listReports(1_000 * MB, times(30, [1_000, MB] as const));
    assert.deepEqual(percents(fields), [1, 2, 3]);
    assert.deepEqual(fields[0], { percent: 1, bytes: 10 * MB, megabytesPerSecond: 1 });
  });

  test('progress is reported when a stream continues after a long pause', () => {
    assert.deepEqual(percents(listReports(100 * MB, [[60_000, 1]])), [0]);
  });

  test('progress never exceeds 100 %, although the trailer was not announced', () => {
    assert.deepEqual(percents(listReports(10, [[1_000, 42]])), [100]);
  });

  test('progress is reported only in bytes if the total is unknown', () => {
    const fields = listReports(0, times(3, [5_000, MB] as const));
    assert.deepEqual(fields, [{ percent: 0, bytes: 2 * MB, megabytesPerSecond: 0.2 }]);
  });
});

const TEXT = '# für die Sicherung\r\nkey: value\r\n';
const utf16le = Buffer.from(TEXT, 'utf16le');
const utf16be = Buffer.from(utf16le).swap16();

for (const [name, bytes] of [
  ['UTF-8', Buffer.from(TEXT)],
  ['UTF-8 with a byte-order mark, as Notepad writes it', Buffer.from(`\uFEFF${TEXT}`)],
  ['UTF-16 as PowerShell writes it', Buffer.from(`\uFEFF${TEXT}`, 'utf16le')],
  ['UTF-16 in the other byte order', Buffer.from(`\uFEFF${TEXT}`, 'utf16le').swap16()],
  ['UTF-16 without a byte-order mark', utf16le],
  ['UTF-16 in the other byte order, without a byte-order mark', utf16be],
] as const) {
  test(`decodeText reads a file in ${name}`, () => assert.equal(decodeText(bytes), TEXT));
}

test('decodeText reads an empty or binary file without an error', () => {
  assert.equal(decodeText(Buffer.alloc(0)), '');
  assert.equal(decodeText(Buffer.from([0xff])), '\uFFFD');
  assert.equal(decodeText(Buffer.from([0x30, 0x82, 0x01])), '0\uFFFD\u0001');
  assert.equal(decodeText(Buffer.from([0xff, 0xfe])), '');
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
