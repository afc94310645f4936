import type { Random } from '../../../support/util/random.ts';
import type { Json } from '../api.ts';
import type { WriterContext, Step } from '../context.ts';
import { fakeAddress, fakeDigest, fakeImage, repeat, fakeUid } from '../text.ts';

const IMAGES = 50;
const LEASES = '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases';

/** Writes node heartbeats, which are small and the most frequent write of an idle cluster. */
export const createLeaseStep = ({ api, random, ownNodes, time }: WriterContext): Step =>
  async function renew() {
    const patch = { spec: { renewTime: time().replace('Z', `.${100_000 + random.below(900_000)}Z`) } };
    await api.change(`${LEASES}/${random.pick(ownNodes)}`, 'kubelet', 'merge', patch);
  };

/** Writes the status of nodes with their image lists, one of the largest objects that is written regularly. */
export const createNodeStatusStep = ({ api, random, ownNodes, time }: WriterContext): Step =>
  async function report() {
    const status = {
      conditions: conditions(time()),
      ...(random.below(4) === 0 && { images: images(random) }),
    };
    await api.change(`/api/v1/nodes/${random.pick(ownNodes)}/status`, 'kubelet', 'strategic', { status });
  };

export async function createNode({ api, random, time }: WriterContext, node: string): Promise<void> {
  await api.create('/api/v1/nodes', 'kubelet', {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: {
      name: node,
      labels: {
        'kubernetes.io/hostname': node,
        'kubernetes.io/arch': 'amd64',
        'kubernetes.io/os': 'linux',
        'topology.kubernetes.io/region': 'eu-1',
        'topology.kubernetes.io/zone': `eu-1${random.pick(['a', 'b', 'c'])}`,
        'node.kubernetes.io/instance-type': 'm5.2xlarge',
      },
      annotations: {
        'node.alpha.kubernetes.io/ttl': '0',
        'volumes.kubernetes.io/controller-managed-attach-detach': 'true',
      },
    },
    spec: {
      podCIDR: `10.${random.below(200)}.${random.below(200)}.0/24`,
      providerID: `cloud:///${fakeUid(random)}`,
    },
  });
  await api.change(`/api/v1/nodes/${node}/status`, 'kubelet', 'strategic', {
    status: buildStatus(random, time()),
  });
  await api.create(LEASES, 'kubelet', {
    apiVersion: 'coordination.k8s.io/v1',
    kind: 'Lease',
    metadata: { name: node, namespace: 'kube-node-lease' },
    spec: { holderIdentity: node, leaseDurationSeconds: 40 },
  });
}

function buildStatus(random: Random, time: string): Json {
  const resources = { cpu: '8', memory: '32519480Ki', pods: '110', 'ephemeral-storage': '101430960Ki' };
  return {
    addresses: [{ type: 'InternalIP', address: fakeAddress(random) }],
    capacity: resources,
    allocatable: resources,
    conditions: conditions(time),
    images: images(random),
    nodeInfo: {
      architecture: 'amd64',
      bootID: fakeUid(random),
      containerRuntimeVersion: 'containerd://2.1.4',
      kernelVersion: '6.8.0-1031-cloud',
      kubeProxyVersion: '',
      kubeletVersion: 'v1.37.4',
      machineID: fakeUid(random),
      operatingSystem: 'linux',
      osImage: 'Debian GNU/Linux 12 (bookworm)',
      systemUUID: fakeUid(random),
    },
  };
}

const images = (random: Random): Json[] =>
  repeat(IMAGES, () => {
    const tagged = fakeImage(random);
    const names = [`${tagged.split(':')[0]}@${fakeDigest(random)}`, tagged];
    return { names, sizeBytes: 10_000_000 + random.below(900_000_000) };
  });

function conditions(time: string): Json[] {
  const kinds = {
    MemoryPressure: ['False', 'KubeletHasSufficientMemory', 'kubelet has sufficient memory available'],
    DiskPressure: ['False', 'KubeletHasNoDiskPressure', 'kubelet has no disk pressure'],
    PIDPressure: ['False', 'KubeletHasSufficientPID', 'kubelet has sufficient PID available'],
    Ready: ['True', 'KubeletReady', 'kubelet is posting ready status'],
  };
  return Object.entries(kinds).map(([type, [value, reason, message]]) => ({
    type,
    status: value,
    reason,
    message,
    lastHeartbeatTime: time,
    lastTransitionTime: '2026-01-01T00:00:00Z',
  }));
}
