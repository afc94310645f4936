import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { Environment } from '../config/environment.ts';

/** The EnvironmentFile= of systemd/etcd-upkeep.service. */
const PATH = '/etc/etcd-upkeep.env';

/**
 * Finds the settings of the packaged service, for a command that names neither a store nor an etcd. Any other command may
 * mean another cluster.
 */
export async function findServiceSettings(given: Environment) {
  if (['BACKUP_STORE', 'ETCDCTL_ENDPOINTS'].some((name) => given[name])) return undefined;
  const text = await readFile(PATH, 'utf8').catch(() => undefined); // usually only root may read it
  if (text === undefined) return undefined;
  const { AGE_KEY, NODE_STORE } = await import('../repository/node-directory.ts');
  const { parseEnvironmentFile } = await import('../util/systemd-syntax.ts');
  const defaults = {
    BACKUP_STORE: NODE_STORE,
    ...(existsSync(AGE_KEY) && { BACKUP_AGE_IDENTITY_FILE: AGE_KEY }),
  };
  return { path: PATH, env: { ...defaults, ...Object.fromEntries(parseEnvironmentFile(text)) } };
}
