import type { CommandDefinition, Option } from './command.ts';
import { getOptions } from './flags.ts';

export const SHELLS = ['bash', 'zsh', 'fish'] as const;
export type Shell = (typeof SHELLS)[number];

/** What can be completed at one place of a command line. */
interface Candidates {
  words: readonly string[];
  files: boolean;
}

interface Completion extends Candidates {
  name: string;
  summary: string;
  /** `value` is undefined for an option that takes none. */
  options: { long: string; short: string | undefined; help: string; value: Candidates | undefined }[];
}

/** Formats the completion script of a shell. */
export function formatCompletion(shell: Shell, commands: ReadonlyMap<string, CommandDefinition>): string {
  const completions = [...commands].map(
    ([name, command]): Completion => ({
      name,
      summary: command.summary,
      // The part of the synopsis before the first option.
      ...readCandidates(command.synopsis.split(/(?:^|[\s[])-/)[0] ?? ''),
      options: Object.entries(getOptions(command)).map(describeOption),
    }),
  );
  const topics = [...commands.keys(), 'variables', 'codes'];
  const all = [
    ...completions,
    { name: 'help', summary: 'show help for a command', words: topics, files: false, options: [] },
  ];
  return { bash: formatBash, zsh: formatZsh, fish: formatFish }[shell](all);
}

/** Reads a notation such as `NAME|latest|FILE`: lowercase words are literal. */
const readCandidates = (notation: string): Candidates => ({
  words: [...new Set(notation.match(/\b[a-z]+\b/g))],
  files: /\b(FILE|DIR|RECEIPT|URL)\b/.test(notation),
});

const describeOption = ([long, { type, short, help, choices, value = '' }]: [string, Option]) => ({
  long,
  short,
  help,
  value: type === 'string' ? readCandidates(choices?.join('|') ?? value) : undefined,
});

const listSpellings = ({ long, short }: Completion['options'][number]): string[] =>
  short === undefined ? [`--${long}`] : [`--${long}`, `-${short}`];

/** Lists the options that take a value. The scripts skip such a value when they search for the command. */
const listValueOptions = (all: readonly Completion[]): string[] => [
  ...new Set(all.flatMap(({ options }) => options.filter(({ value }) => value).flatMap(listSpellings))),
];

/** Quotes a string for all three shells. */
const quote = (text: string): string => `'${text.replaceAll("'", `'"'"'`)}'`;

const formatBashCandidates = ({ words, files }: Candidates): string =>
  `words='${words.join(' ')}' files=${files}`;

function formatBash(all: readonly Completion[]): string {
  const values = all.flatMap(({ name, options }) =>
    options.flatMap((option) => {
      const patterns = listSpellings(option).map((spelling) => `${name}:${spelling}`);
      return option.value === undefined
        ? []
        : `    ${patterns.join('|')}) ${formatBashCandidates(option.value)} ;;`;
    }),
  );
  const rest = all.map(
    (one) =>
      `    ${one.name}:*) ${formatBashCandidates(one)} options='${one.options.flatMap(listSpellings).join(' ')}' ;;`,
  );
  return `# bash completion for etcd-upkeep
_etcd_upkeep() {
  # COMP_WORDS is also split at = and :, which occur in values.
  local line=\${COMP_LINE:0:COMP_POINT} current=$2 command='' option='' words='' files=false options='' word given
  # shellcheck disable=SC2162 # A backslash escapes a space.
  read -a given <<<"$line."
  for word in "\${given[@]:1:\${#given[@]}-2}"; do
    if [[ $option ]]; then option=''; continue; fi
    case $word in
      ${listValueOptions(all).join('|')}) option=$word ;;
      -*) ;;
      *) command=\${command:-$word} ;;
    esac
  done
  word=\${given[\${#given[@]}-1]}
  [[ $word != --*=* ]] || option=\${word%%=*}
  case \${command:-run}:$option in
${[...values, ...rest].join('\n')}
  esac
  [[ $command$option ]] || words='${all.map(({ name }) => name).join(' ')}'
  [[ $option || $current != -* ]] || words=$options files=false
  COMPREPLY=()
  for word in $words; do [[ $word != "$current"* ]] || COMPREPLY+=("$word"); done
  # The shell completes file names if there is no other match.
  if $files; then compopt -o default 2>/dev/null; fi
  return 0
}
complete -F _etcd_upkeep etcd-upkeep
`;
}

const formatZshCandidates = ({ words, files }: Candidates): string => {
  if (words.length === 0) return files ? '_files' : ' ';
  return files ? `{compadd ${words.join(' ')}; _files}` : `(${words.join(' ')})`;
};

function formatZsh(all: readonly Completion[]): string {
  const formatSpecs = ({ options }: Completion): string[] =>
    options.flatMap((option) =>
      listSpellings(option).map((spelling) => {
        const help = `[${option.help.replaceAll(/[[\]:]/g, '\\$&')}]`;
        if (option.value === undefined) return quote(`${spelling}${help}`);
        const separator = spelling.startsWith('--') ? '=' : '+';
        return quote(`${spelling}${separator}${help}:${option.long}:${formatZshCandidates(option.value)}`);
      }),
    );
  const cases = all.map((one) => {
    const rest = one.files || one.words.length > 0 ? formatZshCandidates(one) : '()';
    const specs = [...formatSpecs(one), quote(`*:argument:${rest}`)];
    return `    ${one.name}) specs=(\n      ${specs.join('\n      ')}\n    ) ;;`;
  });
  return `#compdef etcd-upkeep
_etcd-upkeep() {
  local command i
  local -a specs commands=(
    ${all.map(({ name, summary }) => quote(`${name}:${summary}`)).join('\n    ')}
  )
  for ((i = 2; i < CURRENT; i++)); do
    case $words[i] in
      ${listValueOptions(all).join('|')}) ((i++)) ;;
      -*) ;;
      *) command=$words[i]; break ;;
    esac
  done
  case \${command:-run} in
${cases.join('\n')}
    *) return 1 ;;
  esac
  [[ -n $command ]] || specs[-1]='1:command:{_describe command commands}'
  _arguments : $specs
}
# The file is either loaded from fpath, or sourced.
if [[ $funcstack[1] == _etcd-upkeep ]]; then _etcd-upkeep "$@"; else compdef _etcd-upkeep etcd-upkeep; fi
`;
}

const formatFishCandidates = ({ words, files }: Candidates): string =>
  `${files ? '-F' : '-f'}${words.length > 0 ? ` -a '${words.join(' ')}'` : ''}`;

function formatFish(all: readonly Completion[]): string {
  const lines = all.flatMap((one) => {
    const start = `complete -c etcd-upkeep -n '__etcd_upkeep_is ${one.name}${one.name === 'run' ? ' none' : ''}'`;
    return [
      `complete -c etcd-upkeep -n '__etcd_upkeep_is none' -a ${one.name} -d ${quote(one.summary)}`,
      `${start} ${formatFishCandidates(one)}`,
      ...one.options.map(
        ({ long, short, help, value }) =>
          `${start} -l ${long}${short ? ` -s ${short}` : ''}${value ? ` -r ${formatFishCandidates(value)}` : ''} -d ${quote(help)}`,
      ),
    ];
  });
  return `# fish completion for etcd-upkeep
function __etcd_upkeep_is
    set -l words (commandline -opc)[2..-1]
    while string match -q -- '-*' $words[1]
        contains -- $words[1] ${listValueOptions(all).join(' ')}; and set -e words[1]
        set -e words[1]
    end
    set -a words none
    contains -- $words[1] $argv
end
complete -c etcd-upkeep -e
${lines.join('\n')}
`;
}
