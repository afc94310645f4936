import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import {
  CHART,
  type Container,
  type PodSpec,
  render,
  getPod,
  listContainers,
} from '../support/kubernetes/chart.ts';

/** Backups in Google Cloud Storage and Azure Blob Storage: who gets which variables and files. */

const SCRATCH = {
  drill: { enabled: true, kubernetes: { image: 'kube-apiserver' } },
  browse: { enabled: true },
};

/** The containers that use the store, by component. */
async function renderUsers(values: object): Promise<Record<string, [PodSpec, Container]>> {
  const manifests = await render({ values: { clusterName: 'c', ...SCRATCH, ...values } });
  return Object.fromEntries(
    ([undefined, 'guard', 'drill', 'browse'] as const).map((component) => {
      const pod = getPod(manifests, component);
      return [component ?? 'run', [pod, listContainers(pod)[0] ?? assert.fail()]];
    }),
  );
}

/** The cloud's variables. One from a Secret has the Secret and the key instead of a value. */
const cloudEnv = ({ env }: Container): object =>
  Object.fromEntries(
    env
      .filter(({ name }) => /^(AZURE|GOOGLE|AWS)_/.test(name))
      .map(({ name, value, valueFrom }) => [name, value ?? Object(valueFrom).secretKeyRef]),
  );

const azure = (more: object): object => ({
  backup: { store: 'azblob://backups/etcd', azure: { account: 'acme', ...more } },
});
const SECRET = { existingSecret: 'azure' };

const CASES: Record<string, [values: object, env: object]> = {
  'Google, by the identity of the pod': [{ backup: { store: 'gs://backups/etcd' } }, {}],
  'Google, by a file': [
    { backup: { store: 'gs://backups/etcd', gcs: { existingSecret: 'google' } } },
    { GOOGLE_APPLICATION_CREDENTIALS: '/store-google/credentials.json' },
  ],
  'Azure, by the identity of the pod': [azure({}), { AZURE_STORAGE_ACCOUNT: 'acme' }],
  'Azure, by a key, at an address of its own': [
    azure({ ...SECRET, endpoint: 'https://blobs.example.com' }),
    {
      AZURE_STORAGE_ACCOUNT: 'acme',
      AZURE_STORAGE_SERVICE_ENDPOINT: 'https://blobs.example.com',
      AZURE_STORAGE_KEY: { name: 'azure', key: 'AZURE_STORAGE_KEY' },
    },
  ],
  'Azure, by a client secret under another name': [
    azure({
      ...SECRET,
      variable: 'AZURE_CLIENT_SECRET',
      secretKey: 'password',
      clientId: 'a',
      tenantId: 'b',
    }),
    {
      AZURE_STORAGE_ACCOUNT: 'acme',
      AZURE_CLIENT_ID: 'a',
      AZURE_TENANT_ID: 'b',
      AZURE_CLIENT_SECRET: { name: 'azure', key: 'password' },
    },
  ],
  'Azure, by a connection string': [
    azure({ ...SECRET, account: '', variable: 'AZURE_STORAGE_CONNECTION_STRING' }),
    { AZURE_STORAGE_CONNECTION_STRING: { name: 'azure', key: 'AZURE_STORAGE_CONNECTION_STRING' } },
  ],
};

describe('cloud stores', () => {
  for (const [what, [values, env]] of Object.entries(CASES)) {
    test(`run, guard, drill and browse reach ${what}`, async () => {
      for (const [component, [, container]] of Object.entries(await renderUsers(values)))
        assert.deepEqual(cloudEnv(container), env, component);
    });
  }
});

test("Google's credentials file is mounted read-only from its Secret, and no volume holds backups", async () => {
  const gcs = { existingSecret: 'google', secretKey: 'key.json' };
  const users = await renderUsers({ backup: { store: 'GS://backups/etcd', gcs } });
  for (const [component, [{ volumes = [] }, { volumeMounts = [] }]] of Object.entries(users)) {
    const name = 'store-google';
    assert.deepEqual(
      volumeMounts.find((mount) => mount.name === name),
      { name, mountPath: '/store-google', readOnly: true },
      component,
    );
    assert.deepEqual(
      volumes.find((volume) => volume.name === name),
      {
        name,
        secret: {
          secretName: 'google',
          defaultMode: 0o444,
          items: [{ key: 'key.json', path: 'credentials.json' }],
        },
      },
      component,
    );
    assert.ok(volumes.every((volume) => volume.name !== 'backups'));
  }
});

test('with Workload Identity on AKS every pod has its label, and the service account its identity', async () => {
  const manifests = await render({ file: join(CHART, 'ci/azure-values.yaml') });
  const account = manifests.find(({ kind }) => kind === 'ServiceAccount');
  assert.match(JSON.stringify(account?.metadata.annotations), /azure\.workload\.identity\/client-id/);
  const jobs = manifests.filter(({ kind }) => kind === 'CronJob');
  assert.equal(jobs.length, 3);
  for (const { spec } of jobs)
    assert.match(
      JSON.stringify(spec),
      /"template":\{"metadata":\{[^}]*"azure\.workload\.identity\/use":"true"/,
    );
});
