import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import {
  isCronJob,
  isJob,
  type JobSpec,
  type Manifest,
  getValuesName,
  type PodSpec,
  parseManifests,
  renderText,
  listValuesFiles,
} from '../support/kubernetes/chart.ts';
import { createNamespaces, type Server, startServer } from './server.ts';
import { isMap } from './values.ts';

/** Checks the rendered objects against a real kube-apiserver and its Pod Security admission. */

/** The Pod Security levels, strictest first. A namespace of each name enforces that level and warns by it. */
const LEVELS = ['restricted', 'baseline', 'privileged'] as const;
type Level = (typeof LEVELS)[number];

/** The presets that use nothing of the node, also with a kube-apiserver. Others are detected from what they render. */
const RESTRICTED = ['external', 'statefulset', 'talos', 'kamaji', 'vcluster', 'browse-values'];

const DRY_RUN = ['--dry-run=server', '--validate=strict', '--warnings-as-errors', '--filename=-'];

let server: Server;

before(async () => {
  // No controller runs, so nothing would create the ServiceAccounts of a pod.
  server = await startServer(['--disable-admission-plugins=ServiceAccount']);
  await createNamespaces(server.api, ...LEVELS);
  for (const level of LEVELS) {
    const modes = ['enforce', 'warn'].map((mode) => `pod-security.kubernetes.io/${mode}=${level}`);
    await server.api.kubectl('label', 'namespace', level, ...modes);
  }
});

after(() => server[Symbol.asyncDispose]());

describe('a real kube-apiserver', { concurrency: 2 }, async () => {
  for (const file of await listValuesFiles()) {
    test(`kube-apiserver accepts ${getValuesName(file)} at the strictest possible Pod Security level`, async () => {
      const level = findStrictestLevel(parseManifests(await renderText({ file })).flatMap(getPods));
      if (RESTRICTED.includes(getValuesName(file))) assert.equal(level, 'restricted');

      const text = await renderText({ file, namespace: level });
      const manifests = parseManifests(text);
      await createNamespaces(
        server.api,
        ...new Set(manifests.flatMap(({ metadata }) => metadata.namespace ?? [])),
      );
      const said = await server.api.kubectlWithInput(text, 'apply', ...DRY_RUN);
      assert.match(said, /cronjob.batch\/etcd-upkeep created \(server dry run\)/);
      await createPods(manifests.flatMap(getPods), level);
    });
  }
});

test('Pod Security refuses pods that use the node in a namespace that forbids it', async () => {
  const text = await renderText({ namespace: 'restricted' });
  await assert.rejects(
    server.api.kubectlWithInput(text, 'apply', ...DRY_RUN),
    /would violate PodSecurity "restricted/,
  );
  await assert.rejects(
    createPods(parseManifests(text).flatMap(getPods), 'baseline'),
    /violates PodSecurity "baseline/,
  );
});

test('browse with docs/browse/role.yaml is admitted at the restricted level', async () => {
  const values = {
    suspend: true,
    hostNetwork: false,
    etcd: { tls: { enabled: false } },
    browse: { enabled: true },
    clusterName: 'prod',
    backup: { store: 's3://backups/etcd', s3: { existingSecret: 'bucket' } },
    drill: { kubernetes: { encryptionConfig: { existingSecret: 'encryption' } } },
  };
  const text = await renderText({ namespace: 'restricted', values });
  const said = await server.api.kubectlWithInput(text, 'apply', ...DRY_RUN);
  assert.match(said, /cronjob.batch\/etcd-upkeep-browse created/);
  await createPods(parseManifests(text).flatMap(getPods), 'restricted');
});

test('kube-apiserver names the invalid values that the schema cannot detect', async () => {
  const text = await renderText({ values: { timeZone: 'Europe/Nowhere' } });
  await assert.rejects(
    server.api.kubectlWithInput(text, 'apply', '--dry-run=server', '--filename=-'),
    /spec\.timeZone: Invalid value: "Europe\/Nowhere"/,
  );
});

type Template = JobSpec['template'];

function getPods(manifest: Manifest): Template[] {
  if (isCronJob(manifest)) return [manifest.spec.jobTemplate.spec.template];
  return isJob(manifest) ? [manifest.spec.template] : [];
}

/** The strictest level that admits these pods. */
function findStrictestLevel(templates: Template[]): Level {
  const specs = templates.map(({ spec }) => spec);
  if (specs.some(usesNode)) return 'privileged';
  return specs.some(isRoot) ? 'baseline' : 'restricted';
}

const usesNode = ({ hostNetwork, volumes = [] }: PodSpec): boolean =>
  hostNetwork === true || volumes.some((volume) => 'hostPath' in volume);

const isRoot = ({ securityContext }: PodSpec): boolean =>
  !isMap(securityContext) || securityContext['runAsNonRoot'] !== true;

/** Pod Security refuses only pods. For Jobs and CronJobs, it just warns. */
async function createPods(templates: Template[], namespace: Level): Promise<void> {
  const items = templates.map(({ metadata, spec }, index) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { ...metadata, name: `pod-${index}`, namespace },
    spec,
  }));
  const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
  await server.api.kubectlWithInput(list, 'apply', ...DRY_RUN);
}
