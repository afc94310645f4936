import assert from 'node:assert/strict';
import type { Report } from '../../src/run/report.ts';
import { CHART } from '../support/kubernetes/chart.ts';
import { upgradeConfirmed } from '../support/kubernetes/notes.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helm, type HelmVersion } from '../support/tools/tools.ts';
import { type ClusterAccess, getObject, getText, poll, TIMEOUT_MS } from './api.ts';
import { IMAGE } from './images.ts';

/** Helpers that use helm and kubectl as an operator does. */

export const RELEASE = 'etcd-upkeep';
export const DRILL = 'etcd-upkeep-drill';
export const NAMESPACE = 'kube-system';

const [repository = '', tag = ''] = IMAGE.split(':');
/** There is no registry: the image is already on the node. The guard is off, so that its Jobs do not interfere. */
const LOCAL = { image: { repository, tag }, guard: { enabled: false } };

export interface ReleaseOptions {
  namespace?: string;
  values?: object;
  /** A values file, applied before `values`. */
  file?: string;
  helm?: HelmVersion;
  /** More arguments, say `--wait`. */
  args?: string[];
}

/** Runs `helm install` on the chart, and returns what helm prints. */
export const install = (node: ClusterAccess, options: ReleaseOptions = {}) =>
  applyChart('install', node, options);

/** Replaces all values, and confirms that if the chart asks for it. */
export const upgrade = (node: ClusterAccess, options: ReleaseOptions = {}) =>
  upgradeConfirmed((...flags) =>
    applyChart('upgrade', node, { ...options, args: [...(options.args ?? []), ...flags] }),
  );

async function applyChart(command: string, node: ClusterAccess, options: ReleaseOptions): Promise<string> {
  const { namespace = NAMESPACE, values = {}, file, helm: version, args: more = [] } = options;
  const files = file === undefined ? [] : [`--values=${file}`];
  const args = [command, RELEASE, CHART, `--namespace=${namespace}`, ...files, '--values=-', ...more];
  const input = JSON.stringify({ ...LOCAL, ...values });
  return runProgram(await helm(version), args, { env: node.env, input, timeoutMs: TIMEOUT_MS });
}

/** Any other helm command on the release. */
export async function runHelmOn(node: ClusterAccess, ...args: string[]): Promise<string> {
  return runProgram(await helm(), [...args, `--namespace=${NAMESPACE}`], { env: node.env });
}

/** Creates a Job from a CronJob of the release. */
export async function createJob(
  node: ClusterAccess,
  name: string,
  cronJob = RELEASE,
  namespace = NAMESPACE,
): Promise<void> {
  await node.kubectl(`--namespace=${namespace}`, 'create', 'job', `--from=cronjob/${cronJob}`, name);
}

export async function runJob(
  node: ClusterAccess,
  name: string,
  cronJob = RELEASE,
  namespace = NAMESPACE,
): Promise<FinishedJob> {
  await createJob(node, name, cronJob, namespace);
  return waitForJob(node, name, namespace);
}

/** Runs a Job that must succeed with its first pod, and returns the logs of all its containers. */
export async function completeJob(
  node: ClusterAccess,
  name: string,
  cronJob = RELEASE,
  namespace = NAMESPACE,
): Promise<string> {
  const { type, pods } = await runJob(node, name, cronJob, namespace);
  const logs = await node.kubectl('-n', namespace, 'logs', `job/${name}`, '--all-containers');
  assert.deepEqual([type, pods.length], ['Complete', 1], `${JSON.stringify(pods)}\n${logs}`);
  return logs;
}

interface PodResult {
  name: string;
  phase: string;
  /** The exit code and the termination message of the main container. */
  exitCode: number | undefined;
  message: string;
  /** The terminated containers, by name. */
  containers: Record<string, Termination>;
}

interface Termination {
  exitCode: number;
  message?: string;
}

type ContainerStatuses = { name: string; state: { terminated?: Termination } }[];

interface Pod {
  metadata: { name: string; creationTimestamp: string };
  status: { phase: string; containerStatuses?: ContainerStatuses; initContainerStatuses?: ContainerStatuses };
}

/** The final condition of a Job, `Complete` or `Failed`, and its pods, oldest first. */
export interface FinishedJob {
  type: string;
  /** Such as `PodFailurePolicy`. */
  reason: string;
  message: string;
  pods: PodResult[];
}

interface Job {
  metadata: { name: string };
  status: { conditions?: (Omit<FinishedJob, 'pods'> & { status: string })[] };
}

const jobsPath = (namespace: string): string => `/apis/batch/v1/namespaces/${namespace}/jobs`;

/** Waits until the Job has ended. On a timeout it throws with what `kubectl describe` shows of its pods. */
export async function waitForJob(
  node: ClusterAccess,
  name: string,
  namespace = NAMESPACE,
): Promise<FinishedJob> {
  const { type, reason, message } = await poll(`the end of the Job ${name}`, async () => {
    const job = await getObject<Job>(node, `${jobsPath(namespace)}/${name}`);
    return job.status.conditions?.find(
      (each) => /^(Complete|Failed)$/.test(each.type) && each.status === 'True',
    );
  }).catch(async (cause: unknown) => {
    throw new Error(await describePods(node, name, namespace), { cause });
  });
  return { type, reason, message, pods: await listJobPods(node, name, namespace) };
}

export async function listJobPods(
  node: ClusterAccess,
  job: string,
  namespace = NAMESPACE,
): Promise<PodResult[]> {
  const path = `/api/v1/namespaces/${namespace}/pods?labelSelector=job-name=${job}`;
  const { items } = await getObject<{ items: Pod[] }>(node, path);
  items.sort((a, b) => a.metadata.creationTimestamp.localeCompare(b.metadata.creationTimestamp));
  return items.map(({ metadata, status }) => {
    const { exitCode, message = '' } = status.containerStatuses?.[0]?.state.terminated ?? {};
    const all = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
    const containers = Object.fromEntries(
      all.flatMap(({ name, state }) => (state.terminated ? [[name, state.terminated]] : [])),
    );
    return { name: metadata.name, phase: status.phase, exitCode, message, containers };
  });
}

const describePods = (node: ClusterAccess, job: string, namespace = NAMESPACE): Promise<string> =>
  node.kubectl(`--namespace=${namespace}`, 'describe', 'pods', `--selector=job-name=${job}`);

/** Waits until `kubectl describe` of the Job's pods matches. */
export async function waitForDescription(node: ClusterAccess, job: string, pattern: RegExp): Promise<void> {
  await poll(`kubectl describe shows ${pattern}`, async () => {
    assert.match(await describePods(node, job), pattern);
    return true;
  });
}

export interface JobLog {
  text: string;
  report: Report;
  /** When the report was written, in milliseconds. */
  reportedAt: number;
}

/** The log of a Job's first pod. Throws unless it ends with a report. */
export async function readJobLog(
  node: ClusterAccess,
  { pods }: FinishedJob,
  namespace = NAMESPACE,
): Promise<JobLog> {
  return parseJobLog(await getText(node, `/api/v1/namespaces/${namespace}/pods/${pods[0]?.name}/log`));
}

export function parseJobLog(text: string): JobLog {
  const line: Report & { msg: string; time: string } = JSON.parse(text.trimEnd().split('\n').at(-1) ?? '{}');
  if (line.msg !== 'report') throw new Error(`the log does not end with a report:\n${text}`);
  return { text, report: line, reportedAt: Date.parse(line.time) };
}

/** An hourly schedule that was last due five minutes ago. */
export const getPastSchedule = (): string => `${(new Date().getUTCMinutes() + 55) % 60} * * * *`;

/** Backdates the CronJob's last run, so that the controller creates the Job that it has missed. Returns the Job's name. */
export async function fireSchedule(node: ClusterAccess, cronJob = RELEASE): Promise<string> {
  const known = await listJobs(node);
  const status = { lastScheduleTime: new Date(Date.now() - 30 * 60_000).toISOString() };
  const patch = ['--subresource=status', '--type=merge', `--patch=${JSON.stringify({ status })}`];
  await node.kubectl(`--namespace=${NAMESPACE}`, 'patch', `cronjob/${cronJob}`, ...patch);
  return waitForNewJob(node, known);
}

export async function listJobs(node: ClusterAccess): Promise<string[]> {
  const { items } = await getObject<{ items: Job[] }>(node, jobsPath(NAMESPACE));
  return items.map(({ metadata }) => metadata.name);
}

export const waitForNewJob = (node: ClusterAccess, known: string[]): Promise<string> =>
  poll('a new Job', async () => (await listJobs(node)).find((name) => !known.includes(name)));
