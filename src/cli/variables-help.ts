import { DESCRIPTIONS } from '../config/descriptions.ts';
import { getVariable, isKnown, OWN_VARIABLES, type VariableName } from '../config/variables.ts';
import { formatError } from '../errors.ts';
import { FLAGS } from './command.ts';
import { formatParagraph } from './output.ts';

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
