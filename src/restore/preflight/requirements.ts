import type { CommandContext } from '../../cli/output.ts';
import { parseBackupName } from '../../backup/catalog.ts';
import { loadIdentities } from '../../config/settings.ts';
import { Failure, isFailure } from '../../errors.ts';
import { AGE_KEY } from '../../repository/node-directory.ts';
import { findEtcdutl } from '../data/etcdutl.ts';

/**
 * Reports all that this machine lacks for the restore of these backups, before the operator chooses one.
 * @throws Failure `configuration`
 */
export async function checkRequirements(names: readonly string[], context: CommandContext): Promise<void> {
  const { env, signal } = context;
  const missing: Failure[] = [];
  await findEtcdutl(env['PATH'], signal).catch((error: unknown) => {
    if (!isFailure(error, 'configuration')) throw error;
    missing.push(error);
  });
  const needsKey = names.length > 0 && names.every((name) => parseBackupName(name)?.encrypted);
  if (needsKey && loadIdentities(env).length === 0) {
    const message = `${names[0]} is encrypted, and there is no age key: save it as ${AGE_KEY}, or set BACKUP_AGE_IDENTITY_FILE`;
    missing.push(new Failure('configuration', 'backup-key-missing', message));
  }
  const [first] = missing;
  if (first !== undefined)
    throw new Failure(
      'configuration',
      first.errorCode,
      missing.map(({ message }) => message).join('. Also, '),
    );
}
