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

/** Loads the definitions of all commands, and with them all their code. */
export async function loadCommands(table: CommandTable): Promise<Map<string, CommandDefinition>> {
  const entries = Object.entries(table).map(async ([name, load]) => [name, (await load()).command] as const);
  return new Map(await Promise.all(entries));
}

/** A wrong argument. The message is printed with the command's synopsis. */
export class ArgumentError extends Error {}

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
