import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { read } from '../support/docs/pages.ts';
import type { ControlPlane } from '../support/kubernetes/control-plane.ts';
import type { Host } from '../support/kubernetes/network.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { startFullServices } from './full-services.ts';
import { buildSecret } from './objects.ts';
import { install, NAMESPACE, upgrade } from './release.ts';

/** The release of full-values.yaml, with the servers and Secrets that it needs. */

// The nodes' shells inherit this environment, and the node script prefers an exported variable to the release's.
for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];

type Cluster = Pick<ControlPlane, 'env' | 'kubectl' | 'kubectlWithInput'>;

export type FullRelease = Awaited<ReturnType<typeof installFullRelease>>;

/**
 * @param address this machine's address, as the pods reach it
 * @param own the values that depend on the cluster
 */
export async function installFullRelease(
  stack: AsyncDisposableStack,
  cluster: Cluster,
  address: string,
  own: object = {},
) {
  const services = await startFullServices(stack, address);
  const { first, second, webhook } = services;
  await apply(cluster, buildSecret(NAMESPACE, 'first-store', first.secret));
  await apply(cluster, buildSecret(NAMESPACE, 'second-store', second.secret));
  const sinks = {
    webhook: webhook.env.NOTIFY_WEBHOOK_URL,
    heartbeat: services.heartbeat,
    'backup-heartbeat': services.backupHeartbeat,
  };
  await apply(cluster, buildSecret(NAMESPACE, 'sinks', sinks));
  await apply(cluster, buildSecret(NAMESPACE, 'drill-key', { 'identity.txt': services.key }));
  const variables: Record<string, string | undefined> = {
    FIRST_STORE: first.server.url,
    SECOND_STORE: second.server.url,
    PUSHGATEWAY: services.pushgateway.url,
    RECIPIENT: services.recipient,
  };
  const file = join(services.folder, 'values.yaml');
  const template = read('test/e2e/full-values.yaml');
  await writeFile(
    file,
    template.replaceAll(/\$\{(\w+)\}/g, (_, name: string) => variables[name] ?? assert.fail(name)),
  );
  // `install` would turn the guard off.
  const base = { guard: { enabled: true }, ...own };
  await install(cluster, { file, values: base });
  return {
    ...services,
    /** Upgrades to the full values, with these changes. */
    change: (values: object = {}, ...args: string[]) =>
      upgrade(cluster, { file, values: { ...base, ...values }, args }),
  };
}

/** Runs place.sh on a node with the manual's commands. @param path has kubectl */
export function placeOn(host: Pick<Host, 'inside'>, path: string): Promise<string> {
  const [, commands = ''] =
    /```console\n(kubectl [^]*?)```/.exec(read('docs/node-script.md')) ?? assert.fail();
  const PATH = `PATH=/usr/local/sbin:${path}:${process.env.PATH}`;
  // The last command is `status`, which exits with 5 at NOSPACE.
  const script = `${commands.replaceAll(/ +#.*/g, '').trimEnd()} || [ $? = 5 ]`;
  return host.inside('env', PATH, 'bash', '-ec', `exec 2>&1; cd /run\n${script}`);
}

export const BALLAST = 'ballast';

/** Writes one ConfigMap of 1 MB for each name. Compression saves only a quarter of it. */
export async function writeBallast(
  cluster: Pick<Cluster, 'kubectlWithInput'>,
  verb: 'create' | 'replace',
  names: string[],
): Promise<void> {
  const items = names.map((name) => ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name, namespace: BALLAST, labels: { group: name.replace(/-\d+$/, '') } },
    data: { value: randomBytes(750_000).toString('base64') },
  }));
  const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
  await cluster.kubectlWithInput(list, verb, '--validate=false', '--filename=-');
}

export const listNames = (group: string, count: number): string[] =>
  Array.from({ length: count }, (_, index) => `${group}-${index}`);

/** Adds a little more than 100 MiB of live data. */
export async function addBallast(cluster: Omit<Cluster, 'env'>): Promise<void> {
  await cluster.kubectl('create', 'namespace', BALLAST);
  await writeBallast(cluster, 'create', listNames('data', 105));
}
