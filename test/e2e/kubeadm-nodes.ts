import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { runEtcdctl } from '../support/etcd/etcdctl.ts';
import { writeContainerdConfig } from '../support/kubernetes/containerd.ts';
import type { ControlPlane } from '../support/kubernetes/control-plane.ts';
import type { Network } from '../support/kubernetes/network.ts';
import { readSandbox } from '../support/kubernetes/sandbox.ts';
import { bootHost, type SystemdHost } from '../support/kubernetes/systemd.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { KUBERNETES_VERSION } from '../support/tools/tool-list.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { DRILL_ETCD, prepareKubeadmImages } from './images.ts';
import { IMAGES, toKubeadmName } from './restore-setup.ts';
import { type WatchedHost, watchHost } from './watched-host.ts';

/** Control-plane nodes that kubeadm itself sets up, under systemd. */

/** The control-plane endpoint: a virtual address on the node that ran `kubeadm init`. */
const ENDPOINT = '10.0.0.100';
const ADD_ENDPOINT = `ip address add ${ENDPOINT}/32 dev eth0`;
const ON_DISK = [
  '/etc/kubernetes',
  '/var/backups',
  '/var/lib/kubelet',
  '/etc/etcd-upkeep-node',
  '/usr/local/sbin',
  '/var/log/pods',
];
/** Programs that the test machine may have, and that the packages of kubeadm and containerd do not install. */
const NOT_INSTALLED =
  'age buildah crictl docker etcd-upkeep etcdctl etcdutl jq nerdctl node podman python3 zstd';

/** kubelet's unit and kubeadm's drop-in, in one file. */
const KUBELET_UNIT = `[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=/usr/local/bin/kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf \\
  --kubeconfig=/etc/kubernetes/kubelet.conf --config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS
Restart=always
RestartSec=2
`;

const formatContainerdUnit = (config: string): string => `[Service]
Type=notify
ExecStart=/usr/bin/containerd --config ${config}
Delegate=yes
KillMode=process
`;

const API = 'apiVersion: kubeadm.k8s.io/v1beta4';
/** There is no registry, the checks expect a machine with its own kernel, and all nodes share a few cores. */
const REGISTRATION = `nodeRegistration: {imagePullPolicy: Never, ignorePreflightErrors: [all]}
timeouts: {kubernetesAPICall: 8m, controlPlaneComponentHealthCheck: 8m, etcdAPICall: 8m}`;

export const KUBELET_CONFIG = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
makeIPTablesUtilChains: false
resolvConf: ""
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi, nodefs.available: 1%, imagefs.available: 1%}
`;

/** The minor version that this kubeadm installs. */
const ETCD = toKubeadmName(DRILL_ETCD);

const INIT_CONFIG = `${API}
kind: InitConfiguration
${REGISTRATION}
skipPhases: [addon]
---
${API}
kind: ClusterConfiguration
kubernetesVersion: v${KUBERNETES_VERSION}
controlPlaneEndpoint: ${ENDPOINT}:6443
etcd: {local: {imageTag: ${ETCD.split(':')[1]}}}
---
${KUBELET_CONFIG}`;

/** Boots the machine cp-NUMBER with containerd, the images, kubelet and kubeadm. */
export async function installKubeadm(network: Network, number: number): Promise<WatchedHost> {
  const { archives, kubeApiServer, pause } = readSandbox();
  const host = await bootHost(network, 'cp', number, ON_DISK);
  const config = await writeContainerdConfig(join(host.folder, 'containerd'), pause);
  /** Writes what is not in `ON_DISK`. */
  async function installPackages(): Promise<void> {
    await host.write('/etc/systemd/system/containerd.service', formatContainerdUnit(config));
    await host.write('/etc/systemd/system/kubelet.service', KUBELET_UNIT);
    await host.write('/etc/kubeadm-init.yaml', INIT_CONFIG);
    await host.shell(
      `rm -f /etc/hosts; echo "127.0.0.1 localhost\n${host.address} ${host.name}" >/etc/hosts`,
    );
    await host.shell(`umount /usr/local/bin/node
      for name in ${NOT_INSTALLED}; do rm -f /usr/bin/$name /usr/local/bin/$name; done
      systemctl start containerd`);
    for (const name of ['kubeadm', 'kubelet', 'kubectl'] as const)
      await host.shell(`ln -s ${await kubernetes(name)} /usr/local/bin/${name}`);
  }
  async function boot(): Promise<void> {
    await rm(join(host.folder, 'containerd/state'), { recursive: true }); // in /run on a real node
    await host.boot();
    await installPackages();
    await host.shell(`[ ! -e ${host.folder}/has-endpoint ] || ${ADD_ENDPOINT}; systemctl start kubelet`);
  }

  await installPackages();
  for (const archive of [...archives, kubeApiServer, ...(await prepareKubeadmImages())])
    await host.shell(`ctr -n k8s.io images import ${archive}`);
  for (const [alias, image] of Object.entries({ ...IMAGES.tags, [ETCD]: DRILL_ETCD }))
    await host.shell(`ctr -n k8s.io images tag ${image} ${alias}`);
  return watchHost({ ...host, boot }, { volume: '/var/data/volume' });
}

export async function initNode(host: SystemdHost): Promise<void> {
  await host.shell(
    `touch ${host.folder}/has-endpoint; ${ADD_ENDPOINT}; kubeadm init --config /etc/kubeadm-init.yaml`,
  );
}

export async function joinNode(host: SystemdHost, first: SystemdHost): Promise<void> {
  const upload = await first.shell(
    'kubeadm init phase upload-certs --upload-certs --config /etc/kubeadm-init.yaml',
  );
  const token = (await first.shell('kubeadm token create')).trim();
  const config = `${API}
kind: JoinConfiguration
${REGISTRATION}
discovery: {bootstrapToken: {apiServerEndpoint: "${ENDPOINT}:6443", token: ${token}, unsafeSkipCAVerification: true}}
controlPlane: {certificateKey: "${upload.trim().split('\n').at(-1)}"}
`;
  await host.write('/etc/kubeadm-join.yaml', config);
  await host.shell('kubeadm join --config /etc/kubeadm-join.yaml');
}

/** Clients of the cluster, with the credentials of its first node. */
export async function connectTo(hosts: SystemdHost[]): Promise<ControlPlane> {
  const folder = join(hosts[0]?.folder ?? '', 'kubernetes');
  const program = await kubernetes('kubectl');
  const options = {
    env: plainEnv({ HOME: folder, KUBECONFIG: join(folder, 'admin.conf') }),
    timeoutMs: 180_000,
  };
  const client = join(folder, 'pki/etcd/healthcheck-client');
  const tls = { ca: join(folder, 'pki/etcd/ca.crt'), cert: `${client}.crt`, key: `${client}.key` };
  const endpoints = hosts.map(({ address }) => `https://${address}:2379`);
  return {
    hosts,
    env: options.env,
    kubectl: (...args) => runProgram(program, args, options),
    kubectlWithInput: (input, ...args) => runProgram(program, args, { ...options, input }),
    etcdctl: (...args) => runEtcdctl(endpoints, { tls }, args),
  };
}
