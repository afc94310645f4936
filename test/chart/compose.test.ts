import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Container, renderPod, listContainers } from '../support/kubernetes/chart.ts';
import { SERVICES, expandDefaults } from '../support/docs/compose-file.ts';

/** Compares docs/browse/compose.yaml with the chart's browse pod. */

const kubernetes = { encryptionConfig: { existingSecret: 'encryption' } };
const pod = await renderPod({ values: { browse: { enabled: true }, drill: { kubernetes } } }, 'browse');

const getContainer = (name: string): Container => {
  const found = listContainers(pod).find((one) => one.name === name);
  assert.ok(found, `the pod has no ${name}`);
  return found;
};
const inChart = (name: string, part: 'command' | 'args'): string[] => {
  const found = getContainer(name)[part];
  assert.ok(Array.isArray(found), `${name} has no ${part}`);
  return found.map(String);
};
const getCommand = (name: string): string[] => {
  const command = SERVICES[name]?.command ?? [];
  assert.ok(Array.isArray(command), name);
  return command.map(expandDefaults);
};

test("compose.yaml has the chart's kube-apiserver flags, except the bind address", () => {
  const flags = inChart('kube-apiserver', 'command').map((flag) =>
    flag === '--bind-address=127.0.0.1' ? '--bind-address=0.0.0.0' : flag,
  );
  assert.deepEqual(getCommand('kube-apiserver').toSorted(), flags.toSorted());
});

test('compose.yaml restores and starts etcd as the chart does', () => {
  assert.deepEqual(getCommand('restore'), inChart('restore', 'command'));
  assert.deepEqual(getCommand('etcd'), inChart('etcd', 'command'));
});

test('compose.yaml fetches as the chart does, and uses the same images', () => {
  const given = inChart('fetch', 'args').map((arg) => (arg === '$(BACKUP)' ? 'latest' : arg));
  assert.deepEqual(getCommand('fetch'), given);
  for (const name of ['fetch', 'restore', 'etcd', 'browse', 'apiserver-files'])
    assert.equal(expandDefaults(SERVICES[name]?.image ?? ''), getContainer(name).image, name);
});
