import { basename } from 'node:path';

// Reads the command line of a container or a systemd unit, as far as it is known without running it.

/** Stands for a part of a value that is only known at run time, for example the output of `$(hostname)`. */
export const UNKNOWN = '\0';

export interface Command {
  /** The program and its arguments. */
  args: readonly string[];
  env: ReadonlyMap<string, string>;
}

const SHELLS = ['sh', 'bash', 'dash', 'ash'];
const ASSIGNMENT = /^([A-Za-z_]\w*)=(.*)$/s;

/** Removes `sh -c`, `exec`, `env` and variable assignments. A script with more than one command stays as it is. */
export function unwrapCommand({ args, env }: Command): Command {
  const [program = '', ...rest] = args;
  const [, name, value] = ASSIGNMENT.exec(program) ?? [];
  if (name !== undefined && value !== undefined)
    return unwrapCommand({ args: rest, env: new Map([...env, [name, value]]) });
  if (['exec', 'env'].includes(basename(program)) && !rest[0]?.startsWith('-'))
    return unwrapCommand({ args: rest, env });
  const [options = '', script = '', ...more] = rest;
  const hasScript =
    SHELLS.includes(basename(program)) && /^-[eux]*c[eux]*$/.test(options) && more.length === 0;
  const words = hasScript ? splitShellWords(script, env) : undefined;
  return words === undefined ? { args, env } : unwrapCommand({ args: words, env });
}

const REDIRECTIONS = /(?:[ \t]+[12&]?>>?[ \t]*&?[\w./-]+)+$/;
const EXPANSION = String.raw`\$\([^()]*\)|\x60[^\x60]*\x60|\$\{[^{}]*\}|\$\w+`;
/** A quoted string, an escape, an expansion, or any other character. */
const SHELL_TOKEN = new RegExp(String.raw`'[^']*'|"(?:\\.|[^"\\])*"|\\.|${EXPANSION}|.`, 'gs');
const IN_DOUBLE_QUOTES = new RegExp(String.raw`\\[$\x60"\\\n]|${EXPANSION}|[$\x60]`, 'g');

/** Splits one simple command as a POSIX shell does. Undefined for any other script. */
function splitShellWords(script: string, env: Command['env']): string[] | undefined {
  // The image or the shell may set a variable that is not in `env`.
  const expand = (token: string): string =>
    token.startsWith('\\')
      ? token.slice(1).replace('\n', '')
      : (env.get(token.replace(/^\$\{?|\}$/g, '')) ?? UNKNOWN);
  const words: string[] = [];
  let word: string | undefined;
  const append = (text: string): void => {
    word = (word ?? '') + text;
  };
  const endWord = (): void => {
    if (word !== undefined) words.push(word);
    word = undefined;
  };
  for (const [token] of script.trim().replace(REDIRECTIONS, '').matchAll(SHELL_TOKEN)) {
    if (token === '\\\n') continue;
    if (/^[ \t]$/.test(token)) endWord();
    else if (/^[\n;&|<>()`'"$#*?~{]$/.test(token)) return undefined;
    else if (token.length === 1) append(token);
    else if (token.startsWith("'")) append(token.slice(1, -1));
    else if (token.startsWith('"')) append(token.slice(1, -1).replaceAll(IN_DOUBLE_QUOTES, expand));
    else if (!/^[$`\\]/.test(token)) append(token);
    else if (token.startsWith('\\') || ASSIGNMENT.test(word ?? '')) append(expand(token));
    else
      for (const [index, field] of expand(token).split(/\s+/).entries()) {
        if (index > 0) endWord();
        if (field !== '') append(field);
      }
  }
  endWord();
  return words;
}

/** Parses `--name=value` and `--name value`, with one or two dashes. A flag without a value is `true`. */
export function parseFlags(args: readonly string[]): { flags: [string, string][]; others: string[] } {
  const flags: [string, string][] = [];
  const others: string[] = [];
  for (let index = 0; index < args.length; index += 1) {
    const [arg = '', next = '-'] = args.slice(index, index + 2);
    const [, name, value] = /^--?(\w[\w.-]*)(?:=(.*))?$/s.exec(arg) ?? [];
    if (name === undefined) others.push(arg);
    else if (value !== undefined || next.startsWith('-')) flags.push([name, value ?? 'true']);
    else {
      flags.push([name, next]);
      index += 1;
    }
  }
  return { flags, others };
}
