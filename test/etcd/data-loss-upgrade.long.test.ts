import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { deleteAll, fill } from '../support/etcd/fill.ts';
import { toPrefix } from '../support/ordinary/events.ts';
import { assertCommandEnded } from '../support/process/run-command.ts';
import { runJob } from '../support/process/run-job.ts';
import { getReport } from '../support/run/report.ts';
import { checkOutSources } from '../support/util/check-out.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitForNextSecond } from '../support/util/wait.ts';

// The loss check across an upgrade from 0.5.2, which has other lists of resources.

const release = await scratchFolder('release');
after(() => release[Symbol.asyncDispose]());

type Version = { script?: string };
const OLD: Version = { script: await checkOutSources('112961fe', release.path) };
const NEW: Version = {};

type Counts = Record<string, number>;
const CSRS = 'certificatesigningrequests';
const HANDLES = 'ipamhandles.crd.projectcalico.org';
const ROLLOUTS = 'rollouts.argoproj.io';
/** Enough resources to fill a node's record. */
const createKinds = (keys: number): Counts =>
  Object.fromEntries(Array.from({ length: 8 }, (_, index) => [`kind${index}s.example.com`, keys]));

async function startTestbed() {
  const stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster());
  const { path } = stack.use(await scratchFolder('stores'));
  const execute = async (version: Version, args: string[], node = 'a') => {
    const env = {
      ...cluster.env,
      CLUSTER_NAME: 'prod',
      NODE_NAME: node,
      BACKUP_STORE: join(path, node),
      BACKUP_KEEP_LAST: '1',
      COMPACTION_RETENTION: '0',
      DEFRAG_ENABLED: 'false',
    };
    return assertCommandEnded(await runJob(env, { ...version, args }), 0);
  };
  /** Sets the number of objects of some resources, and starts a run. */
  const run = async (version: Version, counts: Counts, node?: string) => {
    for (const [resource, keys] of Object.entries(counts)) {
      await deleteAll(cluster, toPrefix(resource));
      if (keys > 0) await fill(cluster, { prefix: `${toPrefix(resource)}shop/`, keys, valueBytes: 10 });
    }
    await waitForNextSecond();
    const report = getReport(await execute(version, ['run'], node));
    return {
      ...report,
      name: String(report.backup?.name),
      alarms: report.suspectedLosses?.map(({ backup }) => backup),
    };
  };
  return { path, execute, run, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

const CASES: [title: string, isLoss: boolean, before: Counts, changes: Counts][] = [
  ['nothing changes', false, { [CSRS]: 960, [HANDLES]: 900, [ROLLOUTS]: 50 }, {}],
  ['almost half of the keys are gone', false, { [CSRS]: 39, [HANDLES]: 39, [ROLLOUTS]: 41 }, createKinds(19)],
  ['most keys are gone', true, { [CSRS]: 20 }, createKinds(10)],
  [
    'new reports replace most keys',
    true,
    {},
    { ...createKinds(10), 'sbomreports.aquasecurity.github.io': 900 },
  ],
  ['the Deployments are gone', true, { deployments: 30 }, { deployments: 0 }],
  [
    'StatefulSets are gone, and many Rollouts remain',
    true,
    { [ROLLOUTS]: 40, deployments: 13, statefulsets: 12, persistentvolumeclaims: 12 },
    { statefulsets: 0, persistentvolumeclaims: 0 },
  ],
  ['new CSRs replace most keys', true, {}, { ...createKinds(10), [CSRS]: 960 }],
  ['the CSRs are gone', false, { [CSRS]: 960 }, { [CSRS]: 0 }],
  ['the Rollouts are gone', true, { [ROLLOUTS]: 50 }, { [ROLLOUTS]: 0 }],
];

for (const [title, isLoss, before, changes] of CASES)
  for (const [source, node] of [
    ['manifest', 'a'],
    ['record', 'b'],
  ])
    test(`after an upgrade, the ${source} shows ${isLoss ? 'a' : 'no'} loss if ${title}`, async () => {
      await using testbed = await startTestbed();
      const { name } = await testbed.run(OLD, { ...createKinds(40), ...before });
      const { alarms, backup } = await testbed.run(NEW, changes, node);
      assert.deepEqual([backup?.comparedWith, alarms], [name, isLoss ? [name] : []]);
    });

test('false alarms displace no hold of 0.5.2, and an ended hold can be fetched', async () => {
  await using testbed = await startTestbed();
  const { run, execute } = testbed;
  const closePreviews = async (version: Version) => {
    const { name: held } = await run(version, { secrets: 900, deployments: 30 });
    return { held, ...(await run(version, { deployments: 10 })) };
  };
  const oldest = await closePreviews(OLD);
  await run(OLD, { secrets: 100 });

  const first = await closePreviews(NEW);
  const second = await closePreviews(NEW);
  const third = await closePreviews(NEW);
  const last = await closePreviews(NEW);
  assert.deepEqual(last.alarms, [last.held, third.held, first.held, oldest.name, oldest.held]);
  assertMentions(last.warnings.join(), second.held);
  await execute(NEW, ['fetch', second.held, join(testbed.path, 'fetched.db')]);
});
