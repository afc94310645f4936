import { type CatalogEntry, isComplete } from '../backup/catalog.ts';
import { copyArchive, UnreadableSource } from '../backup/copy.ts';
import type { Manifest } from '../backup/manifest.ts';
import { type Repository, validateBackup } from '../backup/validate.ts';
import type { Code } from '../codes.ts';
import type { Store } from '../storage/store.ts';
import { formatBytes } from '../util/format.ts';

interface Original {
  entry: CatalogEntry;
  manifest: Manifest;
}

/** `present`: the second store had the backup already. `message` is the `problem` as a sentence that names the backup. */
export type CopyResult =
  | { name: string; status: 'copied' | 'present' }
  | { name: string; status: 'failed'; code: Code; problem: string; message: string };

/**
 * Copies backups one after another, or checks their existing copies. A backup that cannot be read does not stop the others.
 * @param copies the catalog of `to`
 * @param transfer calls `copyBackup`. It returns a message if the copy must count as failed
 * @throws StoreError of the store `to`
 */
export async function* copyEach(
  { from, to, copies }: { from: Repository; to: Store; copies: readonly CatalogEntry[] },
  entries: readonly CatalogEntry[],
  transfer: (original: Original) => Promise<string | undefined>,
): AsyncGenerator<CopyResult, void> {
  const byName = new Map(copies.map((copy) => [copy.name, copy]));
  const target = { ...from, store: to };
  for (const entry of entries) {
    const { name } = entry;
    const existing = byName.get(name);
    const isPresent = existing !== undefined && isComplete(existing);
    try {
      const original = await validateBackup(from, entry);
      let failure: string | undefined;
      if (!original.ok) {
        // The copy may be older than the damage.
        if (!isPresent || !(await validateBackup(target, existing)).ok)
          throw new UnreadableSource(original.problem);
      } else if (isPresent) {
        const problem = await compareCopy(target, existing, original);
        if (problem !== undefined) throw new UnreadableSource(problem);
        // An earlier version copies a backup without its archive.
        if (!existing.hasArchive)
          failure = await copyArchive({ from: from.store, to }, original.manifest, existing);
      } else failure = await transfer(original);
      if (failure !== undefined) throw new UnreadableSource(failure, { namesBackup: true });
      yield { name, status: isPresent ? 'present' : 'copied' };
    } catch (error) {
      if (!(error instanceof UnreadableSource)) throw error;
      const { errorCode: code, message: problem, namesBackup } = error;
      yield {
        name,
        status: 'failed',
        code,
        problem,
        message: namesBackup ? problem : `${name} was not copied: ${problem}`,
      };
    }
  }
}

/** Explains why an existing copy does not match its original; undefined if it does. */
async function compareCopy(
  target: Repository,
  existing: CatalogEntry,
  { entry, manifest }: Original,
): Promise<string | undefined> {
  if (existing.storedSize !== entry.storedSize)
    return (
      `its copy has ${formatBytes(existing.storedSize ?? 0)} instead of ${formatBytes(entry.storedSize ?? 0)}. Delete the copy ` +
      `(etcd-upkeep delete --store copy ${entry.name}), and copy it again`
    );
  const copy = await validateBackup(target, existing);
  if (copy.ok && copy.manifest.stored.sha256 === manifest.stored.sha256) return undefined;
  if (!copy.ok && copy.archived) return `its copy cannot be compared: ${copy.archived.message}`;
  const problem = copy.ok ? 'its manifest has a different SHA-256' : copy.problem;
  return `its copy in ${target.store.location} is not valid: ${problem}. If this happens again, move the copy's files elsewhere, and copy it again`;
}
