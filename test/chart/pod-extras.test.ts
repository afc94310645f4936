import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import {
  HELM_VERSIONS,
  type PodSpec,
  type RenderOptions,
  render,
  renderPods,
} from '../support/kubernetes/chart.ts';
import { type DryRun, startDryRun } from './dry-run.ts';

/** Additional fields of the pods, and which of them are refused with an explanation. */

let dryRun: DryRun;
before(async () => {
  dryRun = await startDryRun();
});
after(() => dryRun[Symbol.asyncDispose]());

const DRILL = { drill: { enabled: true } };

async function renderBothPods(options: RenderOptions): Promise<[run: PodSpec, drill: PodSpec]> {
  const { run, drill } = await renderPods(options);
  return [run, drill];
}

const EXTRAS = {
  hostAliases: [
    { ip: '10.0.0.1', hostnames: ['etcd-0.internal', 'etcd-1.internal'] },
    { ip: '2001:db8::1', hostnames: ['s3.internal'] },
  ],
  dnsPolicy: 'None',
  dnsConfig: {
    nameservers: ['10.96.0.10'],
    searches: ['svc.cluster.local'],
    options: [{ name: 'ndots', value: '2' }, { name: 'edns0' }],
  },
};
const SPREAD = {
  maxSkew: 1,
  topologyKey: 'kubernetes.io/hostname',
  whenUnsatisfiable: 'ScheduleAnyway',
  labelSelector: { matchLabels: { 'app.kubernetes.io/name': 'etcd-upkeep' } },
};
const POD_SPEC = {
  runtimeClassName: 'kata',
  schedulerName: 'volcano',
  shareProcessNamespace: false,
  topologySpreadConstraints: [SPREAD],
};

describe('run and drill', () => {
  for (const helm of HELM_VERSIONS) {
    test(`helm ${helm}: run and drill get hostAliases, dnsConfig and extraPodSpec`, async () => {
      const bare = await renderBothPods({ helm, values: DRILL });
      const values = { ...DRILL, ...EXTRAS, extraPodSpec: POD_SPEC };
      const pods = await renderBothPods({ helm, values });
      for (const [index, pod] of pods.entries()) {
        assert.deepEqual(pod, { ...bare[index], ...EXTRAS, ...POD_SPEC });
      }
    });
  }

  test('kube-apiserver accepts the extra pod fields with and without hostNetwork', async () => {
    for (const hostNetwork of [true, false]) {
      const values = { ...DRILL, ...EXTRAS, extraPodSpec: POD_SPEC, hostNetwork };
      await dryRun.apply({ values });
      await dryRun.applyOnServer({ values });
      const [run, drill] = await renderBothPods({ values });
      assert.deepEqual([run['hostNetwork'], drill['hostNetwork']], [hostNetwork, false]);
    }
  });

  test('a null in extraPodSpec is omitted', async () => {
    const options = { values: { ...DRILL, extraPodSpec: { runtimeClassName: null } } };
    assert.deepEqual(await renderBothPods(options), await renderBothPods({ values: DRILL }));
  });
});

test('extraPodSpec refuses each field that the pod already has, and names the alternative', async () => {
  const values = {
    ...DRILL,
    ...EXTRAS,
    imagePullSecrets: [{ name: 'pull' }],
    affinity: { nodeAffinity: {} },
  };
  const keys = new Set((await renderBothPods({ values })).flatMap((pod) => Object.keys(pod)));
  const extraPodSpec = Object.fromEntries([...keys].map((key) => [key, 'x']));
  await assert.rejects(render({ values: { extraPodSpec } }), ({ message }: Error) => {
    for (const key of keys)
      assert.match(message, new RegExp(`/extraPodSpec/${key}': value must be 'omitted: `));
    return true;
  });
});

/** Invalid values -> the expected message. */
const REFUSED: Record<string, [options: RenderOptions, message: RegExp]> = {
  'an address twice': [
    { values: { hostAliases: ['a', 'b'].map((name) => ({ ip: '10.0.0.1', hostnames: [name] })) } },
    /hostAliases has the address 10\.0\.0\.1 twice.*Put all its hostnames into one/,
  ],
  'an address that is none': [
    { values: { hostAliases: [{ ip: 'etcd.internal', hostnames: ['a'] }] } },
    /\/hostAliases\/0\/ip':/,
  ],
  'no name server at all': [
    { values: { dnsPolicy: 'None', dnsConfig: { searches: ['a'] } } },
    /\/dnsPolicy': value must be 'other than None if dnsConfig\.nameservers is empty/,
  ],
  'an option of the resolver that is a number': [
    { values: { dnsConfig: { options: [{ name: 'ndots', value: 2 }] } } },
    /\/dnsConfig\/options\/0\/value': got number, want string/,
  ],
};

describe('invalid pod fields', () => {
  for (const helm of HELM_VERSIONS) {
    for (const [what, [options, message]] of Object.entries(REFUSED)) {
      test(`helm ${helm} refuses ${what}`, () => assert.rejects(render({ helm, ...options }), { message }));
    }
  }
});
