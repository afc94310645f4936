import { DESCRIPTIONS } from '../config/descriptions.ts';
import {
  getVariable,
  isKnown,
  OWN_VARIABLES,
  toCopyVariableName,
  type VariableName,
} from '../config/variables.ts';
import { formatError } from '../errors.ts';
import { isForCopy } from '../config/stores/copy-environment.ts';
import { REFUSED_VARIABLES } from '../config/near-misses.ts';
import { isAlmostEqual, isMisspelling, splitName } from '../util/spelling.ts';
import { FLAGS } from './flags.ts';
import { formatParagraph } from './output.ts';
import type { Options } from './command.ts';

const WIDTH = 80;
const INDENT = '    ';

const isOwn = (name: string): boolean => Object.hasOwn(OWN_VARIABLES, name);

/** Formats `help variables` from the table of variables. */
export function formatVariablesHelp(): string {
  const names = Object.keys(DESCRIPTIONS).filter(isKnown);
  return [
    `Environment variables, with their defaults. An empty value counts as unset.
Write durations as 90s, 1h30m or 7d, sizes as 100Mi, and ratios as 0.45 or 45%.
A store is /dir, s3://bucket/prefix, gs://bucket/prefix or
azblob://container/prefix.\n`,
    names.filter(isOwn).map(formatVariable).join(''),
    `These work as in the cloud providers' tools and in curl. With the prefix
BACKUP_COPY_, a store's variable applies only to the second store.\n`,
    names
      .filter((name) => !isOwn(name))
      .map(formatVariable)
      .join(''),
  ].join('\n');
}

function formatVariable(name: VariableName): string {
  const fallback = getVariable(name).default;
  const [flag] = Object.entries(FLAGS).find(([, { variable }]) => variable === name) ?? [];
  const heading = `${name}${fallback === undefined ? '' : `=${fallback}`}${flag ? `  (--${flag})` : ''}\n`;
  const text = `${DESCRIPTIONS[name]} ${describeChoices(name)}`.trim();
  return text === ''
    ? heading
    : heading + formatParagraph(text, WIDTH - INDENT.length).replaceAll(/^(?=.)/gm, INDENT);
}

/** Only its parser knows the values that a variable accepts, and lists them in its error. */
function describeChoices(name: VariableName): string {
  const { parse, secrecy } = getVariable(name);
  try {
    if (secrecy === 'public') parse('?', String);
    return '';
  } catch (error) {
    const [, choices] = /\[(.+, .+)\]$/.exec(formatError(error)) ?? [];
    return choices === undefined ? '' : `Values: ${choices}.`;
  }
}

/** Flags of etcdctl and etcdutl that have another name here. */
const RENAMED = new Map([
  ['w', 'output'],
  ['write-out', 'output'],
  ['data-dir', 'into'],
]);

const MAX_SUGGESTIONS = 5;

/** Says what to use instead of an unknown option: a similar option, or a variable. Undefined if nothing is similar. */
export function suggestForOption(option: string, options: Options): string | undefined {
  const own = Object.keys(options).find(
    (name) => name === RENAMED.get(option) || (option.length > 2 && isAlmostEqual(option, name)),
  );
  if (own !== undefined) return `Did you mean --${own}?`;
  const words = splitName(option);
  const refused = REFUSED_VARIABLES[`ETCDCTL_${words.join('_')}`];
  if (refused !== undefined) return `It ${refused}`;
  const variables = findVariables(words);
  const [flag] = Object.entries(FLAGS).find(([, { variable }]) => variable === variables[0]) ?? [];
  if (flag !== undefined && variables.length === 1)
    // A command without the flag ignores its variable, too: DRY_RUN would not stop `delete`.
    return Object.hasOwn(options, flag) ? `Did you mean --${flag} (${variables[0]})?` : undefined;
  if (variables.length === 0) return undefined;
  return `Did you mean the environment variable ${variables.join(' or ')}? See etcd-upkeep help variables`;
}

/** Finds the variables that have these words. The closest kind of match wins, and then the fewest other words. */
function findVariables(given: readonly string[]): string[] {
  // As in `--no-defrag`, and in etcd's `--auto-compaction-retention` and `--quota-backend-bytes`.
  const words = given
    .filter((word) => !['AUTO', 'BACKEND'].includes(word))
    .map((word) =>
      given.length === 2 && /^(NO|SKIP|DISABLE)$/.test(word) && word === given[0] ? 'ENABLED' : word,
    );
  if (words.join('').length < 3) return [];
  const known = Object.keys(DESCRIPTIONS);
  const names = [...new Set([...known, ...known.map(toCopyVariableName).filter(isForCopy)])];
  const hasWords = (matches: (word: string, part: string) => boolean) => (name: string) =>
    words.every((word) => name.split('_').some((part) => matches(word, part)));
  for (const isSimilar of [
    hasWords((word, part) => word === part),
    (name: string) => isAlmostEqual(words.join(''), name),
    hasWords((word, part) => word.length > 3 && (isMisspelling(word, part) || part.startsWith(word))),
  ]) {
    const found = names.filter(isSimilar);
    const fewest = Math.min(...found.map((name) => name.split('_').length));
    if (found.length > 0)
      return found.filter((name) => name.split('_').length === fewest).slice(0, MAX_SUGGESTIONS);
  }
  return [];
}
