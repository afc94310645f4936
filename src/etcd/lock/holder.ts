import { Failure } from '../../errors.ts';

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
