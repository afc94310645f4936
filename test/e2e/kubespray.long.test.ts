import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startNetwork } from '../support/kubernetes/network.ts';
import { createAuthority } from '../support/tls/pki.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitUntil } from '../support/util/wait.ts';
import { CLIENT_ENV, type EtcdHost, startEtcdHosts } from './etcd-hosts.ts';
import { BACK_UP, saveFullSettings } from './full-services.ts';

// Three members under a real systemd, with Kubespray's unit, and every feature turned on.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const network = stack.use(await startNetwork());
const authority = await createAuthority(stack.use(await scratchFolder('pki')).path);
const { hosts } = stack.use(await startEtcdHosts(network, authority, 'Kubespray'));
const [first = assert.fail(), ...others] = hosts;
const KEY = '/registry/configmaps/default/one';
await saveFullSettings(stack, hosts, `${CLIENT_ENV.replaceAll(' ', '\n')}\nBACKUP_FILES=/etc/ssl/etcd`);
for (let index = 0; index < 105; index += 1) {
  await first.shell('head -c 1000000 /dev/urandom >/run/value');
  await first.etcdctl(`put /registry/configmaps/ballast/${index} </run/value`);
}

async function assertOneCluster(value: string, flags = ''): Promise<void> {
  for (const host of hosts) {
    assert.equal((await host.etcdctl(`get ${KEY} --print-value-only ${flags}`)).trim(), value);
    assert.equal((await host.etcdctl(`member list ${flags}`)).match(/started.*false/g)?.length, 3);
  }
}

const join = (host: EtcdHost) => host.shell('etcd-upkeep restore --join --replace-healthy --yes');

test('a command in a shell trusts the CAs that the settings give to Node', async (t) => {
  t.after(() => first.shell('cp /run/etcd-upkeep.env /etc/'));
  await first.shell(BACK_UP);
  await first.shell(
    `cp /etc/etcd-upkeep.env /run/; sed -i s/^AWS_CA_BUNDLE/NODE_EXTRA_CA_CERTS/ /etc/etcd-upkeep.env`,
  );
  assert.partialDeepStrictEqual(JSON.parse(await first.shell('etcd-upkeep list -o json')), {
    store: 's3://backups/etcd/shop',
    backups: [{}],
  });
});

test('the plan says which controllers to stop first, and one command per member restores the cluster', async () => {
  await first.etcdctl(`put ${KEY} then`);
  await first.shell(BACK_UP);
  await first.etcdctl(`put ${KEY} now`);
  const restore = first.shell('etcd-upkeep restore latest --replace-healthy --yes --start');
  const [printed] = await Promise.all([restore, ...others.map(join)]);
  assertMentions(printed, 'mv manifests/kube-controller-manager.yaml');
  assert.doesNotMatch(printed, /copies/, 'the first store works');
  await assertOneCluster('then');
});

test('the steps that --into prints end in one cluster', async () => {
  await first.etcdctl(`put ${KEY} now`);
  const printed = await first.shell('etcd-upkeep restore latest --into /var/lib/etcd/new');
  for (const host of hosts)
    await host.shell('systemctl stop etcd; mv /var/lib/etcd/member /var/lib/etcd/old');
  await first.shell('mv /var/lib/etcd/new/member /var/lib/etcd/; systemctl start etcd');
  const [update = assert.fail(printed)] = /member update \w+ --peer-urls=/.exec(printed) ?? [];
  await first.etcdctl(`${update}https://${first.address}:2380`);
  for (const { name, address, shell } of others) {
    let added = '';
    // etcd refuses until all members have been up for 5 s.
    await waitUntil(`${name} is added`, async () => {
      added = await first.etcdctl(`member add ${name} --peer-urls=https://${address}:2380`).catch(() => '');
      return added !== '';
    });
    await shell(
      `cat >>/etc/etcd.env <<'END'\n${added.match(/^ETCD_INITIAL_CLUSTER.*/gm)?.join('\n')}\nEND\nsystemctl start etcd`,
    );
  }
  await assertOneCluster('then');
});

test('with authentication, a password in the settings is enough', async () => {
  for (const command of ['user add root:a-long-password', 'user grant-role root root', 'auth enable'])
    await first.etcdctl(command);
  for (const host of hosts) await host.shell('echo ETCDCTL_USER=root:a-long-password >>/etc/etcd-upkeep.env');
  await first.shell(BACK_UP);
  const user = '--user=root:a-long-password';
  await first.etcdctl(`put ${KEY} now ${user}`);
  await Promise.all([
    first.shell('etcd-upkeep restore latest --replace-healthy --yes --start'),
    ...others.map(join),
  ]);
  await assertOneCluster('then', user);
});
