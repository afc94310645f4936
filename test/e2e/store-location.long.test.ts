import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { parse } from 'yaml';
import { read } from '../support/docs/pages.ts';
import { startControlPlane } from '../support/kubernetes/control-plane.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { readAdvisedFlag } from '../support/kubernetes/notes.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { completeJob, install, parseJobLog, RELEASE, runHelmOn, upgrade } from './release.ts';
import { getHost, IMAGES } from './restore-setup.ts';

/** Follows the warnings and the manual about a store's directory, until a backup is in that directory of a real node. */

const DEFAULT = '/var/backups/etcd-upkeep';
const BASE = { suspend: true, clusterName: 'prod' };

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const plane = stack.use(await startControlPlane(stack.use(await startNetwork()), { size: 1, ...IMAGES }));
afterEach(() => runHelmOn(plane, 'uninstall', RELEASE, '--wait'));

let jobs = 0;
async function assertBacksUpTo(directory: string): Promise<void> {
  const { backup } = parseJobLog(await completeJob(plane, `run-${jobs++}`)).report;
  await getHost(plane).inside('test', '-s', `${directory}/prod/${backup?.name}`);
}

/** A directory of the node stands for an NFS export, because the test machine's kernel may have no NFS client. */
const toShare = (path: string) => [{ name: 'nas', hostPath: { path, type: 'DirectoryOrCreate' } }];

for (const helm of ['3.22', '4.3'] as const) {
  const share = `/var/backups/nas-${helm}`;
  const mounted = { extraVolumes: toShare(share), extraVolumeMounts: [{ name: 'nas', mountPath: '/nas' }] };
  for (const [store, more] of [
    [`${share}/etcd`, {}],
    ['file:///nas/etcd', mounted],
  ] as const)
    test(`with Helm ${helm}, the warning about ${store} is true, and its advice moves new backups there`, async () => {
      const values = { ...BASE, ...more, backup: { store } };
      const notes = await install(plane, { values, helm });
      await assertBacksUpTo(DEFAULT);
      assertMentions(await runHelmOn(plane, 'test', RELEASE, '--logs'), `${DEFAULT}/prod`);
      const args = await readAdvisedFlag(notes, 'WARNING: Backups');
      assert.doesNotMatch(await upgrade(plane, { values, helm, args }), /WARNING: Backups/);
      await assertBacksUpTo(`${share}/etcd`);
    });
}

const readExample = (heading: string): string =>
  read('docs/stores.md')
    .split(`### ${heading}\n`)[1]
    ?.split(/```(?:yaml)?/)[1] ?? assert.fail(heading);

test("the manual's values for a directory on the node work", async () => {
  // Only some directories of the test node are its own.
  const values = parse(readExample('A directory on the node').replace('/mnt', '/var/backups'));
  assert.doesNotMatch(await install(plane, { values: { ...BASE, ...values } }), /WARNING: Backups/);
  await assertBacksUpTo('/var/backups/nas/etcd');
});

test("the manual's values for NFS are accepted, and put backups on their volume", async () => {
  const values = { ...BASE, ...parse(readExample('NFS')) };
  assert.doesNotMatch(await install(plane, { values }), /WARNING: Backups/);
  await upgrade(plane, { values: { ...values, extraVolumes: toShare('/var/backups/export') } });
  await assertBacksUpTo('/var/backups/export');
});
