import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listNextSteps } from '../../../src/backup/loss/advice.ts';
import { describeLoss, toFacts } from '../../../src/backup/loss/compare.ts';
import { type Manifest, truncateUsage } from '../../../src/backup/manifest.ts';
import { CLUSTER, buildManifest } from '../../support/backups/sample-manifest.ts';

const BEFORE = buildManifest({ keys: 5000, keysWithoutLease: 600, revision: 9000, raftAppliedIndex: 9500 });
const LATER = { revision: 9100, raftAppliedIndex: 9700 };
const CLOCK = Date.parse(BEFORE.startedAt);
const RESTORED = { revision: CLOCK - 5000, raftAppliedIndex: 20 };
const OTHER_ID = { cluster: { ...CLUSTER, id: 'abc' } };
const { keysWithoutLease: _, ...RELEASED } = BEFORE;
const figures = (keys: number) => ({ keys, revisions: keys, liveBytes: 0, historyBytes: 0 });
const withEvents = (keys: number, events: number): Partial<Manifest> => ({
  keys,
  usage: {
    total: figures(keys),
    resources: [{ resource: 'events', ...figures(events) }],
    namespaces: [],
    largest: [],
    mostRevised: [],
  },
});

/** Events have leases. */
function withObjects(counts: Record<string, number>): Manifest {
  const keys = Object.values(counts).reduce((sum, count) => sum + count, 0);
  const resources = Object.entries(counts).map(([resource, count]) => ({ resource, ...figures(count) }));
  const usage = { total: figures(keys), resources, namespaces: [], largest: [], mostRevised: [] };
  return { ...BEFORE, keys, keysWithoutLease: keys - (counts.events ?? 0), usage };
}
const CI = withObjects({ configmaps: 900, pods: 600, jobs: 600, events: 4000 });

const SHOP = { clusterroles: 400, deployments: 20, persistentvolumeclaims: 12, secrets: 60 };

const CSRS = 'certificatesigningrequests';
const HANDLES = 'ipamhandles.crd.projectcalico.org';
const ROLLOUTS = 'rollouts.argoproj.io';

const CASES: [
  name: string,
  isLoss: boolean,
  before: Manifest,
  after: Partial<Manifest>,
  threshold?: number,
][] = [
  ['half of the keys are gone', false, BEFORE, { keysWithoutLease: 300 }],
  ['more than half are gone', true, BEFORE, { keysWithoutLease: 299 }],
  ['only keys with a lease are gone', false, BEFORE, { keys: 600 }],
  ['a flood of Events hides the loss', true, BEFORE, { keys: 90_000, keysWithoutLease: 3 }],
  [
    'new Pods replace the deleted objects',
    true,
    withObjects({ secrets: 600, persistentvolumeclaims: 305, clusterroles: 100 }),
    withObjects({ clusterroles: 100, pods: 450 }),
  ],
  ['finished Pods and Jobs are cleaned up', false, CI, withObjects({ configmaps: 900 })],
  ['half of the lasting objects are gone', false, CI, withObjects({ configmaps: 450 })],
  ['more than half of the lasting objects are gone', true, CI, withObjects({ configmaps: 449, pods: 5000 })],
  ['Pods are gone from a backup that lacks the counts', true, CI, { keys: 900, keysWithoutLease: 900 }],
  ['the previous backup lacks the counts', false, { ...BEFORE, keysWithoutLease: 2100 }, CI],
  ['OBJECT_PREFIX was corrected', false, withObjects({ '(other keys)': 2100 }), CI],
  [
    'only keys of another application remain',
    false,
    withObjects({ '(other keys)': 900, pods: 1200 }),
    withObjects({ '(other keys)': 900 }),
  ],
  [
    'only PVCs or Secrets are cleaned up',
    false,
    withObjects(SHOP),
    withObjects({ ...SHOP, persistentvolumeclaims: 0, secrets: 9 }),
  ],
  ['an add-on is removed', false, withObjects(SHOP), withObjects({ ...SHOP, deployments: 13, secrets: 55 })],
  [
    'Deployments became StatefulSets',
    false,
    withObjects(SHOP),
    withObjects({ ...SHOP, deployments: 0, statefulsets: 20 }),
  ],
  [
    'a few preview environments close',
    false,
    withObjects({ ...SHOP, ingresses: 8 }),
    withObjects({ ...SHOP, deployments: 14, ingresses: 2 }),
  ],
  [
    'nodes with Calico are removed',
    false,
    withObjects({ ...SHOP, pods: 1200, [HANDLES]: 1240 }),
    withObjects({ ...SHOP, pods: 180, [HANDLES]: 186 }),
  ],
  ['a backlog of CSRs is cleared', false, withObjects({ ...SHOP, [CSRS]: 960 }), withObjects(SHOP)],
  [
    'new CSRs replace the deleted objects',
    true,
    withObjects({ ...SHOP, secrets: 600 }),
    withObjects({ ...SHOP, [CSRS]: 960 }),
  ],
  ['all Rollouts are gone', true, withObjects({ ...SHOP, [ROLLOUTS]: 50 }), withObjects(SHOP)],
  [
    'StatefulSets are gone, and many Rollouts remain',
    true,
    withObjects({ ...SHOP, deployments: 13, statefulsets: 12, [ROLLOUTS]: 40 }),
    withObjects({ ...SHOP, deployments: 13, persistentvolumeclaims: 0, [ROLLOUTS]: 40 }),
  ],
  [
    'seven StatefulSets are gone, and many Rollouts remain',
    false,
    withObjects({ ...SHOP, deployments: 13, statefulsets: 7, [ROLLOUTS]: 40 }),
    withObjects({ ...SHOP, deployments: 13, persistentvolumeclaims: 0, [ROLLOUTS]: 40 }),
  ],
  [
    'only StatefulSets and Rollouts together are enough workloads',
    true,
    withObjects({ ...SHOP, statefulsets: 6, [ROLLOUTS]: 6 }),
    withObjects(SHOP),
  ],
  [
    'new Rollouts replace the deleted Deployments',
    true,
    withObjects(SHOP),
    withObjects({ ...SHOP, deployments: 0, [ROLLOUTS]: 20 }),
  ],
  ['only the Deployments are gone', true, withObjects(SHOP), withObjects({ ...SHOP, deployments: 2 })],
  [
    'a list that is cut off omits the applications',
    false,
    withObjects(SHOP),
    withObjects({ clusterroles: 400, other: 92 }),
  ],
  ['OBJECT_PREFIX became wrong', false, withObjects(SHOP), withObjects({ '(other keys)': 492 })],
  [
    'an unknown resource is gone',
    true,
    withObjects({ ...SHOP, 'expensereports.example.com': 900 }),
    withObjects(SHOP),
  ],
  ['the database was very small', false, { ...BEFORE, keysWithoutLease: 99 }, { keysWithoutLease: 0 }],
  ['the revision fell', true, { ...BEFORE, keysWithoutLease: 5 }, { revision: 3 }],
  ['the revision of an empty database fell', false, { ...BEFORE, keysWithoutLease: 0 }, { revision: 3 }],
  ['the threshold is higher', false, BEFORE, { keysWithoutLease: 61 }, 0.9],
  ['the check is off', false, BEFORE, { revision: 3, keysWithoutLease: 0 }, 0],
  [
    'the guard was allowed to delete them',
    false,
    { ...BEFORE, expendableKeys: 450 },
    { keysWithoutLease: 150 },
  ],
  [
    'an older backup was restored',
    false,
    BEFORE,
    { revision: CLOCK + 1, raftAppliedIndex: 9, keysWithoutLease: 9 },
  ],
  ['it was restored with a new ID', false, BEFORE, { ...OTHER_ID, revision: CLOCK + 1, keysWithoutLease: 9 }],
  [
    'keys were deleted right after a restore',
    true,
    { ...BEFORE, ...RESTORED },
    { revision: CLOCK + 5000, raftAppliedIndex: 10_020, keysWithoutLease: 9 },
  ],
  ['a restored cluster was wiped', true, { ...BEFORE, ...RESTORED }, {}],
  ['an empty cluster has a new ID', true, BEFORE, { ...OTHER_ID, revision: 3, keysWithoutLease: 2 }],
  ['a cluster with a new ID has filled up with other keys', true, BEFORE, { ...OTHER_ID, revision: 700 }],
  [
    'a very small cluster got a new ID',
    false,
    { ...BEFORE, keysWithoutLease: 5 },
    { ...OTHER_ID, revision: 3 },
  ],
  [
    'Events expired after a backup of a release',
    false,
    { ...RELEASED, ...withEvents(5000, 4400) },
    withEvents(600, 0),
  ],
  [
    'objects are gone after a backup of a release',
    true,
    { ...RELEASED, ...withEvents(5000, 4400) },
    withEvents(4410, 4400),
  ],
];

for (const [name, isLoss, before, after, threshold = 0.5] of CASES)
  test(`${isLoss ? 'a' : 'no'} loss is suspected if ${name}`, () =>
    assert.equal(
      describeLoss(toFacts(before), toFacts({ ...BEFORE, ...LATER, ...after }), { threshold }) !== undefined,
      isLoss,
    ));

test('the alarm names the lasting resources that fell, the largest fall first', () => {
  const many = Object.fromEntries(
    Array.from({ length: 30 }, (_item, index) => [`kind${index}.io`, 10 + index]),
  );
  const before = withObjects({ ...many, configmaps: 900, secrets: 4000, services: 500, pods: 9000 });
  for (const after of [many, {}]) {
    const current = toFacts(withObjects({ ...after, services: 500 }));
    const named = describeLoss(toFacts(before), current, { threshold: 0.5 })?.match(
      /secrets|configmaps|services|pods/g,
    );
    assert.deepEqual(named, ['secrets', 'configmaps']);
  }
});

test('applications count even if 50 other resources are larger', () => {
  const larger = Object.fromEntries(Array.from({ length: 60 }, (_item, index) => [`kind${index}.io`, 30]));
  const [before = assert.fail(), after = assert.fail()] = [SHOP, { clusterroles: 400 }].map((counts) => {
    const { usage = assert.fail(), ...manifest } = withObjects({ ...larger, ...counts });
    return toFacts({ ...manifest, usage: truncateUsage(truncateUsage(usage)) });
  });
  assert.ok(describeLoss(before, after, { threshold: 0.5 }));
});

test("reports that an earlier version's record does not list are not taken for a loss", () => {
  const reports = Object.fromEntries(
    Array.from({ length: 12 }, (_item, index) => [`kind${index}reports.aquasecurity.github.io`, 500]),
  );
  const current = toFacts(withObjects({ ...reports, ...SHOP }));
  const resources = Object.entries(reports)
    .slice(0, 8)
    .map(([resource, keys]) => ({ resource, keys }));
  assert.equal(describeLoss({ ...current, resources }, current, { threshold: 0.5 }), undefined);
});

test("new Workflows do not hide a loss from an earlier version's record", () => {
  const resources = [{ resource: 'widgets.example.com', keys: 600 }];
  const previous = { ...toFacts(withObjects({ ...SHOP, 'widgets.example.com': 600 })), resources };
  assert.ok(
    describeLoss(previous, toFacts(withObjects({ ...SHOP, 'workflows.argoproj.io': 300 })), {
      threshold: 0.5,
    }),
  );
});

const listReaders = (backup: string) =>
  listNextSteps({ backup }, { isInKubernetes: true }).flatMap(
    ({ command = '' }) => /(diff|start) .*--identity/.exec(command)?.[1] ?? [],
  );

test("the alarm's commands that read an encrypted backup pass a key", () => {
  assert.deepEqual(listReaders(`${BEFORE.name}.age`), ['diff', 'start']);
  assert.deepEqual(listReaders(BEFORE.name), []);
});
