import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { CHART, HELM_VERSIONS, getValuesName, render, SKIP_OPENAPI } from '../support/kubernetes/chart.ts';
import { upgradeConfirmed } from '../support/kubernetes/notes.ts';
import type { HelmVersion } from '../support/tools/tools.ts';
import {
  formatKindAndName,
  createNamespaces,
  type Server,
  type StoredObject,
  startServer,
} from './server.ts';
import { listPresetFiles } from './values.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** A release that changes its shape: from the defaults to a preset and back, and from one preset to the next. */

const RELEASE = 'etcd-upkeep';
const presets = await listPresetFiles();
let server: Server;

before(async () => {
  server = await startServer();
});

after(() => server[Symbol.asyncDispose]());

for (const version of HELM_VERSIONS) {
  describe(`helm ${version}`, { concurrency: 2 }, () => {
    test('a release survives an upgrade to a preset with a PVC and back, a rollback and a reinstall', async () => {
      const file = presets.find((one) => getValuesName(one) === 'external') ?? assert.fail();
      const release = await newRelease(version, 'external');
      const notes = await release.install();
      assertMentions(notes, '--from=cronjob/etcd-upkeep etcd-upkeep-by-hand', '/var/backups/etcd-upkeep');
      const fresh = await release.objects();

      await release.upgrade(file);
      const changed = await release.objects();
      await release.upgrade();
      const back = await release.objects();
      assert.deepEqual(getDesiredState(back), getDesiredState(fresh));

      const rollback = release.helm('rollback', RELEASE, '2');
      if (version === '3.22') {
        // A bug of Helm, and the README's workaround.
        await assert.rejects(rollback, /no PersistentVolumeClaim with the name/);
        await release.upgrade();
        await release.upgrade(file);
      } else await rollback;
      const again = await release.objects();
      assert.deepEqual(getDesiredState(again), getDesiredState(changed));
      for (const objects of [changed, back, again]) assert.equal(getCronJob(objects), getCronJob(fresh));

      await release.helm('uninstall', RELEASE);
      assert.deepEqual(listKept(await release.objects()), ['PersistentVolumeClaim/etcd-upkeep-backups']);
      assertMentions(await release.install(file), 'etcd-upkeep-backups');
    });

    test('a release survives upgrades through all presets, a rollback and an uninstall', async () => {
      const release = await newRelease(version, 'chain');
      await release.install();
      const fresh = await release.objects();
      for (const file of presets) await release.upgrade(file);
      const last = await release.objects();
      await release.helm('rollback', RELEASE, '1');
      const back = await release.objects();
      assert.deepEqual(getDesiredState(back), getDesiredState(fresh));
      for (const objects of [last, back]) assert.equal(getCronJob(objects), getCronJob(fresh));

      await release.helm('uninstall', RELEASE);
      assert.deepEqual(listKept(await release.objects()), await renderClaims(presets));
    });
  });
}

async function newRelease(version: HelmVersion, name: string) {
  const namespace = `${name}-${version.replace('.', '-')}`;
  await createNamespaces(server.api, namespace);
  const helm = (...args: string[]) => server.helm(version, namespace, ...args);
  return {
    helm,
    install: (file?: string) => helm('install', RELEASE, CHART, SKIP_OPENAPI, ...getValues(file)),
    // Without --reset-values, an upgrade without values keeps those of the last revision.
    upgrade: (file?: string) =>
      upgradeConfirmed((...flags) =>
        helm(
          'upgrade',
          RELEASE,
          CHART,
          SKIP_OPENAPI,
          '--reset-values',
          '--history-max=0',
          ...getValues(file),
          ...flags,
        ),
      ),
    objects: () => server.listObjects(namespace),
  };
}

const getValues = (file?: string): string[] => (file === undefined ? [] : [`--values=${file}`]);

/** The desired state of the objects. A PVC stays once it was created. */
function getDesiredState(objects: StoredObject[]): Record<string, object> {
  const asked = objects.filter(({ kind }) => kind !== 'PersistentVolumeClaim');
  return Object.fromEntries(
    asked.map(({ metadata, ...rest }) => [
      formatKindAndName({ metadata, ...rest }),
      {
        ...rest,
        labels: metadata.labels,
        annotations: { ...metadata.annotations, 'etcd-upkeep/confirmed': undefined },
      },
    ]),
  );
}

/** The UID of the runs' CronJob, by which Kubernetes finds its Jobs. */
function getCronJob(objects: StoredObject[]): string | undefined {
  return objects.find((object) => formatKindAndName(object) === `CronJob/${RELEASE}`)?.metadata.uid;
}

/** The README promises that backups stay. Nothing else may remain. */
function listKept(objects: StoredObject[]): string[] {
  for (const { metadata } of objects) {
    assert.deepEqual(metadata.annotations, { ...metadata.annotations, 'helm.sh/resource-policy': 'keep' });
  }
  return objects.map(formatKindAndName);
}

async function renderClaims(files: string[]): Promise<string[]> {
  const manifests = await Promise.all(files.map((file) => render({ file, release: RELEASE })));
  const claims = manifests.flat().filter(({ kind }) => kind === 'PersistentVolumeClaim');
  return [...new Set(claims.map(formatKindAndName))];
}
