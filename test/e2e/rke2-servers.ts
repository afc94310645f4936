import { join } from 'node:path';
import { read } from '../support/docs/pages.ts';
import { writeContainerdConfig } from '../support/kubernetes/containerd.ts';
import type { Network } from '../support/kubernetes/network.ts';
import { readSandbox } from '../support/kubernetes/sandbox.ts';
import { bootHost } from '../support/kubernetes/systemd.ts';
import type { Authority } from '../support/tls/pki.ts';
import { crictl, etcdctl, kubernetes } from '../support/tools/tools.ts';
import { ETCD } from './images.ts';
import { KUBELET_CONFIG } from './kubeadm-nodes.ts';
import { watchHost } from './watched-host.ts';

export const TOKEN = 'password';
const ENDPOINT = 'unix:///run/k3s/containerd/containerd.sock';
const UNIT = `[Install]
WantedBy=multi-user.target

[Service]
Type=notify
NotifyAccess=all
KillMode=process
Delegate=yes
TimeoutStartSec=0
Restart=always
RestartSec=5s
ExecStart=/usr/local/bin/rke2 server
`;
/** A kubelet without an API server. */
const STANDALONE = `containerRuntimeEndpoint: ${ENDPOINT}
enableServer: false
authentication: {webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
`;

/** Boots a machine with the stand-in for RKE2, and `server/db` on its own disk. As after RKE2's installer, no unit is enabled. */
export async function installRke2(network: Network, authority: Authority, number: number, dataDir?: string) {
  const { archives, pause } = readSandbox();
  const host = await bootHost(network, 'server', number, ['/var/data', '/var/kubelet']);
  const data = dataDir ?? '/var/lib/rancher/rke2';
  const tls = `${data}/server/tls/etcd`;
  const needed = archives.filter((path) => /\/(?:pause|etcd-v3\.6)[^/]*$/.test(path));
  const settings = `DATA=${data} NAME=${host.name} ADDRESS=${host.address} ETCD=${ETCD} PAUSE=${pause} ARCHIVES='${needed.join(' ')}'
export PATH=${data}/bin:$PATH CONTAINER_RUNTIME_ENDPOINT=${ENDPOINT}
export ETCDCTL_CACERT=${tls}/server-ca.crt ETCDCTL_CERT=${tls}/client.crt ETCDCTL_KEY=${tls}/client.key
`;
  await host.write('/etc/rke2-stand-in.env', settings);
  await host.write('/usr/local/bin/rke2', read('test/e2e/rke2-stand-in.sh'));
  await host.write('/usr/local/lib/systemd/system/rke2-server.service', UNIT);
  await host.write(
    '/etc/rancher/rke2/config.yaml',
    `token: ${TOKEN}\n${dataDir ? `data-dir: ${dataDir}` : ''}`,
  );
  await host.write('/etc/hosts', `127.0.0.1 localhost\n${host.address} ${host.name}\n`);
  await host.write('/etc/kubelet.yaml', KUBELET_CONFIG + STANDALONE);

  const config = await writeContainerdConfig(join(host.folder, 'containerd'), pause);
  const { cert, key } = await authority.server({ name: host.name, hosts: [host.address, '127.0.0.1'] });
  await host.shell(`mkdir -p ${tls} ${data}/data/v1/bin ${data}/server/db; cd ${data}; ln -s ${data}/data/v1/bin bin
    install -D ${config} agent/etc/containerd/config.toml; cp /usr/bin/containerd-shim-runc-v2 bin/
    ln -s /usr/bin/containerd bin/; ln -s ${await crictl()} bin/crictl; ln -s ${await etcdctl()} bin/etcdctl
    ln -s ${await kubernetes('kubelet')} bin/kubelet
    mount -t tmpfs tmpfs server/db; mkdir server/db/snapshots; echo old >server/db/snapshots/scheduled
    for name in server-ca peer-ca; do cp ${authority.ca} ${tls}/$name.crt; done
    for name in client peer-server-client; do cp ${cert} ${tls}/$name.crt; cp ${key} ${tls}/$name.key; done
    systemctl daemon-reload`);

  /** Lists the processes of the containers with such a name. This needs no containerd. */
  const listContainers = async (names: string): Promise<string[]> => {
    const lines = await host.shell(`for task in /run/k3s/containerd/*.task/k8s.io/*; do
      name=$(grep -soE 'container-name":"(${names})"' $task/config.json) && pid=$(cat $task/init.pid) && [ -d /proc/$pid ] &&
        echo "$(echo $name | cut -d '"' -f 3) $pid" || true
    done`);
    return lines.split('\n').filter(Boolean).toSorted();
  };
  const listBystanders = () => listContainers('kube-proxy|database');
  return {
    ...(await watchHost(host, { ignored: [`${data}/agent/containerd`], listBystanders })),
    listContainers,
    etcdctl: async (args: string) => (await host.shell(`. /etc/rke2-stand-in.env; etcdctl ${args}`)).trim(),
  };
}
