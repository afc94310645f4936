import { setTimeout as sleep } from 'node:timers/promises';
import type { ApiServer } from './apiserver.ts';

type Kubectl = Pick<ApiServer, 'kubectl' | 'kubectlWithInput'>;

/** How a pod of one container ended. */
export interface FinishedPod {
  phase: 'Succeeded' | 'Failed';
  exitCode: number;
  /** The termination message. */
  message: string;
  log: string;
}

const TIMEOUT_MS = 120_000;
const POLL_MS = 200;

/** Creates or changes objects. */
export async function apply(api: Kubectl, ...objects: object[]): Promise<void> {
  const list = { apiVersion: 'v1', kind: 'List', items: objects };
  await api.kubectlWithInput(JSON.stringify(list), 'apply', '--filename=-');
}

/** Waits until the pod has ended. Throws with what `kubectl describe` shows when that takes over two minutes. */
export async function waitForPod(api: Kubectl, namespace: string, name: string): Promise<FinishedPod> {
  const kubectl = (...args: string[]) => api.kubectl(`--namespace=${namespace}`, ...args);
  const deadline = Date.now() + TIMEOUT_MS;
  while (Date.now() < deadline) {
    const { status }: PodResponse = JSON.parse(await kubectl('get', 'pod', name, '--output=json'));
    const { phase, containerStatuses } = status;
    const terminated = containerStatuses?.[0]?.state.terminated;
    if ((phase === 'Succeeded' || phase === 'Failed') && terminated !== undefined) {
      const { exitCode, message = '' } = terminated;
      return { phase, exitCode, message, log: await kubectl('logs', name) };
    }
    await sleep(POLL_MS);
  }
  throw new Error(
    `${namespace}/${name} did not end within ${TIMEOUT_MS} ms\n${await kubectl('describe', 'pod', name)}`,
  );
}

/** The pod fields that are read here. */
interface PodResponse {
  status: {
    phase: string;
    containerStatuses?: { state: { terminated?: { exitCode: number; message?: string } } }[];
  };
}
