import { basename, dirname, join } from 'node:path';
import type { K3sServer } from '../host/find-control-plane.ts';
import type { Journal } from '../journal.ts';
import type { Target } from '../target.ts';

// A restore stops, moves and writes only what its plan lists, and so does its undo. The tests compare the node with these
// rows: test/support/restore/footprint.ts.

/** What k3s itself keeps in etcd's data directory. */
export const K3S_DATA_FILES = ['member', 'name', 'config', 'tombstone'];

/** The static pods that RKE2 itself removes after a restore. */
export const RKE2_PODS = [
  'etcd',
  'kube-apiserver',
  'kube-controller-manager',
  'kube-scheduler',
  'cloud-controller-manager',
];

/** The host paths of RKE2's agent. */
export function locateAgent({ directory }: K3sServer) {
  const base = dirname(directory);
  return {
    bin: join(base, 'bin'),
    manifests: join(base, 'agent/pod-manifests'),
    config: join(base, 'agent/etc/containerd/config.toml'),
    root: join(base, 'agent/containerd'),
  };
}

const formatFiles = (names: readonly string[], directory: string): string =>
  `${names.join(', ')} in ${directory}`;

/** The rows STOPS and WRITES of a plan. */
export const listFootprint = (target: Target, method: Journal['method']): string[][] => [
  ...listStopped(target).map((text) => ['STOPS', text]),
  ...listWritten(target, method).map((text) => ['WRITES', text]),
];

function listStopped({ node, member, pods, k3s }: Target): string[] {
  const files = [...pods.values()].map(({ file }) => file);
  const rke2Files = RKE2_PODS.map((name) => `${name}.yaml`);
  return [
    files.length > 0 && formatFiles(files, node.toHostPath(node.manifests)),
    member.unit !== undefined && `the systemd unit ${member.unit}`,
    k3s?.program === 'rke2' && formatFiles(rke2Files, locateAgent(k3s).manifests),
  ].filter((text) => text !== false);
}

function listWritten({ node, member, pods, k3s, data, home }: Target, method: Journal['method']): string[] {
  const own = ['member-*', 'restore'];
  const backup = method === 'from-member' && 'one backup, to its store';
  if (k3s === undefined)
    return [
      formatFiles(['member', ...own], node.toHostPath(home)),
      pods.size > 0 && `the stopped manifests, to ${node.toHostPath(node.stopped)}`,
      backup,
    ].filter((text) => text !== false);

  const resets = method !== 'join';
  return [
    formatFiles(K3S_DATA_FILES, node.toHostPath(data)),
    formatFiles([...own, 'etcd-tmp', ...(resets ? ['etcd-old-*', 'reset-flag'] : [])], node.toHostPath(home)),
    formatFiles(
      ['cred', 'tls', 'token', 'keys-before-restore-*', ...(resets ? ['tls-*'] : [])],
      k3s.directory,
    ),
    // The server renews these at each start, and in a reset.
    formatFiles(['*.crt', '*.kubeconfig', 'etc'], join(dirname(k3s.directory), 'agent')),
    formatFiles([basename(k3s.kubeconfig)], dirname(k3s.kubeconfig)),
    resets && k3s.program === 'rke2' && formatFiles(['force-restart'], dirname(k3s.directory)),
    !resets && formatFiles(['zz-etcd-upkeep-restore.conf'], `/etc/systemd/system/${member.unit}.service.d`),
    backup,
  ].filter((text) => text !== false);
}
