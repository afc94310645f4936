import { existsSync } from 'node:fs';
import type { Environment } from '../config/environment.ts';
import { isForCopy } from '../config/stores/copy-environment.ts';
import { isKnown } from '../config/variables.ts';
import { Failure } from '../errors.ts';
import { readSettingsFile } from '../util/fs.ts';

/** The EnvironmentFile= of systemd/etcd-upkeep.service. */
const PATH = '/etc/etcd-upkeep.env';

/** Undefined if the file is missing or unreadable: usually only root may read it. */
const readSettings = (path = PATH): Promise<string | Failure | undefined> =>
  readSettingsFile(path).then(String, (error: unknown) => (error instanceof Failure ? error : undefined));

/**
 * Finds the settings of the packaged service, for a command that names neither a store nor an etcd. Any other command may
 * mean another cluster.
 * @returns `failure` if the file was refused. The defaults are no substitute: they neither encrypt nor keep the same backups
 */
export async function findServiceSettings(given: Environment, path = PATH) {
  if (['BACKUP_STORE', 'ETCDCTL_ENDPOINTS'].some((name) => given[name])) return undefined;
  const text = await readSettings(path);
  if (text === undefined) return undefined;
  if (text instanceof Failure) return { path, env: {}, failure: text };
  const { AGE_KEY, NODE_STORE } = await import('../repository/node-directory.ts');
  const { parseEnvironmentFile } = await import('../util/systemd-syntax.ts');
  const defaults = {
    BACKUP_STORE: NODE_STORE,
    ...(existsSync(AGE_KEY) && { BACKUP_AGE_IDENTITY_FILE: AGE_KEY }),
  };
  return { path, env: { ...defaults, ...Object.fromEntries(parseEnvironmentFile(text)) } };
}

/** Warns of each line of the service's settings that names one of our variables, but sets nothing. */
export async function checkServiceSettings(read = readSettings): Promise<string[]> {
  const { listIgnoredLines } = await import('../util/systemd-syntax.ts');
  const text = await read();
  return listIgnoredLines(typeof text === 'string' ? text : '').flatMap(({ line, words }) => {
    const name = words.find((word) => isKnown(word) || isForCopy(word));
    return name === undefined
      ? []
      : `line ${line} of ${PATH} does not set ${name}: systemd ignores it. Write ${name}=VALUE, with no export or other text before it`;
  });
}

const SINK = /^((BACKUP_)?HEARTBEAT_URL|METRICS_(PUSHGATEWAY_URL|TEXTFILE)|NOTIFY_(WEBHOOK_URL|ON))$/;

export const omitSinks = (settings: Readonly<Record<string, string>>): Record<string, string> =>
  Object.fromEntries(Object.entries(settings).filter(([name]) => !SINK.test(name)));
