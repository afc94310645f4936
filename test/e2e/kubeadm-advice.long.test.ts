import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { after, test } from 'node:test';
import { parse, stringify } from 'yaml';
import { read } from '../support/docs/pages.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { poll } from './api.ts';
import { connectTo, initNode, installKubeadm, joinNode } from './kubeadm-nodes.ts';
import { buildEncryptionConfig } from './objects.ts';
import { assertControllersWork, assertThreeEqualMembers, installNodeScript } from './restore-setup.ts';
import { readRunbook } from './runbook.ts';
import type { WatchedHost } from './watched-host.ts';

// Follows the advice that changes a node of kubeadm, and then takes the next step: an upgrade, a new node or a join.
// Each test continues with the state that the previous one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const network = stack.use(await startNetwork());
const first = stack.use(await installKubeadm(network, 1));
const second = stack.use(await installKubeadm(network, 2));
const third = stack.use(await installKubeadm(network, 3));
await initNode(first);
const plane = await connectTo([first, second, third]);

const MANIFESTS = '/etc/kubernetes/manifests';
const PKI = '/etc/kubernetes/pki';

const find = (pattern: RegExp, page: string): string =>
  pattern.exec(read(page))?.[1] ?? assert.fail(`no ${pattern} in ${page}`);

/** Runs kubectl against the API server of this node. */
const kubectlOn = ({ address }: WatchedHost, ...args: string[]) =>
  plane.kubectl(`--server=https://${address}:6443`, '--request-timeout=10s', ...args);

/** Adds flags to a static pod, and waits until it runs with them. */
async function addFlags(host: WatchedHost, pod: string, ...flags: string[]): Promise<void> {
  const manifest = parse(await host.shell(`cat ${MANIFESTS}/${pod}.yaml`));
  manifest.spec.containers[0].command.push(...flags);
  await host.write('/etc/kubernetes/edited', stringify(manifest));
  await host.shell(`mv /etc/kubernetes/edited ${MANIFESTS}/${pod}.yaml
    until pgrep -ax ${pod} | grep -qF -- '${flags[0]}'; do sleep 1; done`);
  await poll('the API server is ready', () => kubectlOn(host, 'get', '--raw=/readyz'));
}

const readQuota = (host: WatchedHost, address = '127.0.0.1'): Promise<number> =>
  poll('etcd serves metrics', async () => {
    const metrics = await host.shell(`curl -fsS http://${address}:2381/metrics`);
    return Number(/^etcd_server_quota_backend_bytes (\S+)/m.exec(metrics)?.[1]);
  });

test('a raised quota reaches new nodes, and it and the metrics URL survive kubeadm upgrade', async () => {
  const quota = find(/`(--quota-backend-bytes=\d+)`/, 'docs/operations.md');
  const metrics = find(/`(--listen-metrics-urls=\S+)`/, 'docs/monitoring.md');
  await addFlags(first, 'etcd', quota, metrics.replace('NODE-IP', first.address));

  const stored = JSON.parse(
    await plane.kubectl('-n', 'kube-system', 'get', 'cm/kubeadm-config', '-o', 'json'),
  );
  const config = parse(stored.data.ClusterConfiguration);
  Object.assign(config.etcd.local, parse(find(/```yaml\n( +extraArgs:[^]*?) *```/, 'docs/operations.md')));
  stored.data.ClusterConfiguration = stringify(config);
  await plane.kubectlWithInput(JSON.stringify(stored), 'replace', '--filename=-');
  const patch = 'etcd-metrics+json.yaml';
  await first.shell('mkdir /etc/kubernetes/patches');
  await first.write(
    `/etc/kubernetes/patches/${patch}`,
    read(`docs/examples/${patch}`).replaceAll('NODE-IP', first.address),
  );

  for (const host of [second, third]) await joinNode(host, first);
  const before = await first.shell('pgrep -x etcd');
  await first.shell('kubeadm upgrade node phase control-plane --patches /etc/kubernetes/patches');
  assert.notEqual(await first.shell('pgrep -x etcd'), before, 'kubeadm has replaced the manifest');
  const quotas = [await readQuota(second, first.address), await readQuota(second), await readQuota(third)];
  assert.deepEqual(quotas, [2 ** 33, 2 ** 33, 2 ** 33]);
});

/** The serial numbers of the certificates that a node's etcd and API server present. */
async function readServedCertificates(host: WatchedHost): Promise<string[]> {
  const client = `-cert ${PKI}/etcd/peer.crt -key ${PKI}/etcd/peer.key`;
  const serials = [2379, 2380, 6443].map(async (port) => {
    const pem = await host.shell(
      `openssl s_client -connect ${host.address}:${port} ${client} </dev/null || true`,
    );
    return new X509Certificate(pem).serialNumber;
  });
  return Promise.all(serials);
}

test('after the renewal, etcd and the API server present new certificates, and a run works', async () => {
  const runbook = await readRunbook('/usr/local/sbin', { page: 'docs/operations.md' });
  for (const host of [first, second, third]) {
    const before = await readServedCertificates(host);
    const readProcesses = async () => (await host.shell('pgrep kube-')).trim().split('\n');
    const processes = await readProcesses();
    await runbook.follow(host, 'Renew certificates');
    await poll('the API server is ready', () => kubectlOn(host, 'get', '--raw=/readyz'));
    const kept = [...(await readServedCertificates(host)), ...(await readProcesses())];
    assert.deepEqual(
      kept.filter((one) => [...before, ...processes].includes(one)),
      [],
    );
    await installNodeScript(host);
  }
  await first.shell('etcd-upkeep run');
  await assertControllersWork(plane, 'renewed');
});

test('after a key rotation, a join fails on a node that lacks the old key, and succeeds with it', async () => {
  const KEYS = `${PKI}/encryption.json`;
  const [old, rotated] = [buildEncryptionConfig('aescbc'), buildEncryptionConfig('secretbox')];
  for (const host of [first, second, third]) {
    await host.write(KEYS, old);
    await addFlags(host, 'kube-apiserver', `--encryption-provider-config=${KEYS}`);
  }
  await plane.kubectl('create', 'secret', 'generic', 'before', '--from-literal=key=value');
  await first.shell('etcd-upkeep backup');
  for (const host of [first, second, third]) await host.write(KEYS, rotated);

  const restore = 'etcd-upkeep restore latest --replace-healthy --yes --start';
  const join = 'etcd-upkeep restore --join --replace-healthy --yes';
  assertMentions(await first.restore(restore, 5), 'restore-keys-missing', 'every control-plane node');
  const both = JSON.parse(rotated);
  both.resources[0].providers.push(JSON.parse(old).resources[0].providers[0]);
  for (const host of [first, second]) await host.write(KEYS, JSON.stringify(both));
  await Promise.all([first.restore(restore), second.restore(join)]);
  for (const host of [first, second]) await kubectlOn(host, 'get', '--raw=/readyz');
  assertMentions(await third.restore(join, 3), 'restore-not-ready', 'informer-sync');

  await third.write(KEYS, JSON.stringify(both));
  await third.shell(
    `cd /etc/kubernetes; mv manifests/kube-apiserver.yaml .; sleep 30; mv kube-apiserver.yaml manifests`,
  );
  await third.restore(join);
  for (const host of [first, second, third]) await kubectlOn(host, 'get', 'secret', 'before');
  await assertControllersWork(plane, 'restored');
  await assertThreeEqualMembers(plane);
});
