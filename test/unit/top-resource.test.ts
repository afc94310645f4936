import assert from 'node:assert/strict';
import { test } from 'node:test';
import { estimateSpace, type GroupSample } from '../../src/guard/estimate/space.ts';
import { findTopResource } from '../../src/guard/estimate/top-resource.ts';
import { MIB } from '../support/util/units.ts';

const COUNTS = new Map([
  ['configmaps', 1000],
  ['secrets', 500],
]);

const sampleOf = (group: string, valueBytes: number): [string, GroupSample] => [
  group,
  {
    isComplete: true,
    newSizes: Array.from({ length: 20 }, () => valueBytes),
    newKeys: COUNTS.get(group) ?? 0,
    rewrittenKeys: 0,
    histories: [],
    deleted: { all: 0, removable: 0 },
  },
];

async function findTop(...groups: [string, GroupSample][]) {
  const sample = { groups: new Map(groups), busiest: [], bytesPerRevision: 0 };
  const space = estimateSpace({
    status: { dbSize: 60 * MIB, dbSizeInUse: 60 * MIB },
    revisions: { revision: 1500, compactRevision: 1500, target: 1500 },
    isKubernetes: true,
    counts: COUNTS,
    past: undefined,
    sample,
  });
  const census = {
    byGroup: COUNTS,
    byPrefix: new Map(),
    findLargestNamespace: async () => undefined,
    findNewPrefix: async () => undefined,
  };
  return (await findTopResource(census, space, sample, undefined))?.resource;
}

test('a sample that was interrupted before the largest resource names no other', async () => {
  assert.equal(await findTop(sampleOf('configmaps', 2000), sampleOf('secrets', 100_000)), 'secrets');
  assert.equal(await findTop(sampleOf('configmaps', 2000)), undefined);
  assert.equal(await findTop(), undefined);
});

test('a sample that was interrupted after the largest resource names it', async () => {
  assert.equal(await findTop(sampleOf('secrets', 100_000)), 'secrets');
});
