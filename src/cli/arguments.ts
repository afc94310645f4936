import { parseArgs } from 'node:util';
import { CODES, isCode } from '../codes.ts';
import type { Environment } from '../config/environment.ts';
import { parseDuration } from '../config/quantities.ts';
import { formatError, getErrorCode } from '../errors.ts';
import { isMisspelling } from '../util/spelling.ts';
import {
  ArgumentError,
  type CommandDefinition,
  type CommandLine,
  type CommandTable,
  loadCommand,
  loadCommands,
  type Options,
  OUTPUT,
} from './command.ts';
import { applyFlags, getOptions, isFlag, scanArguments } from './flags.ts';
import { formatCodeHelp, formatCodeList, formatHelp, formatOverview, formatSynopsis } from './help.ts';
import { type StoreChoice, UsageFailure } from './output.ts';

/** What a command line requests: a help text, or a command with valid arguments. */
type Invocation =
  | { help: string }
  | {
      command: CommandDefinition;
      args: unknown;
      env: Environment;
      storeChoice: StoreChoice;
      warnings: string[];
    };

/**
 * Finds the command in a command line, by default `run`. Options may precede it, as in etcdctl.
 * @throws UsageFailure
 */
export function findCommand(table: CommandTable, args: readonly string[]): { name: string; args: string[] } {
  const isCommand = (word = ''): boolean => Object.hasOwn(table, word) || ['help', 'version'].includes(word);
  const tokens = scanArguments(args);
  const options = tokens.filter((token) => token.kind === 'option');
  const found = tokens
    .filter((token) => token.kind === 'positional')
    // A word after an option may be its value.
    .find(({ index, value }) => isCommand(value) || !options.some((one) => one.index < index));
  if (options.some(({ name, index }) => name === 'version' && index < (found?.index ?? Infinity)))
    return { name: 'version', args: [] };
  if (found !== undefined) return { name: found.value, args: args.toSpliced(found.index, 1) };
  if (options.some(({ name }) => name === 'help' || name === 'h')) return { name: 'help', args: [] };
  // Otherwise `--cluster $UNSET status` would start a run.
  const greedy = options.find(({ value, inlineValue }) => !inlineValue && isCommand(value));
  if (greedy !== undefined)
    throw new UsageFailure(
      `${greedy.rawName} needs a value, but the command ${greedy.value} follows it`,
      `If that is the value, write ${greedy.rawName}=${greedy.value}`,
    );
  return { name: 'run', args: [...args] };
}

/**
 * Loads the named command and parses its arguments. Other commands are loaded only for the overview, or to explain an
 * unknown option.
 * @throws UsageFailure
 */
export async function parseInvocation(
  table: CommandTable,
  name: string,
  args: readonly string[],
  env: Environment = {},
): Promise<Invocation> {
  if (name === 'help') {
    const topic = scanArguments(args).find((token) => token.kind === 'positional')?.value ?? 'help';
    if (topic === 'variables') return { help: (await import('./variables-help.ts')).formatVariablesHelp() };
    if (topic === 'codes') return { help: formatCodeList() };
    if (isCode(topic)) return { help: formatCodeHelp(topic) };
    if (topic === 'help' || topic === 'version') return { help: formatOverview(await loadCommands(table)) };
    const meant = CODES.find((code) => isMisspelling(topic.toLowerCase().replaceAll('_', '-'), code));
    if (!Object.hasOwn(table, topic) && (meant !== undefined || topic.includes('-')))
      throw new UsageFailure(
        `unknown code ${JSON.stringify(topic)}${meant ? `. Did you mean ${meant}?` : ''}`,
        'More: etcd-upkeep help codes',
      );
    return parseInvocation(table, topic, ['--help']);
  }
  const command = await loadCommand(table, name);
  if (command === undefined)
    throw new UsageFailure(
      `unknown command ${JSON.stringify(name)}`,
      formatOverview(await loadCommands(table)),
    );
  try {
    const options = getOptions(command);
    const { values, positionals, tokens } = await parseOptions(table, name, args, options);
    if (values.help) return { help: formatHelp(name, command) };
    checkPositionals(name, command, positionals);
    checkConflicts(name, options, tokens);
    const line = createCommandLine(name, options, values, positionals);
    const warnings = listSuperfluous(options, tokens);
    return { command, ...applyFlags(name, command, args, env), args: command.parse?.(line), warnings };
  } catch (error) {
    if (!(error instanceof ArgumentError)) throw error;
    throw new UsageFailure(
      error.message,
      `${formatSynopsis(name, command)}\nMore: etcd-upkeep ${name} --help`,
    );
  }
}

/** Splits the arguments into options and positionals. The error for another command's option differs from that for a typo. */
async function parseOptions(table: CommandTable, name: string, given: readonly string[], options: Options) {
  // `parseArgs` does not support optional values, so such a value becomes a positional.
  const args = given.flatMap((arg) => {
    const [, option = '', value = ''] = /^--([^=]+)=(.*)$/s.exec(arg) ?? [];
    // `applyFlags` reads this value.
    if (option === 'dry-run') return '--dry-run';
    return options[option]?.takesArgument ? [`--${option}`, value] : arg;
  });
  try {
    return parseArgs({ args, options, allowPositionals: true, tokens: true });
  } catch (error) {
    if (getErrorCode(error) === undefined) throw error;
    const unknown = scanArguments(given, { output: OUTPUT, ...options })
      .filter((token) => token.kind === 'option')
      .find((token) => !Object.hasOwn(options, token.name));
    // Node's second sentence is about arguments that begin with a dash. No command has any.
    if (unknown === undefined) throw new ArgumentError(`${name}: ${formatError(error).split(/\.\s/)[0]}`);
    const [{ suggestForOption }, commands] = await Promise.all([import('./suggest.ts'), loadCommands(table)]);
    if ([...commands.values()].some((command) => Object.hasOwn(getOptions(command), unknown.name)))
      throw new ArgumentError(`${name} has no option --${unknown.name}`);
    const suggestion = suggestForOption(unknown.name, options);
    throw new ArgumentError(
      `${name}: Unknown option '${unknown.rawName}'${suggestion ? `. ${suggestion}` : ''}`,
    );
  }
}

function checkPositionals(
  name: string,
  { positionals: [min, max] = [0, 0] }: CommandDefinition,
  given: readonly string[],
): void {
  const extra = given[max];
  if (extra !== undefined) throw new ArgumentError(`${name}: unexpected argument ${JSON.stringify(extra)}`);
  if (given.length < min)
    throw new ArgumentError(`${name} needs ${min === 1 ? 'an argument' : `${min} arguments`}`);
}

/** Refuses a command line with which the command would do something else than was asked. @throws ArgumentError */
function checkConflicts(name: string, options: Options, tokens: ReturnType<typeof scanArguments>): void {
  const given = tokens.filter((token) => token.kind === 'option');
  const argument = tokens.find((token) => token.kind === 'positional');
  for (const { name: option, value } of given) {
    const { conflicts = [], isUnique } = options[option] ?? {};
    const other = given.find((one) => conflicts.includes(one.name));
    if (other !== undefined)
      throw new ArgumentError(`${name}: specify --${option} or --${other.name}, not both`);
    if (argument !== undefined && conflicts.includes('ARGUMENT'))
      throw new ArgumentError(`${name}: specify ${JSON.stringify(argument.value)} or --${option}, not both`);
    if (isUnique && given.some((one) => one.name === option && one.value !== value))
      throw new ArgumentError(`${name}: --${option} has two different values. Specify only one`);
  }
}

/** Describes the parts of a command line that have no effect. */
function listSuperfluous(options: Options, tokens: ReturnType<typeof scanArguments>): string[] {
  const given = tokens.filter((token) => token.kind === 'option');
  const warnings = new Set<string>();
  for (const { name, value } of given) {
    const { ignores = [], ...rest } = options[name] ?? {};
    for (const other of given)
      if (ignores.includes(other.name)) warnings.add(`--${other.name} has no effect with --${name}`);

    // As in etcdctl and kubectl, a later flag overrides that of an alias or a wrapper.
    const isRepeatable = 'multiple' in rest || isFlag(name) || name === 'output';
    if (!isRepeatable && given.some((one) => one.name === name && one.value !== value))
      warnings.add(`--${name} has different values, and only the last one counts`);
  }
  return [...warnings];
}

/** Checks the options that have choices, and adds the functions that read the others. @throws ArgumentError */
function createCommandLine(
  name: string,
  options: Options,
  parsed: Record<string, string | boolean | undefined>,
  positionals: readonly string[],
): CommandLine {
  const values: Record<string, string | boolean> = {};
  const invalidValueError = (option: string, expected: string): ArgumentError =>
    new ArgumentError(`${name}: --${option} ${JSON.stringify(values[option])} should be ${expected}`);
  for (const [option, { choices }] of Object.entries(options)) {
    const value = parsed[option];
    if (value === undefined) continue;
    // kubectl accepts `-o=json`. For Node, the equals sign is part of the value.
    values[option] = option === 'output' ? String(value).replace(/^=/, '') : value;
    if (choices?.includes(String(values[option])) === false)
      throw invalidValueError(option, choices.join(', ').replace(/, (\w+)$/, ' or $1'));
  }
  const format = String(values.output ?? 'table');
  return {
    values,
    positionals,
    format,
    json: format === 'json',
    readCount(option, max) {
      const value = values[option];
      if (value === undefined) return undefined;
      const count = /^\d{1,9}$/.test(String(value)) ? Number(value) : 0;
      if (count >= 1 && count <= max) return count;
      throw invalidValueError(option, `an integer from 1 to ${max}`);
    },
    readDuration(option) {
      const value = values[option];
      if (value === undefined) return undefined;
      try {
        const ms = parseDuration(String(value));
        if (ms > 0) return ms;
      } catch (error) {
        if (!(error instanceof Error)) throw error;
      }
      throw invalidValueError(option, 'a positive duration such as 90s, 10m or 1h30m');
    },
  };
}
