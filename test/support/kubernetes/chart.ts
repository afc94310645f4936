import { readdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { parseAllDocuments } from 'yaml';
import { REPOSITORY } from '../util/repository.ts';
import { plainEnv, runProgram } from '../process/run-program.ts';
import { type HelmVersion, helm } from '../tools/tools.ts';
import { cacheRender } from './render-cache.ts';

export const CHART = join(REPOSITORY, 'chart');
export const HELM_VERSIONS: readonly HelmVersion[] = ['4.3', '3.22'];

/** Alternates between the versions, for a table whose rows do not each need both. */
export const pickHelm = (index: number): HelmVersion => (index % 2 === 0 ? '4.3' : '3.22');

/** Skips OpenAPI validation, which is half of helm's work, in tests that are about something else. */
export const SKIP_OPENAPI = '--disable-openapi-validation';

/** A render is too short to gain from garbage collection or a second thread. */
const HELM_ENV = { GOGC: 'off', GOMEMLIMIT: '400MiB', GOMAXPROCS: '1' };

export interface RenderOptions {
  helm?: HelmVersion;
  release?: string;
  namespace?: string;
  /** A values file; its name without the directory is enough for one of the chart's own. */
  file?: string;
  /** Values that override those of the file. */
  values?: object;
  /** Arguments of `--set`, so helm decides on the type. They override all other values. */
  set?: string[];
  /** API versions that the cluster has in addition to the usual ones. */
  apiVersions?: string[];
  /** Skips the schema, to render values that it would refuse. */
  withoutSchema?: boolean;
  /** The directory of a parent chart that includes this one. */
  chart?: string;
}

/** The parts of the rendered objects that tests read. */
export interface Manifest {
  kind: string;
  metadata: { name: string; namespace?: string; labels: Record<string, string>; annotations?: object };
  spec: object;
}

export interface CronJob extends Manifest {
  spec: {
    schedule: string;
    timeZone?: string;
    suspend: boolean;
    concurrencyPolicy: string;
    jobTemplate: { spec: JobSpec };
  };
}

export interface Job extends Manifest {
  spec: JobSpec;
}

export interface JobSpec {
  backoffLimit: number;
  activeDeadlineSeconds: number;
  podFailurePolicy: { rules: object[] };
  template: { metadata: { labels: Record<string, string> }; spec: PodSpec };
}

export interface PodSpec {
  containers: [Container];
  initContainers?: Container[];
  volumes?: { name: string }[];
  nodeSelector?: Record<string, string>;
  [field: string]: unknown;
}

export interface Container {
  name: string;
  image: string;
  env: { name: string; value?: string; valueFrom?: object }[];
  volumeMounts?: { name: string; mountPath: string; readOnly?: boolean }[];
  command?: string[];
  args?: string[];
  [field: string]: unknown;
}

/** The values files that come with the chart, one for each shape that is supported. */
export async function listValuesFiles(): Promise<string[]> {
  const folders = ['ci', 'presets'];
  const files = await Promise.all(
    folders.map(async (folder) =>
      (await readdir(join(CHART, folder))).toSorted().map((name) => join(CHART, folder, name)),
    ),
  );
  return files.flat();
}

export const getValuesName = (file: string): string => basename(file, '.yaml');

/** Runs helm with values on its stdin. Throws with helm's message if it refuses them. */
export async function runHelm(
  command: string[],
  { helm: version = '4.3', file, values = {}, set = [], withoutSchema = false }: RenderOptions = {},
) {
  const files = file === undefined ? [] : ['--values', file];
  const skip = withoutSchema ? ['--skip-schema-validation'] : [];
  const args = [...command, ...skip, ...files, '--values', '-', ...set.map((value) => `--set=${value}`)];
  return runProgram(await helm(version), args, { input: JSON.stringify(values), env: plainEnv(HELM_ENV) });
}

/** What `helm install` would send to the cluster, as text. It is cached; `runHelm` is not. */
export async function renderText(options: RenderOptions = {}): Promise<string> {
  const { release = 'etcd-upkeep', namespace = 'kube-system', apiVersions = [] } = options;
  const {
    chart = CHART,
    file,
    helm: version = '4.3',
    values = {},
    set = [],
    withoutSchema = false,
  } = options;
  const flags = [
    '--namespace',
    namespace,
    '--skip-tests',
    ...apiVersions.map((name) => `--api-versions=${name}`),
  ];
  const inputs = [await identifyHelm(version), release, flags, values, set, withoutSchema];
  const paths = [import.meta.filename, chart, ...(file === undefined ? [] : [file])];
  return cacheRender(paths, inputs, () => runHelm(['template', release, chart, ...flags], options));
}

let versionOnPath: Promise<string> | undefined;

/** Returns a string that differs for each build of helm. */
async function identifyHelm(version: HelmVersion): Promise<string> {
  const path = await helm(version);
  if (!path.includes('/')) return (versionOnPath ??= runProgram(path, ['version']));
  const { size, mtimeMs } = await stat(path);
  return `${version} ${size} ${mtimeMs}`;
}

export async function render(options: RenderOptions = {}): Promise<Manifest[]> {
  return parseManifests(await renderText(options));
}

export function parseManifests(text: string): Manifest[] {
  // Helm and Kubernetes read YAML 1.1, where 0444 is octal and yes is true.
  return parseAllDocuments(text, { version: '1.1' }).map((document) => document.toJS());
}

/** The components that have a CronJob, other than the run. */
export type Component = 'backup' | 'guard' | 'drill' | 'browse';

/** The CronJob that runs the job, or of another component. */
export async function renderCronJob(options: RenderOptions = {}, component?: Component): Promise<CronJob> {
  return getCronJob(await render(options), component);
}

/** Renders the pods of the run and the drill. The values must enable the drill. */
export async function renderPods(options: RenderOptions): Promise<{ run: PodSpec; drill: PodSpec }> {
  return getPods(await render(options));
}

export function getPods(manifests: Manifest[]): { run: PodSpec; drill: PodSpec } {
  return { run: getPod(manifests), drill: getPod(manifests, 'drill') };
}

export const getPod = (manifests: Manifest[], component?: Component): PodSpec =>
  getCronJob(manifests, component).spec.jobTemplate.spec.template.spec;

export function getCronJob(manifests: Manifest[], component?: Component): CronJob {
  const found = manifests
    .filter(isCronJob)
    .find(({ metadata }) => metadata.labels['app.kubernetes.io/component'] === component);
  if (found === undefined) throw new Error(`the chart rendered no CronJob of ${component ?? 'the job'}`);
  return found;
}

export function isCronJob(manifest: Manifest): manifest is CronJob {
  return manifest.kind === 'CronJob';
}

export function isJob(manifest: Manifest): manifest is Job {
  return manifest.kind === 'Job';
}

/** The containers of a pod, in start order. */
export const listContainers = ({ initContainers = [], containers }: PodSpec): Container[] => [
  ...initContainers,
  ...containers,
];

export async function renderPod(options: RenderOptions = {}, component?: Component): Promise<PodSpec> {
  return getPod(await render(options), component);
}

/** The variables that a run gets as plain text. */
export async function renderEnv(options: RenderOptions = {}): Promise<Record<string, string>> {
  return getEnv(await render(options));
}

export function getEnv(manifests: Manifest[], component?: Component): Record<string, string> {
  const [{ env }] = getPod(manifests, component).containers;
  return Object.fromEntries(env.flatMap(({ name, value }) => (value === undefined ? [] : [[name, value]])));
}
