import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import {
  CHART,
  type Container,
  type PodSpec,
  type RenderOptions,
  renderPod,
} from '../support/kubernetes/chart.ts';

/** A CA from its own Secret or ConfigMap, for etcd and for the store, with any source of the certificates. */

const EXTERNAL = join(CHART, 'ci/external-values.yaml');
const BUCKET = join(CHART, 'ci/s3-values.yaml');
const TRUST = { existingConfigMap: 'internal-ca' };
const NO_CLIENT = { cert: '', key: '' };
const DRILL = { enabled: true, ageIdentity: { existingSecret: 'backup-key' } };

const getValue = ({ env = [] }: Partial<Container>, variable: string) =>
  env.find(({ name }) => name === variable)?.value;

/** The volume that a container has mounted at a path, without its name. */
function findVolume({ volumes = [] }: PodSpec, { volumeMounts = [] }: Container, path: string): unknown {
  const mount = volumeMounts.find(({ mountPath }) => path === mountPath || path.startsWith(`${mountPath}/`));
  assert.ok(mount?.readOnly, `nothing that is read-only at ${path}`);
  const { name, ...volume } = volumes.find((each) => each.name === mount.name) ?? assert.fail(mount.name);
  assert.equal(typeof name, 'string');
  return volume;
}

const configMap = (name: string, key: string) => ({
  configMap: { name, defaultMode: 0o444, items: [{ key, path: 'ca.crt' }] },
});
const secret = (secretName: string, key: string) => ({
  secret: { secretName, defaultMode: 0o444, items: [{ key, path: 'ca.crt' }] },
});
const hostFile = (path: string) => ({ hostPath: { path, type: 'File' } });

/** Values -> the volumes of the three TLS files for etcd. */
const SHAPES: Record<string, [options: RenderOptions, ca: unknown, cert: unknown]> = {
  "the node's certificate, a CA from a ConfigMap": [
    { values: { etcd: { tls: { ca: TRUST } } } },
    configMap('internal-ca', 'ca.crt'),
    hostFile('/etc/kubernetes/pki/etcd/healthcheck-client.crt'),
  ],
  'a certificate of cert-manager, a CA of trust-manager': [
    { file: EXTERNAL, values: { etcd: { tls: { ca: { ...TRUST, key: 'bundle.pem' } } } } },
    configMap('internal-ca', 'bundle.pem'),
    {
      secret: {
        secretName: 'etcd-client',
        defaultMode: 0o444,
        items: [
          { key: 'tls.crt', path: 'client.crt' },
          { key: 'tls.key', path: 'client.key' },
        ],
      },
    },
  ],
  'a CA from a Secret, and no certificate': [
    { values: { hostNetwork: false, etcd: { tls: { ca: { existingSecret: 'ca' }, hostPath: NO_CLIENT } } } },
    secret('ca', 'ca.crt'),
    undefined,
  ],
  'a CA from a Secret, and none from the Secret that is named for the certificates': [
    {
      values: { etcd: { tls: { ca: { existingSecret: 'ca' }, existingSecret: 's', secretKeys: NO_CLIENT } } },
    },
    secret('ca', 'ca.crt'),
    undefined,
  ],
};

describe("etcd's CA", () => {
  for (const [what, [options, ca, cert]] of Object.entries(SHAPES)) {
    test(`etcd's TLS files are mounted with ${what}`, async () => {
      const pod = await renderPod(options);
      const [run] = pod.containers;
      const at = (variable: string) => {
        const path = getValue(run, variable);
        return path === undefined ? undefined : findVolume(pod, run, path);
      };
      assert.deepEqual(at('ETCDCTL_CACERT'), ca);
      assert.deepEqual(at('ETCDCTL_CERT'), cert);
      assert.equal(getValue(run, 'ETCDCTL_KEY') === undefined, cert === undefined);
      const others = pod.volumes?.filter(({ name }) => /^(pki|etcd-(?!data))/.test(name)) ?? [];
      assert.equal(others.length, cert === undefined ? 1 : 'hostPath' in Object(cert) ? 3 : 2);
    });
  }

  test("a drill does not get etcd's CA, because it uses its own etcd", async () => {
    const values = { etcd: { tls: { ca: TRUST } }, drill: { enabled: true } };
    assert.doesNotMatch(JSON.stringify(await renderPod({ values }, 'drill')), /internal-ca|etcd-ca/);
  });
});

describe("the store's CA", () => {
  for (const [ca, volume] of [
    [TRUST, configMap('internal-ca', 'ca.crt')],
    [{ existingSecret: 'minio-tls', key: 'public.crt' }, secret('minio-tls', 'public.crt')],
  ] as const) {
    const options = { file: BUCKET, values: { backup: { s3: { ca } }, drill: DRILL } };

    test(`the store's CA from a ${Object.keys(volume)[0]} is mounted in the run, and in a drill only for fetch`, async () => {
      const run = await renderPod(options);
      const drill = await renderPod(options, 'drill');
      const [fetch, ...others] = drill.initContainers ?? [];
      assert.ok(fetch);
      for (const [pod, container] of [
        [run, run.containers[0]],
        [drill, fetch],
      ] as const) {
        const path = getValue(container, 'AWS_CA_BUNDLE') ?? assert.fail(container.name);
        assert.deepEqual(findVolume(pod, container, path), volume);
      }
      assert.doesNotMatch(JSON.stringify([...others, ...drill.containers]), /AWS_CA_BUNDLE|store-ca/);
    });
  }

  test("AWS_CA_BUNDLE in extraEnv overrides the store's CA", async () => {
    const bundle = { name: 'AWS_CA_BUNDLE', value: '/mine/ca.crt' };
    const values = { backup: { s3: { ca: TRUST } }, drill: DRILL, extraEnv: [bundle] };
    const run = await renderPod({ file: BUCKET, values });
    const drill = await renderPod({ file: BUCKET, values }, 'drill');
    for (const { env } of [run.containers[0], drill.initContainers?.[0] ?? assert.fail()]) {
      assert.deepEqual(
        env.filter(({ name }) => name === bundle.name),
        [bundle],
      );
    }
  });
});
