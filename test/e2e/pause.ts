import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SystemdHost } from '../support/kubernetes/systemd.ts';

// Pauses a real member, for the tests of what docs/pauses.md says.

/** A defragmentation waits for open snapshot streams, so a stream that nobody reads makes a small database pause like a large one. */
const PAUSE = `const [ca, cert, key] = process.argv.slice(3).map((path) => require('fs').readFileSync(path));
const call = (method) => {
  const session = require('http2').connect('https://localhost:2379', { ca, cert, key, host: '127.0.0.1' });
  const headers = { ':method': 'POST', ':path': '/etcdserverpb.Maintenance/' + method, 'content-type': 'application/grpc' };
  return session.on('error', () => process.exit()).request(headers).on('error', () => process.exit()).end(Buffer.alloc(5));
};
call('Snapshot').once('readable', () => {
  call('Defragment').once('response', () => process.exit(1));
  console.log('paused');
  setTimeout(process.exit, process.argv[2] * 1000);
});`;

async function pauseEtcd(host: SystemdHost, seconds: number, files: string[]): Promise<void> {
  await host.write('/run/pause.cjs', PAUSE);
  // kubeadm's nodes have no Node.js on their PATH.
  const command = `${process.execPath} /run/pause.cjs ${seconds} ${files.join(' ')}`;
  assert.equal(await host.shell(command), 'paused\n');
  await sleep(3000); // for a process that has lost its lease to exit
}

const listPids = (host: SystemdHost, programs: string[]): Promise<string[]> =>
  Promise.all(programs.map((name) => host.shell(`pgrep -o -x ${name} || true`)));

/** The programs that do not survive a pause of the node's etcd. */
export async function listExited(
  host: SystemdHost,
  seconds: number,
  files: string[],
  programs: string[],
): Promise<string[]> {
  const before = await listPids(host, programs);
  assert.ok(before.every(Boolean), before.join());
  await pauseEtcd(host, seconds, files);
  const after = await listPids(host, programs);
  const exited = programs.filter((_, index) => before[index] !== after[index]);
  console.log(`${host.name}, ${seconds} s: ${exited.join(', ') || 'nothing'} exited`);
  return exited;
}

export const READ_LEADER =
  'kubectl -n kube-system get lease kube-controller-manager -o jsonpath={.spec.holderIdentity}';
