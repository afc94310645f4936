import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import type { Environment } from '../config/environment.ts';
import {
  ArgumentError,
  type CommandDefinition,
  type Flag,
  FLAGS,
  HELP,
  type Options,
  OUTPUT,
} from './command.ts';
import type { StoreChoice } from './output.ts';

// Applies the flags that override a variable.

export const isFlag = (name: string): name is Flag => Object.hasOwn(FLAGS, name);

/** Returns all options of a command: its own, its flags, and `--help`. Its own `--store` also accepts `first` and `copy`. */
export function getOptions({ options = {}, flags = [] }: CommandDefinition): Options {
  const shared = flags
    .filter((flag) => !Object.hasOwn(options, flag))
    .map((flag) => [flag, { ...FLAGS[flag], help: `${FLAGS[flag].help} (${FLAGS[flag].variable})` }]);
  return { ...options, ...Object.fromEntries(shared), help: HELP };
}

/** Splits a command line without knowing the command. It never throws. */
export const scanArguments = (args: readonly string[], options: Options = { ...FLAGS, output: OUTPUT }) =>
  parseArgs({ args: [...args], options, strict: false, tokens: true }).tokens;

/** Lists the flags in a command line, in their order. `--dry-run` means `--dry-run=true`. */
const listFlags = (args: readonly string[]): (readonly [Flag, string])[] =>
  scanArguments(args).flatMap((token) =>
    token.kind === 'option' && isFlag(token.name)
      ? [[token.name, token.value ?? (token.name === 'dry-run' ? 'true' : '')] as const]
      : [],
  );

const isStoreChoice = (value: string | undefined): value is 'first' | 'copy' =>
  value === 'first' || value === 'copy';

/** An absolute path, or one that begins with a dot. A bare word may be a misspelt `copy`, or a bucket without its scheme. */
const PATH = /^(?:\.{1,2}(?:\/|$)|\/(?!\/))/;

/** Returns the variables that a command line sets. As in etcdctl, the last value wins, and `--endpoints` adds up. */
export function readFlagVariables(args: readonly string[]): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const [flag, value] of listFlags(args)) {
    const { variable } = FLAGS[flag];
    const earlier = variables[variable];
    if (flag === 'store' && isStoreChoice(value)) delete variables[variable];
    else if (flag === 'store' && PATH.test(value)) variables[variable] = pathToFileURL(value).href;
    else variables[variable] = flag === 'endpoints' && earlier !== undefined ? `${earlier},${value}` : value;
  }
  return variables;
}

/**
 * Applies the flags of a valid command line to the environment.
 * @throws ArgumentError
 */
export function applyFlags(
  name: string,
  { options = {}, defaultStore = 'first' }: CommandDefinition,
  args: readonly string[],
  given: Environment,
): { env: Environment; storeChoice: StoreChoice } {
  const flags = listFlags(args);
  const canChoose = Object.hasOwn(options, 'store');
  for (const [flag, value] of flags) {
    const problem = findProblem(flag, value, canChoose);
    if (problem !== undefined) throw new ArgumentError(`${name}: --${flag} ${problem}`);
  }
  const env = { ...given, ...readFlagVariables(args) };
  const [, store] = flags.findLast(([flag]) => flag === 'store') ?? [];
  if (!canChoose || store === undefined) return { env, storeChoice: defaultStore };
  // The second store may have credentials of its own.
  if (store === 'copy' || store === given['BACKUP_COPY_STORE']?.trim())
    return { env: { ...env, BACKUP_STORE: given['BACKUP_STORE'] }, storeChoice: 'copy' };
  // Otherwise `latest` could be a backup of the second store, which the user did not name.
  const withoutCopy = Object.entries(env).filter(([variable]) => !variable.startsWith('BACKUP_COPY_'));
  return { env: Object.fromEntries(withoutCopy), storeChoice: 'first' };
}

/** Checks what the variable's parser cannot know. No message shows the value, which may hold a password. */
function findProblem(flag: Flag, value: string, canChoose: boolean): string | undefined {
  // An empty variable means the default: with `--endpoints="$UNSET"`, another cluster.
  if (/^["'\s]*$/.test(value)) return 'is empty. Specify a value, or omit the option';
  if (flag === 'dry-run' && !/^(true|false)$/i.test(value)) return 'takes no value, or true or false';
  if (flag !== 'store' || PATH.test(value) || value.includes(':')) return undefined;
  if (value === 'first' || (value === 'copy' && canChoose)) return undefined;
  return `should be ${canChoose ? 'first, copy, ' : ''}a URL such as s3://bucket/prefix, or a path that begins with / or ./`;
}

/** Creates a function that replaces the names of these variables in a message with their flags. */
export function createFlagNamer(variables: Environment): (message: string) => string {
  const flags = new Map<string, string>(
    Object.entries(FLAGS)
      .filter(([, { variable }]) => variable in variables)
      .map(([flag, { variable }]) => [variable, `--${flag}`]),
  );
  // A name inside a path or in quotes is data.
  return (message) => message.replaceAll(/(?<=^|[\s(])[A-Z_]+(?![\w/-])/g, (word) => flags.get(word) ?? word);
}
