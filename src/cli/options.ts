import type { CommandLine, Option, Options } from './command.ts';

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
