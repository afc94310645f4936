import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Finding } from '../../../src/check/finding.ts';
import type { Cluster } from '../etcd/cluster.ts';
import { runJob } from '../process/run-job.ts';
import type { Ext4Disk } from '../stores/ext4-disk.ts';
import { BACKUP_ONLY } from './settings.ts';

type Env = Record<string, string>;

/** The settings of a pod on a node whose kubelet uses one disk, and whose backups are on another or the same. */
export async function createPod(etcd: Cluster, kubelet: Ext4Disk, store = kubelet): Promise<Env> {
  const TERMINATION_LOG = join(kubelet.path, 'termination-log');
  await writeFile(TERMINATION_LOG, '');
  const node = { KUBERNETES_SERVICE_HOST: '127.0.0.1', NODE_BACKUP_DIR: '/on/node', TERMINATION_LOG };
  return {
    ...etcd.env,
    ...BACKUP_ONLY,
    ...node,
    CLUSTER_NAME: 'prod',
    BACKUP_STORE: join(store.path, 'backups'),
  };
}

/** The status of the row of `check` about the store's space. */
export async function checkSpace(env: Env): Promise<string | undefined> {
  const { checks }: { checks: Finding[] } = JSON.parse(
    (await runJob(env, { args: ['check', '-o', 'json'] })).stdout,
  );
  return checks.find(({ name }) => name === 'store space')?.status;
}
