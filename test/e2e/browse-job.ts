import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { listFiles } from '../support/backups/stored-backup.ts';
import type { Node } from '../support/kubernetes/node.ts';
import { endProcess, guardProcess } from '../support/process/process-guard.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { freePort } from '../support/util/free-port.ts';
import { getText, poll } from './api.ts';
import { createJob, listJobPods, NAMESPACE } from './release.ts';

/** The steps with which a user browses a backup. */

/** The Kubernetes API of a backup. */
export interface BackupApi extends AsyncDisposable {
  readonly pod: string;
  /** kubectl with the pod's kubeconfig. */
  kubectl(...args: string[]): Promise<string>;
}

const CRON_JOB = 'etcd-upkeep-browse';

/** `kubectl create job`, with another backup than the latest where one is named. */
export async function createBrowseJob(node: Node, name: string, backup?: string): Promise<void> {
  if (backup === undefined) return createJob(node, name, CRON_JOB);
  const script = `kubectl() { ${await kubernetes('kubectl')} -n ${NAMESPACE} "$@"; }
    kubectl create job --from=cronjob/${CRON_JOB} ${name} --dry-run=client -o yaml |
      kubectl set env --local -f - -o yaml BACKUP=${backup} | kubectl create -f -`;
  await runProgram('sh', ['-c', script], { env: node.env });
}

/** Waits for the connection instructions in the log, and follows them. Disposal ends the port-forward, not the pod. */
export async function connectToBrowseJob(node: Node, job: string): Promise<BackupApi> {
  const pod = await poll(`the instructions of the Job ${job}`, async () => {
    const [{ name } = assert.fail('no pod')] = await listJobPods(node, job);
    assert.match(
      await getText(node, `/api/v1/namespaces/${NAMESPACE}/pods/${name}/log?container=browse`),
      /port-forward/,
    );
    return name;
  });
  const own = (...args: string[]) => node.kubectl('-n', NAMESPACE, ...args);
  const port = await freePort();
  const kubeconfig = join(node.folder, `${pod}.kubeconfig`);
  const print = ['etcd-upkeep', 'kubeconfig', `--port=${port}`];
  await writeFile(kubeconfig, await own('exec', pod, '--container=browse', '--', ...print));
  const kubectl = await kubernetes('kubectl');
  const args = ['-n', NAMESPACE, 'port-forward', `pod/${pod}`, `${port}:6443`];
  const forward = spawn(kubectl, args, { env: node.env, stdio: ['ignore', 'pipe', 'inherit'] });
  guardProcess(forward);
  await new Promise((resolve) => forward.stdout.once('data', resolve));
  const env = plainEnv({ HOME: node.folder, KUBECONFIG: kubeconfig });
  return {
    pod,
    kubectl: (...more) => runProgram(kubectl, more, { env }),
    [Symbol.asyncDispose]: () => endProcess(forward, 'SIGKILL'),
  };
}

/** Waits until the node's disk has restored databases, or has none: kubelet removes the volumes of a finished pod. */
export const waitForDrillData = (node: Node, wanted: 'some' | 'none'): Promise<string[]> =>
  poll(`${wanted} of the restored data is on the disk`, async () => {
    const files = await listFiles(join(node.folder, 'kubelet', 'root', 'pods'));
    const data = files.filter((file) => file.includes('/kubernetes.io~empty-dir/drill/'));
    return data.length > 0 === (wanted === 'some') && data;
  });
