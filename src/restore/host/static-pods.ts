import { mkdir, readFile, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { parse } from 'yaml';
import { Failure, messageOf } from '../../errors.ts';
import { at, listAt, textAt } from '../../kubernetes/fields.ts';
import { exists, move, listDirectory } from './files.ts';
import type { Node } from './paths.ts';

/** What is stopped for a restore, in the order in which it is started again. No other pod is touched. */
export const COMPONENTS = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const;
export type Component = (typeof COMPONENTS)[number];

interface Probe {
  name: string;
  /** how long a container has */
  seconds: number;
  /** from one look to the next */
  period: number;
}

/** A pod that kubelet starts from a file. */
export interface StaticPod {
  component: Component;
  /** the name of its file */
  file: string;
  image: string;
  /** By which kubelet ends a container that does not get ready. */
  probe?: Probe;
  /** The value of a flag of its program, or of etcd's variable for it. */
  flag: (name: string) => string | undefined;
  /** All values of a flag that can be given several times. */
  flags: (name: string) => string[];
  /** Where a path in its container is on the node. */
  onNode: (path: string) => string;
}

/**
 * Finds the pods of the control plane, among those that run and those that are stopped.
 * @throws Failure `configuration` if one of them has two manifests: kubelet would start both
 */
export async function findStaticPods(node: Node): Promise<Map<Component, StaticPod>> {
  const pods = new Map<Component, StaticPod>();
  for (const folder of [node.manifests, node.stopped]) {
    // kubelet reads every file whose name does not begin with a dot, whatever it ends in.
    for (const file of (await listDirectory(folder)).filter((name) => !name.startsWith('.')).toSorted()) {
      const path = join(folder, file);
      const pod = (await stat(path)).isFile() ? podIn(file, await readManifest(path)) : undefined;
      if (pod === undefined) continue;
      const other = pods.get(pod.component);
      if (other !== undefined && other.file !== file)
        throw new Failure(
          'configuration',
          `${node.toHostPath(node.manifests)} has two manifests of ${pod.component}: ${other.file} and ${file}. kubelet starts ` +
            'every file there, so after a restore both would run. Move the one that is not in use to another folder',
        );
      pods.set(pod.component, pod);
    }
  }
  return pods;
}

async function readManifest(path: string): Promise<unknown> {
  try {
    return parse(await readFile(path, 'utf8'), { logLevel: 'error' });
  } catch (error) {
    throw new Failure(
      'configuration',
      `${path} cannot be read: ${messageOf(error)}. Correct it, or move it away`,
      {
        cause: error,
      },
    );
  }
}

function podIn(file: string, manifest: unknown): StaticPod | undefined {
  for (const container of listAt(manifest, 'spec', 'containers')) {
    const args = [...listAt(container, 'command'), ...listAt(container, 'args')].map(String);
    const names = [textAt(container, 'name'), basename(args[0] ?? '')];
    const component = COMPONENTS.find((one) => names.includes(one));
    if (component === undefined) continue;
    const variables = new Map(
      listAt(container, 'env').map((one) => [textAt(one, 'name'), textAt(one, 'value')]),
    );
    const mounts = listAt(container, 'volumeMounts').map((mount) => ({
      to: textAt(mount, 'mountPath'),
      from: hostPathOf(manifest, textAt(mount, 'name')),
    }));
    const probe = probeIn(container);
    return {
      component,
      file,
      image: textAt(container, 'image'),
      ...(probe && { probe }),
      flags: (name) => flagsIn(args, name),
      flag: (name) => flagIn(args, name) ?? variables.get(variableOf(name)),
      onNode: (path) => onNode(mounts, path),
    };
  }
  return undefined;
}

/** With a startupProbe, kubelet asks by no other one until that succeeds. */
function probeIn(container: unknown): Probe | undefined {
  const name = ['startupProbe', 'livenessProbe'].find((one) => at(container, one) !== undefined);
  if (name === undefined) return undefined;
  const setting = (key: string, byDefault: number): number => Number(at(container, name, key) ?? byDefault);
  const period = setting('periodSeconds', 10);
  return {
    name,
    period,
    seconds: setting('initialDelaySeconds', 0) + period * setting('failureThreshold', 3),
  };
}

function hostPathOf(manifest: unknown, volume: string): string {
  const found = listAt(manifest, 'spec', 'volumes').find((one) => textAt(one, 'name') === volume);
  return textAt(found, 'hostPath', 'path');
}

/** The value of `--name=value` or `--name value`. */
export const flagIn = (args: readonly string[], name: string): string | undefined => flagsIn(args, name)[0];

const flagsIn = (args: readonly string[], name: string): string[] =>
  args.flatMap((arg, index) => {
    const [, flag, value] = /^--?([\w-]+)(?:=(.*))?$/s.exec(arg) ?? [];
    return flag === name ? (value ?? args[index + 1] ?? []) : [];
  });

/** etcd takes each of its flags from such a variable too. */
export const variableOf = (flag: string): string => `ETCD_${flag.toUpperCase().replaceAll('-', '_')}`;

function onNode(mounts: readonly { to: string; from: string }[], path: string): string {
  const [mount] = mounts
    .filter(({ to, from }) => from !== '' && (path === to || path.startsWith(`${to}/`)))
    .toSorted((a, b) => b.to.length - a.to.length);
  return mount === undefined ? path : `${mount.from}${path.slice(mount.to.length)}`;
}

/** Moves a manifest to where kubelet does not see it, and so has the pod stopped. Does nothing if it is there already. */
export async function putAside(node: Node, file: string): Promise<void> {
  const path = join(node.manifests, file);
  if (!(await exists(path))) return;
  await mkdir(node.stopped, { recursive: true, mode: 0o700 });
  await move(path, join(node.stopped, file));
}

/** Moves a manifest back, and so has the pod started. */
export async function putBack(node: Node, file: string): Promise<void> {
  const path = join(node.stopped, file);
  if (await exists(path)) await move(path, join(node.manifests, file));
}
