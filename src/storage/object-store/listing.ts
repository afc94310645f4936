import { hash } from 'node:crypto';
import { formatCount } from '../../util/format.ts';
import { shrinkHeapIfMany } from '../../util/node-workarounds/garbage.ts';
import { type StoredFile, StoreError } from '../store.ts';
import { type BucketDirectory, formatObjectUrl, type ListingPage } from './service.ts';

// Reads listings page by page. A listing is complete or fails: a partial one could make a run delete the wrong backups.

/** Returns the first directory of a path; empty for a file name. */
const getFirstSegment = (path: string): string => (path.includes('/') ? (path.split('/', 1)[0] ?? '') : '');

/** The pages of what is directly below a prefix. */
type Pages = AsyncIterable<ListingPage<unknown>>;

/** The limit for one listing, far more than anyone keeps. Each name takes some hundred bytes. */
const MAX_NAMES = 200_000;

/** Lists the wanted files directly below the prefix, sorted by name. @throws StoreError `incomplete` */
export async function listObjects(
  directory: BucketDirectory,
  pages: Pages,
  isWanted: (name: string) => boolean,
): Promise<StoredFile[]> {
  const files = new Map<string, StoredFile>();
  for await (const { objects } of pages) {
    for (const { name: path, size, mayBeArchived } of objects) {
      const name = stripPrefix(directory, path);
      if (name === '' || name.includes('/') || !isWanted(name)) continue;
      if (files.has(name)) throw incompleteListError(directory, `the list has ${JSON.stringify(name)} twice`);
      if (!Number.isSafeInteger(size) || size < 0)
        throw incompleteListError(directory, `the size of ${JSON.stringify(name)} is missing`);
      files.set(name, { name, size, ...(mayBeArchived && { mayBeArchived }) });
    }
    checkCount(directory, files.size);
    shrinkHeapIfMany(files.size);
  }
  return [...files.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** Lists the names of the directories directly below the prefix. @throws StoreError `incomplete` */
export async function listSubdirectories(directory: BucketDirectory, pages: Pages): Promise<string[]> {
  const names = new Set<string>();
  for await (const { objects, prefixes } of pages) {
    for (const path of prefixes) names.add(getFirstSegment(stripPrefix(directory, path)));
    // A server that ignores the delimiter lists the objects in the directories instead.
    for (const { name } of objects) names.add(getFirstSegment(stripPrefix(directory, name)));
    names.delete('');
    checkCount(directory, names.size);
  }
  return [...names];
}

/** Returns whether a file with such a name is directly below the prefix. Reads no further than its page. */
export async function containsAny(
  directory: BucketDirectory,
  pages: Pages,
  isWanted: (name: string) => boolean,
): Promise<boolean> {
  for await (const { objects } of pages)
    if (objects.some(({ name }) => isWanted(stripPrefix(directory, name)))) return true;
  return false;
}

function checkCount(directory: BucketDirectory, count: number): void {
  if (count > MAX_NAMES)
    throw incompleteListError(directory, `there are more than ${formatCount(MAX_NAMES)} names`);
}

/** Returns the name below the prefix. @throws StoreError if the server listed something else */
function stripPrefix(directory: BucketDirectory, path: string): string {
  if (path.startsWith(directory.prefix)) return path.slice(directory.prefix.length);
  throw incompleteListError(directory, 'the server listed a name from another prefix, or an empty one');
}

/** The limit for one listing: ten million entries. */
const MAX_PAGES = 10_000;
/** How many pages in a row may contain nothing new. The services return empty pages after many deletions. */
const MAX_IDLE_PAGES = 100;

/**
 * Reads a listing page by page.
 * @param listIds returns the values that identify a page
 * @throws StoreError `incomplete` if the server never reaches the last page
 */
export async function* readAllPages<Start, AnyPage extends { readonly next: Start | undefined }>(
  directory: BucketDirectory,
  readPageAt: (start: Start | undefined) => Promise<AnyPage>,
  listIds: (page: AnyPage) => readonly string[],
): AsyncGenerator<AnyPage, void> {
  const isDuplicate = createDuplicateCheck();
  let idle = 0;
  let start: Start | undefined;
  for (let count = 0; count < MAX_PAGES; count += 1) {
    const page = await readPageAt(start);
    yield page;
    start = page.next;
    if (start === undefined) return;
    if (isDuplicate(start)) throw incompleteListError(directory, 'the server refers back to an earlier page');
    const ids = listIds(page);
    idle = ids.length === 0 || isDuplicate(ids) ? idle + 1 : 0;
    if (idle > MAX_IDLE_PAGES)
      throw incompleteListError(directory, `${idle} pages in a row had no new entries`);
  }
  throw incompleteListError(directory, `the listing does not end after ${formatCount(MAX_PAGES)} pages`);
}

/** Returns a function that reports whether it saw a value before. It keeps hashes, because tokens and pages may be large. */
function createDuplicateCheck(): (value: unknown) => boolean {
  const seen = new Set<string>();
  return (value) => {
    const { size } = seen;
    return seen.add(hash('sha256', JSON.stringify(value))).size === size;
  };
}

export const incompleteListError = (directory: BucketDirectory, why: string): StoreError =>
  new StoreError(
    'incomplete',
    `could not list ${formatObjectUrl(directory)} completely: ${why}`,
    'Check the server and any proxies in between',
  );
