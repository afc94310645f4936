import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import {
  CHART,
  HELM_VERSIONS,
  type PodSpec,
  render,
  renderText,
  SKIP_OPENAPI,
  listContainers,
} from '../support/kubernetes/chart.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helm } from '../support/tools/tools.ts';
import { createNamespaces, type Server, startServer } from './server.ts';
import { SHARED_NAMESPACE, VARIED } from './varied-values.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { renderTexts } from './batch-render.ts';

/** The rendered objects on a real kube-apiserver. */

let server: Server;
before(async () => {
  server = await startServer();
  await createNamespaces(server.api, 'monitoring', 'team-a', 'team-b');
});
after(() => server[Symbol.asyncDispose]());

for (const version of HELM_VERSIONS)
  test(`Helm ${version} installs and upgrades with an empty value for each key of affinity`, async () => {
    const namespace = `affinity-${version.replace('.', '-')}`;
    await createNamespaces(server.api, namespace);
    const kinds = ['nodeAffinity', 'podAffinity', 'podAntiAffinity'];
    const rules = (when: string) =>
      kinds.map((kind) => `${kind}.${when}DuringSchedulingIgnoredDuringExecution`);
    const terms = [`${rules('required')[0]}.nodeSelectorTerms`];
    const defaults = await renderText({ helm: version });
    for (const empty of ['', '[]', '{}']) {
      const clear = (keys: string[]) => keys.map((key) => `affinity.${key}=${empty}`);
      assert.equal(await renderText({ helm: version, set: clear(kinds) }), defaults);
      for (const keys of [kinds, rules('required'), rules('preferred'), terms]) {
        const flags = clear(keys).map((setting) => `--set=${setting}`);
        await server.helm(version, namespace, 'upgrade', '--install', 'etcd-upkeep', CHART, ...flags);
      }
    }
  });

for (const how of [[], ['--server-side']]) {
  const namespace = how[0]?.slice(2) ?? 'client-side';

  test(`kube-apiserver accepts varied values, and applying them again changes nothing: ${namespace}`, async () => {
    await createNamespaces(server.api, namespace);
    const rows = VARIED.map((values, index) => ({ ...values, fullnameOverride: `row-${index}` }));
    const text = (await renderTexts(rows, { namespace })).join('');
    const kubectl = (...args: string[]) => server.api.kubectlWithInput(text, ...args, '--filename=-');
    const applyAll = async (field: string) =>
      kubectl(
        'apply',
        ...how,
        '--validate=strict',
        '--warnings-as-errors',
        `--output=jsonpath={.items[*].metadata.${field}}`,
      );
    const generations = await applyAll('generation');
    assert.match(generations, /^1( 1)+$/);
    // A second write can change the version of a PVC, but no generation.
    assert.equal(await applyAll('generation'), generations);
    const versions = await kubectl('get', '--output=jsonpath={.items[*].metadata.resourceVersion}');
    assert.equal(await applyAll('resourceVersion'), versions);
    assert.equal(await kubectl('diff', ...how), '');
  });
}

const KINDS = ['ConfigMap', 'PrometheusRule'];

test('the PrometheusRule and the dashboard can be in other namespaces than the release', async () => {
  const manifests = await render({ namespace: 'team-a', values: SHARED_NAMESPACE });
  const places = manifests.map(({ kind, metadata }) => `${metadata.namespace} ${kind} ${metadata.name}`);
  assert.deepEqual(places.filter((place) => place.startsWith('monitoring ')).toSorted(), [
    'monitoring ConfigMap etcd-upkeep-dashboard.team-a',
    'monitoring PrometheusRule etcd-upkeep.team-a',
  ]);
  const others = manifests.filter(({ kind }) => !KINDS.includes(kind));
  assert.ok(others.every(({ metadata }) => metadata.namespace === 'team-a'));
  const map = manifests.find(({ kind }) => kind === 'ConfigMap');
  assert.match(JSON.stringify(map), /"etcd-upkeep\.team-a\.json":/);
});

test("naming the release's own namespace equals naming none", async () => {
  const on = { prometheusRule: { enabled: true }, dashboard: { enabled: true } };
  const here = {
    prometheusRule: { enabled: true, namespace: 'kube-system' },
    dashboard: { enabled: true, namespace: 'kube-system' },
  };
  assert.equal(await renderText({ values: here }), await renderText({ values: on }));
});

test('releases with the same name do not collide in a shared namespace', async () => {
  const listNames = async () => {
    const what = ['configmaps,prometheusrules', '--output=jsonpath={.items[*].metadata.name}'];
    const names = await server.api.kubectl('--namespace=monitoring', 'get', ...what);
    return names.split(' ').filter((name) => name.startsWith('etcd-upkeep'));
  };
  const options = { env: server.api.env, input: JSON.stringify(SHARED_NAMESPACE) };
  for (const [index, version] of HELM_VERSIONS.entries()) {
    const args = ['install', 'etcd-upkeep', CHART, SKIP_OPENAPI, '--values=-', `-n=team-${'ab'[index]}`];
    await runProgram(await helm(version), args, options);
  }
  assert.equal((await listNames()).length, 4);
  await server.helm('4.3', 'team-a', 'uninstall', 'etcd-upkeep');
  assert.deepEqual(await listNames(), ['etcd-upkeep-dashboard.team-b', 'etcd-upkeep.team-b']);
  await server.helm('3.22', 'team-b', 'upgrade', 'etcd-upkeep', CHART, '--set=prometheusRule.enabled=true');
  assert.deepEqual(await listNames(), [], "an upgrade moves them to the release's namespace");
});

test('the browse commands in the notes create Jobs for the latest or another backup, which are not listed as runs', async () => {
  const values = '--set=browse.enabled=true,hostNetwork=false,drill.kubernetes.image=kube-apiserver:v1.37.4';
  const notes = await server.helm('4.3', 'kube-system', 'install', 'etcd-upkeep', CHART, values);
  const [latest = '', other = ''] = notes.match(/kubectl .*create job .*browse.*(?:\n {4}\|.*)?/g) ?? [];
  const run = (command: string, input = '') =>
    server.api.kubectlWithInput(input, ...command.trim().split(/\s+/).slice(1));
  assert.match(await run(latest), /job\.batch\/etcd-upkeep-browse-by-hand created/);
  let output = '';
  for (const command of `${other} --output=json`.replace('\\', '').split('|'))
    output = await run(command, output);
  const pod: PodSpec = JSON.parse(output).spec.template.spec;
  const fetch = listContainers(pod).find(({ name }) => name === 'fetch');
  assert.equal(fetch?.env.find(({ name }) => name === 'BACKUP')?.value, 'NAME');
  assertMentions(notes, 'notin (guard,drill,browse,test)');
  // Neither the pod nor its log exists at once, so a command without retries would fail.
  assert.match(notes, /^ {2}until kubectl .* job\/etcd-upkeep-browse-by-hand -c browse; do sleep 1; done$/m);
  assert.doesNotMatch(notes, /kubectl .* wait /);
});

test('an install names each value that does not match an existing PVC', async (t) => {
  const metadata = { name: 'etcd-upkeep-backups', namespace: 'default' };
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '50Gi' } } };
  await apply(server.api, { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata, spec });
  const messages: string[] = [];
  for (const settings of [['size=20Gi', 'accessModes={ReadWriteMany}', 'storageClass=two'], ['size=60Gi']]) {
    const args = ['enabled=true', ...settings].map((one) => `--set=backup.persistence.${one}`);
    const output = await server
      .helm('4.3', 'default', 'install', 'etcd-upkeep', CHART, ...args)
      .catch(String);
    const message = output.replace(/^.*execution error at \(.*?\):\s+/s, '');
    assertMentions(message, '50Gi', ...settings.map((one) => `backup.persistence.${one.split('=')[0]}`));
    messages.push(message);
  }
  t.assert.snapshot(messages.join('\n\n'));
});
