import type { CommandContext } from '../../cli/output.ts';
import { Failure } from '../../errors.ts';
import { listBackups } from '../backups.ts';
import type { OwnData } from '../data/member-data.ts';
import { findRecoverableData } from '../data/recoverable.ts';
import { findLostWrites } from '../plan/source.ts';
import type { Target } from '../target.ts';

/**
 * Checks this member's files, and compares them with the backups: a database that has lost its last pages looks intact.
 * A store that cannot be read is ignored here. It is reported where a backup is needed.
 */
export async function examineOwnData(
  target: Target,
  context: CommandContext,
  isHealthy = false,
): Promise<OwnData> {
  const own = await findRecoverableData(target, isHealthy);
  if (typeof own === 'string') return own;
  const backups = await listBackups({ ...context, note: () => undefined }).catch((error: unknown) => {
    if (!(error instanceof Failure) || context.signal.aborted) throw error;
    return [];
  });
  return findLostWrites(own, backups) ?? own;
}
