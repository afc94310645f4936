import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import {
  CHART,
  HELM_VERSIONS,
  type Manifest,
  getValuesName,
  parseManifests,
  type RenderOptions,
  render,
  runHelm,
  listValuesFiles,
  pickHelm,
} from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import {
  DEFAULT_VALUES,
  ALL_KINDS,
  mapScalars,
  fillWithNulls,
  listPresetFiles,
  readValues,
  toSetArguments,
  setNull,
} from './values.ts';
import { CHART_NAME, createWrapperChart } from './wrapper.ts';

/**
 * Values can come as a file, as --set arguments or from a parent chart, and tools convert them. All of these must
 * render the same objects.
 */

const objects = async (options: RenderOptions): Promise<Manifest[]> => sortManifests(await render(options));

/** Sorts the objects, because Helm's order differs between versions and with subcharts. */
function sortManifests(manifests: Manifest[]): Manifest[] {
  return manifests.toSorted((a, b) => (identity(a) < identity(b) ? -1 : 1));
}

const identity = ({ kind, metadata }: Manifest): string => `${kind}/${metadata.namespace}/${metadata.name}`;

describe('a preset', { concurrency: 2 }, async () => {
  for (const [index, file] of (await listPresetFiles()).entries()) {
    const values = await readValues(file);
    const expected = objects({ file });
    const helm = pickHelm(index);

    test(`helm ${helm} renders ${getValuesName(file)} the same from a parent chart's values.yaml`, async () => {
      await using wrapper = await createWrapperChart({ [CHART_NAME]: values });
      assert.deepEqual(await objects({ helm, chart: wrapper.path }), await expected);
    });

    test(`helm ${helm} renders ${getValuesName(file)} the same from values given to a parent chart`, async () => {
      await using wrapper = await createWrapperChart({ [CHART_NAME]: {} });
      const given = { [CHART_NAME]: values };
      assert.deepEqual(await objects({ helm, chart: wrapper.path, values: given }), await expected);
    });

    test(`helm ${helm} renders ${getValuesName(file)} the same from --set arguments`, async () => {
      const command = ['template', 'etcd-upkeep', CHART, '-n=kube-system', '--skip-tests'];
      assert.deepEqual(
        sortManifests(parseManifests(await runHelm([...command, ...toSetArguments(values)], { helm }))),
        await expected,
      );
    });
  }
});

/**
 * Helm names a subchart after its alias, so an alias acts like nameOverride: two in one release get their own names
 * and selectors. Otherwise only the chart label differs.
 */
async function underAlias(alias: string, file: string): Promise<Manifest[]> {
  const renamed = await objects({ file, values: { nameOverride: alias } });
  return JSON.parse(
    JSON.stringify(renamed).replaceAll(`"helm.sh/chart":"${CHART_NAME}-`, `"helm.sh/chart":"${alias}-`),
  );
}

test('all presets render under aliases in one chart, with Helm 3 and 4', async () => {
  const files = await listPresetFiles();
  const parts = await Promise.all(
    files.map(async (file) => [`the-${getValuesName(file)}`, await readValues(file)] as const),
  );
  const expected = await Promise.all(files.map((file) => underAlias(`the-${getValuesName(file)}`, file)));
  await using wrapper = await createWrapperChart(Object.fromEntries(parts));
  for (const helm of HELM_VERSIONS) {
    assert.deepEqual(await objects({ helm, chart: wrapper.path }), sortManifests(expected.flat()));
  }
});

for (const helm of HELM_VERSIONS) {
  test(`helm ${helm}: two subcharts for two etcd clusters do not collide`, async () => {
    const each = { drill: { enabled: true }, backup: { persistence: { enabled: true } } };
    await using wrapper = await createWrapperChart({ main: each, events: each });
    const found = await objects({ helm, chart: wrapper.path });
    assert.equal(new Set(found.map(identity)).size, found.length, found.map(identity).join(', '));
    const selected = found.map(({ metadata }) => metadata.labels['app.kubernetes.io/name']);
    assert.deepEqual(new Set(selected), new Set(['events', 'main']));
  });

  describe(`null in another chart's values with helm ${helm}`, { concurrency: 2 }, async () => {
    const bases = ['drill', 'monitoring'].map((name) => join(CHART, `ci/${name}-values.yaml`));
    for (const file of [undefined, ...bases]) {
      const base = file === undefined ? {} : await readValues(file);
      const expected = objects({ helm, values: base });
      const name = file === undefined ? 'the defaults' : getValuesName(file);

      for (const depth of [1, 2, 3, 4]) {
        const values = { [CHART_NAME]: fillWithNulls(depth, base) };

        test(`${name}: null in every key of level ${depth} of a parent's values.yaml means the default`, async () => {
          await using wrapper = await createWrapperChart(values);
          assert.deepEqual(await objects({ helm, chart: wrapper.path }), await expected);
        });

        test(`${name}: null in every key of level ${depth}, given to a parent chart, means the default`, async () => {
          await using wrapper = await createWrapperChart({ [CHART_NAME]: base });
          assert.deepEqual(await objects({ helm, chart: wrapper.path, values }), await expected);
        });
      }
    }

    // The keys that a template reads as a map or a list.
    const single =
      'podLabels nodeSelector tolerations etcd.endpoints backup.persistence.annotations drill.ageIdentity';
    for (const path of single.split(' ')) {
      test(`null in a subchart's ${path} means the default`, async () => {
        await using wrapper = await createWrapperChart({
          [CHART_NAME]: setNull({}, path.split('.')),
        });
        assert.deepEqual(await objects({ helm, chart: wrapper.path }), await objects({ helm }));
      });
    }
  });
}

const asText = (type: 'number' | 'boolean') => (scalar: unknown) =>
  typeof scalar === type ? String(scalar) : scalar;

test('every values file renders the same if its numbers are strings', async () => {
  const files = await Promise.all((await listValuesFiles()).map(readValues));
  // The chart does not know the keys of extraPodSpec.
  const rows = files.map((values) => ({ ...values, extraPodSpec: {} }));
  const asStrings = rows.map((values) => mapScalars(values, asText('number')));
  const rendered = await renderEach(asStrings, { helm: '3.22' });
  assert.deepEqual(rendered.map(sortManifests), (await renderEach(rows)).map(sortManifests));
});

describe('values that installers convert', { concurrency: 2 }, () => {
  test('every number of the defaults can be a string', async () => {
    const more = {
      ...ALL_KINDS,
      activeDeadlineSeconds: 20_000,
      podSecurityContext: { runAsUser: 1000, fsGroup: 0 },
    };
    for (const values of [DEFAULT_VALUES, more, { ...more, backoffLimit: 0, etcd: { members: 3 } }])
      for (const helm of HELM_VERSIONS)
        assert.deepEqual(
          await objects({ helm, values: mapScalars(values, asText('number')) }),
          await objects({ values }),
        );
  });

  test('every boolean of the chart can be a string, and "false" is false', async () => {
    const { securityContext } = DEFAULT_VALUES; // Kubernetes' own, which takes no text
    const defaults = { ...mapScalars(DEFAULT_VALUES, asText('boolean')), securityContext };
    const everyKind = mapScalars(ALL_KINDS, asText('boolean'));
    for (const helm of HELM_VERSIONS) {
      assert.deepEqual(await objects({ helm, values: defaults }), await objects({}));
      assert.deepEqual(await objects({ helm, values: everyKind }), await objects({ values: ALL_KINDS }));
    }
  });
});
