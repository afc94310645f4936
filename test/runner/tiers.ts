import { prepareEndToEnd } from '../e2e/prepare.ts';
import { chromium } from '../support/tools/chromium.ts';
import {
  actionlint,
  age,
  azurite,
  boltMaker,
  buildkit,
  crictl,
  dockerCompose,
  dockerRegistry,
  etcdBinary,
  etcdctl,
  etcdutl,
  failingEtcd,
  fakeGcs,
  fuseFolder,
  helm,
  helmDocs,
  imageEtcdutl,
  kubernetes,
  prometheus,
  promtool,
  pushgateway,
  versitygw,
} from '../support/tools/tools.ts';
import { UNIT_RUN } from '../support/tools/unit-tier.ts';
import type { Scheduling } from './pool.ts';

/** Finds a tool, or builds or installs it. */
type Tool = () => Promise<unknown>;

/** Tests that need the same tools. They are the files `test/NAME/**` that end in `.test.ts`. */
export interface Tier extends Scheduling {
  tools: Tool[];
  /** Tools that only the long tests need. */
  longTools?: Tool[];
  /** Files that need all CPUs. They run after the others, one at a time. */
  alone?: string[];
  /** Prepares what the tests share. Returns what it adds to their environment. */
  prepare?: () => Promise<Record<string, string>>;
  /** Loaded into the process of each test file. */
  imports?: string[];
}

const CORE: Tool[] = [() => etcdBinary('3.6'), () => etcdctl(), () => etcdutl()];
const OTHER_ETCDS: Tool[] = [
  () => etcdBinary('3.5'),
  () => etcdutl('3.5'),
  () => etcdBinary('3.5.4'),
  () => etcdBinary('3.7'),
  () => etcdutl('3.7'),
  () => etcdBinary('3.4'),
  () => etcdctl('3.4'),
];
/** The programs of the chart's default `drill.image`. */
const DRILL: Tool[] = [() => etcdBinary('3.7'), () => etcdctl('3.7'), () => etcdutl('3.7')];
const STORES: Tool[] = [() => versitygw(), () => age(), () => age('age-keygen')];
const CLOUDS: Tool[] = [() => fakeGcs(), () => azurite()];
const MONITORING: Tool[] = [() => prometheus(), () => promtool(), () => pushgateway()];
const API: Tool[] = [
  () => kubernetes('kube-apiserver'),
  () => kubernetes('kubectl'),
  () => helm('4.3'),
  () => helm('3.22'),
];
const OLDER_API: Tool = () => kubernetes('kube-apiserver', '1.32.3');
const CONTROLLERS: Tool[] = [() => kubernetes('kube-controller-manager'), () => kubernetes('kube-scheduler')];
const NODE: Tool[] = [...CONTROLLERS, () => kubernetes('kubelet'), crictl, () => dockerCompose()];

/** The tiers are prepared one after another in this order, while the files of the earlier ones run. */
export const TIERS = {
  unit: { tools: [], isQuick: true, prepare: async () => ({ [UNIT_RUN]: 'true' }) },
  core: { tools: CORE },
  etcd: {
    tools: [...CORE, ...OTHER_ETCDS, boltMaker, fuseFolder, ...STORES],
    longTools: [failingEtcd, chromium],
  },
  stores: { tools: [...CORE, ...STORES, ...CLOUDS, ...MONITORING, fuseFolder, () => helm('4.3')] },
  random: { tools: [...CORE, ...OTHER_ETCDS, versitygw, ...CLOUDS] },
  matrix: { tools: [...CORE, ...OTHER_ETCDS, ...DRILL, () => helm('4.3'), () => etcdBinary('3.5.16')] },
  chart: {
    tools: [...CORE, ...API, ...CONTROLLERS, ...MONITORING, helmDocs, actionlint],
    longTools: [OLDER_API],
  },
  e2e: {
    tools: [
      ...CORE,
      ...STORES,
      ...API,
      ...NODE,
      ...DRILL,
      imageEtcdutl,
      () => etcdBinary('3.7'),
      pushgateway,
    ],
    maxParallel: 3,
    // Each starts three control planes. With six on two cores, the nodes do not become ready in time.
    alone: [
      'k3s-pause.long',
      'k3s-several.long',
      'kubeadm-advice.long',
      'kubeadm-burst.long',
      'kubeadm-dead-node.long',
      'kubeadm-drill.long',
      'kubeadm-node-disks.long',
      'kubeadm-nospace.long',
      'kubeadm-older-backup.long',
      'kubeadm-overlay.long',
      'kubeadm-pause.long',
      'kubeadm-power-cut.long',
      'kubeadm-unnamed.long',
      'kubeadm.long',
      'restore-several',
    ].map((name) => `test/e2e/${name}.test.ts`),
    prepare: prepareEndToEnd,
    imports: ['./test/e2e/in-namespaces.ts'],
  },
  // After e2e, whose preparation builds images in the same storage.
  image: { tools: [...CORE, imageEtcdutl, () => etcdutl('3.5'), actionlint], maxParallel: 2 },
} satisfies Record<string, Tier>;

/** What `npm run demo`, `fuzz`, `bench` and `rehearse` need. */
const PROGRAMS: Record<string, Tool[]> = {
  demo: CORE,
  fuzz: [...CORE, boltMaker],
  bench: [...CORE, ...STORES, () => kubernetes('kube-apiserver')],
  rehearsal: [...TIERS.e2e.tools, buildkit, dockerRegistry],
};

export const isTier = (name: string): name is keyof typeof TIERS => Object.hasOwn(TIERS, name);

/** The tools of a tier or a program; undefined if there is none of that name. */
export function findTools(name: string, isShort = false): Tool[] | undefined {
  if (!isTier(name)) return PROGRAMS[name];
  const { tools, longTools = [] }: Tier = TIERS[name];
  return isShort ? tools : [...tools, ...longTools];
}
