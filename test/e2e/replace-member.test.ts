import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ControlPlane, startControlPlane } from '../support/kubernetes/control-plane.ts';
import { startNetwork } from '../support/kubernetes/network.ts';
import { read } from '../support/pages.ts';
import { runProgram } from '../support/run-program.ts';
import { kubernetes } from '../support/tools.ts';
import { KUBEADM_ETCD, TAGS } from './restore-site.ts';

/** A member of kubeadm's etcd is replaced with the commands of docs/troubleshooting.md. */

/** Before kubelet starts the pod, it asks the node's API server several times. Without etcd, each request takes 34 seconds to fail. */
const PATIENCE_MS = 360_000;
const HEALTH = 'etcdctl endpoint health --cluster';
const stack = new AsyncDisposableStack();
let plane: ControlPlane;

before(async () => {
  const network = stack.use(await startNetwork());
  plane = stack.use(await startControlPlane(network, { size: 3, image: KUBEADM_ETCD, tags: TAGS }));
});

after(() => stack.disposeAsync());

function blocksBelow(heading: string): string[] {
  const [, section = ''] = read('docs/troubleshooting.md').split(`\n### ${heading}\n`);
  const [text = ''] = section.split(/\n#{2,3} /);
  return Array.from(text.matchAll(/^( *)```sh\n([^]*?)^\1```$/gm), ([, , block = '']) => block);
}

test('an empty member takes the place of another one, and gets the data', async () => {
  const [define = ''] = blocksBelow('The log of a member');
  const [stop = '', replace = ''] = blocksBelow('Replace a member');
  const last = plane.hosts.at(-1);
  assert.ok(last);
  assert.ok(define.includes(HEALTH));
  const kubectl = await kubernetes('kubectl');
  const inHealthyPod = (commands: string): Promise<string> => {
    const script = `kubectl() { '${kubectl}' "$@"; }\n${define.replace('GOOD-NODE', 'cp-1').replace(HEALTH, '')}${commands}`;
    return runProgram('bash', ['-euc', script], { env: plane.env });
  };

  await last.inside('bash', '-euc', stop);
  const [, id = ''] = /^(\w+), started, cp-3,/m.exec(await inHealthyPod('etcdctl member list')) ?? [];
  const printed = await inHealthyPod(
    replace.replace(' ID ', ` ${id} `).replace('NODE', last.name).replace('ADDRESS', last.address),
  );
  const [, members = ''] = /^ETCD_INITIAL_CLUSTER="(.*)"$/m.exec(printed) ?? [];
  assert.equal(members.split(',').length, 3, printed);
  const edit = String.raw`s|^( *- "?)--initial-cluster=[^"]*("?)$|\1--initial-cluster=${members}\2\n\1--initial-cluster-state=existing\2|`;
  await last.inside('sed', '-Ei', edit, '/etc/kubernetes/etcd.yaml');
  await last.inside('mv', '/etc/kubernetes/etcd.yaml', '/etc/kubernetes/manifests/');

  const deadline = performance.now() + PATIENCE_MS;
  let health = '';
  while (health.match(/is healthy/g)?.length !== 3) {
    assert.ok(performance.now() < deadline, health);
    await sleep(1000);
    health = await inHealthyPod(`${HEALTH} 2>&1`).catch(String);
  }
});
