import { access, constants } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Code } from '../codes.ts';
import type { Config } from '../config/config.ts';
import { formatError } from '../errors.ts';
import { withTimeout } from '../util/async.ts';
import { pluralize } from '../util/format.ts';
import { type Finding, passed, warned } from './finding.ts';

const TIMEOUT_MS = 30_000;
const MAX_NAMED = 10;

/** Tests the local paths that a run reads and writes. As in a run, a fault there is a warning. */
export function checkFiles({ backup, sinks: { textfile } }: Config, signal: AbortSignal): Promise<Finding[]> {
  const test = (name: string, code: Code, work: () => Promise<string>): Promise<Finding> =>
    withTimeout(TIMEOUT_MS, () => new Error(`no response within ${TIMEOUT_MS / 1000} s`), work, signal).then(
      (message) => passed(name, message),
      (error: unknown) => {
        signal.throwIfAborted();
        return warned(name, code, `${formatError(error)}. Check the path, and this user's permissions`);
      },
    );
  return Promise.all([
    ...(backup.files.length > 0
      ? [test('BACKUP_FILES', 'backup-files-missing', () => readFiles(backup.files))]
      : []),
    ...(textfile === undefined
      ? []
      : [test('METRICS_TEXTFILE', 'sink-failed', () => checkDirectory(dirname(textfile)))]),
  ]);
}

async function readFiles(paths: readonly string[]): Promise<string> {
  const { collectFiles } = await import('../backup/files.ts');
  const { files, skipped } = await collectFiles(paths);
  if (skipped.length > 0) throw new Error(`a backup would omit ${skipped.slice(0, MAX_NAMED).join(', ')}`);
  return `read ${pluralize(files.filter(({ content }) => content).length, 'file')}`;
}

async function checkDirectory(directory: string): Promise<string> {
  await access(directory, constants.W_OK | constants.X_OK);
  return `${directory} is writable`;
}
