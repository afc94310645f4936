import { join } from 'node:path';
import type { Network } from '../support/kubernetes/network.ts';
import { bootHost, type SystemdHost } from '../support/kubernetes/systemd.ts';
import type { Authority } from '../support/tls/pki.ts';
import { etcdBinary, etcdctl } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';

/** Holds Debian's package etcd-server. */
export const PACKAGE_FOLDER = join(REPOSITORY, '.cache/tools/etcd-server-package');

export interface EtcdHost extends SystemdHost {
  etcdctl(args: string): Promise<string>;
}

/** Installs Debian's package, which creates the user and enables the unit. It does not start etcd. */
export const installPackage = (host: SystemdHost): Promise<string> =>
  host.shell(`printf '#!/bin/sh\\nexit 101' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
    dpkg --install --no-triggers ${PACKAGE_FOLDER}/*.deb; chown etcd /var/lib/etcd; systemctl daemon-reload`);

/** The settings that matter of Kubespray's roles/etcd/templates/etcd-host.service.j2. */
const KUBESPRAY_UNIT = `[Service]
Type=notify
User=root
EnvironmentFile=/etc/etcd.env
ExecStart=/usr/local/bin/etcd
NotifyAccess=all
Restart=always
RestartSec=10s
`;

/** Starts three machines at 10.0.0.11 to 13, on which systemd runs etcd 3.6 with TLS. */
export async function startEtcdHosts(network: Network, authority: Authority, layout: 'Debian' | 'Kubespray') {
  await using stack = new AsyncDisposableStack();
  const numbers = [11, 12, 13];
  const cluster = numbers.map((number) => `etcd-${number}=https://10.0.0.${number}:2380`).join(',');
  const [server, client] = [await etcdBinary('3.6'), await etcdctl()];
  const hosts: EtcdHost[] = [];
  for (const number of numbers) {
    const host = stack.use(await bootHost(network, 'etcd', number));
    const { cert, key } = await authority.server({ name: host.name, hosts: [host.address, '127.0.0.1'] });
    await host.shell(`mkdir -p /etc/ssl/etcd; cd /etc/ssl/etcd
      install -m 644 ${authority.ca} ca.pem; install -m 644 ${cert} member.pem; install -m 644 ${key} member-key.pem`);
    if (layout === 'Debian') await installPackage(host);
    else await host.write('/etc/systemd/system/etcd.service', KUBESPRAY_UNIT);
    await host.write(
      layout === 'Debian' ? '/etc/default/etcd' : '/etc/etcd.env',
      formatSettings(host, cluster),
    );
    await host.shell(`install ${server} ${layout === 'Debian' ? '/usr/bin/etcd' : '/usr/local/bin/etcd'}
      systemctl daemon-reload; systemctl start --no-block etcd`);
    hosts.push({ ...host, etcdctl: (args) => host.shell(`${CLIENT_ENV} ${client} ${args}`) });
  }
  for (const host of hosts) await host.shell('systemctl start etcd');
  const owned = stack.move();
  const endpoints = hosts.map(({ address }) => `https://${address}:2379`).join(',');
  return { hosts, endpoints, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

const TLS = {
  TRUSTED_CA_FILE: '/etc/ssl/etcd/ca.pem',
  CERT_FILE: '/etc/ssl/etcd/member.pem',
  KEY_FILE: '/etc/ssl/etcd/member-key.pem',
};

export const CLIENT_ENV = `ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 ETCDCTL_CACERT=${TLS.TRUSTED_CA_FILE} ETCDCTL_CERT=${TLS.CERT_FILE} ETCDCTL_KEY=${TLS.KEY_FILE}`;

function formatSettings({ name, address }: SystemdHost, cluster: string): string {
  const both = { ...TLS, CLIENT_CERT_AUTH: 'true' };
  const settings = {
    NAME: name,
    DATA_DIR: '/var/lib/etcd',
    LISTEN_CLIENT_URLS: `https://127.0.0.1:2379,https://${address}:2379`,
    ADVERTISE_CLIENT_URLS: `https://${address}:2379`,
    LISTEN_PEER_URLS: `https://${address}:2380`,
    INITIAL_ADVERTISE_PEER_URLS: `https://${address}:2380`,
    INITIAL_CLUSTER: cluster,
    ...both,
    ...Object.fromEntries(Object.entries(both).map(([option, value]) => [`PEER_${option}`, value])),
  };
  return Object.entries(settings)
    .map(([option, value]) => `ETCD_${option}="${value}"\n`)
    .join('');
}
