import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { endProcess, guardProcess } from '../../support/process/process-guard.ts';
import { hasPlan, listMountPoints, recordNode } from '../../support/restore/footprint.ts';

/** The plan of a restore that a killed command or a released version has begun. */
const USUAL_PLAN = `STOPS   etcd.yaml, kube-apiserver.yaml, kube-controller-manager.yaml, kube-scheduler.yaml in /etc/kubernetes/manifests
WRITES  member, member-*, restore in /var/lib/etcd
WRITES  the stopped manifests, to /etc/kubernetes/stopped-for-restore
WRITES  one backup, to its store`;

/** Records a fake node before a command. `check` fails if the command has touched anything outside its plan. */
export async function watchNode(root: string, args: string[]) {
  const bystander = spawn('sleep', ['600'], { cwd: root, stdio: 'ignore' });
  guardProcess(bystander);
  bystander.unref();
  const mayContinue = args.includes('--undo') || existsSync(join(root, 'var/lib/etcd/restore'));
  const compare = await recordNode({
    root,
    directories: ['/'],
    // One test starts etcd on other data.
    ignored: ['/etcd.log', '/kube-apiserver.log', '/var/lib/other'],
    listMounts: () => listMountPoints(process.pid, [root]),
    listBystanders: async () => (bystander.signalCode === null ? ['sleep'] : []),
  });
  return {
    check: (output: string) => compare(hasPlan(output) || !mayContinue ? output : USUAL_PLAN),
    [Symbol.asyncDispose]() {
      bystander.ref();
      return endProcess(bystander, 'SIGKILL');
    },
  };
}
