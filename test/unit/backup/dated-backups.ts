import assert from 'node:assert/strict';
import { formatBackupName, type CatalogEntry, parseBackupName } from '../../../src/backup/catalog.ts';
import { selectForRemoval } from '../../../src/backup/retention.ts';
import type { KeepPolicy } from '../../../src/config/config.ts';
import { DAY_MS } from '../../support/util/units.ts';

export const KEEP_NONE: KeepPolicy = { last: 0, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
let revisions = 0;

/** A backup with this time: `YYYY-MM-DD` or `YYYY-MM-DDTHH:MM`. */
export function fakeBackup(time: string, revision = ++revisions): CatalogEntry {
  const at = new Date(time.includes('T') ? `${time}:00Z` : `${time}T11:00:00Z`);
  const name = formatBackupName({ at, revision, compression: 'zstd' });
  const named = parseBackupName(name);
  assert.ok(named);
  return { name, ...named, storedSize: 5, hasManifest: true, isReleased: false };
}

export function fakeDailyBackups(last: string, count: number): CatalogEntry[] {
  const end = Date.parse(`${last}T11:00:00Z`);
  return Array.from({ length: count }, (_, age) =>
    fakeBackup(new Date(end - age * DAY_MS).toISOString().slice(0, 16)),
  ).toReversed();
}

/** What the rules do, by name where it is not to be removed. */
export function select(
  backups: readonly CatalogEntry[],
  keep: Partial<KeepPolicy>,
  { now, own = '' }: { now: Date; own?: string },
) {
  const retention = { keep: { ...KEEP_NONE, ...keep }, now, own };
  const { remove, counted, future } = selectForRemoval(backups, retention);
  const kept = backups.filter((one) => !remove.includes(one));
  return { remove, kept, counted: listNames([...counted]), future: listNames(future) };
}

export const listNames = (backups: readonly { name: string }[]): string[] =>
  backups.map(({ name }) => name).toSorted();

export const listTimes = (backups: readonly { name: string }[]) =>
  backups
    .map(({ name }) => name)
    .toSorted()
    .map((name) => parseBackupName(name)?.at.toISOString().slice(0, 16));

/** The times of what is kept, oldest first. */
export function listKeptTimes(
  backups: CatalogEntry[],
  keep: Partial<KeepPolicy>,
  now = '2030-01-01T00:00',
): (string | undefined)[] {
  return listTimes(select(backups, keep, { now: new Date(`${now}:00Z`) }).kept);
}
