import { readFile, readlink } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename, dirname, join, matchesGlob, resolve } from 'node:path';
import { exists, ignoreErrors, listDirectory } from '../../util/fs.ts';
import {
  expandVariables,
  parseEnvironmentFile,
  parseServiceSection,
  splitWords,
} from '../../util/systemd-syntax.ts';
import { misconfiguredError } from '../plan/errors.ts';
import { UNKNOWN } from './command-line.ts';
import { type Launch, uncertainError } from './member.ts';
import type { Node } from './paths.ts';

export interface Unit extends Launch {
  /** The value of ExecStart=, as it is written. */
  execStart: string;
}

/** The drop-in that a restore adds for a while. It sorts last, and is not one of the unit's own settings. */
export const RESTORE_DROP_IN = 'zz-etcd-upkeep-restore.conf';
/** The unit search path of systemd.unit(5). Earlier directories take precedence. */
const DIRECTORIES = [
  '/etc/systemd/system.control',
  '/run/systemd/system.control',
  '/run/systemd/transient',
  '/run/systemd/generator.early',
  '/etc/systemd/system',
  '/run/systemd/system',
  '/run/systemd/generator',
  '/usr/local/lib/systemd/system',
  '/lib/systemd/system',
  '/usr/lib/systemd/system',
  '/run/systemd/generator.late',
];
/** With these settings, etcd sees other files than the node has under the same path. */
const REMAPPING = ['RootDirectory', 'RootImage', 'BindPaths', 'TemporaryFileSystem'];
const MAX_ALIASES = 8;

/**
 * Finds a service, and computes the command that systemd runs for it. Undefined if there is no such unit.
 * @throws Failure `configuration` if the unit cannot start, or if its command is uncertain
 */
export async function findUnit(node: Node, service: string): Promise<Unit | undefined> {
  const unit = await locateUnit(node, `${service}.service`);
  if (unit === undefined) return undefined;
  const { name, file } = unit;
  const text = await readText(node, file);
  if (text === undefined) return undefined;
  if (text === '')
    throw misconfiguredError(
      `${file} is masked, so ${service} cannot start. Run: systemctl unmask ${service}`,
    );
  const assignments = [text, ...(await readDropIns(node, name, service))].flatMap(parseServiceSection);
  /** An empty assignment resets a list. */
  const list = (wanted: string): string[] => {
    const values = assignments.flatMap(([key, value]) => (key === wanted ? [value] : []));
    return values.slice(values.lastIndexOf('') + 1);
  };
  const remapping = REMAPPING.find((key) => list(key).length > 0);
  if (remapping !== undefined) throw uncertainError(file, `it has ${remapping}=`);
  const [start, ...more] = list('ExecStart');
  if (start === undefined || more.length > 0)
    throw uncertainError(file, 'it does not have exactly one ExecStart=');
  const expand = await createSpecifiers(node, name);
  const env = await buildEnvironment(node, file, list, expand);
  const [first = '', ...words] = splitWords(start).map(expand);
  const [prefix = ''] = /^[-@:+!]*/.exec(first) ?? [];
  const args = words.slice(prefix.includes('@') ? 1 : 0);
  const directory = expand(list('WorkingDirectory').at(-1) ?? '/').replace(/^-/, '');
  return {
    source: file,
    execStart: start,
    args: [first.slice(prefix.length), ...(prefix.includes(':') ? args : expandVariables(args, env))],
    env,
    isOnHost: true,
    locate: (path) =>
      path.startsWith('/') || directory.startsWith('/') ? resolve(directory, path) : undefined,
  };
}

/** Finds the file of a unit. A symlink into the search path is an alias, and the unit has the name of its target. */
async function locateUnit(
  node: Node,
  name: string,
  depth = 0,
): Promise<{ name: string; file: string } | undefined> {
  for (const directory of DIRECTORIES) {
    const path = join(node.toLocalPath(directory), name);
    if (!(await exists(path))) continue;
    const target = resolve(directory, (await ignoreErrors(['EINVAL'], () => readlink(path))) ?? name);
    const isAlias = basename(target) !== name && DIRECTORIES.includes(dirname(target)) && depth < MAX_ALIASES;
    return isAlias ? locateUnit(node, basename(target), depth + 1) : { name, file: join(directory, name) };
  }
  return undefined;
}

/** Reads the drop-ins of the unit and its aliases, sorted by file name. Of two with one name, the first in the search path counts. */
async function readDropIns(node: Node, unit: string, service: string): Promise<string[]> {
  const names = new Set([unit, `${service}.service`]);
  for (const directory of DIRECTORIES)
    for (const entry of await listDirectory(node.toLocalPath(directory)))
      if (matchesGlob(entry, `${service}*.service`) && (await locateUnit(node, entry))?.name === unit)
        names.add(entry);
  const directories = [...names, 'service'].flatMap((name) => {
    // `etcd-.service.d` also applies to `etcd-member.service`.
    const prefixes = [...name.matchAll(/-/g)].map(({ index }) => `${name.slice(0, index + 1)}.service`);
    return DIRECTORIES.flatMap((one) => [name, ...prefixes.toReversed()].map((own) => join(one, `${own}.d`)));
  });
  const files = new Map<string, string>();
  for (const directory of directories)
    for (const name of await listDirectory(node.toLocalPath(directory)))
      if (/^[^.].*\.conf$/.test(name) && name !== RESTORE_DROP_IN && !files.has(name))
        files.set(name, (await readText(node, join(directory, name))) ?? '');
  return [...files.keys()].toSorted().map((name) => files.get(name) ?? '');
}

/** EnvironmentFile= overrides Environment=, whatever their order in the unit is. */
async function buildEnvironment(
  node: Node,
  unit: string,
  list: (key: string) => string[],
  expand: (text: string) => string,
): Promise<Map<string, string>> {
  const listWords = (key: string): string[] => list(key).flatMap((value) => splitWords(value).map(expand));
  const env = new Map<string, string>();
  const state = listWords('StateDirectory').map((name) => join('/var/lib', name));
  if (state.length > 0) env.set('STATE_DIRECTORY', state.join(':'));
  for (const word of listWords('Environment')) {
    const [, name, value] = /^(\w+)=(.*)$/s.exec(word) ?? [];
    if (name !== undefined && value !== undefined) env.set(name, value);
  }
  for (const setting of list('EnvironmentFile').map(expand)) {
    const pattern = setting.replace(/^-/, '');
    if (!pattern.startsWith('/')) continue; // as systemd does
    if (pattern.includes(UNKNOWN) || /[*?[]/.test(dirname(pattern)))
      throw uncertainError(unit, 'the path of an EnvironmentFile= is only known at run time');
    const all = await listDirectory(node.toLocalPath(dirname(pattern)));
    const names = all.filter((name) => matchesGlob(name, basename(pattern))).toSorted();
    if (names.length === 0 && !setting.startsWith('-'))
      throw misconfiguredError(`${unit} needs ${pattern}, which is missing, so etcd cannot start. Create it`);
    for (const file of names)
      for (const [name, value] of await readEnvironmentFile(node, join(dirname(pattern), file)))
        env.set(name, value);
  }
  const unset = listWords('UnsetEnvironment');
  return new Map(
    [...env].filter(([name, value]) => !unset.includes(name) && !unset.includes(`${name}=${value}`)),
  );
}

async function readEnvironmentFile(node: Node, path: string): Promise<[string, string][]> {
  const text = (await readText(node, path)) ?? '';
  const variables = parseEnvironmentFile(text);
  // Whether a backslash continues a comment depends on the version of systemd. In 252 it does.
  const ifContinued = parseEnvironmentFile(text.replaceAll(/^[ \t]*[#;](?:.*\\\n)+.*/gm, ''));
  if (ifContinued.length === variables.length) return variables;
  throw uncertainError(
    path,
    'a comment ends in a backslash, which can hide the next line. Remove that backslash',
  );
}

/** Returns a function that expands the specifiers of systemd.unit(5) for a system unit. */
async function createSpecifiers(node: Node, unit: string): Promise<(text: string) => string> {
  const host = await readHostname(node);
  const prefix = basename(unit, '.service');
  const values: Record<string, string | undefined> = {
    '%': '%',
    n: unit,
    N: prefix,
    p: prefix,
    j: prefix.split('-').at(-1),
    i: '',
    H: host,
    l: host?.split('.')[0],
    m: (await readText(node, '/etc/machine-id'))?.trim(),
    S: '/var/lib',
    E: '/etc',
    t: '/run',
    h: '/root',
  };
  return (text) => text.replaceAll(/%([%a-zA-Z\d])/g, (_, letter: string) => values[letter] ?? UNKNOWN);
}

/** A container can have its own hostname. Then the node's static hostname is used. */
async function readHostname(node: Node): Promise<string | undefined> {
  const [own, init] = await Promise.all(
    ['/proc/self/ns/uts', node.toLocalPath('/proc/1/ns/uts')].map((path) => readlink(path).catch(() => path)),
  );
  if (node.root === '/' || own === init) return hostname();
  return /^[^#\s]+/m.exec((await readText(node, '/etc/hostname')) ?? '')?.[0];
}

/** Reads a file of the node. A symlink to /dev/null is empty. */
export async function readText(node: Node, path: string): Promise<string | undefined> {
  const local = node.toLocalPath(path);
  if (node.toHostPath(local) === '/dev/null') return '';
  return ignoreErrors(['ENOENT', 'ENOTDIR', 'EISDIR'], () => readFile(local, 'utf8'));
}
