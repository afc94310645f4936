import { existsSync, readdirSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseEnv } from 'node:util';
import { isForCopy } from '../config/stores/copy-environment.ts';
import { isKnown } from '../config/variables.ts';
import { Failure } from '../errors.ts';
import { decodeText } from '../util/encoding.ts';
import { readSettingsFile } from '../util/fs.ts';

// Reads the settings that a node has: those of the chart's releases, and the operator's own.

/** The settings of the chart's release, from a container of a past run or from place.sh. */
export interface ReleaseSettings {
  /** Where the settings come from, for messages. */
  origin: string;
  /** When its secrets were read from the cluster. */
  time: number;
  /** True for a guard's container, which has neither the second store nor all other settings. */
  isGuard: boolean;
  /** True for the guard's static pod, which has none of the release's extra volumes. */
  isStaticPod?: boolean;
  /** True for the files of place.sh. */
  isPlaced?: true;
  env: Record<string, string | undefined>;
  /** Maps a path in the pod to a path on the node. */
  mounts: Record<string, string>;
  /** The same for a container's subPaths of a hostPath, whose source kubelet hides. */
  subPaths?: Record<string, string>;
}

/** The part of an OCI runtime spec that is used. CRI-O stores only the spec; containerd wraps it. */
interface ContainerSpec {
  process?: { args?: string[]; env?: string[] };
  mounts?: { destination: string; source?: string; type?: string }[];
  annotations?: Record<string, string>;
  Spec?: ContainerSpec;
  CreatedAt?: string;
}

const PLACED = '/etc/etcd-upkeep-node';

const readText = async (path: string): Promise<string> => (await readSettingsFile(path)).toString();
const readIfPresent = async (path: string): Promise<string> => (existsSync(path) ? readText(path) : '');

/** Parses NAME=VALUE entries literally, as ctr and podman do. Other entries are ignored. */
export const parseVariables = (entries: readonly string[]): Record<string, string> =>
  Object.fromEntries(
    entries.flatMap((entry) => {
      const [, name, value = ''] = /^\s*(\w+)=(.*)$/s.exec(entry) ?? [];
      return name === undefined ? [] : [[name, value]];
    }),
  );

/**
 * Reads all settings that the node has: the newest first, but those of a guard last.
 * @param state the directory into which the node script copied the container specs
 * @param root where the node's files are mounted
 * @param note reports a file that was refused. The other sources still count, because this can be an outage
 */
export async function readReleaseSettings(
  state: string,
  root: string,
  note: (text: string) => void,
): Promise<ReleaseSettings[]> {
  const containers = readdirSync(state)
    .filter((name) => name.startsWith('run-'))
    .map((name) => readContainer(join(state, name), root));
  const results = await Promise.allSettled([...containers, readPlaced(root)]);
  // Any other error means that place.sh has not run, or that kubelet removed the container while the script copied its spec.
  for (const result of results)
    if (result.status === 'rejected' && result.reason instanceof Failure)
      note(`settings of the release are ignored: ${result.reason.message}`);
  return results
    .flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
    .toSorted((a, b) => Number(a.isGuard) - Number(b.isGuard) || b.time - a.time);
}

const formatMinute = (time: Date): string => `${time.toISOString().slice(0, 16).replace('T', ' ')} UTC`;

async function readContainer(file: string, root: string): Promise<ReleaseSettings> {
  const container: ContainerSpec = JSON.parse(await readText(file));
  const spec = container.Spec ?? container;
  const { args = [], env = [] } = spec.process ?? {};
  const created = new Date(container.CreatedAt ?? spec.annotations?.['io.kubernetes.cri-o.Created'] ?? 0);
  // The static pod reads its secrets from a file, which has the same path on the node.
  const envFile = args.find((arg) => arg.startsWith('--env-file='))?.replace('--env-file=', '');
  const isGuard = args.includes('guard');
  // A reboot gives the static pod a new container, but no newer secrets.
  const time = envFile
    ? (statSync(join(root, envFile), { throwIfNoEntry: false })?.mtimeMs ?? 0)
    : created.getTime();
  const mounts = Object.fromEntries(
    (spec.mounts ?? []).flatMap(({ destination, source }) =>
      source?.startsWith('/') ? [[resolve('/', destination), source]] : [],
    ),
  );
  const { ETCD_UPKEEP_NODE_SUBPATHS: subPaths, ...variables } = parseVariables(env);
  return {
    origin: `the ${isGuard ? 'guard' : 'run'} of ${formatMinute(created)}`,
    time,
    isGuard,
    isStaticPod: args.includes('--every'),
    env: {
      // The chart omits the guard's BACKUP_STORE if it has the default value.
      ...('/backups' in mounts && { BACKUP_STORE: 'file:///backups' }),
      ...(envFile && parseEnv(await readIfPresent(join(root, envFile)))),
      ...variables,
    },
    mounts,
    ...(subPaths && { subPaths: JSON.parse(subPaths) }),
  };
}

async function readPlaced(root: string): Promise<ReleaseSettings> {
  const file = join(root, PLACED, 'settings.json');
  const { env, mounts }: Pick<ReleaseSettings, 'env' | 'mounts'> = JSON.parse(await readText(file));
  const { mtime, mtimeMs } = statSync(file);
  const secrets = parseEnv(await readIfPresent(join(root, PLACED, 'env')));
  return {
    origin: `${PLACED} of ${formatMinute(mtime)}`,
    time: mtimeMs,
    isGuard: false,
    isPlaced: true,
    env: { ...env, ...secrets },
    mounts,
  };
}

export const USER_SETTINGS = '/var/restore/env';

const IGNORED = /^\s*(#|;|\/\/|---\s*$|$)/;
/** Only an uppercase name can have a colon: `store: URL` is a value of the chart, and `s3://` is no setting at all. */
const ASSIGNMENT = /^\s*(?:export\s+)?(?:(\w+)\s*=|([A-Z][A-Z\d_]*)\s*:)(.*)$/s;
const QUOTED = /^\s*(?:"([^"]*)"|'([^']*)'|“([^”]*)”|‘([^’]*)’)\s*(?:#.*)?$/s;
const COMMENT = /\s+#.*/s;
/** An unclosed quote, a continued line, or a second assignment. */
const UNCLEAR = /^\s*["'“‘]|\s\\$|\s[A-Z]+_\w+=/;
/** Values in which any character is plausible. Directly after `NAME=`, they are taken literally unless they are quoted. */
const FREE_TEXT = /^\s*(ETCDCTL_(USER|PASSWORD)|BACKUP_HOLD)=/;

/**
 * Reads the operator's settings, as they are typed for a shell, a .env file or YAML. Nothing is expanded.
 * Messages name a line only by its number, because any part of it can be a secret.
 * @throws Failure `configuration` for a refused file or an unclear line: without it, a restore could use the wrong store
 */
export async function readUserSettings(
  root: string,
  note: (text: string) => void,
): Promise<Record<string, string>> {
  const path = join(root, USER_SETTINGS);
  const lines = existsSync(path) ? decodeText(await readSettingsFile(path)).split(/\r*\n|\r/) : [];
  const settings: Record<string, string> = {};
  for (const [index, line] of lines.entries()) {
    if (IGNORED.test(line)) continue;
    const where = `line ${index + 1} of ${USER_SETTINGS}`;
    const [, beforeEquals, beforeColon, rest = ''] = ASSIGNMENT.exec(line) ?? [];
    const name = beforeEquals ?? beforeColon;
    const value = QUOTED.exec(rest)?.slice(1).join('') ?? (FREE_TEXT.test(line) ? rest : parseUnquoted(rest));
    if (name === undefined || value === undefined)
      throw new Failure(
        'configuration',
        'config-invalid',
        `${where} is unclear, so nothing was done. Write one NAME=VALUE or NAME='VALUE' per line, or start the line with #`,
      );
    if (value === rest && COMMENT.test(value))
      note(`${where}: the # is read as part of the value. If it starts a comment, put the value in quotes`);
    settings[normalizeName(name)] = value;
  }
  return settings;
}

function parseUnquoted(text: string): string | undefined {
  const value = text.replace(COMMENT, '').trim();
  return UNCLEAR.test(value) ? undefined : value;
}

/** The lines of ~/.aws/credentials have lowercase names. */
function normalizeName(name: string): string {
  const uppercase = name.toUpperCase();
  return !isKnown(name) && (isKnown(uppercase) || isForCopy(uppercase)) ? uppercase : name;
}
