import { OTHER, OTHER_KEYS } from '../../bolt/usage/usage.ts';
import type { Connection } from '../../etcd/client/connection.ts';
import type { KeyReader } from '../../etcd/client/key-reader.ts';
import { type AgedKey, getPrefixEnd, toRange } from '../../etcd/client/keys.ts';
import { listPages } from '../../etcd/client/walk.ts';
import { ignoreEtcdError } from '../../etcd/errors.ts';
import { sampleWrites, WATCH_MS } from '../../etcd/recent-writes.ts';
import { toResourcePath } from '../../util/etcd-keys.ts';
import type { Census } from './census.ts';
import {
  findFigures,
  getMeanBytes,
  type GroupSample,
  type PastBackup,
  type Revisions,
  type Sample,
  type SampledHistory,
} from '../estimate/space.ts';

// Measures what the last backup cannot show: the size of new keys, and whose history the database has. etcd reports no sizes
// by key, but a key's version at two revisions shows how often it was written in between.

/** The end of the time limit is kept for the warning, which still has to find its namespace. */
const RESERVE_MS = 15_000;
/** The limits for the keys that are listed of each resource or prefix. etcd loads their values too. */
const MAX_LISTED = 1000;
const MAX_LISTED_BYTES = 64 * 2 ** 20;
const PAGE_SIZE = 50;
const FLOOD_GROWTH = 1.1;
const SAMPLED_SIZES = 24;
const SAMPLED_HISTORIES = 8;

interface Sampling {
  connection: Connection;
  reader: KeyReader;
  census: Census;
  objectPrefix: string;
  onError: (error: unknown, leftOut: string) => undefined;
  revisions: Revisions;
  past: PastBackup | undefined;
}

/** Samples each resource and prefix, the most numerous first. It leaves out what fails, or does not fit into the time. */
export async function sampleKeys(sampling: Sampling): Promise<Sample> {
  const { connection, reader, census, revisions, past, onError } = sampling;
  reader.checkLimits(WATCH_MS);
  const latest = await sampleWrites(connection, revisions);
  const busy = latest.rewritten.slice(0, SAMPLED_HISTORIES).map(({ key }) => Buffer.from(key));
  const busiest = (await measureHistories(sampling, busy).catch(ignoreEtcdError)) ?? [];

  const existing = [...census.byGroup].toSorted(([, a], [, b]) => b - a).map(([group]) => group);
  const earlier = past?.usage?.resources.map(({ resource }) => resource) ?? [];
  const groups = new Map<string, GroupSample>();
  const wanted = [...new Set([...existing, ...earlier])].filter((group) => group !== OTHER);
  const errors: unknown[] = [];
  function leaveOut(error: unknown): undefined {
    ignoreEtcdError(error);
    errors.push(error);
  }
  for (const group of wanted)
    try {
      reader.checkLimits(RESERVE_MS);
      groups.set(group, await sampleGroup(sampling, group, busy, leaveOut));
    } catch (error) {
      leaveOut(error);
    }
  if (errors.length > 0)
    onError(
      errors[0],
      `all or part of the sample of ${errors.length} of ${wanted.length} resources and prefixes`,
    );
  const bytes = latest.rewritten.reduce((sum, one) => sum + one.bytes, 0);
  return { groups, busiest, bytesPerRevision: bytes / Math.max(1, latest.revisions) };
}

/** @param measured the keys whose history is known already */
async function sampleGroup(
  sampling: Sampling,
  group: string,
  measured: Buffer[],
  leaveOut: (error: unknown) => undefined,
): Promise<GroupSample> {
  const { reader, objectPrefix, census, revisions, past } = sampling;
  const count = census.byGroup.get(group) ?? 0;
  const isResource = group !== OTHER_KEYS && !census.byPrefix.has(group);
  let prefix = isResource ? objectPrefix + toResourcePath(group) : group;
  if (group === OTHER_KEYS) prefix = (await census.findNewPrefix())?.prefix ?? '';
  const figures = findFigures(past, group);
  const affordable = figures ? MAX_LISTED_BYTES / getMeanBytes(figures) : Infinity;
  const limit = Math.min(MAX_LISTED, Math.ceil(affordable / PAGE_SIZE) * PAGE_SIZE);

  // A flood is usually in one namespace, which the first keys may not reach.
  const isFlooded = isResource && limit < count && count > FLOOD_GROWTH * (figures?.keys ?? 0);
  const namespace = isFlooded && (await census.findLargestNamespace(group));
  const flood = namespace ? await listOwnKeys(sampling, `${prefix}${namespace}/`, limit) : [];
  const listed = await listOwnKeys(sampling, prefix, limit);
  const created = [...listed, ...flood].filter(
    ({ createRevision }) => !figures || createRevision > (past?.revision ?? 0),
  );
  const newSizes: number[] = [];
  for (const key of pickEvenly(created, SAMPLED_SIZES))
    newSizes.push((await readKey(reader, key))?.value.length ?? 0);

  const rewritten = listed
    .filter(({ version, modRevision }) => version > 1 && modRevision > revisions.compactRevision)
    .filter(({ key }) => !measured.some((other) => other.equals(key)))
    .toSorted((a, b) => b.version - a.version);
  const histories = await measureHistories(sampling, pickEvenly(rewritten, SAMPLED_HISTORIES));
  // These counts are the most likely not to fit. Without the sizes, a flood would look like history, and get a useless run.
  const deleted = isResource && (await countDeleted(sampling, prefix, count).catch(leaveOut));
  return {
    isComplete: listed.length >= count,
    newSizes,
    newKeys: created.length * (created.length < SAMPLED_SIZES ? 1 : count / Math.max(1, listed.length)),
    rewrittenKeys: rewritten.length,
    histories,
    deleted: deleted || { all: 0, removable: 0 },
  };
}

/** Lists the first keys of a prefix, without those that count for a longer one. */
async function listOwnKeys({ reader, census }: Sampling, prefix: string, limit: number): Promise<AgedKey[]> {
  const longer = [...census.byPrefix.keys()].filter((other) => other !== prefix && other.startsWith(prefix));
  const keys: AgedKey[] = [];
  for await (const page of listPages(reader.readPage, toRange(prefix), PAGE_SIZE))
    if (keys.push(...page) >= limit) break;
  return keys.slice(0, limit).filter(({ key }) => !longer.some((other) => String(key).startsWith(other)));
}

const pickEvenly = (keys: readonly AgedKey[], count: number): Buffer[] =>
  keys.filter((_, index) => (index * count) % keys.length < count).map(({ key }) => key);

/** One key per request, because three large values exceed the limit of a message. */
async function readKey(reader: KeyReader, key: Buffer, at = 0) {
  const { kvs } = await reader.request({ key, revision: String(at), keys_only: at > 0 });
  return kvs[0];
}

async function measureHistories({ reader, revisions }: Sampling, keys: Buffer[]): Promise<SampledHistory[]> {
  const histories: SampledHistory[] = [];
  for (const key of keys) {
    const current = await readKey(reader, key);
    if (current === undefined) continue;
    const readVersion = async (at: number): Promise<number> =>
      at < Number(current.create_revision) ? 1 : Number((await readKey(reader, key, at))?.version ?? 1);
    const oldest = await readVersion(revisions.compactRevision);
    histories.push({
      key: key.toString(),
      valueBytes: current.value.length,
      all: Number(current.version) - oldest,
      removable: (await readVersion(revisions.target)) - oldest,
    });
  }
  return histories;
}

async function countDeleted(
  { reader, revisions }: Sampling,
  prefix: string,
  count: number,
): Promise<GroupSample['deleted']> {
  const key = Buffer.from(prefix);
  const range = { key, range_end: getPrefixEnd(key), count_only: true };
  const countAt = async (at: number): Promise<number> =>
    at === 0 ? 0 : (await reader.request({ ...range, revision: String(at) })).count;
  const atTarget = await countAt(revisions.target);
  const oldest =
    revisions.target === revisions.compactRevision ? atTarget : await countAt(revisions.compactRevision);
  const removable = Math.max(0, oldest - atTarget);
  return { all: removable + Math.max(0, atTarget - count), removable };
}
