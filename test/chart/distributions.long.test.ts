import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Report } from '../../src/run/report.ts';
import { assertReport, assertSteps } from '../support/run/assertions.ts';
import { ADDRESSES, enterNetworkNamespace, type Layout, startDistribution } from './distribution.ts';
import { assertMentions } from '../support/util/mentions.ts';

await enterNetworkNamespace();

const ETCD_UID = 998;
const APISERVER_UID = 997;

const getAddress = (index: number): string => ADDRESSES[index] ?? assert.fail();
const listenOnNode = (port: number) => (index: number) =>
  [getAddress(index), ...(index === 0 ? ['127.0.0.1'] : [])].map((host) => `https://${host}:${port}`);

function assertCompleteRun(report: Report): void {
  assertReport(report, 0, 'ok');
  assertSteps(report, { backup: 'done', compact: 'done', defragment: 'done' });
  assert.deepEqual(report.warnings, []);
}

function assertOnlyBackup(report: Report, ...names: string[]): void {
  assertReport(report, 5, 'partial');
  assertSteps(report, { backup: 'done', compact: 'refused' });
  assert.ok(report.problemCodes.includes('member-address-unusable'), report.problemCodes.join());
  assertMentions(report.problems.join(), ...names);
}

/** Members that advertise their node's address, which is in their certificate. */
const BY_ADDRESS = {
  size: 3,
  listen: listenOnNode(2379),
  advertise: (index: number) => `https://${getAddress(index)}:2379`,
  names: (index: number) => ['localhost', '127.0.0.1', getAddress(index)],
};

const toFile = (name: string) => ({ path: `/etc/ssl/etcd/ssl/${name}.pem`, uid: ETCD_UID, mode: 0o700 });

// Kubespray's roles/etcd: tasks/gen_certs_script.yml, templates/etcd.env.j2 and templates/openssl.conf.j2.
test('Kubespray 2.29: the preset reads certificates that belong to the user etcd', async () => {
  const files = { ca: toFile('ca'), cert: toFile('node-node1'), key: toFile('node-node1-key') };
  await using kubespray = await startDistribution({ ...BY_ADDRESS, files });
  const refused = await kubespray.run('kubespray', { securityContext: { capabilities: { add: [] } } });
  assertReport(refused, 2, 'failed');
  assert.equal(refused.errorCode, 'config-invalid');
  assertMentions(refused.error, '0700', ETCD_UID, 'DAC_OVERRIDE');
  assertCompleteRun(await kubespray.run('kubespray'));
});

const getKopsName = (index: number): string => `etcd-${'abc'[index]}.internal.my-cluster.example.com`;

// kOps' nodeup/pkg/model/kube_apiserver.go, and etcd-manager's pkg/etcd/pki.go.
test('kOps: the preset resolves the names that the members advertise', async () => {
  const folder = '/srv/kubernetes/kube-apiserver';
  await using kops = await startDistribution({
    size: 3,
    listen: listenOnNode(4001),
    advertise: (index) => `https://${getKopsName(index)}:4001`,
    names: (index) => [getKopsName(index), '127.0.0.1'],
    files: {
      ca: { path: `${folder}/etcd-ca.crt`, mode: 0o644 },
      cert: { path: `${folder}/etcd-client.crt`, mode: 0o644 },
      key: { path: `${folder}/etcd-client.key` },
    },
  });
  assertOnlyBackup(await kops.run('kops', { hostAliases: [] }), 'etcd-b.internal', 'hostAliases');
  assertCompleteRun(await kops.run('kops'));
});

// k0s' pkg/component/controller/etcd.go and pkg/certificate/manager.go. The CA is that of a controller that has joined.
const K0S: Omit<Layout, 'size'> = {
  listen: (index) => (index === 0 ? ['https://127.0.0.1:2379'] : []),
  advertise: () => 'https://127.0.0.1:2379',
  names: () => ['localhost', '127.0.0.1'],
  files: {
    ca: { path: '/var/lib/k0s/pki/etcd/ca.crt', uid: ETCD_UID, mode: 0o640 },
    cert: { path: '/var/lib/k0s/pki/apiserver-etcd-client.crt', uid: APISERVER_UID, mode: 0o644 },
    key: { path: '/var/lib/k0s/pki/apiserver-etcd-client.key', uid: APISERVER_UID, mode: 0o640 },
  },
};

test('k0s: with one controller, a run is complete', async () => {
  await using k0s = await startDistribution({ ...K0S, size: 1 });
  const refused = await k0s.run('k0s', {
    podSecurityContext: { runAsGroup: 1000 },
    securityContext: { capabilities: { add: [] } },
  });
  assertMentions(refused.error, '0640', APISERVER_UID, 'supplementalGroups');
  assertCompleteRun(await k0s.run('k0s'));
});

test('k0s: with three controllers, a run only backs up, and says why', async () => {
  await using k0s = await startDistribution({ ...K0S, size: 3 });
  assertOnlyBackup(await k0s.run('k0s'), '127.0.0.1:2379', 'ETCDCTL_ENDPOINTS');
});

// vcluster's chart/templates/etcd-statefulset.yaml and pkg/certs/ensure.go.
test('vcluster: a run is complete with the Secret and the name of its etcd', async () => {
  const name = 'my-vcluster-etcd-0.my-vcluster-etcd-headless.my-namespace';
  await using vcluster = await startDistribution({
    size: 1,
    listen: () => ['https://0.0.0.0:2379'],
    advertise: () => `https://${name}:2379`,
    names: () => [name],
    dns: [{ ip: getAddress(0), hostnames: [name] }],
    files: {
      ca: { path: '/my-vcluster-certs/etcd-ca.crt' },
      cert: { path: '/my-vcluster-certs/etcd-healthcheck-client.crt' },
      key: { path: '/my-vcluster-certs/etcd-healthcheck-client.key' },
    },
  });
  assertCompleteRun(await vcluster.run('vcluster'));
});

// Talos' internal/pkg/etcd/certs.go and internal/app/machined/pkg/system/services/etcd.go.
test('Talos: a run is complete with the certificates in a Secret', async () => {
  await using talos = await startDistribution({
    ...BY_ADDRESS,
    files: {
      ca: { path: '/etcd-client/ca.crt' },
      cert: { path: '/etcd-client/tls.crt' },
      key: { path: '/etcd-client/tls.key' },
    },
  });
  assertCompleteRun(await talos.run('talos'));
});
