import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { Environment } from '../config/environment.ts';
import { isForCopy } from '../config/stores/copy-environment.ts';
import { isKnown } from '../config/variables.ts';

/** The EnvironmentFile= of systemd/etcd-upkeep.service. */
const PATH = '/etc/etcd-upkeep.env';

/** Usually only root may read it. */
const readSettings = (): Promise<string | undefined> => readFile(PATH, 'utf8').catch(() => undefined);

/**
 * Finds the settings of the packaged service, for a command that names neither a store nor an etcd. Any other command may
 * mean another cluster.
 */
export async function findServiceSettings(given: Environment) {
  if (['BACKUP_STORE', 'ETCDCTL_ENDPOINTS'].some((name) => given[name])) return undefined;
  const text = await readSettings();
  if (text === undefined) return undefined;
  const { AGE_KEY, NODE_STORE } = await import('../repository/node-directory.ts');
  const { parseEnvironmentFile } = await import('../util/systemd-syntax.ts');
  const defaults = {
    BACKUP_STORE: NODE_STORE,
    ...(existsSync(AGE_KEY) && { BACKUP_AGE_IDENTITY_FILE: AGE_KEY }),
  };
  return { path: PATH, env: { ...defaults, ...Object.fromEntries(parseEnvironmentFile(text)) } };
}

/** Warns of each line of the service's settings that names one of our variables, but sets nothing. */
export async function checkServiceSettings(read = readSettings): Promise<string[]> {
  const { listIgnoredLines } = await import('../util/systemd-syntax.ts');
  return listIgnoredLines((await read()) ?? '').flatMap(({ line, words }) => {
    const name = words.find((word) => isKnown(word) || isForCopy(word));
    return name === undefined
      ? []
      : `line ${line} of ${PATH} does not set ${name}: systemd ignores it. Write ${name}=VALUE, with no export or other text before it`;
  });
}
