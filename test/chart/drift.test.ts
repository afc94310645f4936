import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import {
  HELM_VERSIONS,
  type Manifest,
  getValuesName,
  parseManifests,
  renderText,
  SKIP_OPENAPI,
  listValuesFiles,
} from '../support/kubernetes/chart.ts';
import type { HelmVersion } from '../support/tools/tools.ts';
import { createNamespaces, type Server, type StoredObject, startServer } from './server.ts';
import { readValues } from './values.ts';
import { createWrapperChart } from './wrapper.ts';

/**
 * GitOps tools apply the objects repeatedly, and keep correcting whatever differs from what the API server stored.
 * All values files are tested together, because a process for each would take minutes.
 */

/** Values files with every kind of object. A release's Secret has space for about four charts. */
const FOR_HELM = ['monitoring-values', 'browse-values', 'shared-values', 'external-values'];

const files = await listValuesFiles();
/** A placeholder in the release names and namespaces of objects that are rendered once and applied in several ways. */
const PLACE = 'some-place';

let server: Server;
let rendered: string;

before(async () => {
  server = await startServer();
  rendered = await renderAll();
});

after(() => server[Symbol.asyncDispose]());

describe('nothing changes', { concurrency: 2 }, () => {
  for (const how of [[], ['--server-side']]) {
    const name = how[0]?.slice(2) ?? 'client-side';

    test(`applying the chart again changes nothing: ${name}`, async () => {
      const list = rendered.replaceAll(PLACE, name);
      await createObjectNamespaces(list);
      const kubectl = (command: string) => server.api.kubectlWithInput(list, command, ...how, '--filename=-');
      await assertStable(list, () => kubectl('apply'));
      assert.equal(await kubectl('diff'), '');
    });
  }

  for (const version of HELM_VERSIONS) {
    test(`upgrading with helm ${version} again changes nothing`, async () => {
      const group = files.filter((file) => FOR_HELM.includes(getValuesName(file)));
      await installThreeTimes(version, `helm-${version.replace('.', '-')}`, group);
    });
  }
});

/** Installs the files as subcharts of one chart, so that helm starts only three times. */
async function installThreeTimes(version: HelmVersion, release: string, group: string[]): Promise<void> {
  // An upgrade removes the first Job.
  const parts = group.map(async (file) => [
    getValuesName(file),
    { ...(await readValues(file)), runOnInstall: false },
  ]);
  const values = await Promise.all(parts);
  await using wrapper = await createWrapperChart(Object.fromEntries(values));
  const text = await renderText({ helm: version, chart: wrapper.path, release, namespace: release });
  const list = toList(inNamespace(release, text));
  await createObjectNamespaces(list);
  await assertStable(list, () =>
    server.helm(version, release, 'upgrade', '--install', SKIP_OPENAPI, release, wrapper.path),
  );
}

/** Renders every values file, each in its own namespace. */
async function renderAll(): Promise<string> {
  const all: Manifest[] = [];
  for (const file of files) {
    const release = `${getValuesName(file)}-${PLACE}`;
    all.push(...inNamespace(release, await renderText({ file, release, namespace: release })));
  }
  return toList(all);
}

/** Puts objects without a namespace into that of their release. */
function inNamespace(namespace: string, text: string): Manifest[] {
  return parseManifests(text).map((manifest) => ({
    ...manifest,
    metadata: { namespace, ...manifest.metadata },
  }));
}

const toList = (items: Manifest[]): string => JSON.stringify({ apiVersion: 'v1', kind: 'List', items });

/** Creates the objects' namespaces, which can differ from their release's. */
function createObjectNamespaces(list: string): Promise<void> {
  const { items }: { items: Manifest[] } = JSON.parse(list);
  return createNamespaces(server.api, ...new Set(items.flatMap(({ metadata }) => metadata.namespace ?? [])));
}

async function assertStable(list: string, install: () => Promise<string>): Promise<void> {
  await install();
  const first = await readStored(list);
  await install();
  const second = await readStored(list);
  await install();
  const third = await readStored(list);
  assert.deepEqual(changes(first.map(withoutVersion), second.map(withoutVersion)), []);
  assert.deepEqual(changes(second, third), []);
}

function changes(then: StoredObject[], now: StoredObject[]): string[] {
  const changed = now.filter((object, index) => !isDeepStrictEqual(object, then[index]));
  return changed.map(
    ({ kind, metadata: { namespace, name, generation } }) =>
      `${kind} ${namespace}/${name}, now of generation ${generation}`,
  );
}

async function readStored(list: string): Promise<StoredObject[]> {
  const got = await server.api.kubectlWithInput(list, 'get', '--filename=-', '--output=json');
  return JSON.parse(got).items;
}

/** After a second write, a PVC also has its phase. A new one only has it when it is read. */
const withoutVersion = (object: StoredObject): StoredObject => ({
  ...object,
  metadata: { ...object.metadata, resourceVersion: '' },
});
