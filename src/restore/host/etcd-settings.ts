import { open, readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { parse } from 'yaml';
import type { Failure } from '../../errors.ts';
import { getAt } from '../../util/json.ts';
import { ignoreErrors } from '../../util/fs.ts';
import { type Command, parseFlags, UNKNOWN, unwrapCommand } from './command-line.ts';
import type { Node } from './paths.ts';
import { layoutError } from '../plan/errors.ts';

// Reads etcd's settings with the precedence of etcd's server/etcdmain/config.go.

/** How a static pod or a systemd unit starts etcd. */
export interface Launch extends Command {
  /** The host path of the manifest or the unit, for messages. */
  source: string;
  /** Whether the program is a file of the node, and not of an image. */
  isOnHost: boolean;
  /** Returns the host path for a path that etcd opens. Undefined if the node does not have it. */
  locate: (path: string) => string | undefined;
}

/** Returns a setting by the name of its flag. Undefined if it is not set or empty. */
export type ReadSetting = (flag: string) => string | undefined;

export const uncertainError = (source: string, why: string): Failure =>
  layoutError(
    `etcd's settings cannot be determined from ${source}: ${why}. Nothing was changed. On one node only, restore into a directory with ` +
      '--into DIR, and follow the steps that it prints',
  );

/** @throws Failure `configuration` if the settings are uncertain. The returned function throws it for a single setting. */
export async function readEtcdSettings(node: Node, launch: Launch): Promise<ReadSetting> {
  const { source, isOnHost, locate } = launch;
  const { args, env } = unwrapCommand(launch);
  const [program = '', ...rest] = args;
  if (!/^etcd(?:[-_]?v?\d[\w.-]*)?$/.test(basename(program)))
    throw uncertainError(source, `it starts etcd through ${basename(program.replaceAll(UNKNOWN, '?'))}`);
  if (isOnHost && (await isScript(node, program)))
    throw uncertainError(source, `${program} is a wrapper script`);
  const { flags, others } = parseFlags(rest);
  // The argument is not quoted, because it may be a secret.
  if (others.length > 0)
    throw uncertainError(source, 'an argument is not a flag, or is only known at run time');
  const lastFlags = new Map(flags);
  const read: ReadSetting = (flag) => {
    const value = lastFlags.get(flag) ?? env.get(`ETCD_${flag.toUpperCase().replaceAll('-', '_')}`);
    if (value?.includes(UNKNOWN)) throw uncertainError(source, `--${flag} is only known at run time`);
    return value || undefined;
  };
  const configFile = read('config-file');
  if (configFile === undefined) return read;
  const path = locate(configFile);
  if (path === undefined)
    throw uncertainError(source, `its --config-file ${configFile} is not a file on the node`);
  return readConfigFile(node, path);
}

const PROGRAM_DIRECTORIES = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin'];

async function isScript(node: Node, program: string): Promise<boolean> {
  for (const path of program.includes('/')
    ? [program]
    : PROGRAM_DIRECTORIES.map((one) => join(one, program))) {
    if (path.includes(UNKNOWN)) return true;
    await using file = await ignoreErrors(['ENOENT', 'ENOTDIR'], () => open(node.toLocalPath(path)));
    if (file !== undefined) return (await file.read(Buffer.alloc(2), 0, 2, 0)).buffer.toString() === '#!';
  }
  return false;
}

/** With a configuration file, etcd ignores all other flags and variables. */
async function readConfigFile(node: Node, path: string): Promise<ReadSetting> {
  const text = await ignoreErrors(['ENOENT'], () => readFile(node.toLocalPath(path), 'utf8'));
  if (text === undefined) throw uncertainError(path, 'the file is missing');
  let config: unknown;
  try {
    config = parse(text, { version: '1.1', uniqueKeys: false, logLevel: 'error' });
  } catch {
    throw uncertainError(path, 'it is not valid YAML'); // the parser's message quotes the file
  }
  return (flag) => {
    const [, peer, file] = /^(peer-)?((?:trusted-ca|cert|key)-file)$/.exec(flag) ?? [];
    const value =
      file === undefined
        ? getAt(config, flag)
        : getAt(config, `${peer ? 'peer' : 'client'}-transport-security`, file);
    const isScalar = typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean';
    return (isScalar && String(value)) || undefined;
  };
}
