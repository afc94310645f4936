import { existsSync, globSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { Environment } from '../config/environment.ts';
import { findNearMiss } from '../config/near-misses.ts';
import { isForCopy } from '../config/stores/copy-environment.ts';
import { getSecrecy, isKnown } from '../config/variables.ts';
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

/** A line of the service's settings that names one of our variables, but sets nothing. */
interface IgnoredLine {
  variable: string;
  /** Follows the variable's name. It does not quote the value. */
  message: string;
  /** Whether a run would lack a safeguard, use another store or leak a secret. */
  isRefused: boolean;
}

const STORES = new Set(['BACKUP_STORE', 'BACKUP_COPY_STORE']);
/** A public key in a line that is neither a comment nor an assignment. */
const STRAY_RECIPIENT = /^(?!\s*(?:[#;]|\w+\s*=)).*\bage1[a-z0-9]{20}/;

/** @param env what the command has instead. A line whose value is in effect anyway is no mistake */
export async function checkServiceSettings(env: Environment, read = readSettings): Promise<IgnoredLine[]> {
  const { listStrayNames } = await import('../util/systemd-syntax.ts');
  const text = await read();
  const strays = listStrayNames(typeof text === 'string' ? text : '');
  if (typeof text === 'string' && !env['BACKUP_AGE_RECIPIENTS']) {
    const line = text.split('\n').findIndex((one) => STRAY_RECIPIENT.test(one)) + 1;
    if (line > 0 && !strays.some(({ name }) => name === 'BACKUP_AGE_RECIPIENTS'))
      strays.push({ line, name: 'BACKUP_AGE_RECIPIENTS', value: 'age1' });
  }
  return strays.flatMap(({ line, name, value }) => {
    const isOurs = isKnown(name) || isForCopy(name);
    const found = STORES.has(name) ? { intended: name, isHarmless: false } : findNearMiss(name, value);
    const safeguard = isOurs && found?.intended !== name ? undefined : found;
    const variable = safeguard?.intended ?? name;
    if ((!isOurs && safeguard === undefined) || env[variable] === value) return [];
    // As part of another value, a secret would be logged, or sent to a monitor.
    const leaks =
      getSecrecy(name) !== 'public' && Object.values(env).some((one) => one?.includes(`${name}=`));
    return {
      variable,
      message: `is not set by line ${line} of ${PATH}: systemd reads no such assignment there. Start a line with ${variable}=VALUE, and check the lines above for an open quote or a final backslash`,
      isRefused: (safeguard?.isHarmless === false || leaks) && value !== '',
    };
  });
}

const UNIT_DIRECTORIES = '/{etc,run,usr/local/lib,usr/lib,lib}/systemd/{system,transient}';

const readText = (path: string): Promise<string> => readFile(path, 'utf8').catch(() => '');

/** Whether this process belongs to a unit that has the service's settings as an EnvironmentFile=. Any unit sets INVOCATION_ID. */
export async function isStartedWithSettings(env: Environment): Promise<boolean> {
  if (!env['INVOCATION_ID']) return false;
  const { parseServiceSection } = await import('../util/systemd-syntax.ts');
  const [, unit] = /\/([\w:.@-]+)\.service$/m.exec(await readText('/proc/self/cgroup')) ?? [];
  if (unit === undefined) return false;
  const files = `${UNIT_DIRECTORIES}/{${unit},${unit.replace(/@.*/, '@')}}.service`;
  const [main = ''] = globSync(files).toSorted(); // /etc comes first
  const texts = await Promise.all([main, ...globSync(`${files}.d/*.conf`).toSorted()].map(readText));
  const paths = texts
    .flatMap(parseServiceSection)
    .flatMap(([key, value]) => (key === 'EnvironmentFile' ? value.replace(/^-/, '') : []));
  // An empty assignment resets the list.
  return paths.lastIndexOf(PATH) > paths.lastIndexOf('');
}

const SINK = /^((BACKUP_)?HEARTBEAT_URL|METRICS_(PUSHGATEWAY_URL|TEXTFILE)|NOTIFY_(WEBHOOK_URL|ON))$/;

export const omitSinks = (settings: Readonly<Record<string, string>>): Record<string, string> =>
  Object.fromEntries(Object.entries(settings).filter(([name]) => !SINK.test(name)));
