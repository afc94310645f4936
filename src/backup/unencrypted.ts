import type { Config } from '../config/config.ts';
import { type Diagnostic, withCode } from '../errors.ts';
import { type CatalogEntry, isComplete, parseBackupName } from './catalog.ts';
import { isAhead } from './validate.ts';

// What a run does if the encryption of the stored backups differs from its own. Only their names are needed.

type Settings = Pick<Config['backup'], 'recipients'>;

/** The backup that a new one follows in a store. @param listing newest first */
export const findPreviousBackup = (listing: readonly CatalogEntry[]): CatalogEntry | undefined =>
  listing.find((entry) => isComplete(entry) && !isAhead(entry, new Date().getTime()));

/**
 * Warns if an unencrypted backup would follow an encrypted one. That may be intended, so the warning ends with the first
 * unencrypted backup in each store.
 */
export function findEncryptionWarning(
  { recipients }: Settings,
  ...previous: ({ name: string } | undefined)[]
): Diagnostic | undefined {
  const encrypted = previous.find((backup) => backup && parseBackupName(backup.name)?.encrypted);
  if (recipients.length > 0 || encrypted === undefined) return undefined;
  return withCode(
    'config-suspicious',
    `new backups are not encrypted, but ${encrypted.name} was. Unless that is intended, set BACKUP_AGE_RECIPIENTS ` +
      '(backup.ageRecipients in the chart) again, take a backup, and delete the unencrypted ones since then. In a second store, ' +
      'also delete older unencrypted ones, which runs without recipients copy there',
  );
}

/** Counts the backups in a store that lack the encryption of new ones. */
export const countUnencrypted = (listing: readonly CatalogEntry[], settings: Settings): number =>
  listing.filter((entry) => isComplete(entry) && staysBehind(entry, settings)).length;

/** Whether a run does not copy this backup. With recipients, operators expect no readable Secret in the second store. */
export const staysBehind = ({ encrypted }: CatalogEntry, { recipients }: Settings): boolean =>
  recipients.length > 0 && !encrypted;
