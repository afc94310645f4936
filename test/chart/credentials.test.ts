import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { loadConfig } from '../../src/config/config.ts';
import {
  CHART,
  type Container,
  listContainers,
  type RenderOptions,
  render,
  renderPods,
} from '../support/kubernetes/chart.ts';

/** Each container gets only the credentials that it needs. */

const STATEFULSET = join(CHART, 'presets/statefulset.yaml');
const DRILL = { drill: { enabled: true } };

const fromSecret = (name: string, secret: string, key: string) => ({
  name,
  valueFrom: { secretKeyRef: { name: secret, key } },
});
const PASSWORD = fromSecret('ETCDCTL_PASSWORD', 'etcd', 'etcd-root-password');
const ROOT = { name: 'ETCDCTL_USER', value: 'root' };
const AUTH = {
  username: 'root',
  existingSecret: 'etcd',
  secretKeys: { password: 'etcd-root-password' },
};

/** Every container of the run and of the drill, by its name. */
async function renderContainers(options: RenderOptions): Promise<Map<string, Container>> {
  const { run, drill } = await renderPods(options);
  const all = [run, drill].flatMap(listContainers);
  return new Map(all.map((container) => [container.name, container]));
}

/** A container without variables has no `env`. */
const getCredentials = ({ env = [] }: Partial<Container>) =>
  env.filter(({ name }) => name === 'ETCDCTL_USER' || name === 'ETCDCTL_PASSWORD');

/** The containers that need etcd's password. The probe of the temporary etcd needs none. */
const ETCD_CLIENTS = ['etcd-upkeep', 'drill'];

describe("etcd's user and password are only in containers that connect to etcd", () => {
  const ways: Record<string, RenderOptions> = {
    'from etcd.auth': { values: { ...DRILL, etcd: { auth: AUTH } } },
    'from extraEnv': { values: { ...DRILL, extraEnv: [ROOT, PASSWORD] } },
    'in the preset of a StatefulSet': { file: STATEFULSET, values: DRILL },
  };
  for (const [way, options] of Object.entries(ways)) {
    test(`only etcd clients get the credentials, given ${way}`, async () => {
      for (const [name, container] of await renderContainers(options)) {
        assert.deepEqual(
          getCredentials(container),
          ETCD_CLIENTS.includes(name) ? [ROOT, PASSWORD] : [],
          name,
        );
      }
    });
  }

  test("etcd's user and password can come from different sources", async () => {
    const other = { name: 'ETCDCTL_USER', value: 'other' };
    const values = {
      ...DRILL,
      etcd: { auth: AUTH },
      extraEnv: [other, { name: 'LOG_LEVEL', value: 'debug' }],
    };
    const containers = await renderContainers({ values });
    for (const name of ETCD_CLIENTS) {
      const found = getCredentials(containers.get(name) ?? assert.fail(name));
      assert.deepEqual(new Set(found), new Set([PASSWORD, other]), name);
    }
    const named = (name: string) => containers.get(name)?.env.map((variable) => variable.name) ?? [];
    assert.ok(named('fetch').includes('LOG_LEVEL'));
    assert.equal(containers.get('etcd')?.env, undefined);
  });
});

test("a run gets the preset's user name and the password from its Secret", async () => {
  const run = (await renderContainers({ file: STATEFULSET, values: DRILL })).get('etcd-upkeep');
  const env = run?.env.map(({ name, value = 'of the Secret' }) => [name, value]) ?? [];
  assert.deepEqual(loadConfig(Object.fromEntries(env)).etcd.credentials, {
    username: 'root',
    password: 'of the Secret',
  });
});

test('helm accepts a user name whose password is in extraEnv', async () => {
  await render({ values: { etcd: { auth: { username: 'root' } }, extraEnv: [PASSWORD] } });
});
