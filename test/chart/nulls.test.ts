import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { before, describe, test } from 'node:test';
import { HELM_VERSIONS, parseManifests, renderText, renderPod } from '../support/kubernetes/chart.ts';
import { DEFAULTS_FILE, buildDefaultsTemplate } from '../../build/chart-docs.ts';
import { renderTexts } from './batch-render.ts';
import { validateValues } from './schema.ts';
import { KNOWN_PATHS, fillWithNulls, getValue, setNull, omitPath } from './values.ts';

/**
 * Helm removes a key whose value is null. In a subchart and with other installers, the null may or may not arrive.
 * So null must always mean the default.
 */

/** Enables most features, because templates read most keys only then. */
const EVERYTHING = {
  clusterName: 'production',
  runOnInstall: true,
  hostNetwork: false,
  etcd: {
    tls: { existingSecret: 'etcd-client', ca: { existingConfigMap: 'etcd-ca' } },
    auth: { username: 'root', existingSecret: 'etcd-root' },
  },
  backup: {
    persistence: { enabled: true },
    s3: { existingSecret: 'bucket', ca: { existingSecret: 'bucket-ca' } },
  },
  drill: {
    enabled: true,
    ageIdentity: { existingSecret: 'backup-key' },
    kubernetes: {
      enabled: true,
      image: 'kube-apiserver:v1.37.4',
      encryptionConfig: { existingSecret: 'encryption' },
    },
  },
  browse: { enabled: true },
  metrics: { pushgatewayUrl: 'http://pushgateway:9091', textfile: { enabled: true } },
  heartbeat: { existingSecret: 'heartbeat' },
  prometheusRule: { enabled: true },
  dashboard: { enabled: true },
  networkPolicy: { enabled: true },
};

/** The output for each of these values, or the fact that helm refuses them. */
async function renderOutcomes(rows: readonly object[]): Promise<string[]> {
  const problems = await validateValues(rows);
  const taken = rows.filter((_, index) => problems[index]?.length === 0);
  const texts = await renderTexts(taken, { withoutSchema: true });
  return problems.map((said) =>
    said.length > 0
      ? 'refused'
      : (texts.shift() ?? assert.fail()).replaceAll(/-first-[0-9a-f]{8}/g, '-first'),
  );
}

test('_defaults.tpl matches values.yaml', async () => {
  const said = 'values.yaml changed: npm run docs updates it';
  assert.ok((await readFile(DEFAULTS_FILE, 'utf8')) === (await buildDefaultsTemplate()), said);
});

const LEVELS = [...new Set(KNOWN_PATHS.map(({ length }) => length))];

for (const helm of HELM_VERSIONS) {
  describe(`every key that is not set, as null with helm ${helm}`, { concurrency: 2 }, () => {
    for (const [name, base] of Object.entries({
      'the defaults': {},
      'all that the chart can make': EVERYTHING,
    })) {
      const standard = renderText({ helm, values: base });
      for (const level of LEVELS) {
        test(`${name}: null in every unset key of level ${level} means the default`, async () => {
          assert.equal(await renderText({ helm, values: fillWithNulls(level, base) }), await standard);
        });
      }
    }
  });
}

describe('null in a single key, with most features on', () => {
  // The tests of each level cover the keys that are not set.
  const rows = KNOWN_PATHS.filter((path) => getValue(EVERYTHING, path) !== undefined).map((path) => ({
    path: path.join('.'),
    asNull: setNull(EVERYTHING, path),
    asDefault: omitPath(EVERYTHING, path),
  }));
  let made: string[];
  let expected: string[];
  before(async () => {
    made = await renderOutcomes(rows.map(({ asNull }) => asNull));
    expected = await renderOutcomes(rows.map(({ asDefault }) => asDefault));
  });

  for (const [index, { path }] of rows.entries()) {
    test(`${path} gets its default if it is null`, () => {
      assert.equal(made[index], expected[index]);
    });
  }

  test('no rendered object contains a null', () => {
    const all = expected.filter((outcome) => outcome !== 'refused');
    assert.ok(all.length > 20, `${all.length}`);
    for (const text of all) {
      assert.doesNotMatch(JSON.stringify(parseManifests(text)), /:null[,}]|<nil>|%!/);
    }
  });
});

test('a null in a part of a pod removes that part, in Helm 3 and 4', async () => {
  const values = { resources: { limits: null }, podSecurityContext: { fsGroupChangePolicy: null } };
  for (const helm of HELM_VERSIONS) {
    const pod = await renderPod({ helm, values });
    assert.deepEqual(pod.containers[0]['resources'], { requests: { cpu: '100m', memory: '192Mi' } });
    assert.ok(!Object.keys(pod['securityContext'] ?? {}).includes('fsGroupChangePolicy'));
  }
});
