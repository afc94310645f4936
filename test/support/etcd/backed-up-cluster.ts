import { join } from 'node:path';
import { type Cluster, startCluster } from './cluster.ts';
import { assertRunEnded } from '../run/assertions.ts';
import { runJob } from '../process/run-job.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { BACKUP_ONLY } from '../run/settings.ts';

/** A cluster, and a store that real runs put backups of it into. */
export interface BackedUpCluster extends AsyncDisposable {
  cluster: Cluster;
  /** The store's root. */
  root: string;
  /** The cluster's directory in it. */
  folder: string;
  /** The environment variables for the commands. */
  env: Record<string, string>;
  /** Takes one more backup and returns its name. */
  backUp(env?: Record<string, string>): Promise<string>;
}

export async function startBackedUpCluster(): Promise<BackedUpCluster> {
  const stack = new AsyncDisposableStack();
  try {
    const scratch = stack.use(await scratchFolder('store'));
    const cluster = stack.use(await startCluster());
    const env = { BACKUP_STORE: `file://${scratch.path}` };
    return {
      cluster,
      root: scratch.path,
      folder: join(scratch.path, 'prod'),
      env,
      async backUp(extra) {
        const result = await runJob({
          ...cluster.env,
          ...BACKUP_ONLY,
          CLUSTER_NAME: 'prod',
          ...env,
          ...extra,
        });
        return assertRunEnded(result, 0, 'nothing-needed').backup?.name ?? '';
      },
      [Symbol.asyncDispose]: () => stack.disposeAsync(),
    };
  } catch (error) {
    await stack.disposeAsync();
    throw error;
  }
}
