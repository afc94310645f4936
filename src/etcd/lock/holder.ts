import { Failure } from '../../errors.ts';
import { getString, tryParseJson } from '../../util/json.ts';

/** Identifies one acquisition of the lock. A backup's manifest records it. */
export interface LockIdentity {
  /** The key's lease or, at NOSPACE, the random part of the role's name, in hex. */
  id: string;
  /** The revision that created the key; 0 for a role. */
  revision: number;
}

/** What the lock says about the run that holds it. */
export interface LockHolder extends LockIdentity {
  /** The key's value, or the role's name. */
  value: string;
}

/** A run that is alive holds the lock. */
export class LockHeldError extends Failure {
  readonly holder: LockHolder;

  constructor(message: string, holder: LockHolder) {
    super('locked', 'lock-held', message);
    this.holder = holder;
  }
}

const BACKUP_MARK = ' (backup)';

/** Marks the holder's name, so that other runs know that it changes nothing and ends within BACKUP_TIMEOUT. */
export const markBackupOnly = (name: string): string => `${name}${BACKUP_MARK}`;

export const isBackupOnly = ({ value }: LockHolder): boolean => value.includes(BACKUP_MARK);

/** How long before its backup a run of an earlier version may have begun to take the lock. */
const MAX_LEAD_MS = 10 * 60_000;

/** Whether the run that holds this lock took the backup. Manifests of earlier versions name no lock, so their time decides. */
export function isBackupOfHolder(
  backup: { lock?: LockIdentity; startedAt: string },
  holder: LockHolder,
): boolean {
  if (backup.lock !== undefined) return backup.lock.id === holder.id;
  const leadMs = Date.parse(backup.startedAt) - Date.parse(getString(tryParseJson(holder.value), 'since'));
  return leadMs >= 0 && leadMs <= MAX_LEAD_MS;
}
