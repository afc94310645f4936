import { DESCRIPTIONS } from '../config/descriptions.ts';
import { toCopyVariableName } from '../config/variables.ts';
import { isForCopy } from '../config/stores/copy-environment.ts';
import { REFUSED_VARIABLES } from '../config/near-misses.ts';
import { isAlmostEqual, isMisspelling, splitName } from '../util/spelling.ts';
import { FLAGS, type Options } from './command.ts';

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
