import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { kubernetes } from '../../support/tools/tools.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { waitUntil } from '../../support/util/wait.ts';
import type { FakeNode } from './fake-node.ts';

/** Replaces the stand-in API server of a fake node with kube-apiserver, and waits until that is ready. */
export async function useRealApiServer(node: FakeNode, etcdServers: string[], ...flags: string[]) {
  const path = join(node.manifests, 'kube-apiserver.yaml');
  const text = await readFile(path, 'utf8');
  const manifest = parse(text);
  await writeFile(join(node.root, 'etc/kubernetes/tokens'), 'token,admin,1,system:masters\n');
  manifest.spec.containers[0].command.splice(
    0,
    1,
    await kubernetes('kube-apiserver'),
    `--etcd-servers=${etcdServers.join()}`,
    '--advertise-address=127.0.0.1',
    '--endpoint-reconciler-type=none',
    '--service-cluster-ip-range=10.96.0.0/24',
    '--service-account-issuer=https://kubernetes.default.svc',
    '--service-account-key-file=/etc/kubernetes/pki/apiserver.crt',
    '--service-account-signing-key-file=/etc/kubernetes/pki/apiserver.key',
    '--token-auth-file=/etc/kubernetes/tokens',
    '--authorization-mode=Node,RBAC',
    ...flags,
  );
  await writeFile(path, stringify(manifest));
  await node.endPod('kube-apiserver');

  const access = [
    `--server=https://127.0.0.1:${/--secure-port=(\d+)/.exec(text)?.[1]}`,
    `--certificate-authority=${node.root}/etc/kubernetes/pki/ca.crt`,
    '--token=token',
    '--kubeconfig=/dev/null',
    `--cache-dir=${node.root}/kubectl`,
  ];
  const kubectl = async (...args: string[]) => runProgram(await kubernetes('kubectl'), [...access, ...args]);
  const isReady = () => kubectl('get', '--raw=/readyz').then(Boolean, () => false);
  const untilReady = () => waitUntil(`the API server of ${node.name} is ready`, isReady);
  await untilReady();
  return { kubectl, isReady, untilReady };
}
