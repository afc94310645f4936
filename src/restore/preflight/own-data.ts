import type { CommandContext } from '../../cli/output.ts';
import { listBackupsQuietly } from '../backups.ts';
import type { OwnData } from '../data/member-data.ts';
import { findRecoverableData } from '../data/recoverable.ts';
import { findLostWrites } from '../plan/source.ts';
import type { Target } from '../target.ts';

/** Checks this member's files, and compares them with the backups: a database that has lost its last pages looks intact. */
export async function examineOwnData(
  target: Target,
  context: CommandContext,
  isHealthy = false,
): Promise<OwnData> {
  const own = await findRecoverableData(target, isHealthy);
  if (typeof own === 'string') return own;
  return findLostWrites(own, await listBackupsQuietly(context)) ?? own;
}
