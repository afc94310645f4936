import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { listCgroupPaths, removeCgroup } from '../support/kubernetes/cgroup.ts';
import { buildNamespacesEnv, getSystemdCgroup, IN_NAMESPACES } from '../support/kubernetes/sandbox.ts';
import { guardCgroup, guardProcess } from '../support/process/process-guard.ts';
import { k3s, kubernetes } from '../support/tools/tools.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { prepareKubeadmImages } from './images.ts';

/**
 * Loaded into the process of every end-to-end test file, to restart it in its own Linux namespaces. This isolates it
 * from the machine's ports and network and from other test files, and no process outlives it. The tests' output still
 * reaches the runner.
 */

/** An address from a range that is reserved for documentation. */
const ADDRESS = '192.0.2.1';

/** Process 1 of the namespaces. It sets up loopback, and waits for the tests and for orphaned processes. */
const INIT = `
set -e
ip link set lo up
ip address add "$1/32" dev lo
mount --bind "$2" /dev/shm
shift 2
code=0
"$@" || code=$?
exit $code
`;

async function again(): Promise<number> {
  // The namespaces have no network, and these builds are too long to prepare them for the whole tier.
  if (process.argv.some((arg) => arg.includes('/k3s'))) await k3s();
  if (process.argv.some((arg) => arg.includes('/kubeadm')))
    await Promise.all([kubernetes('kubeadm'), prepareKubeadmImages()]);
  await using scratch = await scratchFolder('e2e');
  const cgroup = `etcd-upkeep-e2e-${process.pid}`;
  const groups = [cgroup, getSystemdCgroup(cgroup)];
  for (const group of groups) for (const folder of await listCgroupPaths(group)) guardCgroup(folder);
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
  const init = ['/bin/sh', '-c', INIT, 'init', ADDRESS, scratch.path, ...command];
  const child = spawn('unshare', [...namespaces, ...init], {
    stdio: 'inherit',
    // Small machines put temporary files there, and there they end with this scope.
    env: { ...process.env, TMPDIR: '/dev/shm', ...buildNamespacesEnv({ cgroup, address: ADDRESS }) },
  });
  guardProcess(child);
  await once(child, 'exit');
  for (const group of groups) await removeCgroup(group);
  return child.exitCode ?? 1;
}

if (!IN_NAMESPACES) process.exit(await again());
