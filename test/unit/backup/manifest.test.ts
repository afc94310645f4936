import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { formatManifest, MAX_STRING_LENGTH, parseManifest } from '../../../src/backup/manifest.ts';
import { sumFigures } from '../../../src/bolt/usage/usage.ts';
import { buildManifest } from '../../support/backups/sample-manifest.ts';
import { assertMentions } from '../../support/util/mentions.ts';

test('parseManifest reads what formatManifest wrote', () => {
  const manifest = buildManifest();
  assert.deepEqual(parseManifest(formatManifest(manifest)), { ok: true, value: manifest });
});

test('the usage in a manifest round-trips with any key', () => {
  const figures = { keys: 2, revisions: 3, liveBytes: 2 ** 40, historyBytes: 5 };
  const usage = {
    total: figures,
    resources: [{ resource: 'pods', ...figures }],
    namespaces: [{ namespace: '', ...figures }],
    largest: [{ key: `/registry/pods/${'x'.repeat(1009)}`, bytes: 2 ** 33 }],
    mostRevised: [{ key: '\u0000\u001b[2J\u202e\udcff', revisions: 3 }],
  };
  const manifest = buildManifest({ usage });
  assert.deepEqual(parseManifest(formatManifest(manifest)), { ok: true, value: manifest });
});

test('the optional fields of a manifest may be missing', () => {
  const { hashKV: _hash, node: _node, ...manifest } = buildManifest();
  assert.deepEqual(parseManifest(formatManifest(manifest)), { ok: true, value: manifest });
});

test('a manifest is indented, and ends with a line feed', () => {
  const text = formatManifest(buildManifest());
  assert.match(text, /^\{\n {2}"format": 1,\n/);
  assert.ok(text.endsWith('}\n'));
});

test('parseManifest accepts fields of a later version', () => {
  const text = JSON.stringify({ ...buildManifest(), drilledAt: '2027-01-01T00:00:00Z' });
  assert.deepEqual(parseManifest(text), { ok: true, value: buildManifest() });
});

/** The sample with the field at `path` set to `value`, or left out. */
function withField(path: string, value?: unknown): string {
  const manifest: Record<string, unknown> = { ...buildManifest() };
  const [first = '', second] = path.split('.');
  if (second === undefined) manifest[first] = value;
  else manifest[first] = { ...Object(manifest[first]), [second]: value };
  return JSON.stringify(manifest);
}

const long = 'x'.repeat(MAX_STRING_LENGTH + 1);
const BROKEN: [path: string, value: unknown][] = [
  ['format', 2],
  ['format', '1'],
  ['format', undefined],
  ['name', 5],
  ['cluster', undefined],
  ['cluster', ['a']],
  ['cluster.id', 12],
  ['cluster.name', undefined],
  ['member.id', null],
  ['etcdVersion', 3.6],
  ['revision', '4711'],
  ['revision', -1],
  ['revision', 1.5],
  ['revision', 2 ** 53],
  ['raftTerm', null],
  ['raftAppliedIndex', undefined],
  ['startedAt', 'yesterday'],
  ['startedAt', '2026-03-05T02:15:00+01:00'],
  ['finishedAt', '2026-13-05T02:15:00Z'],
  ['raw.size', -5],
  ['raw.sha256', 'A'.repeat(64)],
  ['stored.size', '5'],
  ['stored.sha256', 'b'.repeat(63)],
  ['compression', 'lz4'],
  ['encryption', null],
  ['encryption.recipients', 'age1x'],
  ['keys', undefined],
  ['hashKV', null],
  ['hashKV.compactRevision', -2],
  ['node', 7],
  ['problems', [1]],
  ['createdBy.name', 'another'],

  ['name', long],
  ['cluster.name', long],
  ['cluster.id', 'f'.repeat(17)],
  ['member.id', ''],
  ['member.name', long],
  ['node', long],
  ['node', `x${'😀'.repeat(MAX_STRING_LENGTH / 2)}`],
  ['problems', [long]],
  ['problems', Array.from({ length: 101 }, () => 'x')],
  ['encryption.recipients', Array.from({ length: 5000 }, () => 'x')],
  ['startedAt', `2026-03-05T02:15:00.${'0'.repeat(500)}Z`],
  ['startedAt', '2026-02-30T02:15:00Z'],
  ['keys', 1e308],
  ['raw.size', 2 ** 53],
];

function getProblem(text: string): string {
  const parsed = parseManifest(text);
  return parsed.ok ? assert.fail(`accepted: ${text.slice(0, 2000)}`) : parsed.problem;
}

test('parseManifest refuses an invalid or oversized field, and names it', (t) => {
  const problems = BROKEN.map(([path, value]) => {
    const problem = getProblem(withField(path, value));
    assertMentions(problem, path);
    return `${JSON.stringify(value)?.slice(0, 30)}: ${problem}`;
  });
  t.assert.snapshot(problems.join('\n'));
});

test('parseManifest refuses anything but a JSON object, and JSON that is nested deeper than the stack', (t) => {
  const cut = formatManifest(buildManifest()).slice(0, 100);
  const deep = '['.repeat(500_000);
  const nested = `{"problems": ${deep}${']'.repeat(500_000)}}`;
  t.assert.snapshot(['', 'bytes', cut, '\0\0\0', deep, 'null', '[]', '"text"', '1', nested].map(getProblem));
});

test('names from Object.prototype are not manifest fields', () => {
  assertMentions(
    getProblem(withField('name').replace('{', `{"__proto__":{"name":"${buildManifest().name}"},`)),
    'name',
  );
});

test('a flag in a manifest is set whatever its value, and an invalid lineage is dropped', () => {
  for (const flag of ['rescue', 'uncompared', 'keepsHistory'])
    for (const value of [true, false, null])
      assert.deepEqual(parseManifest(withField(flag, value)), {
        ok: true,
        value: buildManifest({ [flag]: true }),
      });
  for (const lineage of [null, 'x', { clusterId: 'another', restoredAt: '2026-03-01T00:00:00Z' }])
    assert.deepEqual(parseManifest(withField('lineage', lineage)), { ok: true, value: buildManifest() });
});

describe('an oversized manifest', () => {
  test('formatManifest truncates oversized fields, so that the manifest can be read again', () => {
    const manifest = buildManifest({
      member: { id: '1', name: long },
      etcdVersion: long,
      node: long,
      problems: Array.from({ length: 300 }, () => long),
    });
    const read = parseManifest(formatManifest(manifest));
    assert.ok(read.ok, JSON.stringify(read));
    const { member, node, problems } = read.value;
    assert.deepEqual(
      [member.name.length, node?.length, problems.length],
      [MAX_STRING_LENGTH, MAX_STRING_LENGTH, 100],
    );
    assert.match(member.name, /x\.\.\.$/);
  });

  test('formatManifest truncates the usage, whatever keys it has', () => {
    const figures = { keys: 1, revisions: 1, liveBytes: 2 ** 49, historyBytes: 2 ** 49 };
    const sixty = Array.from({ length: 60 }, (_, at) => at);
    for (const sign of ['x', '\u0000', '\udcff', 'ü', '✓', '😀']) {
      const name = (at: number): string => `${at}${sign.repeat(2000)}`;
      const usage = {
        total: figures,
        resources: sixty.map((at) => ({ resource: name(at), ...figures })),
        namespaces: sixty.map((at) => ({ namespace: name(at), ...figures })),
        largest: sixty.map((at) => ({ key: name(at), bytes: at })),
        mostRevised: sixty.map((at) => ({ key: name(at), revisions: at })),
      };
      const text = formatManifest(buildManifest({ usage }));
      assert.ok(Buffer.byteLength(text) < 2 ** 18, `${Buffer.byteLength(text)} bytes`);
      const read = parseManifest(text);
      assert.ok(read.ok, JSON.stringify(read));
      const { resources = [], namespaces = [], largest = [], mostRevised = [] } = read.value.usage ?? {};
      assert.deepEqual([resources.length, namespaces.length], [51, 51]);
      assert.deepEqual([largest.length, mostRevised.length], [50, 50]);
      assert.deepEqual(resources.at(-1), {
        resource: 'other',
        ...sumFigures(sixty.slice(50).map(() => figures)),
      });
      assert.equal(largest[0]?.key.slice(0, 150), name(0).slice(0, 150));
    }
  });
});
