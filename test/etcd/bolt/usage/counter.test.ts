import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { limitUsage, type Usage } from '../../../../src/bolt/usage/usage.ts';
import { SEED } from '../../../runner/seed.ts';
import { createRandom } from '../../../support/util/random.ts';
import { MIB } from '../../../support/util/units.ts';
import { countRevisions, createCounting, computeReferenceTotal, type Revision } from './revisions.ts';

const HISTORY: Revision[] = [
  { key: '/registry/pods/shop/web-0', main: 2, bytes: 100 },
  { key: '/registry/pods/shop/web-1', main: 3, bytes: 300 },
  { key: '/registry/pods/shop/web-0', main: 4, bytes: 120 },
  { key: '/registry/nodes/cp-1', main: 5, bytes: 50 },
  { key: '/registry/pods/shop/web-1', main: 6 },
  { key: '/registry/secrets/kube-system/token', main: 6, sub: 1, bytes: 10 },
  { key: '/registry/cert-manager.io/certificates/shop/tls', main: 7, bytes: 1 },
  { key: '/registry/services/specs/shop/web', main: 8, bytes: 2 },
  { key: 'compact_rev_key', main: 9, bytes: 4 },
];

describe('usage', () => {
  test('usage is reported by resource, by namespace and by key', () => {
    assert.deepEqual(countRevisions(HISTORY), {
      total: { keys: 6, revisions: 9, liveBytes: 187, historyBytes: 400 },
      resources: [
        { resource: 'pods', keys: 1, revisions: 4, liveBytes: 120, historyBytes: 400 },
        { resource: 'nodes', keys: 1, revisions: 1, liveBytes: 50, historyBytes: 0 },
        { resource: 'secrets', keys: 1, revisions: 1, liveBytes: 10, historyBytes: 0 },
        { resource: '(other keys)', keys: 1, revisions: 1, liveBytes: 4, historyBytes: 0 },
        { resource: 'services', keys: 1, revisions: 1, liveBytes: 2, historyBytes: 0 },
        { resource: 'certificates.cert-manager.io', keys: 1, revisions: 1, liveBytes: 1, historyBytes: 0 },
      ],
      namespaces: [
        { namespace: 'shop', keys: 3, revisions: 6, liveBytes: 123, historyBytes: 400 },
        { namespace: '', keys: 2, revisions: 2, liveBytes: 54, historyBytes: 0 },
        { namespace: 'kube-system', keys: 1, revisions: 1, liveBytes: 10, historyBytes: 0 },
      ],
      largest: [
        { key: '/registry/pods/shop/web-0', bytes: 120 },
        { key: '/registry/nodes/cp-1', bytes: 50 },
        { key: '/registry/secrets/kube-system/token', bytes: 10 },
        { key: 'compact_rev_key', bytes: 4 },
        { key: '/registry/services/specs/shop/web', bytes: 2 },
        { key: '/registry/cert-manager.io/certificates/shop/tls', bytes: 1 },
      ],
      mostRevised: [
        { key: '/registry/pods/shop/web-0', revisions: 2 },
        { key: '/registry/pods/shop/web-1', revisions: 2 },
        { key: '/registry/cert-manager.io/certificates/shop/tls', revisions: 1 },
        { key: '/registry/nodes/cp-1', revisions: 1 },
        { key: '/registry/secrets/kube-system/token', revisions: 1 },
        { key: '/registry/services/specs/shop/web', revisions: 1 },
        { key: 'compact_rev_key', revisions: 1 },
      ],
      objectPrefix: '/registry/',
      prefixes: [],
      deletedBytes: 200,
    });
  });

  test('usage is counted as of a revision, without the lock key and the empty key', () => {
    const others: Revision[] = [
      { key: '/registry/pods/shop/web-0', main: 11, bytes: 9 },
      { key: 'etcd-upkeep/lock', main: 10, bytes: 9 },
      { key: 'etcd-upkeep/lock/1', main: 10, bytes: 9 },
      { key: '', main: 10, bytes: 9 },
    ];
    const revision = 10;
    assert.deepEqual(
      countRevisions([...HISTORY, ...others], { revision }),
      countRevisions(HISTORY, { revision }),
    );
  });

  test('the usage of a recreated key, or of one changed twice in a transaction, is that of its last value', () => {
    const key = '/registry/pods/shop/web';
    const all: Revision[] = [
      { key, main: 2, bytes: 7 },
      { key, main: 3 },
      { key, main: 4, bytes: 5 },
      { key, main: 5 },
      { key, main: 5, sub: 1, bytes: 3 },
    ];
    for (const one of [all, all.toReversed()]) {
      const usage = countRevisions(one);
      assert.deepEqual(usage?.total, { keys: 1, revisions: 5, liveBytes: 3, historyBytes: 12 });
      assert.deepEqual([usage?.largest, usage?.mostRevised], [[{ key, bytes: 3 }], [{ key, revisions: 5 }]]);
    }
  });

  test('usage figures can exceed 32 bits', () => {
    const all = Array.from({ length: 9 }, (_, at) => ({
      key: '/registry/a/b',
      main: at + 2,
      bytes: 2 ** 30,
    }));
    assert.deepEqual(countRevisions(all)?.total, {
      keys: 1,
      revisions: 9,
      liveBytes: 2 ** 30,
      historyBytes: 2 ** 33,
    });
  });

  test('usage needs the object prefix if Kubernetes uses a custom one', () => {
    const all = [
      { key: '/k8s/pods/shop/web', main: 2, bytes: 1 },
      { key: '/registry/pods/a/b', main: 3, bytes: 1 },
    ];
    const usage = countRevisions(all, { objectPrefix: '/k8s/' });
    assert.deepEqual(
      usage?.resources.map(({ resource }) => resource),
      ['(other keys)', 'pods'],
    );
    assert.deepEqual(
      usage?.namespaces.map(({ namespace }) => namespace),
      ['', 'shop'],
    );
  });
});

test('a key segment is a namespace only if another segment follows', () => {
  const spaces: [key: string, namespace: string][] = [
    ['pods/shop/web', 'shop'],
    ['pods/shop/web/x', 'shop'],
    ['pods/shop/', ''],
    ['pods/shop', ''],
    ['pods', ''],
    ['', ''],
    ['pods//web', ''],
    ['services/specs/shop/web', 'shop'],
    ['services/specs/web', ''],
    ['apiextensions.k8s.io/customresourcedefinitions/certificates.cert-manager.io', ''],
    ['cert-manager.io/certificates/shop/tls', 'shop'],
  ];
  for (const [key, namespace] of spaces) {
    const usage = countRevisions([{ key: `/registry/${key}`, main: 2, bytes: 1 }]);
    assert.equal(usage?.namespaces[0]?.namespace, namespace, key);
  }
});

test('usage counts revisions correctly in any order', () => {
  const random = createRandom(SEED);
  const history = Array.from({ length: 10_000 }, (_, at): Revision => {
    const number = Math.floor(random.next() ** 2 * 3000);
    const bytes = random.next() < 0.1 ? undefined : random.below(5000);
    return { key: `/registry/pods/ns-${number % 70}/pod-${number}`, main: 2 + at, sub: 0, bytes };
  });
  const inOrder = countRevisions(history);
  assert.deepEqual(inOrder?.total, computeReferenceTotal(history));
  assert.equal(inOrder?.namespaces.length, 51);
  assert.deepEqual(countRevisions(random.shuffle(history)), inOrder);
  assert.deepEqual(countRevisions(history.toReversed()), inOrder);
});

const many = (count: number): Revision[] =>
  Array.from({ length: count }, (_, at) => ({ key: `/registry/pods/shop/${at}`, main: at + 2, bytes: 1 }));

describe('the memory of the usage counter', () => {
  test('usage is undefined if there is not enough memory', () => {
    assert.equal(countRevisions(many(1), { maxBytes: 1 * MIB }), undefined);
    assert.equal(countRevisions(many(1), { maxBytes: 6 * MIB })?.total.keys, 1);
  });

  test('usage takes about 40 bytes per key, and a counter that gives up releases its memory', () => {
    const [ample, tight] = [createCounting({ maxBytes: 128 * MIB }), createCounting({ maxBytes: 6 * MIB })];
    const before = ample.takenBytes();
    for (const one of many(200_000)) for (const counter of [ample, tight]) counter.see(one);
    const each = (ample.takenBytes() - before) / 200_000;
    assert.ok(before < 4 * MIB && each < 42, `${before} and ${each} bytes`);
    assert.equal(ample.usage()?.total.keys, 200_000);
    assert.equal(tight.usage(), undefined);
    // Only the key IDs are left.
    assert.equal(tight.takenBytes(), 200_000 * 8 + 2 ** 18 * 4);
  });

  test('usage memory is bounded for many resources and namespaces: late ones count as other', () => {
    const all = Array.from({ length: 20_000 }, (_, at) => ({
      key: `/registry/r${at}/n${at}/${'x'.repeat(2000)}`,
      main: at + 2,
      bytes: 1,
    }));
    const counter = createCounting({ maxBytes: 128 * MIB });
    for (const one of all) counter.see(one);
    assert.ok(counter.takenBytes() < 16 * MIB);
    const usage = counter.usage(100_000);
    assert.deepEqual([usage?.resources.length, usage?.resources.at(-1)?.resource], [4095, 'other']);
    assert.equal(usage?.resources.at(-1)?.keys, 20_000 - 4094);
    assert.equal(usage?.namespaces.at(-1)?.namespace, 'other');
  });
});

const pod = (name: string | number): string => `/registry/pods/shop/${name}`;

describe('the top keys of the usage', () => {
  test('the top keys are exact among many keys, in any order', () => {
    const all = Array.from(
      { length: 40_000 },
      (_, at): Revision => ({ key: pod(at), main: at + 2, bytes: at }),
    );
    const largest = Array.from({ length: 50 }, (_, at) => ({ key: pod(39_999 - at), bytes: 39_999 - at }));
    for (const one of [all, all.toReversed()]) assert.deepEqual(countRevisions(one)?.largest, largest);
  });

  test('the largest keys are ranked by their current values, not by earlier ones', () => {
    const had = Array.from(
      { length: 5000 },
      (_, at): Revision => ({ key: pod(at), main: at + 2, bytes: 2 ** 20 }),
    );
    const gone = had.map(({ key, main }): Revision => ({ key, main: main + 10_000 }));
    const small = Array.from(
      { length: 60 },
      (_, at): Revision => ({ key: pod(`s${at}`), main: 9000, bytes: 99 - at }),
    );
    const largest = Array.from({ length: 50 }, (_, at) => ({ key: pod(`s${at}`), bytes: 99 - at }));
    for (const order of [
      [had, gone, small],
      [gone, had, small],
      [had, small, gone],
      [small, gone, had],
    ])
      assert.deepEqual(countRevisions(order.flat())?.largest, largest);
  });

  test('the most revised keys are exact, however few revisions of each arrive together', () => {
    const all = Array.from(
      { length: 60_000 },
      (_, at): Revision => ({ key: pod(at % 6000), main: at + 2, bytes: 1 }),
    );
    const more = Array.from({ length: 60 }, (_, at): Revision[] =>
      Array.from({ length: at + 1 }, (_more, next) => ({ key: pod(at * 90), main: 70_000 + next, sub: at })),
    ).flat();
    const most = Array.from({ length: 50 }, (_, at) => ({ key: pod((59 - at) * 90), revisions: 70 - at }));
    for (const order of [
      [all, more],
      [more, all],
    ])
      assert.deepEqual(countRevisions(order.flat())?.mostRevised, most);
  });

  test('long keys are found among the top keys, with truncated names', () => {
    const all = Array.from(
      { length: 4000 },
      (_, at): Revision => ({
        key: pod(at < 2000 ? at : `${String(at).padStart(5, '0')}${'x'.repeat(3000)}`),
        main: at + 2,
        bytes: at,
      }),
    );
    const [first] = countRevisions(all)?.largest ?? [];
    assert.equal(first?.bytes, 3999);
    assert.equal(first?.key.length, 1024);
    assert.match(first?.key ?? '', /^\/registry\/pods\/shop\/03999x+\.\.\.$/);
  });
});

const figures = (bytes: number) => ({ keys: 1, revisions: 2, liveBytes: bytes, historyBytes: 1 });

const USAGE: Usage = {
  total: { keys: 5, revisions: 10, liveBytes: 100, historyBytes: 5 },
  resources: ['pods', 'other', 'secrets', '(other keys)', 'nodes'].map((resource, at) => ({
    resource,
    ...figures(40 - 10 * at),
  })),
  namespaces: ['a', '', 'b'].map((namespace, at) => ({ namespace, ...figures(40 - 10 * at) })),
  largest: [],
  mostRevised: [],
};

const together = (...bytes: number[]) => ({
  keys: bytes.length,
  revisions: 2 * bytes.length,
  liveBytes: bytes.reduce((sum, one) => sum + one, 0),
  historyBytes: bytes.length,
});

test('limitUsage sums the rest as other, lists keys that are not objects, and repeats no name', () => {
  const { resources, namespaces } = limitUsage(USAGE, 2);
  assert.deepEqual(resources, [
    { resource: 'pods', ...figures(40) },
    { resource: '(other keys)', ...figures(10) },
    { resource: 'other', ...together(30, 20, 0) },
  ]);
  assert.deepEqual(namespaces, [
    { namespace: 'a', ...figures(40) },
    { namespace: '', ...figures(30) },
    { namespace: 'other', ...together(20) },
  ]);
});

test('limiting the usage twice gives the same result as limiting it once', () => {
  assert.deepEqual(limitUsage(limitUsage(USAGE, 3), 2), limitUsage(USAGE, 2));
  assert.deepEqual(limitUsage(USAGE, 5).namespaces, USAGE.namespaces);
});
