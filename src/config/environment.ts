import envVar from 'env-var';
import { type Diagnostic, Failure, withCode } from '../errors.ts';
import { keepName, type NameFormatter } from './stores/parsers.ts';
import { extractSecrets, formatValue } from './secrets.ts';
import { formatLocation } from './stores/store.ts';
import {
  getSecrecy,
  getVariable,
  isKnown,
  OWN_VARIABLES,
  type ValueOf,
  type VariableName,
} from './variables.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

/** Reads variables by the table in variables.ts, and collects everything that is wrong with them. */
export type EnvironmentReader = ReturnType<typeof createEnvironmentReader>;

/** @param formatName returns the name under which the user sets a variable; it differs for the second store */
export function createEnvironmentReader(env: Environment, formatName: NameFormatter = keepName) {
  // An empty variable counts as not set; env-var would parse it.
  const values = Object.fromEntries(
    Object.entries(env)
      .map(([name, value = '']) => [name, isVerbatim(name) ? value : unwrap(value)] as const)
      .filter(([, value]) => value !== ''),
  );
  const problems: ConfigProblem[] = [];
  /** Settings that are allowed but look like mistakes. They hold no secret. */
  const warnings: Diagnostic[] = [];

  function report(variable: string, message: string): void {
    const fullMessage = message + explainStrayText(variable, values[variable] ?? '');
    const name = formatName(variable);
    // The store and the sinks both read the proxies.
    const isReported = problems.some((one) => one.variable === name && one.message === fullMessage);
    if (!isReported) problems.push({ variable: name, message: fullMessage });
  }

  /** Returns a variable unparsed, without whitespace and quotes around it. Undefined if it is not set. */
  const getRaw = (name: VariableName): string | undefined => values[name];

  /** Parses a variable. If it is not valid, reports that and returns the default, so that more problems can be found. */
  function read<Name extends VariableName>(name: Name): ValueOf<Name>;
  function read(name: VariableName): unknown {
    const text = getRaw(name);
    try {
      return parseVariable(values, name, formatName);
    } catch (error) {
      // Only a mistake in the table makes a default invalid.
      if (text === undefined) throw error;
      report(
        name,
        `is ${formatValue(getSecrecy(name), text)}; it ${error instanceof Error ? error.message : String(error)}`,
      );
      return parseVariable({}, name, formatName);
    }
  }

  return {
    /** The unchanged environment. */
    environment: env,
    getRaw,
    read,
    report,
    /** Use it for every variable that a message about a store names. */
    formatName,
    warn: (warning: string | Diagnostic): void =>
      void warnings.push(typeof warning === 'string' ? withCode('config-suspicious', warning) : warning),
    /** The names of all variables that are set, known or not. */
    names: Object.keys(values),
    problems,
    warnings,
  };
}

/** Neither systemd's nor Docker's files of variables are read as a shell would read them. */
function explainStrayText(variable: string, value: string): string {
  if (/\s#/.test(value)) return ' (the comment after # is part of the value; put it on a line of its own)';
  const isInQuotes = !isSecret(variable) && /^["']|["']$/.test(value);
  return isInQuotes ? ' (the quotes are part of the value; write it without them)' : '';
}

const isSecret = (variable: string): boolean => ['secret', 'id', 'user'].includes(getSecrecy(variable));

/**
 * Returns whether whitespace and quotes around a value belong to it: in a password, and in a variable that the AWS SDK reads again
 * by itself.
 */
const isVerbatim = (variable: string): boolean =>
  isSecret(variable) || !(Object.hasOwn(OWN_VARIABLES, variable) || /_proxy$/i.test(variable));

/**
 * Removes whitespace and one pair of quotes around a value: an editor adds a line break, and `docker --env-file` keeps the
 * quotes. A value of only whitespace stays, because it may be a mistake.
 */
function unwrap(value: string): string {
  const text = value.trim();
  const [, , inner = text] = /^(["'])([^"']*)\1$/.exec(text) ?? [];
  return text === '' ? value : inner.trim();
}

function parseVariable(
  values: Record<string, string>,
  name: VariableName,
  formatName: NameFormatter,
): unknown {
  const { parse, default: fallback } = getVariable(name);
  const variable = envVar.from(values).get(name);
  const input = fallback === undefined ? variable.asString() : variable.default(fallback).asString();
  // Parse here, because env-var prefixes the errors of its accessors.
  return input === undefined ? undefined : parse(input, formatName);
}

/** One thing that is wrong with one variable. The message follows the variable's name and holds no secret. */
export interface ConfigProblem {
  readonly variable: string;
  readonly message: string;
}

/** Everything that is wrong with the environment. */
export class ConfigurationError extends Failure {
  readonly problems: readonly ConfigProblem[];
  /** The lines of the message: a heading, then one line for each problem. */
  readonly lines: readonly string[];

  constructor(problems: readonly ConfigProblem[]) {
    const lines = [
      'the configuration is not valid:',
      ...problems.map(({ variable, message }) => `${variable} ${message}`),
    ];
    super('configuration', 'config-invalid', lines.join('\n'));
    this.problems = problems;
    this.lines = lines;
  }
}

/** Creates a function that reads settings, and throws a ConfigurationError with every problem at once. */
export const createLoader =
  <T>(readSettings: (env: EnvironmentReader) => T) =>
  (environment: Environment): T => {
    const env = createEnvironmentReader(environment);
    const loaded = readSettings(env);
    if (env.problems.length > 0) throw new ConfigurationError(env.problems);
    return loaded;
  };

/** Lists the secrets in an environment, for redaction. */
export function listSecrets(env: Environment): string[] {
  // After a typo in a file of settings, a value can contain the next assignment.
  const swallowed = Object.entries(env)
    .flatMap(([variable, value = '']) =>
      isKnown(variable) ? [...value.matchAll(/([A-Z][A-Z\d_]+)=(\S+)/g)] : [],
    )
    .map(([, variable = '', value]) => [variable, value] as const);
  const secrets = [...Object.entries(env), ...swallowed].flatMap(([variable, value = '']) => {
    const secrecy = getSecrecy(variable);
    // With ETCDCTL_PASSWORD all of ETCDCTL_USER is the name.
    if (secrecy === 'user' && env.ETCDCTL_PASSWORD) return [];
    return [value, unwrap(value)].flatMap((text) => extractSecrets(secrecy, text));
  });
  return [...new Set(secrets)];
}

/** Lists the values that each report shows in fields of their own: the cluster's name, and the location of its backups. */
export function listPublicValues(environment: Environment): ReadonlySet<string> {
  const env = createEnvironmentReader(environment);
  const cluster = env.read('CLUSTER_NAME') ?? '';
  const store = env.read('BACKUP_STORE');
  const isValid = env.problems.every(({ variable }) => variable !== 'BACKUP_STORE');
  const copy = env.read('BACKUP_COPY_STORE');
  const stores = [...(isValid ? [store] : []), ...(copy === undefined ? [] : [copy])];
  const publicValues = [cluster, ...stores.map((one) => formatLocation(one, cluster))];
  return new Set(publicValues.filter((text) => !text.includes('@')));
}
