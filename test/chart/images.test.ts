import assert from 'node:assert/strict';
import { test } from 'node:test';
import packageJson from '../../package.json' with { type: 'json' };
import { listContainers, type PodSpec, type RenderOptions, renderPods } from '../support/kubernetes/chart.ts';

const DIGEST = `sha256:${'a'.repeat(64)}`;
const IMAGE = `localhost/etcd-upkeep/etcd-upkeep:${packageJson.version}`;
const MIRROR = 'mirror.example:5000';

/** The pods of a run and of a drill. */
async function renderBothPods({ values, ...options }: RenderOptions): Promise<PodSpec[]> {
  const { run, drill } = await renderPods({ ...options, values: { drill: { enabled: true }, ...values } });
  return [run, drill];
}

async function renderImages(options: RenderOptions = {}): Promise<string[]> {
  const containers = (await renderBothPods(options)).flatMap(listContainers);
  return [...new Set(containers.map(({ image }) => image))];
}

/** An image of the values -> the one from the mirror. */
const MIRRORED: Record<string, string> = {
  'quay.io/coreos/etcd:v3.7.5': `${MIRROR}/coreos/etcd:v3.7.5`,
  [`quay.io/coreos/etcd@${DIGEST}`]: `${MIRROR}/coreos/etcd@${DIGEST}`,
  [`quay.io/coreos/etcd:v3.7.5@${DIGEST}`]: `${MIRROR}/coreos/etcd:v3.7.5@${DIGEST}`,
  'registry:5000/etcd:v3.7.5': `${MIRROR}/etcd:v3.7.5`,
  'localhost/etcd:v3.7.5': `${MIRROR}/etcd:v3.7.5`,
  'coreos/etcd:v3.7.5': `${MIRROR}/coreos/etcd:v3.7.5`,
  'etcd:v3.7.5': `${MIRROR}/etcd:v3.7.5`,
  [`etcd@${DIGEST}`]: `${MIRROR}/etcd@${DIGEST}`,
};

test('without global.imageRegistry, images keep their registries', async () => {
  const standard = [IMAGE, 'quay.io/coreos/etcd:v3.7.5'];
  assert.deepEqual(await renderImages(), standard);
  for (const imageRegistry of ['', null]) {
    assert.deepEqual(await renderImages({ values: { global: { imageRegistry } } }), standard);
  }
});

test('global.imageRegistry replaces the registry of each image', async () => {
  for (const [image, mirrored] of Object.entries(MIRRORED)) {
    const values = { global: { imageRegistry: MIRROR }, drill: { enabled: true, image } };
    assert.deepEqual(await renderImages({ values }), [IMAGE.replace(/^[^/]+/, MIRROR), mirrored]);
  }
});

test('global.imageRegistry can have a path, and applies to an image with a digest and no registry', async () => {
  const values = {
    global: { imageRegistry: `${MIRROR}/hub/`, storageClass: 'of another chart' },
    image: { repository: 'ops/etcd-upkeep', tag: 'ignored', digest: DIGEST },
  };
  const [image] = await renderImages({ values });
  assert.equal(image, `${MIRROR}/hub/ops/etcd-upkeep@${DIGEST}`);
});

test('image.tag can have a digest, as Renovate writes it, and image.digest overrides both', async () => {
  const pinned = { repository: 'r.example:5000/upkeep', tag: `1.2.3@sha256:${'b'.repeat(64)}` };
  const [image] = await renderImages({ values: { image: pinned } });
  assert.equal(image, `${pinned.repository}:${pinned.tag}`);
  const [overridden] = await renderImages({ values: { image: { ...pinned, digest: DIGEST } } });
  assert.equal(overridden, `${pinned.repository}@${DIGEST}`);
});

test('by default, an image below localhost/ is never pulled', async () => {
  const cases = [
    [{}, 'Never'],
    [{ image: { repository: 'localhost/etcd-upkeep', pullPolicy: null } }, 'Never'],
    [{ image: { repository: 'ops/etcd-upkeep' }, global: { imageRegistry: 'localhost' } }, 'Never'],
    [{ image: { repository: 'localhost:5000/etcd-upkeep' } }, 'IfNotPresent'],
    [{ global: { imageRegistry: MIRROR } }, 'IfNotPresent'],
    [{ image: { pullPolicy: 'IfNotPresent' } }, 'IfNotPresent'],
  ] as const;
  for (const [values, policy] of cases) {
    const containers = (await renderBothPods({ values })).flatMap(listContainers);
    const own = containers.filter(({ image }) => image.includes('etcd-upkeep'));
    assert.deepEqual(
      [...new Set(own.map((one) => one['imagePullPolicy']))],
      [policy],
      JSON.stringify(values),
    );
  }
});

const toDrill = (registry: string) => ({
  enabled: true,
  image: `${registry}/etcd:v3.7.5`,
  kubernetes: { enabled: true, image: `${registry}/kube-apiserver:v1.34.2` },
});

test("the drill's other images get a pull policy only below localhost/", async () => {
  const cases = [
    [{ drill: toDrill('localhost'), image: { repository: `${MIRROR}/etcd-upkeep` } }, 'Never'],
    [{ drill: toDrill(MIRROR), global: { imageRegistry: 'localhost' } }, 'Never'],
    [{ drill: toDrill('localhost'), image: { pullPolicy: 'IfNotPresent' } }, 'IfNotPresent'],
    [{ drill: toDrill('localhost:5000') }, undefined],
    [{ drill: toDrill(MIRROR), image: { pullPolicy: 'Never' } }, undefined],
  ] as const;
  for (const [values, policy] of cases) {
    const containers = (await renderBothPods({ values })).flatMap(listContainers);
    const others = containers.filter(({ image }) => !image.includes('etcd-upkeep'));
    assert.equal(new Set(others.map(({ image }) => image)).size, 2);
    for (const one of others) assert.equal(one['imagePullPolicy'], policy, JSON.stringify(values));
  }
});

test('pull Secrets can be names or references, local or global, and each is listed once', async () => {
  const values = {
    imagePullSecrets: [{ name: 'mine' }, 'ours'],
    global: { imagePullSecrets: ['ours', { name: 'all' }, { name: 'mine' }, '', null] },
  };
  for (const pod of await renderBothPods({ values })) {
    assert.deepEqual(pod['imagePullSecrets'], [{ name: 'mine' }, { name: 'ours' }, { name: 'all' }]);
  }
});

test('without pull Secrets, the pod has no imagePullSecrets list', async () => {
  for (const global of [null, {}, { imagePullSecrets: null }, { imagePullSecrets: [''] }]) {
    for (const pod of await renderBothPods({ values: { global, imagePullSecrets: [] } })) {
      assert.ok(!('imagePullSecrets' in pod));
    }
  }
});
