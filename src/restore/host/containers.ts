import { connect } from 'node:http2';
import { createConnection } from 'node:net';
import { formatError } from '../../errors.ts';
import { toEtcdError } from '../../etcd/errors.ts';
import { encodeMessage, type Message } from '../../etcd/grpc/message.ts';
import { readResponse, sendRequest } from '../../etcd/grpc/session.ts';
import { waitForAll, withTimeout } from '../../util/async.ts';
import { exists, readIfExists } from '../../util/fs.ts';
import type { Target } from '../target.ts';
import type { Node } from './paths.ts';
import { findOwner, listStaticPods } from './static-pods.ts';

// Uses the container runtime's API (CRI) directly: kubeadm's packages do not install crictl, and podman cannot stop CRI-O's
// containers. The field numbers are those of k8s.io/cri-api, pkg/apis/runtime/v1/api.proto.

/** The files that can name the runtime's socket. kubelet's flag overrides its configuration. */
const CONFIGS = [
  '/var/lib/kubelet/kubeadm-flags.env',
  '/var/lib/kubelet/config.yaml',
  '/var/lib/kubelet/instance-config.yaml',
  '/etc/crictl.yaml',
];
const ENDPOINT = /^[^#\n]*runtime-?endpoint["']?[=: ]+["']?(?:unix:\/\/)?(\/[^\s"']+)/im;
const DEFAULT_SOCKETS = ['/run/crio/crio.sock', '/run/containerd/containerd.sock', '/run/cri-dockerd.sock'];
/** The time between SIGTERM and SIGKILL. */
const GRACE_SECONDS = 20;
const TIMEOUT_SECONDS = GRACE_SECONDS + 30;

/**
 * Stops and removes the containers of the static pods in the plan, as kubelet should have. cri-dockerd also removes their logs.
 * Exited ones are removed too: otherwise kubelet's crash loop back-off delays the next start by up to five minutes.
 * @returns why that was not possible
 */
export async function removeContainers(target: Target): Promise<string | undefined> {
  const { node, pods, signal, note } = target;
  const socket = await findSocket(node);
  if (socket === undefined) return "the container runtime's socket was not found";
  const all = await listStaticPods(node);
  const call = (method: string, fields = {}): Promise<Message> =>
    callRuntime(node.toLocalPath(socket), method, encodeMessage(fields), signal);

  try {
    const containers = (await call('ListContainers')).getMessages(1).flatMap((container) => {
      const labels = container.getMessages(8).map((label) => [label.getString(1), label.getString(2)]);
      const pod = findOwner(all, Object.fromEntries(labels));
      return pod && pods.get(pod.component)?.file === pod.file ? [{ pod, container }] : [];
    });
    if (containers.length === 0) return `${socket} lists no container of the static pods`;

    await waitForAll(
      containers.map(async ({ pod, container }) => {
        const id = container.getString(1);
        const isRunning = container.getUnsigned(6) === '1';
        if (isRunning)
          note(`kubelet has not stopped ${pod.component}: stopping its container ${id.slice(0, 13)}`);
        await call('StopContainer', { 1: id, 2: GRACE_SECONDS });
        await call('RemoveContainer', { 1: id });
      }),
    );
    return undefined;
  } catch (error) {
    signal.throwIfAborted();
    return `a request to ${socket} failed: ${formatError(error)}`;
  }
}

/** @returns the host path */
export async function findSocket(node: Node): Promise<string | undefined> {
  const configs = await Promise.all(CONFIGS.map((path) => readIfExists(node.toLocalPath(path))));
  const configured = configs.flatMap((text) => ENDPOINT.exec(text ?? '')?.[1] ?? []);
  for (const path of [...configured, ...DEFAULT_SOCKETS])
    if (await exists(node.toLocalPath(path))) return path;
  return undefined;
}

async function callRuntime(
  socket: string,
  method: string,
  request: Buffer,
  outer: AbortSignal,
): Promise<Message> {
  const session = connect('http://localhost', { createConnection: () => createConnection(socket) });
  session.on('error', () => undefined); // its stream reports the error
  const headers = { ':path': `/runtime.v1.RuntimeService/${method}` };
  try {
    return await withTimeout(
      TIMEOUT_SECONDS * 1000,
      () => new Error(`no response within ${TIMEOUT_SECONDS} s`),
      (signal) => readResponse(sendRequest(session, headers, request, signal, toEtcdError), signal),
      outer,
    );
  } finally {
    session.destroy();
  }
}
