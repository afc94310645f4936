import { isBackupFile } from '../backup/catalog.ts';
import { type Code, isCode } from '../codes.ts';
import {
  ConfigurationError,
  type Environment,
  listPublicValues,
  listSecrets,
} from '../config/environment.ts';
import { type Diagnostic, Failure, formatDiagnostic, formatWarning, toDiagnostic } from '../errors.ts';
import { alignColumns, escapeControls, escapeControlsKeepLines, stringifyJson } from '../util/format.ts';
import { createRedactor, type Redactor } from '../util/redact.ts';

/** The process, as `main` sees it. */
export interface ProcessContext {
  /** The arguments after the program's name. */
  args: readonly string[];
  env: Environment;
  /** Adds settings to the process's own environment, where libraries such as the AWS SDK read them. */
  exportSettings: (settings: Environment) => void;
  version: string;
  /** Identifies this process to someone who finds its lock. */
  holder: string;
  stdoutIsTTY: boolean;
  /** The width of the terminal. Undefined if standard output is not a terminal. */
  columns?: number | undefined;
  stderrIsTTY: boolean;
  /** Reads a line from the user, or undefined at the end of input. Missing if standard input is not a terminal. */
  readLine?: (() => Promise<string | undefined>) | undefined;
  /** Writes to standard output. */
  print: (text: string) => void;
  /** Writes to standard error. */
  note: (text: string) => void;
  /** Aborted with an `Interrupted` when the process must end. */
  signal: AbortSignal;
  onWarning: (listen: (warning: Diagnostic) => void) => void;
  /** Registers a listener for uncaught errors. The process exits after calling it. */
  onCrash: (listen: (error: unknown) => void) => void;
}

/** The process, as a command sees it. Whatever it prints goes through `createOutput`. */
export interface CommandContext
  extends Omit<ProcessContext, 'print' | 'note' | 'onCrash' | 'exportSettings'>,
    Output {
  /** Redacts all other output: the log, the termination message and the sinks. */
  redactor: Redactor;
  /** The store that the command uses. The default is the first one. */
  storeChoice?: StoreChoice;
}

/** `copy` is the second store. With `first-or-copy` it is used if the first one is gone. */
export type StoreChoice = 'first' | 'copy' | 'first-or-copy';

type Output = ReturnType<typeof createOutput>;

/**
 * Creates a command's print functions. They redact secrets and escape control characters.
 * @param nameFlags replaces the variables in a message with the flags that set them
 */
export function createOutput(
  streams: Pick<ProcessContext, 'print' | 'note'>,
  redactor: Redactor,
  nameFlags = (message: string): string => message,
) {
  const formatRedactedLine = (text: string): string => formatLine(nameFlags(redactor.text(text)));
  return {
    /** Prints lines for people, or a JSON document for programs, to standard output. */
    print: (what: string | object): void =>
      streams.print(
        typeof what === 'string'
          ? escapeControlsKeepLines(redactor.text(what))
          : formatJson(redactor.data(what)),
      ),
    /** Prints one line to standard error. */
    note: (text: string): void => streams.note(formatRedactedLine(text.trimEnd())),
    /** Prints a warning to standard error. */
    warn: (warning: Diagnostic): void => streams.note(formatRedactedLine(formatWarning(warning))),
    /** Prints to standard error what ended the command. */
    printError: (error: unknown): void =>
      streams.note(formatErrorLines(error).map(formatRedactedLine).join('')),
  };
}

/** Wrong arguments. The message is the problem, followed by the help. */
export class UsageFailure extends Failure {
  /** The lines of the message. */
  readonly lines: readonly string[];

  constructor(problem: string, help: string) {
    const lines = [problem, '', ...help.trimEnd().split('\n')];
    super('configuration', 'argument-invalid', lines.join('\n'));
    this.lines = lines;
  }
}

/** Formats an error for the user. Only a bug has a stack. */
function formatErrorLines(error: unknown): string[] {
  if (error instanceof ConfigurationError || error instanceof UsageFailure) {
    const [head = '', ...rest] = error.lines;
    return [`etcd-upkeep: ${formatWithCode(head, error.errorCode)}`, ...rest];
  }
  if (error instanceof Failure) return [`etcd-upkeep: ${formatDiagnostic(toDiagnostic(error))}`];
  const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return ['etcd-upkeep: unexpected error, please report it [internal-error]', ...text.split('\n')];
}

/**
 * Creates a redactor for the secrets of an environment. It keeps the strings that a report has to name.
 * @param otherSecrets those of the command line, and of variables that a flag overrides
 */
export function createEnvironmentRedactor(env: Environment, otherSecrets: readonly string[] = []): Redactor {
  const publicValues = listPublicValues(env);
  const secrets = [...listSecrets(env), ...otherSecrets];
  const isPublic = (text: string): boolean => publicValues.has(text) || isBackupFile(text) || isCode(text);
  // The program's name is also part of paths, and of the names of Kubernetes objects.
  return createRedactor(secrets, isPublic, ['/etcd-upkeep/', '/etcd-upkeep-', ...publicValues]);
}

/** Extends a redactor with a function that rewrites each string after its secrets are gone. */
export const extendRedactor = ({ text, data }: Redactor, rewrite: (text: string) => string): Redactor => ({
  text: (from) => rewrite(text(from)),
  data: (value) =>
    JSON.parse(JSON.stringify(data(value)), (_, one: unknown) =>
      typeof one === 'string' ? rewrite(one) : one,
    ),
});

/** A table's columns: each heading with the function that formats its cells. */
export type Columns<Row> = Record<string, (row: Row) => string>;

/** Formats a table. @param width the terminal's width, see `alignColumns` */
export const formatTable = <Row>(columns: Columns<Row>, rows: readonly Row[], width?: number): string =>
  formatRows([Object.keys(columns), ...rows.map((row) => formatCells(columns, row))], width);

export const formatCells = <Row>(columns: Columns<Row>, row: Row): string[] =>
  Object.values(columns).map((cell) => cell(row));

/** Aligns rows. Each row must have as many cells as the first. */
export const formatRows = (rows: readonly (readonly string[])[], width?: number): string =>
  `${alignColumns(rows, width).join('\n')}\n`;

/** Formats a paragraph, wrapped to the terminal's width. */
export const formatParagraph = (text: string, width?: number): string => formatRows([[text]], width);

/** Formats a value, or returns a dash if it is unknown. */
export const formatOrDash = <Value>(value: Value | undefined, format: (value: Value) => string): string =>
  value === undefined ? '-' : format(value);

/** Formats one line. Line breaks and other control characters are escaped. */
export const formatLine = (text: string): string => `${escapeControls(text)}\n`;

/** Formats a message with its code, if it has one. */
export const formatWithCode = (message: string, code: Code | undefined): string =>
  code === undefined ? message : formatDiagnostic({ code, message });

/** Serializes a value as indented JSON, with a final line break. */
export const formatJson = (value: unknown): string => `${stringifyJson(value, 2)}\n`;
