import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toFacts } from '../../../src/backup/loss/compare.ts';
import { parseNodeRecord } from '../../../src/backup/loss/formats.ts';
import { measureFall } from '../../../src/backup/loss/measure.ts';
import { countRevisions } from '../../etcd/bolt/usage/revisions.ts';
import { buildManifest } from '../../support/backups/sample-manifest.ts';

// Several kube-apiservers in one etcd, each below a prefix of its own.

type Objects = Record<string, number>;
type Database = Record<string, Objects>;

const BARE = { clusterroles: 120, namespaces: 5, serviceaccounts: 40 };
const APPLICATIONS = { ...BARE, deployments: 20, secrets: 20, configmaps: 20, 'services/specs': 10 };
const BUSY = { ...APPLICATIONS, jobs: 200, pods: 200, 'tekton.dev/taskruns': 100, 'services/endpoints': 10 };

/** Kamaji's prefixes are NAMESPACE_NAME. Those with a number have one more level in the tree of prefixes. */
const toPrefix = (index: number): string =>
  index % 2 === 0 ? `/default_tenant-${index}/` : `/team_${'x'.repeat(index)}/`;

const buildTenants = (count: number, objects: Objects): Database =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [toPrefix(index), objects]));

function backUp(database: Database, { isEarlier = false, objectPrefix = '/registry/' } = {}) {
  const keys = Object.entries(database).flatMap(([prefix, objects]) =>
    Object.entries(objects).flatMap(([resource, count]) =>
      Array.from({ length: count }, (_, at) => `${prefix}${resource}/namespace-${at % 30}/object-${at}`),
    ),
  );
  const revisions = keys.map((key, at) => ({ key, main: at + 2, bytes: 100 }));
  const usage = countRevisions(revisions, { objectPrefix }) ?? assert.fail();
  if (isEarlier) delete usage.tenants;
  return toFacts(buildManifest({ usage, keys: keys.length, keysWithoutLease: keys.length }));
}

type Facts = ReturnType<typeof backUp>;

function findRule(before: Facts, after: Facts, ignoresApplications = false) {
  const fall = measureFall(before, after, { threshold: 0.5, ignoresApplications });
  return fall && (fall.isApplicationsOnly ? 'applications' : 'total');
}

for (const count of [1, 3, 12, 45]) {
  const [busy, quiet] = [buildTenants(count, BUSY), buildTenants(count, APPLICATIONS)];
  const [before, earlier] = [backUp(busy), backUp(busy, { isEarlier: true })];

  test(`${count} tenants: the end of all Jobs and Pods raises no alarm, nor does their start`, () => {
    assert.equal(findRule(before, backUp(quiet)), undefined);
    assert.equal(findRule(backUp(quiet), before), undefined);
  });

  test(`${count} tenants: the first backup after an upgrade raises no alarm, nor does one after a downgrade`, () => {
    assert.deepEqual([findRule(earlier, before), findRule(before, earlier)], [undefined, undefined]);
  });

  test(`${count} tenants: the loss of the applications of any one raises the alarm, unless that rule is off`, () => {
    for (const index of new Set([0, count - 1])) {
      const after = backUp({ ...busy, [toPrefix(index)]: { ...BARE, pods: 3 } });
      assert.deepEqual([findRule(before, after), findRule(before, after, true)], ['applications', undefined]);
    }
  });

  test(`${count} tenants: a deleted one raises the alarm, and a new one does not`, () => {
    const fewer = backUp(buildTenants(count - 1, BUSY));
    assert.deepEqual(
      [findRule(before, fewer), findRule(fewer, before)],
      [count === 1 ? 'total' : 'applications', undefined],
    );
  });

  test(`${count} tenants: setting OBJECT_PREFIX to one of them raises no alarm, nor does unsetting it`, () => {
    const counted = backUp(busy, { objectPrefix: toPrefix(0) });
    assert.deepEqual([findRule(before, counted), findRule(counted, before)], [undefined, undefined]);
  });
}

test('the largest prefixes in a backup of an earlier version already tell Jobs from applications', () => {
  const earlier = backUp(buildTenants(3, BUSY), { isEarlier: true });
  assert.equal(findRule(earlier, backUp(buildTenants(3, APPLICATIONS))), undefined);
  assert.equal(findRule(earlier, backUp({ ...buildTenants(3, BUSY), [toPrefix(1)]: BARE })), 'applications');
});

test('a deleted tenant with most of the keys raises the alarm, although few of them last', () => {
  const others = buildTenants(3, BARE);
  const before = backUp({ ...others, '/large/': { ...BARE, deployments: 7, pods: 400, replicasets: 400 } });
  assert.equal(findRule(before, backUp(others), true), 'total');
});

test('the only tenant is missed beside a larger cluster, also before its keys are compacted', () => {
  const main = { '/registry/': { ...APPLICATIONS, clusterroles: 300 } };
  const before = backUp({ ...main, '/tenant/': { ...BARE, deployments: 4, pods: 800 } });
  const after = backUp(main);
  const emptied = { ...after, tenants: [{ prefix: '/tenant/', resources: [] }, ...(after.tenants ?? [])] };
  assert.deepEqual([findRule(before, after), findRule(before, emptied)], ['total', 'total']);
  assert.equal(findRule(backUp({ ...main, '/tenant/': APPLICATIONS }), after), 'applications');
});

test('a few applications of each tenant add up', () => {
  const small = buildTenants(5, { ...BARE, deployments: 4 });
  assert.equal(findRule(backUp(small), backUp(buildTenants(5, BARE))), 'applications');
});

test('many Jobs do not hide the loss of most lasting keys', () => {
  const before = backUp(buildTenants(2, { ...BARE, 'example.com/orders': 300 }));
  assert.equal(findRule(before, backUp(buildTenants(2, { ...BARE, jobs: 500 }))), 'total');
});

test('tenants that are not counted in full, or not at all, are not taken for lost', () => {
  const customs = Object.fromEntries(Array.from({ length: 300 }, (_, at) => [`group-${at}.io/things`, 1]));
  const first = { [toPrefix(0)]: { ...APPLICATIONS, ...customs } };
  assert.equal(
    findRule(backUp(first), backUp({ [toPrefix(0)]: { ...BARE, ...customs, ...APPLICATIONS } })),
    undefined,
  );

  const others = buildTenants(60, APPLICATIONS);
  const [largest, smallest] = [BUSY, { ...APPLICATIONS, secrets: 19 }].map((last) =>
    backUp({ ...others, '/last/': last }),
  );
  assert.equal(findRule(largest ?? assert.fail(), smallest ?? assert.fail()), undefined);
});

test("a node's record keeps the tenants", () => {
  const facts = backUp(buildTenants(60, BUSY));
  const record = { format: 1, newest: facts, first: facts, losses: [] };
  assert.deepEqual(parseNodeRecord(JSON.stringify(record))?.newest.tenants, facts.tenants ?? assert.fail());
});
