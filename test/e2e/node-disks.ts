import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { openConnection } from '../support/etcd/raw-grpc.ts';
import type { ControlPlane } from '../support/kubernetes/control-plane.ts';
import { type Host, startNetwork } from '../support/kubernetes/network.ts';
import { guardProcess } from '../support/process/process-guard.ts';
import { helm, kubernetes } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { losePower, waitForApiServers } from './accident.ts';
import { connectTo, initNode, installKubeadm, joinNode } from './kubeadm-nodes.ts';
import { install } from './release.ts';

/** Starts kubeadm nodes with the chart, and an operator's shell with the plugin and recover.sh. */
export async function startNodeDisks(stack: AsyncDisposableStack, values: object, size = 3) {
  const network = stack.use(await startNetwork());
  const first = stack.use(await installKubeadm(network, 1));
  const others = [];
  for (let number = 2; number <= size; number += 1)
    others.push(stack.use(await installKubeadm(network, number)));
  await initNode(first);
  for (const host of others) await joinNode(host, first);
  const hosts = [first, ...others];
  const plane = await connectTo(hosts);
  await install(plane, { values });

  const { path: home } = stack.use(await scratchFolder('home'));
  await symlink(await kubernetes('kubectl'), join(home, 'kubectl'));
  await symlink(await helm(), join(home, 'helm'));
  await copyFile(join(REPOSITORY, 'docs/browse/recover.sh'), join(home, 'recover.sh'));
  const env = { ...plane.env, HOME: home, PATH: `${home}:${join(REPOSITORY, 'bin')}:${process.env.PATH}` };

  /** Runs a line in the operator's shell. */
  async function paste(line: string, code = 0): Promise<string> {
    const began = performance.now();
    const child = spawn('bash', ['-c', `exec 2>&1; ${line}`], {
      cwd: home,
      env,
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    guardProcess(child);
    const [output] = await Promise.all([text(child.stdout), once(child, 'exit')]);
    console.log(`$ ${line}\n${output.slice(-3000)}[${Math.round((performance.now() - began) / 1000)} s]`);
    assert.equal(child.exitCode, code, output);
    return output;
  }

  return { first, hosts, plane, paste };
}

/** Reboots the nodes with a quota for etcd. @returns a connection to the member on `host` */
export async function restartWithQuota(plane: ControlPlane, host: Host, quota: number) {
  await losePower(plane.hosts, async ({ folder }) => {
    const file = `${folder}/kubernetes/manifests/etcd.yaml`;
    const manifest = await readFile(file, 'utf8');
    await writeFile(file, manifest.replace(/^( *)- etcd$/m, `$&\n$1- --quota-backend-bytes=${quota}`));
  });
  await waitForApiServers(plane);
  const pki = `${host.folder}/kubernetes/pki/etcd`;
  const tls = {
    ca: `${pki}/ca.crt`,
    cert: `${pki}/healthcheck-client.crt`,
    key: `${pki}/healthcheck-client.key`,
  };
  const url = `https://${host.address}:2379`;
  return openConnection({ clientUrl: url, httpUrl: url }, { tls });
}

/** Creates the namespace shop, which has most of the cluster's keys. */
export async function createShop(plane: ControlPlane): Promise<void> {
  const items = Array.from({ length: 900 }, (_, index) => ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: `item-${index}` },
    data: { text: `"${index}"\t<ü>\n` },
  }));
  await plane.kubectl('create', 'namespace', 'shop');
  await plane.kubectlWithInput(
    JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
    'create',
    '--namespace=shop',
    '--filename=-',
  );
}

/** Finds the printed command that begins with these words. */
export const findCommand = (output: string, words: string): string =>
  new RegExp(`(${words}.*?)(\\. |\\)| \\[|$)`, 'm').exec(output)?.[1] ??
  assert.fail(`no ${words} in ${output}`);

/** The column NODE of the table of backups. */
export const listNodes = (listed: string) => listed.match(/(?<=yes +)cp-\d$/gm);
