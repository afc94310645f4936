import { plainEnv, runProgram } from '../process/run-program.ts';
import { type EtcdVersion, etcdctl, etcdutl } from '../tools/tools.ts';

export interface RestoreTarget {
  name: string;
  dataDir: string;
  peerUrl: string;
  initialCluster: string;
  token: string;
}

/**
 * Restores a snapshot into a member's data directory, with the tool of the etcd version that will run on it. Throws if
 * the tool refuses the snapshot, whose hash it checks.
 */
export async function restoreInto(file: string, version: EtcdVersion, target: RestoreTarget): Promise<void> {
  const tool =
    version === '3.4' ? await etcdctl('3.4') : await etcdutl(version === '3.5.16' ? '3.5' : version);
  const args = [
    `--name=${target.name}`,
    `--data-dir=${target.dataDir}`,
    `--initial-cluster=${target.initialCluster}`,
    `--initial-cluster-token=${target.token}`,
    `--initial-advertise-peer-urls=${target.peerUrl}`,
  ];
  await runProgram(tool, ['snapshot', 'restore', file, ...args], { env: plainEnv(), timeoutMs: 300_000 });
}
