import assert from 'node:assert/strict';
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fill } from '../support/etcd/fill.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { MIB } from '../support/util/units.ts';
import { createJob, install, waitForJob, NAMESPACE } from './release.ts';

/** The guard as a static pod, placed on a node as the chart's ConfigMap says, and a cluster whose etcd is full. */

const GUARD = 'etcd-upkeep-guard';
/** So small that all written history is within the window that a run normally keeps. */
const QUOTA = 96 * MIB;
const HISTORY = { prefix: '/history/', keys: 4, valueBytes: 65_536, overwrites: 400 };
/** The time within which a full cluster must be freed. */
const LIMIT_SECONDS = 120;

let node: Node;
before(async () => {
  node = await startNode({ etcd: { quotaBytes: QUOTA } });
  const guard = { minPause: '0s', staticPod: { enabled: true } };
  // No scheduled Job may interfere with these tests.
  await install(node, { values: { schedule: '0 0 1 1 *', guard: { ...guard, schedule: '0 0 1 1 *' } } });
});
after(() => node[Symbol.asyncDispose]());

test('at NOSPACE no Job can be created, and a guard that is installed afterwards frees the cluster', async (t) => {
  await fillUp();
  await assert.rejects(createJob(node, 'too-late'), /database space exceeded/);
  const startedAt = performance.now();
  await place();
  const seconds = await secondsUntilCreated('placed', startedAt);
  t.diagnostic(`${seconds} s from placing it to the first successful kubectl create`);
  assert.ok(seconds < LIMIT_SECONDS, `${seconds} s`);
});

test('an installed guard does nothing while the cluster is healthy, and frees a cluster that fills up', async (t) => {
  await logged(/no run is needed/);
  await fillUp();
  const startedAt = performance.now();
  await assert.rejects(createMap('refused'), /database space exceeded/);
  const seconds = await secondsUntilCreated('there', startedAt);
  t.diagnostic(`${seconds} s from the first refused kubectl create to the first successful one`);
  assert.ok(seconds < LIMIT_SECONDS, `${seconds} s`);
});

test('after the guard has freed the cluster, Jobs run again and the alarm is off', async () => {
  assert.equal(await node.etcd.etcdctl('alarm', 'list'), '');
  await createJob(node, 'look-1', NAMESPACE, GUARD);
  assert.equal((await waitForJob(node, 'look-1')).type, 'Complete');
  await createJob(node, 'run-1');
  assert.equal((await waitForJob(node, 'run-1')).type, 'Complete');
});

async function fillUp(): Promise<void> {
  await assert.rejects(writeWithoutEnd(), /database space exceeded/);
}

async function writeWithoutEnd(): Promise<void> {
  for (;;) await fill(node.etcd, HISTORY);
}

/** Installs the guard on the node, as the chart notes and the documentation say. */
async function place(): Promise<void> {
  const tools = await node.makeFolder('tools');
  await symlink(await kubernetes('kubectl'), join(tools, 'kubectl'));
  const script = await node.kubectl(
    '-n',
    NAMESPACE,
    'get',
    'configmap',
    GUARD,
    '-o',
    'jsonpath={.data.place\\.sh}',
  );
  await node.inside('env', `PATH=${tools}:${process.env['PATH']}`, 'sh', '-c', script);
}

const createMap = (name: string): Promise<string> =>
  node.kubectl('-n', 'default', 'create', 'configmap', name);

/** Retries the creation until it succeeds, and returns the seconds that it took. */
async function secondsUntilCreated(name: string, startedAt: number): Promise<number> {
  const seconds = () => Math.round((performance.now() - startedAt) / 100) / 10;
  for (;;) {
    try {
      await createMap(name);
      return seconds();
    } catch (error) {
      if (seconds() > 2 * LIMIT_SECONDS) throw new Error(await node.log(), { cause: error });
      await sleep(200);
    }
  }
}

/** Waits until the guard's log matches the pattern. */
async function logged(pattern: RegExp): Promise<void> {
  const deadline = Date.now() + LIMIT_SECONDS * 1000;
  for (;;) {
    const selector = '--selector=app.kubernetes.io/component=guard';
    const text = await node.kubectl('-n', NAMESPACE, 'logs', selector, '--tail=-1').catch(String); // not started yet
    if (pattern.test(text)) return;
    if (Date.now() > deadline) throw new Error(`the guard never said ${pattern}:\n${text}`);
    await sleep(500);
  }
}
