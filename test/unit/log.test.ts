import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { truncateFields, withOneTypeEach } from '../../src/log.ts';
import { findTypeConflicts } from '../support/run/field-types.ts';

const many = <T>(count: number, item: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => item(index));
const bytesOf = (line: object): number => Buffer.byteLength(JSON.stringify(line));

describe('a log field has one type in all lines', () => {
  test('a log field keeps one type if resources of two API groups have the same name', () => {
    const first = { 'networkpolicies.crd.projectcalico.org': 3, 'widgets.example.com': 2 };
    const second = { ...first, networkpolicies: 1, 'widgets.example.com.au': 1, 'x..y': 1, '.z': 1, _z: 4 };
    const renamed = { networkpolicies_crd_projectcalico_org: 3, 'widgets.example.com': 2 };
    const lines = [first, second].map((byResource) => withOneTypeEach({ objects: { byResource } }));
    assert.deepEqual(lines, [
      { objects: { byResource: renamed } },
      {
        objects: {
          byResource: { ...renamed, networkpolicies: 1, widgets_example_com_au: 1, x__y: 1, _z: 5 },
        },
      },
    ]);
    assert.deepEqual(findTypeConflicts(lines), []);
  });
});

describe("a log line never exceeds containerd's limit", () => {
  test('a short log line is not truncated', () => {
    const line = { msg: 'report', warnings: many(50, (index) => `warning ${index}`) };
    assert.equal(truncateFields(line), line);
  });

  test('a long log line first loses the last items of the usage lists, and names those lists', () => {
    const resources = many(50, (index) => ({
      resource: `things${index}.example.com`,
      keys: index,
      liveBytes: 10 ** 9,
    }));
    const namespaces = many(200, (index) => ({
      namespace: `team-${index}`,
      keys: index,
      historyBytes: 10 ** 9,
    }));
    const warnings = many(30, (index) => `warning ${index}`);
    const line = { msg: 'report', warnings, usage: { total: { keys: 1 }, resources, namespaces } };
    assert.deepEqual(truncateFields(line), {
      ...line,
      usage: { ...line.usage, resources: resources.slice(0, 20), namespaces: namespaces.slice(0, 20) },
      shortened: ['usage.resources', 'usage.namespaces'],
    });
  });

  test('a long log line loses the usage if it is still too long', () => {
    const members = many(9, (index) => ({ name: `m${index}`, reason: 'x'.repeat(3_000) }));
    const largest = many(10, () => ({ key: 'x'.repeat(3_000) }));
    const mostRevised = many(10, () => ({ key: 'x'.repeat(3_000) }));
    const steps = Object.fromEntries(many(60, (index) => [`step${index}`, { reason: 'x'.repeat(3_000) }]));
    const short = truncateFields({ msg: 'report', members, steps, usage: { largest, mostRevised } });
    assert.ok(bytesOf(short) < 16_384, `${bytesOf(short)}`);
    assert.ok(!('usage' in short) && Array.isArray(short.shortened) && short.shortened.includes('usage'));
  });

  for (const [what, line] of [
    ['a string', { error: 'x'.repeat(100_000) }],
    ['a string of multi-byte characters', { error: '👩‍👩‍👧‍👦'.repeat(10_000) }],
    ['one item', { warnings: ['x'.repeat(100_000)] }],
    ['one object in a list', { members: [{ name: 'm0', reason: 'x'.repeat(100_000) }] }],
    ['figures', { byResource: Object.fromEntries(many(5_000, (index) => [`kind${index}`, 5_000 - index])) }],
  ] as const) {
    test(`a log line is shortened: ${what}`, () => {
      const short = truncateFields(line);
      assert.ok(bytesOf(short) < 16_384);
      assert.ok(Array.isArray(short.shortened) && short.shortened.length > 0);
      assert.deepEqual(findTypeConflicts([{ ...line }, short]), []);
    });
  }
});
