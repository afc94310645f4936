import assert from 'node:assert/strict';
import { readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startNode } from '../support/kubernetes/node.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helm, kubernetes } from '../support/tools/tools.ts';
import { HOSTS, startRegistry } from './registry.ts';

// Installs a rehearsed release on the test node, as a user would. Runs in the namespaces of the end-to-end tests.

const [folder = '', registry = '', version = ''] = process.argv.slice(2);
const ca = join(folder, 'registry/ca.crt');
await using _registry = await startRegistry(join(folder, 'registry'));
await using node = await startNode();
const trust = 'printf %s "$0" >>/etc/hosts; cat "$1" >>/etc/ssl/certs/ca-certificates.crt';
await node.inside('sh', '-ec', trust, HOSTS, ca);
await writeFile(join(node.folder, 'hosts'), HOSTS);
await runProgram('mount', ['--bind', join(node.folder, 'hosts'), '/etc/hosts']);

const bin = await node.makeFolder('bin');
await symlink(await kubernetes('kubectl'), join(bin, 'kubectl'));
await symlink(await helm(), join(bin, 'helm'));
const env = { ...node.env, PATH: `${bin}:${process.env.PATH}`, SSL_CERT_FILE: ca };
const type = (script: string) => runProgram('sh', ['-ec', script], { env, cwd: bin, timeoutMs: 300_000 });

await type(`tar -xzf ${folder}/shared/release/kubectl-etcd_upkeep.tar.gz`);
await type(
  `helm install etcd-upkeep oci://${registry}/charts/etcd-upkeep --version ${version} -n kube-system`,
);
console.log(
  await type(
    'helm test etcd-upkeep -n kube-system --logs; kubectl etcd-upkeep run; kubectl etcd-upkeep verify latest',
  ),
);
const [{ name }] = JSON.parse(await type('kubectl etcd-upkeep list -o json')).backups;
const manifest = (await type(`find ${node.backups} -name '${name}.json'`)).trim();
assert.match(await readFile(manifest, 'utf8'), new RegExp(`"${version}"`));
assert.equal(await type('kubectl etcd-upkeep version'), `${version}\n`);
const images = await type("kubectl get pods -A -o 'jsonpath={.items[*].spec.containers[*].image}'");
assert.deepEqual(new Set(images.split(' ')), new Set([`${registry}/etcd-upkeep:${version}`]));
