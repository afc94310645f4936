import { join } from 'node:path';
import { Failure, formatError, formatWarning, withCode } from '../../errors.ts';
import { poll } from '../../util/async.ts';
import { ACCESS_ADVICE, stepError } from '../plan/errors.ts';
import type { Target } from '../target.ts';
import { exists } from '../../util/fs.ts';
import { removeContainers } from './containers.ts';
import type { ControlPlane } from './find-control-plane.ts';
import { checkEtcdHealth, type Health, watchApiServer } from './health.ts';
import { findFatalLine, locateLog } from './logs.ts';
import type { Node } from './paths.ts';
import { findLockHolder, isBoundTo, listListeners, type SocketAddress } from './processes.ts';
import { removeRke2Pods } from './rke2-pods.ts';
import { type Component, COMPONENTS, moveAside, moveBack, readBindAddress } from './static-pods.ts';
import { watchUnit } from './unit-exits.ts';

// Stops and starts the control plane of this node. Every step can be repeated.

const POLL_MS = 250;
/** How long everything must stay stopped: kubelet may be about to restart a container that has just crashed. */
const QUIET_MS = 2000;
/**
 * When the restore stops the containers itself. kubelet does not if it has started without an API server, as after a
 * reboot, or while it tries to delete a mirror pod without etcd. It reads the manifests at least every 20 s, so by now it
 * will not restart them.
 */
const LEFTOVER_MS = 25_000;
/** A working kubelet has stopped a static pod by now: the pod has 30 s to exit by itself. */
const KUBELET_MS = 55_000;
const STOP_TIMEOUT_MS = 5 * 60_000;
const START_TIMEOUT_MS = 5 * 60_000;
/** etcd opens its ports before it reads its database, and responds afterwards. If that has lasted a while, it gets more time. */
const LOADING_MS = 2 * 60_000;
const LOADING_TIMEOUT_MS = 30 * 60_000;
/** How long etcd may reject the probes. k3s replaces its certificates while it starts. */
const REJECTED_MS = 15_000;
const REMIND_MS = 10_000;

export const describeStop = ({ member, pods }: Target): string =>
  member.isUnprovisioned
    ? 'checking that etcd is not running'
    : `stopping ${pods.size > 0 ? 'the control plane of this node' : (member.unit ?? 'etcd')}`;

/** Stops etcd and what writes to it, and waits until none of them runs. */
export async function stopControlPlane(target: Target, quietMs = QUIET_MS): Promise<void> {
  const { node, member, pods, signal, note } = target;
  for (const component of COMPONENTS.toReversed()) {
    const pod = pods.get(component);
    if (pod !== undefined) await moveAside(node, pod.file);
  }
  if (member.unit !== undefined) await stopUnit(target, member.unit);

  let quietSince: number | undefined;
  let remindAt = REMIND_MS;
  let leftoverAt = LEFTOVER_MS;
  let obstacle: string | undefined;
  for await (const { elapsedMs: now } of poll({ pauseMs: POLL_MS, signal })) {
    const found = await findRunningComponents(target);
    const running = [...found.values()];
    if (running.length === 0) {
      quietSince ??= now;
      if (now - quietSince >= quietMs) return;
    } else quietSince = undefined;
    if (running.length > 0 && now >= remindAt) {
      note(`still running: ${running.join(', ')}`);
      remindAt = now + REMIND_MS;
    }
    if (running.length > 0 && now > STOP_TIMEOUT_MS)
      throw stepError(
        `${running.join(', ')} did not stop within ${STOP_TIMEOUT_MS / 60_000} minutes, so the data was not changed. ` +
          (pods.size > 0 ? REBOOT_ADVICE : 'Stop it, and run the same command again'),
      );

    const runningPods = [...pods.keys()].filter((name) => found.has(name));
    if (runningPods.length === 0 || now < leftoverAt) continue;
    if (obstacle !== undefined && now >= KUBELET_MS)
      throw stepError(
        `${running.join(', ')} did not stop, so the data was not changed: ${obstacle}. ${REBOOT_ADVICE}`,
      );
    obstacle = await removeContainers(target);
    if (obstacle !== undefined) note(`only kubelet can stop ${runningPods.join(', ')}: ${obstacle}`);
    leftoverAt = now + REMIND_MS;
  }
}

/** The manifests are moved already, so the static pods do not start at boot. Restarting kubelet does not stop them. */
const REBOOT_ADVICE = 'Reboot this node, and run the same command again';

async function stopUnit(target: Target, unit: string): Promise<void> {
  const { node, k3s, note, signal } = target;
  const result = await node.run(['systemctl', 'stop', unit], signal);
  if (result?.code !== 0) {
    // A stopped etcd does not show that k3s has stopped: k3s may be between two starts, and writes its keys before etcd runs.
    if (k3s)
      throw stepError(`systemctl stop ${unit} failed: ${result?.output.trim() ?? 'there is no systemctl'}`);
    note(`now stop etcd, in another terminal: systemctl stop ${unit}`);
  }
  if (k3s?.program === 'rke2') await removeRke2Pods(target, k3s);
}

/** Describes each component of the control plane that is still running. */
export async function findRunningComponents(
  target: ControlPlane & { node: Node; data: string },
): Promise<Map<Component, string>> {
  const { node, member, pods, data } = target;
  const listeners = await listListeners(node);
  const isInUse = (bind: SocketAddress): boolean => listeners.some((listener) => isBoundTo(listener, bind));
  const running = new Map<Component, string>();
  const holder = await findLockHolder(node, join(data, 'member/snap/db'));
  const ports = new Set(member.sockets?.filter(isInUse).map(({ port }) => port));
  if (holder !== undefined) running.set('etcd', `etcd (process ${holder} has the database open)`);
  else if (ports.size > 0) running.set('etcd', `etcd (port ${[...ports].join(', ')} is in use)`);
  for (const [component, pod] of pods) {
    if (component === 'etcd') continue;
    const bind = readBindAddress(pod);
    if (isInUse(bind)) running.set(component, `${component} (port ${bind.port} is in use)`);
  }
  return running;
}

const RETRY_ADVICE =
  'Then run the same command again, or etcd-upkeep restore --undo to go back to the old data';

/** Starts etcd, and waits until `isReady` is true. `advice` is for the error if that does not happen. */
export async function startEtcd(
  target: Target,
  isReady?: () => Promise<Health>,
  advice = RETRY_ADVICE,
  loadingTimeoutMs = START_TIMEOUT_MS,
): Promise<void> {
  await launchEtcd(target);
  const checkExit = watchEtcd(target);
  await waitFor(
    target,
    'etcd',
    advice,
    async () => {
      const ended = await checkExit();
      if (ended !== undefined) target.note(ended);
      return isReady?.() ?? checkEtcdHealth(target);
    },
    loadingTimeoutMs,
  );
}

/**
 * Like `startEtcd`, for data that is a cluster by itself. If etcd does not become ready, it is stopped again. Otherwise it could
 * start later, when the cause is fixed and the old cluster is back too.
 */
export async function startEtcdOrStop(
  target: Target,
  isReady?: () => Promise<Health>,
  advice?: string,
): Promise<void> {
  try {
    await startEtcd(target, isReady, advice, LOADING_TIMEOUT_MS);
  } catch (error) {
    const { member, note } = target;
    // After Ctrl+C, the target's signal is already aborted.
    const stopped = await stopControlPlane({ ...target, signal: new AbortController().signal }).then(
      () => 'was stopped again. Do not start it yourself',
      (problem: unknown) => `could not be stopped (${formatError(problem)}). Stop it now`,
    );
    const atBoot = member.unit
      ? ` An enabled unit also starts at boot: before a reboot, run systemctl disable ${member.unit}`
      : '';
    note(
      `etcd on this node ${stopped}: only etcd-upkeep restore first checks that no other cluster accepts writes.${atBoot}`,
    );
    throw error;
  }
}

/**
 * Watches the process of an etcd that is not ready yet.
 * @returns a function to poll. It returns a message if etcd has exited since the previous call
 */
function watchEtcd({ node, data, pods }: Target): () => Promise<string | undefined> {
  const pod = pods.get('etcd');
  let process: string | undefined;
  let since = 0;
  return async () => {
    const holder = await findLockHolder(node, join(data, 'member/snap/db'));
    if (holder === process) return undefined;
    const hadProcess = process !== undefined;
    const seconds = Math.round((performance.now() - since) / 1000);
    process = holder;
    since = performance.now();
    if (!hadProcess) return undefined;
    const ended = `etcd exited after ${seconds} s, before it was ready`;
    const probe = pod?.probe;
    // The measured time can be up to one probe period shorter than the limit.
    if (pod === undefined || probe === undefined || seconds < probe.seconds - probe.period)
      return `${ended}. See its log`;
    return (
      `${ended}: the ${probe.name} in ${node.toHostPath(node.manifests)}/${pod.file} gives it ${probe.seconds} s. If it needs more, ` +
      'raise failureThreshold there'
    );
  };
}

/** Starts etcd, and does not wait for it. */
export async function launchEtcd({ node, member, pods, data, signal, note }: Target): Promise<void> {
  // Without data, etcd would start a new, empty cluster.
  if (!(await exists(join(data, 'member'))))
    throw stepError(
      `there is no data in ${node.toHostPath(data)}, so etcd was not started: run etcd-upkeep restore --undo`,
    );
  const etcd = pods.get('etcd');
  if (etcd !== undefined) await moveBack(node, etcd.file);
  if (member.unit === undefined) return;
  const result = await node.run(['systemctl', 'start', '--no-block', member.unit], signal);
  if (result?.code !== 0) note(`now start etcd, in another terminal: systemctl start ${member.unit}`);
}

const ACCEPT_ADVICE = `${RETRY_ADVICE}. To finish anyway, and start the controllers, run etcd-upkeep restore --accept`;
const OVERRIDES_ADVICE =
  'Only the etcd of --etcd-servers-overrides fails, and this command does not change it. Repair that etcd, or remove the flag';
const ACCEPTED_ADVICE = `Continuing because of --accept. Check its log (${locateLog('kube-apiserver', undefined)})`;
/** How long --accept still waits, in case the operator has just restarted the API server. */
const ACCEPT_MS = 20_000;

interface ApiServerWait {
  /** Returns what other nodes have to do before the API server can become ready. */
  findBlocker: () => Promise<string | undefined>;
  /** Whether to finish without an API server that an earlier command has started. */
  acceptsUnready?: boolean;
  advice?: string;
}

/** Starts the API server, if this node has one, and waits until it is ready. If waiting cannot help, it warns instead. */
export async function startApiServer(
  target: Target,
  { findBlocker, acceptsUnready, advice }: ApiServerWait,
): Promise<void> {
  const { node, member, pods, k3s, note, signal, whileIdle } = target;
  // The unit becomes active when its API server is ready.
  if (k3s)
    return waitFor(target, k3s.program, advice ?? RETRY_ADVICE, async () => {
      const state = (await node.run(['systemctl', 'is-active', `${member.unit}`], signal))?.stdout.trim();
      return { isHealthy: state === 'active', detail: `its unit is ${state}` };
    });
  const server = pods.get('kube-apiserver');
  if (server === undefined) return;
  const isAccepted = acceptsUnready && (await exists(join(node.manifests, server.file)));
  const acceptAt = isAccepted ? performance.now() + ACCEPT_MS : Infinity;
  await moveBack(node, server.file);
  const probe = watchApiServer(server, signal);
  await waitFor(target, 'kube-apiserver', advice ?? ACCEPT_ADVICE, async () => {
    // A probe can take longer than another restore waits to take over.
    const health = await whileIdle(probe);
    if (health.isHealthy && !health.isRefused) return health;
    let excuse = await whileIdle(findBlocker);
    if (health.failsOnlyOverrides) excuse ??= OVERRIDES_ADVICE;
    if (!health.isHealthy && performance.now() >= acceptAt) excuse ??= ACCEPTED_ADVICE;
    if (excuse === undefined) return health;
    const warning = `the API server ${health.isRefused ? 'may not be ready' : 'is not ready yet'}: ${health.detail}. ${excuse}`;
    note(formatWarning(withCode('restore-not-ready', warning)));
    return { ...health, isHealthy: true };
  });
}

/** Starts the static pods of the control plane that are still stopped, and does not wait for them. */
export async function startAll({ node, pods }: Target): Promise<void> {
  for (const { file } of pods.values()) await moveBack(node, file);
}

async function waitFor(
  target: Target,
  what: string,
  advice: string,
  probe: () => Promise<Health>,
  loadingTimeoutMs = START_TIMEOUT_MS,
): Promise<void> {
  const { member, whileIdle, note, signal } = target;
  const unit = what === 'kube-apiserver' ? undefined : member.unit;
  const log = locateLog(what, unit);
  const notReadyError = (problem: string): Failure =>
    new Failure('unreachable', 'restore-not-ready', `${problem}. Check its log (${log}). ${advice}`);
  let timeoutMs = START_TIMEOUT_MS;
  const checkUnit = unit === undefined ? undefined : watchUnit(target, unit);

  let remindAt = REMIND_MS;
  let last: Pick<Health, 'failure'> & { since: number } = { since: 0 };
  for await (const { elapsedMs: now } of poll({ pauseMs: POLL_MS, signal, whileIdle })) {
    const { isHealthy, detail, awaitsPeers, failure } = await probe();
    if (isHealthy) return;
    if (failure !== last.failure) last = { failure, since: now };
    if (failure === 'rejected' && now - last.since > REJECTED_MS)
      throw new Failure(
        'unreachable',
        'restore-not-ready',
        `etcd has started, but the connection fails (${detail}). ${ACCESS_ADVICE}. ${advice}`,
      );

    const exit = await checkUnit?.(now, awaitsPeers);
    if (exit !== undefined) throw notReadyError(exit);
    if (now >= remindAt) {
      note(`waiting for ${what}: ${detail}`);
      remindAt = now + REMIND_MS;
    }
    if (failure === 'timeout' && now - last.since > LOADING_MS) timeoutMs = loadingTimeoutMs;
    if (now <= timeoutMs) continue;
    const line = what === 'etcd' ? await findFatalLine(target) : '';
    throw notReadyError(
      `${what} did not become ready within ${timeoutMs / 60_000} minutes: ${line || detail}`,
    );
  }
}
