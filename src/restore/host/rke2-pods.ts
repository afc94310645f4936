import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { poll } from '../../util/async.ts';
import { exists } from '../../util/fs.ts';
import { getAt, getString, tryParseJson } from '../../util/json.ts';
import { stepError } from '../plan/errors.ts';
import { locateAgent, RKE2_PODS } from '../plan/footprint.ts';
import type { Target } from '../target.ts';
import type { K3sServer } from './find-control-plane.ts';
import { SYSTEM_PATH } from './paths.ts';

// Stopping RKE2's unit ends kubelet and containerd, but no pod. This file ends the control plane as RKE2 itself does before
// a reset: `RemoveDisabledPods` in its pkg/executor/staticpod/cleanup.go.
// rke2-killall.sh is no alternative. It kills every workload, and older releases erase each mount that they cannot unmount.

const SOCKET = '/run/k3s/containerd/containerd.sock';
/** As a unit, the temporary containerd can be found and stopped even if the restore that started it was killed. */
const UNIT = 'etcd-upkeep-containerd';
const TIMEOUT_SECONDS = 120;

/** Removes the static pods of the control plane. RKE2's unit must be stopped. @throws Failure `step` */
export async function removeRke2Pods(target: Target, server: K3sServer): Promise<void> {
  const { node } = target;
  const { bin, manifests, config } = locateAgent(server);
  const hasOwnRuntime = server.runtime === undefined || server.runtime.endsWith(SOCKET);
  // Without one of these, the machine has never run a pod.
  for (const path of [bin, manifests, ...(hasOwnRuntime ? [config] : [])])
    if (!(await exists(node.toLocalPath(path)))) return;

  // RKE2 writes them at each start. From an old manifest, kubelet would start etcd before RKE2 has configured it.
  for (const name of RKE2_PODS) await rm(join(node.toLocalPath(manifests), `${name}.yaml`), { force: true });

  let problem: string | undefined;
  try {
    for await (const _ of poll({ timeoutMs: TIMEOUT_SECONDS * 1000, pauseMs: 500, signal: target.signal })) {
      // RKE2's own containerd may still be exiting, so this is checked each time.
      if (hasOwnRuntime && (await runCrictl(target, server, 'version')).code !== 0)
        await startContainerd(target, server);
      problem = await removePods(target, server);
      if (problem === undefined) return;
    }
  } finally {
    // Also after Ctrl+C: RKE2 cannot start beside a second containerd.
    if (hasOwnRuntime)
      await node.run(['systemctl', 'stop', UNIT], AbortSignal.timeout(TIMEOUT_SECONDS * 1000));
  }
  throw stepError(
    `the control plane of rke2 did not stop: ${problem}. Check the log of the container runtime` +
      (hasOwnRuntime ? ` (journalctl -u ${UNIT})` : ''),
  );
}

/** Starts containerd with the arguments that RKE2 gives it. systemd refuses this while the unit is running. */
async function startContainerd({ node, signal }: Target, server: K3sServer): Promise<void> {
  const { bin, config, root } = locateAgent(server);
  const unit = [
    `--unit=${UNIT}`,
    '--collect',
    '--property=KillMode=process',
    `--property=RuntimeMaxSec=${TIMEOUT_SECONDS}`,
    `--setenv=PATH=${bin}:${SYSTEM_PATH}`,
  ];
  const flags = ['-c', config, '-a', SOCKET, '--state', dirname(SOCKET), '--root', root];
  await node.run(['systemd-run', ...unit, join(bin, 'containerd'), ...flags], signal);
}

/** @returns undefined if the runtime lists no pod of the control plane, and otherwise what was left to do */
async function removePods(target: Target, server: K3sServer): Promise<string | undefined> {
  const listed = await runCrictl(target, server, 'pods', '--output=json');
  if (listed.code !== 0) return getLastLine(listed.output);

  const pods = getAt(tryParseJson(listed.stdout), 'items');
  if (!Array.isArray(pods) || !pods.every(isPod))
    throw stepError(
      `the control plane of rke2 may still be running: ${locateCrictl(server)} pods --output=json printed no list of ` +
        "pods. Replace that program with the crictl of RKE2's release",
    );

  const ids = pods.filter(isControlPlanePod).map((pod) => getString(pod, 'id'));
  if (ids.length === 0) return undefined;
  return getLastLine((await runCrictl(target, server, '--timeout=30s', 'rmp', '--force', ...ids)).output);
}

const isPod = (pod: unknown): boolean =>
  getString(pod, 'id') !== '' && getAt(pod, 'metadata', 'namespace') !== undefined;

/** A workload can have the same label, but only a static pod comes from a file. */
const isControlPlanePod = (pod: unknown): boolean =>
  getString(pod, 'metadata', 'namespace') === 'kube-system' &&
  getString(pod, 'annotations', 'kubernetes.io/config.source') === 'file' &&
  RKE2_PODS.includes(getString(pod, 'labels', 'component'));

const locateCrictl = (server: K3sServer): string => join(locateAgent(server).bin, 'crictl');

async function runCrictl({ node, signal }: Target, server: K3sServer, ...args: string[]) {
  const program = locateCrictl(server);
  const endpoint = (server.runtime ?? SOCKET).replace(/^\//, 'unix:///');
  const result = await node.run([program, `--runtime-endpoint=${endpoint}`, ...args], signal);
  if (result !== undefined) return result;
  throw stepError(`the control plane of rke2 did not stop: there is no ${program}. Install crictl there`);
}

const getLastLine = (output: string): string => output.trim().split('\n').at(-1) ?? '';
