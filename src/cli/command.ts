import type { VariableName } from '../config/variables.ts';
import type { CommandContext, StoreChoice } from './output.ts';

/** An option of a command: the fields that `parseArgs` needs, and those for the help. */
export interface Option {
  type: 'string' | 'boolean';
  short?: string;
  /** The name of the option's value in the help, such as `FILE`. */
  value?: string;
  /** The only values that the option accepts. The help shows them instead of `value`. */
  choices?: readonly string[];
  /** Lets a boolean option be written as `--name=ARGUMENT`, which means `--name ARGUMENT`. */
  takesArgument?: true;
  /** The options that contradict this one. `ARGUMENT` stands for a positional argument. */
  conflicts?: readonly string[];
  /** The options that are superfluous beside this one. They cause a warning. */
  ignores?: readonly string[];
  /** Set if the value selects what the command changes, so that two different values are refused. */
  isUnique?: true;
  help: string;
}

/** Options by their long names, in the order of the help. */
export type Options = Readonly<Record<string, Option>>;

type OptionValue<Type> = Type extends 'boolean' ? boolean : string;

/** A command line whose option names, choices and number of arguments are valid. */
export interface CommandLine<Own extends Options = Options> {
  values: { readonly [Name in keyof Own]?: OptionValue<Own[Name]['type']> };
  positionals: readonly string[];
  /** The value of `--output`. The default is `table`. */
  format: string;
  /** True for `--output json`. */
  json: boolean;
  /** Reads an option as an integer from 1 to `max`. @throws ArgumentError */
  readCount(this: void, option: keyof Own & string, max: number): number | undefined;
  /** Reads an option as a duration above zero, in milliseconds. @throws ArgumentError */
  readDuration(this: void, option: keyof Own & string): number | undefined;
}

/** The definition of a command. Each file in `src/commands/` exports one as `command`. */
export interface CommandDefinition<Own extends Options = Options, Arguments = unknown> {
  /** The command's line in the overview. */
  summary: string;
  /** The arguments as the help shows them, with one line for each way to call the command. */
  synopsis: string;
  /** The description in the help, in lines of at most 80 characters. */
  help: string;
  /** The number of positional arguments. The default is none. */
  positionals?: readonly [min: number, max: number];
  options?: Own;
  /** The flags that override a variable. The command refuses all others, so that none is silently ignored. */
  flags?: readonly Flag[];
  /** Set if the command changes something, and has no dry run. DRY_RUN then causes a warning. */
  ignoresDryRun?: true;
  /** Set if standard output has errors, which must name a flag instead of its variable. Stored data must stay as it is. */
  reportsErrorsOnStdout?: true;
  /** Set if the command logs the warnings of Node and of libraries. Otherwise they go to standard error. */
  logsWarnings?: true;
  /** The meaning of each exit code, except those that all commands share. */
  exitCodes: Readonly<Record<number, string>>;
  /** The store that is used without `--store`. The default is `first`. */
  defaultStore?: StoreChoice;
  /** Checks and converts the arguments. It must have no side effects. @throws ArgumentError */
  parse?(line: CommandLine<Own>): Arguments;
  /** Runs the command with the result of `parse`. @returns the exit code */
  run(args: Arguments, context: CommandContext): Promise<number>;
}

/** Returns the definition unchanged. It lets TypeScript infer the types of the options and arguments. */
export const defineCommand = <const Own extends Options, Arguments>(
  command: CommandDefinition<Own, Arguments>,
): CommandDefinition<Own, Arguments> => command;

/** Maps the name of each command to a function that loads its file. */
export type CommandTable = Readonly<Record<string, () => Promise<{ command: CommandDefinition }>>>;

/** Loads the definition of one command. Undefined if there is no such command. */
export const loadCommand = async (
  table: CommandTable,
  name: string,
): Promise<CommandDefinition | undefined> =>
  Object.hasOwn(table, name) ? (await table[name]?.())?.command : undefined;

/** Loads the definitions of all commands, and with them all their code. */
export async function loadCommands(table: CommandTable): Promise<Map<string, CommandDefinition>> {
  const entries = Object.entries(table).map(async ([name, load]) => [name, (await load()).command] as const);
  return new Map(await Promise.all(entries));
}

/** A wrong argument. The message is printed with the command's synopsis. */
export class ArgumentError extends Error {}

// Flags that override a variable. A command does not see them: it reads the variable.

export const FLAGS = {
  endpoints: {
    type: 'string',
    value: 'URLS',
    variable: 'ETCDCTL_ENDPOINTS',
    help: 'etcd endpoints, comma-separated',
  },
  cacert: { type: 'string', value: 'FILE', variable: 'ETCDCTL_CACERT', help: "etcd's CA certificate" },
  cert: { type: 'string', value: 'FILE', variable: 'ETCDCTL_CERT', help: 'the client certificate' },
  key: { type: 'string', value: 'FILE', variable: 'ETCDCTL_KEY', help: "the client's private key" },
  store: { type: 'string', value: 'URL', variable: 'BACKUP_STORE', help: 'a directory or a bucket' },
  cluster: { type: 'string', value: 'NAME', variable: 'CLUSTER_NAME', help: "the cluster's name" },
  'dry-run': { type: 'boolean', variable: 'DRY_RUN', help: 'show the plan, and change nothing' },
} as const satisfies Record<string, Option & { variable: VariableName }>;

export type Flag = keyof typeof FLAGS;

export const TLS_FLAGS = ['cacert', 'cert', 'key'] as const;
export const STORE_FLAGS = ['store', 'cluster'] as const;
export const ETCD_FLAGS = ['endpoints', ...TLS_FLAGS, ...STORE_FLAGS] as const;
export const RUN_FLAGS = [...ETCD_FLAGS, 'dry-run'] as const;

// Options that several commands share.

/** The maximum number of backups that one command line names. */
export const MAX_BACKUP_NAMES = 1000;
export const MAX_PORT = 65_535;

export const HELP = { type: 'boolean', short: 'h', help: 'show this help' } satisfies Option;

export const OUTPUT = {
  type: 'string',
  short: 'o',
  choices: ['table', 'json'],
  help: 'output format; json prints a single document',
} satisfies Option;

/** For a command that can use either store. */
export const STORE = {
  type: 'string',
  value: 'URL|first|copy',
  help: 'use only this store; copy is BACKUP_COPY_STORE',
} satisfies Option;

export const YES = { type: 'boolean', short: 'y', help: 'do not prompt for confirmation' } satisfies Option;

export const DEFAULT_TOP = 10;
export const TOP = {
  type: 'string',
  value: 'N',
  help: `rows to show in each list (default ${DEFAULT_TOP})`,
} satisfies Option;

export const RECEIPT = {
  type: 'string',
  value: 'RECEIPT',
  help: 'a file that fetch writes for drill and browse',
} satisfies Option;

export const PORT = {
  type: 'string',
  value: 'N',
  help: 'the port of the API server on 127.0.0.1',
} satisfies Option;

export const APISERVER_OPTIONS = {
  'apiserver-log': { type: 'string', value: 'FILE', help: "the API server's log, for error messages" },
  'apiserver-timeout': { type: 'string', value: 'TIME', help: 'API server timeout (default 2m)' },
} satisfies Options;

export const parseApiServerOptions = ({ values, readDuration }: CommandLine<typeof APISERVER_OPTIONS>) => ({
  log: values['apiserver-log'],
  timeoutMs: readDuration('apiserver-timeout') ?? 120_000,
});
