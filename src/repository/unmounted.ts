import { globSync } from 'node:fs';
import { parseBackupName } from '../backup/catalog.ts';
import type { CommandContext } from '../cli/output.ts';
import type { Environment } from '../config/environment.ts';
import { Failure } from '../errors.ts';

// A PVC is mounted only while its pod runs. The node script then stores new backups elsewhere, so that a full etcd can be
// repaired. That other store can have old backups, which must not pass for the release's.

/** The node script sets this variable if BACKUP_STORE is only such a substitute. */
export const STORE_UNMOUNTED = 'ETCD_UPKEEP_NODE_STORE_UNMOUNTED';

export const isStoreUnmounted = (env: Environment): boolean => env[STORE_UNMOUNTED] !== undefined;

export const allowSubstitute = (context: CommandContext): CommandContext => ({
  ...context,
  env: { ...context.env, [STORE_UNMOUNTED]: undefined },
});

/** Allows the substitute if it has the backup of this name. Unlike `latest`, a name cannot select the wrong backup. */
export function allowNamedBackup(which: string, context: CommandContext): CommandContext {
  if (!isStoreUnmounted(context.env) || parseBackupName(which) === undefined) return context;
  const found = globSync(`*/${which}`, { cwd: context.env.BACKUP_STORE });
  return found.length > 0 ? allowSubstitute(context) : context;
}

/** @throws Failure `backup` if the first store is a substitute */
export function requireMountedStore(env: Environment): void {
  if (isStoreUnmounted(env))
    throw new Failure(
      'backup',
      'store-not-found',
      "the release's backups cannot be read: they are on a volume that only its pods mount, such as a PVC. Mount that " +
        'volume on this node, and add --store with its directory. See docs/restore.md#backups-on-a-pvc',
    );
}
