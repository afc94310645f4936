import { type Code, CODES, explainCode } from '../codes.ts';
import { EXIT } from '../errors.ts';
import { alignColumns } from '../util/format.ts';
import type { CommandDefinition } from './command.ts';
import { getOptions } from './flags.ts';
import { formatRows } from './output.ts';

// Formats the help, and holds the parts of it that several commands share.

/** The exit codes that every command has. */
const COMMON_EXIT_CODES = {
  [EXIT.configuration]: 'a variable or an argument is invalid',
  130: 'ended by SIGINT',
  143: 'ended by SIGTERM',
};

const VARIABLES_HELP = 'etcd-upkeep help variables lists the environment variables and their defaults.';

/** The exit codes of a command that connects to etcd. */
export const ETCD_EXIT_CODES = {
  [EXIT.configuration]: 'a variable or an argument is invalid, or etcd denied access',
  [EXIT.unreachable]: 'etcd cannot be reached',
};

export const RUN_EXIT_CODES = {
  ...ETCD_EXIT_CODES,
  [EXIT.backupFailed]: 'the backup failed',
  [EXIT.partial]: 'the cluster is unhealthy, or a step after the backup was refused or failed',
  [EXIT.locked]: 'another run holds the lock',
};

export const STORE_HELP = `
BACKUP_STORE is the store: a directory, s3://, gs:// or azblob:// (default
file:///backups). CLUSTER_NAME selects the cluster (default: the only one).
CLUSTER_ID is needed if two clusters have the same name.`;

export const SECOND_STORE_HELP = `With BACKUP_COPY_STORE, latest is the newest backup of both stores, even if the
first store is empty. --store first reads only the first store.`;

export const FALLBACK_HELP = `If the first store cannot be read or has no backup, the second one is used
(BACKUP_COPY_STORE). Otherwise, latest is the newest backup of both stores.`;

export const ENCRYPTION_HELP = 'Reading an encrypted backup needs BACKUP_AGE_IDENTITY_FILE.';

export const UNREADABLE_DATABASE_HELP =
  'the backup was not found, cannot be read, is damaged, or is too large';

/** Formats the list of all commands, one line each. */
export function formatOverview(commands: ReadonlyMap<string, CommandDefinition>): string {
  return [
    'Usage: etcd-upkeep [COMMAND] [ARGUMENTS] [OPTIONS]',
    '',
    ...[...commands].map(([name, { summary }]) => `  ${name.padEnd(13)}${summary}`),
    '',
    'etcd-upkeep help COMMAND shows the options and exit codes of a command.',
    VARIABLES_HELP,
    'etcd-upkeep help CODE explains an error code, and help codes lists them.',
    'etcd-upkeep --version prints the version.',
    '',
    'To see what a run would do:',
    '  etcd-upkeep --dry-run --endpoints URL --cacert FILE --cert FILE --key FILE',
    '',
  ].join('\n');
}

/** Formats a line for each way to call a command. */
export const formatSynopsis = (name: string, { synopsis }: CommandDefinition): string =>
  `Usage: ${synopsis
    .split('\n')
    .map((args) => `etcd-upkeep ${name} ${args}`.trimEnd())
    .join('\n       ')}`;

export function formatHelp(name: string, command: CommandDefinition): string {
  const { summary, exitCodes } = command;
  const rows = Object.entries(getOptions(command)).map(([option, { short, value, choices, help }]) => {
    const flags = short === undefined ? `--${option}` : `-${short}, --${option}`;
    const values = choices?.join('|') ?? value;
    return [values === undefined ? flags : `${flags} ${values}`, help] as const;
  });
  const width = Math.max(24, ...rows.map(([flag]) => flag.length)) + 2;
  return [
    formatSynopsis(name, command),
    '',
    `${summary[0]?.toUpperCase()}${summary.slice(1)}.`,
    '',
    command.help,
    '',
    'Options:',
    ...rows.map(([flag, text]) => `  ${flag.padEnd(width)}${text}`),
    ...(command.flags ? ['', 'Options override variables.', VARIABLES_HELP] : []),
    '',
    'Exit codes:',
    ...Object.entries({ ...COMMON_EXIT_CODES, ...exitCodes }).map(
      ([code, text]) => `  ${code.padEnd(5)}${text}`,
    ),
    '',
  ].join('\n');
}

/** `npm run set-owner` turns this path in a checkout into a URL. */
const MANUAL = 'docs/';

export function formatCodeHelp(code: Code): string {
  const { cause, remedy, pages } = explainCode(code);
  const rows = [
    ['Code:', code],
    ['Cause:', cause],
    ['Fix:', remedy],
  ];
  const links = pages.map((page) => `See: ${MANUAL}${page}`);
  return [...alignColumns(rows, 80), ...(links.length > 0 ? ['', ...links] : []), ''].join('\n');
}

export const formatCodeList = (): string =>
  formatRows(CODES.toSorted().map((code) => [code, explainCode(code).cause]));
