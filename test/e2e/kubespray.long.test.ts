import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startNetwork } from '../support/kubernetes/network.ts';
import { createAuthority } from '../support/tls/pki.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { waitUntil } from '../support/util/wait.ts';
import { CLIENT_ENV, type EtcdHost, startEtcdHosts } from './etcd-hosts.ts';

// Three members under a real systemd, with Kubespray's unit.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const network = stack.use(await startNetwork());
const authority = await createAuthority(stack.use(await scratchFolder('pki')).path);
const { hosts } = stack.use(await startEtcdHosts(network, authority, 'Kubespray'));
const [first = assert.fail(), ...others] = hosts;
const KEY = '/registry/configmaps/default/one';

async function assertOneCluster(value: string): Promise<void> {
  for (const host of hosts) {
    assert.equal((await host.etcdctl(`get ${KEY} --print-value-only`)).trim(), value);
    assert.equal((await host.etcdctl('member list')).match(/started.*false/g)?.length, 3);
  }
}

const join = (host: EtcdHost) => host.shell('etcd-upkeep restore --join --yes');

test('the plan says which controllers to stop first, and one command per member restores the cluster', async () => {
  await first.etcdctl(`put ${KEY} then`);
  await first.shell(`${CLIENT_ENV} etcd-upkeep backup --store /var/backups/upkeep`);
  await first.etcdctl(`put ${KEY} now`);
  const restore = first.shell('etcd-upkeep restore latest --replace-healthy --yes --start');
  const [printed] = await Promise.all([restore, ...others.map(join)]);
  assertMentions(printed, 'mv manifests/kube-controller-manager.yaml');
  await assertOneCluster('then');
});

test('the steps that --into prints end in one cluster', async () => {
  await first.etcdctl(`put ${KEY} now`);
  const printed = await first.shell(
    'etcd-upkeep restore latest --store /var/backups/upkeep --into /var/lib/etcd/new',
  );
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
