import { type CatalogEntry, explainIncomplete } from '../backup/catalog.ts';
import { toFacts } from '../backup/loss/compare.ts';
import type { Manifest } from '../backup/manifest.ts';
import { getHoldReason, readManifest, validateBackup, validateManifest } from '../backup/validate.ts';
import type { CommandContext } from '../cli/output.ts';
import { isInKubernetes } from '../config/settings.ts';
import { Failure, formatWarning, toDiagnostic, withCode } from '../errors.ts';
import { isStoreError } from '../storage/store.ts';
import { DEFAULT_CONCURRENCY, mapConcurrently } from '../util/async.ts';
import { findDoubt, type NodeAccess } from './doubt.ts';
import type { ListedRepository } from './open.ts';
import { isName, type LocatedBackup, locateBackup, noteLoss, unusableBackupError } from './pick.ts';

/** A name or `latest`; the time of `--before`; or the default of the restore's list. */
export type Selector = string | Date | LocatedBackup;

/** Opens the store. It is a function, because a node without backups may know which other node has some. */
type Open = () => Promise<ListedRepository>;

/**
 * Turns a selector into a backup, for every command. `doubt` says why another backup may be the right one. A name has none.
 * @param access undefined if the other nodes do not matter
 * @throws Failure, unless it only means that there is no such backup here
 */
export async function chooseBackup(
  selector: Selector,
  open: Open,
  context: CommandContext,
  access: NodeAccess | undefined,
): Promise<{ found: LocatedBackup | Failure; doubt?: string | undefined }> {
  const isDefault = typeof selector !== 'string' && !(selector instanceof Date);
  let found: LocatedBackup | Failure;
  try {
    found = isDefault ? selector : await locateBackup(await open(), selector, context);
  } catch (error) {
    // A node that had no run has no directory. Any other failure hides backups that may be the newest.
    const isAbsent = isStoreError(error, 'no-store') || toDiagnostic(error).code === 'backup-not-found';
    if (!(error instanceof Failure && isAbsent)) throw error;
    found = error;
  }
  if (isName(selector)) return { found };

  const located = found instanceof Failure ? undefined : found;
  const manifest = located && (await validateBackup(located.repository, located.entry)).manifest;
  if (located && !isDefault) noteLoss(located, manifest, context.note);
  if (access === undefined || (located && !manifest)) return { found };
  const chosen = located && manifest && { ...located, manifest, facts: toFacts(manifest) };
  const before = selector instanceof Date ? selector : undefined;
  return { found, doubt: await findDoubt({ chosen, before, isDefault }, context, access) };
}

/** For commands other than `restore`: a doubt is only a warning. In a pod, the kubectl plugin has compared the nodes. */
export async function chooseAndWarn(
  which: string,
  open: Open,
  context: CommandContext,
): Promise<LocatedBackup> {
  const access = isInKubernetes(context.env) ? undefined : { root: '/' };
  const { found, doubt } = await chooseBackup(which, open, context, access);
  if (doubt) context.note(formatWarning(withCode('restore-newer-data', doubt)));
  if (found instanceof Failure) throw found;
  return found;
}

/** For commands that change one store. `latest` is then that store's own. */
export const chooseInStore = (repository: ListedRepository, which: string, context: CommandContext) =>
  chooseAndWarn(
    which,
    async () => (isName(which) ? repository : { ...repository, findCopy: undefined }),
    context,
  );

/** @param consequence what an unusable manifest leads to, for the message @throws Failure `backup` */
export async function readChosenManifest(
  { repository, entry }: LocatedBackup,
  note: CommandContext['note'],
  consequence = '',
): Promise<Manifest> {
  try {
    return await readManifest(repository, entry);
  } catch (error) {
    if (repository.findCopy && isStoreError(error, 'archived'))
      note('the second store may have a copy that is not archived: try again with --store copy');
    throw unusableBackupError(entry.name, error, consequence);
  }
}

/** A backup that the user named in order to release or delete it. */
export interface NamedBackup {
  entry: CatalogEntry;
  /** Why the backup is held. */
  hold: string | undefined;
  /** The BACKUP_HOLD among those reasons. */
  ownHold?: string | undefined;
  /** Why this is not a complete backup of the cluster. */
  problem: string | undefined;
  /** True if the backup may be held, or may be another cluster's. It must then be left alone. */
  isUnknown: boolean;
}

/**
 * Finds backups by their names or `latest`, each once, and reads whether they are held.
 * @param lossHolds the backups that `decideLosses` holds
 * @throws Failure, like `chooseAndWarn`
 */
export async function findNamed(
  repository: ListedRepository,
  names: readonly string[],
  context: CommandContext,
  lossHolds: readonly string[],
): Promise<NamedBackup[]> {
  const entries = new Set<CatalogEntry>();
  for (const name of names) entries.add((await chooseInStore(repository, name, context)).entry);
  return mapConcurrently([...entries], DEFAULT_CONCURRENCY, async (entry) => {
    const incomplete = explainIncomplete(entry);
    if (!entry.hasManifest) return { entry, hold: undefined, problem: incomplete, isUnknown: false };
    const validated = await validateManifest(repository, entry);
    return {
      entry,
      hold: validated.manifest && getHoldReason(validated.manifest, entry, lossHolds),
      ownHold: entry.isReleased ? undefined : validated.manifest?.hold,
      problem: validated.ok ? incomplete : validated.problem,
      isUnknown: validated.manifest === undefined || (!validated.ok && validated.fault === 'other-id'),
    };
  });
}
