import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { parse, parseAllDocuments, stringify } from 'yaml';
import packageJson from '../../package.json' with { type: 'json' };
import {
  CHART,
  HELM_VERSIONS,
  type Manifest,
  render,
  renderCronJob,
  renderEnv,
  runHelm,
} from '../support/kubernetes/chart.ts';
import { listLinks, read } from '../support/docs/pages.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { type HelmVersion, helm } from '../support/tools/tools.ts';

/** Renders the examples of docs/gitops.md as those tools do: by passing their values to Helm. */

type Values = Record<string, unknown>;

interface Dependency {
  name: string;
  alias: string;
  version: string;
  repository: string;
}

const CHART_URL = 'oci://localhost/etcd-upkeep/charts/etcd-upkeep';

const readExample = (name: string): string => read(`docs/examples/gitops/${name}`);

const parsed = (text: string): Manifest[] =>
  parseAllDocuments(text, { version: '1.1' }).flatMap((document) => {
    assert.deepEqual(document.errors, []);
    const manifest: Manifest | null = document.toJS();
    return manifest === null ? [] : [manifest];
  });

interface Install {
  release: string;
  namespace: string;
  values: object;
  /** Additional flags that the tool passes to helm. */
  flags?: string[];
}

/** Renders the objects as a tool does with Helm 3, and checks that they equal those of a plain Helm 4. */
async function renderStable({ release, namespace, values, flags = [] }: Install): Promise<Manifest[]> {
  const command = ['template', release, CHART, '--namespace', namespace, '--skip-tests', ...flags];
  const first = parsed(await runHelm(command, { helm: '3.22', values }));
  assert.ok(first.some(({ kind }) => kind === 'CronJob'));
  assert.deepEqual(first, await render({ release, namespace, values }));
  return first;
}

const getKinds = (manifests: Manifest[]): string[] => manifests.map(({ kind }) => kind).toSorted();

test('the examples of docs/gitops.md have no null value, and use the current version', () => {
  const names = listLinks(read('docs/gitops.md')).flatMap(
    (link) => /^examples\/gitops\/(.+)/.exec(link)?.[1] ?? [],
  );
  for (const name of names.filter((one) => one.endsWith('.yaml'))) {
    assert.doesNotMatch(JSON.stringify(parsed(readExample(name))), /null/, name);
  }
  const text = names.map(readExample).join('\n');
  const versions = text.match(/(?<=(targetRevision|tag|version): |version {4}= ")\d[\d.]*\b/g) ?? [];
  assert.equal(versions.length, 7, versions.join(' '));
  // The parent chart has its own version.
  assert.deepEqual(new Set(versions), new Set([packageJson.version, '1.0.0']));
});

describe('Argo CD', () => {
  // The flags with which Argo CD's repo server calls helm.
  const flags = [
    '--include-crds',
    '--kube-version=1.37.4',
    '--api-versions=batch/v1/CronJob',
    '--api-versions=monitoring.coreos.com/v1/PrometheusRule',
  ];

  test('the Argo CD Application renders', async () => {
    const { metadata, spec } = parse(readExample('argocd-application.yaml'));
    assert.deepEqual([spec.source.repoURL, spec.source.targetRevision], [CHART_URL, packageJson.version]);
    const values = spec.source.helm?.valuesObject;
    assert.ok(values);
    const install = { release: metadata.name, namespace: spec.destination.namespace, values, flags };
    // One for the run, one for the guard.
    const cronJobs = ['CronJob', 'CronJob'];
    assert.deepEqual(getKinds(await renderStable(install)), [
      ...cronJobs,
      'PrometheusRule',
      'ServiceAccount',
    ]);
  });

  test('Argo CD gives each of many clusters its own prefix and minute, and otherwise the same objects', async () => {
    const { spec } = parse(readExample('argocd-applicationset.yaml'));
    const { sources, destination } = spec.template.spec;
    const [{ repoURL, helm: settings }, values] = sources;
    assert.equal(repoURL, CHART_URL);
    assert.deepEqual(settings?.valueFiles, [`$${values.ref}/etcd-upkeep/values.yaml`]);
    const shared: Values = parse(readExample('argocd-shared-values.yaml'));

    const clusters = await Promise.all(
      ['a', 'b', 'c'].map(async (cluster) => {
        const own: Values = JSON.parse(
          JSON.stringify(settings.valuesObject).replaceAll('{{ .nameNormalized }}', cluster),
        );
        const install = {
          release: settings.releaseName ?? '',
          namespace: destination.namespace,
          values: { ...shared, ...own },
        };
        await renderStable({ ...install, flags });
        const { CLUSTER_NAME, ...env } = await renderEnv(install);
        assert.equal(CLUSTER_NAME, cluster);
        const { metadata, spec: cronJob } = await renderCronJob(install);
        return { env, name: metadata.name, schedule: cronJob.schedule };
      }),
    );
    assert.equal(new Set(clusters.map(({ schedule }) => schedule)).size, clusters.length);
    for (const { env, name } of clusters) {
      assert.equal(name, 'etcd-upkeep');
      assert.deepEqual(env, clusters[0]?.env);
    }
  });
});

test('the Flux HelmRelease and its source render', async () => {
  const [source, release] = parseAllDocuments(readExample('flux.yaml')).map((one) => one.toJS());
  assert.deepEqual([source.spec.url, source.spec.ref.tag], [CHART_URL, packageJson.version]);
  assert.deepEqual(release.spec.chartRef, { kind: 'OCIRepository', name: source.metadata.name });
  assert.equal(release.metadata.namespace, source.metadata.namespace);
  const manifests = await renderStable({
    release: release.metadata.name,
    namespace: release.metadata.namespace,
    values: release.spec.values,
  });
  const expected = ['CronJob', 'CronJob', 'NetworkPolicy', 'PersistentVolumeClaim', 'ServiceAccount'];
  assert.deepEqual(getKinds(manifests), expected);
});

test('the Terraform example renders with its values and set arguments', async () => {
  const hcl = readExample('terraform.tf');
  const [, text = ''] = /<<-YAML\n([^]*?)^ *YAML$/m.exec(hcl) ?? [];
  const values: Values = parse(text);
  const settings = Array.from(
    hcl.matchAll(/\{ name = "(.+?)", value = "(.*?)"(?:, type = "(\w+)")? \}/g),
    ([, name, value, type]) => `--set${type === 'string' ? '-string' : ''}=${name}=${value}`,
  );
  assert.equal(settings.length, 2);
  const command = ['template', 'etcd-upkeep', CHART, '-n=kube-system', '--skip-tests', ...settings];
  const manifests = parsed(await runHelm(command, { helm: '3.22', values }));
  const backup = { ...Object(values['backup']), keepLast: 14 };
  assert.deepEqual(manifests, await render({ values: { ...values, clusterName: '0042', backup } }));
});

describe('as a subchart', { concurrency: 2 }, () => {
  const chart = readExample('platform/Chart.yaml');
  const values = readExample('platform/values.yaml');
  const dependencies: Dependency[] = parse(chart).dependencies;
  const valuesOf: Record<string, Values> = parse(values);

  for (const version of HELM_VERSIONS) {
    test(`helm ${version}: a subchart renders the same objects, named after its alias`, async () => {
      await using scratch = await scratchFolder('parent');
      const manifests = await renderParent(scratch.path, version);
      for (const { alias, ...dependency } of dependencies) {
        assert.equal(`${dependency.repository}/${dependency.name}`, CHART_URL);
        const alone = await render({
          helm: version,
          release: 'platform',
          values: { ...valuesOf[alias], nameOverride: alias },
        });
        const own = manifests.filter(({ metadata }) => metadata.labels['app.kubernetes.io/name'] === alias);
        assert.deepEqual(own.map(withoutChartLabel), alone.map(withoutChartLabel));
        const names = new Set(own.map(({ metadata }) => metadata.name));
        assert.deepEqual([...names].toSorted(), [`platform-${alias}`, `platform-${alias}-guard`]);
      }
      assert.equal(manifests.length, 3 * dependencies.length);
    });
  }

  async function renderParent(folder: string, version: HelmVersion): Promise<Manifest[]> {
    const local = { ...parse(chart), dependencies: dependencies.map(fromHere) };
    const parent = join(folder, 'platform');
    await mkdir(parent);
    await writeFile(join(parent, 'Chart.yaml'), stringify(local));
    await writeFile(join(parent, 'values.yaml'), values);
    // Helm stores its registry settings in the home directory.
    const options = { env: { ...plainEnv(), HOME: folder } };
    const program = await helm(version);
    await runProgram(program, ['dependency', 'update', parent], options);
    const command = ['template', 'platform', parent, '--namespace=kube-system', '--skip-tests'];
    return parsed(await runProgram(program, command, options));
  }
});

const fromHere = (dependency: Dependency): Dependency => ({ ...dependency, repository: `file://${CHART}` });

/** Removes the chart label, which contains the alias. */
function withoutChartLabel(manifest: Manifest): unknown {
  return JSON.parse(JSON.stringify(manifest), (key, value: unknown) =>
    key === 'helm.sh/chart' ? undefined : value,
  );
}
