import * as z from 'zod/mini';
import { limitUsage, MAX_USAGE_ITEMS, type Usage } from '../bolt/usage/usage.ts';
import { MAX_PATHS } from '../config/parsers.ts';
import { COMPRESSIONS } from '../config/variables.ts';
import { parseLineage } from '../etcd/restore-keys.ts';
import { stringifyJson } from '../util/format.ts';
import {
  hex,
  integer,
  list,
  object,
  oneOf,
  type Parsed,
  parseDocument,
  string,
  TIME,
} from '../util/schema.ts';
import { COMPARISON, TENANTS } from './loss/formats.ts';

export const MAX_STRING_LENGTH = 1024;
/** More recipients than fit into an environment variable. */
const MAX_RECIPIENTS = 4096;
/** A post-quantum recipient has 1,959 characters. */
const MAX_RECIPIENT_LENGTH = 2048;
/** The maximum size in JSON of a resource, a namespace or a key: enough for 1,024 ASCII characters. */
const MAX_NAME_BYTES = 1200;
/** More problems than a cluster can have. */
const MAX_PROBLEMS = 100;
/** More members than a cluster can have. */
const MAX_CLOCKS = 100;
/** The maximum number of groups in a usage, including `other`. */
const MAX_GROUPS = MAX_USAGE_ITEMS + 1;

const optional = z.exactOptional;
const STRING = string(MAX_STRING_LENGTH);
const COUNT = integer(0);
const ID = hex(/^[0-9a-f]{1,16}$/, 'an etcd ID in hex');
const MAC = hex(/^[0-9a-f]{32}$/, '32 hex digits');
const DIGEST = { size: COUNT, sha256: hex(/^[0-9a-f]{64}$/, 'a SHA-256 in hex') };
const FIGURES = { keys: COUNT, revisions: COUNT, liveBytes: COUNT, historyBytes: COUNT };
/** Set if the field exists, whatever its value. */
const FLAG = optional(z.transform((): true => true));

const USAGE: z.ZodMiniType<Usage> = object({
  total: object(FIGURES),
  resources: list(object({ resource: STRING, ...FIGURES }), MAX_GROUPS),
  applications: optional(list(object({ resource: STRING, keys: COUNT }), MAX_USAGE_ITEMS)),
  namespaces: list(object({ namespace: STRING, ...FIGURES }), MAX_GROUPS),
  largest: list(object({ key: STRING, bytes: COUNT }), MAX_USAGE_ITEMS),
  mostRevised: list(object({ key: STRING, revisions: COUNT }), MAX_USAGE_ITEMS),
  objectPrefix: optional(STRING),
  prefixes: optional(list(object({ prefix: STRING, ...FIGURES }), MAX_USAGE_ITEMS)),
  kubernetesPrefixes: optional(list(STRING, MAX_USAGE_ITEMS)),
  tenants: optional(TENANTS),
  deletedBytes: optional(COUNT),
  leases: optional(object({ count: COUNT, bytes: COUNT })),
});

/** The archive of BACKUP_FILES, which is stored as `<name>.files.tar.age`. */
export type FileArchive = z.infer<typeof FILE_ARCHIVE>;
const FILE_ARCHIVE = object({
  ...DIGEST,
  /** The value of BACKUP_FILES. */
  paths: list(STRING, MAX_PATHS),
  /** Paths that could not be read, each with the reason. */
  skipped: list(STRING, MAX_PATHS),
});

/**
 * Verifies a backup in a fraction of the time of SHA-256, especially on CPUs without SHA instructions. They detect
 * corruption, but not forgery. `restore --into` from a store relies on them, and does not have etcdutl check etcd's SHA-256.
 */
const FINGERPRINTS = object({
  /** The Poly1305 key of `snapshot` and `hashes`. */
  key: hex(/^[0-9a-f]{64}$/, '64 hex digits'),
  /** The Poly1305 MAC of the database file with etcd's trailer. */
  snapshot: MAC,
  /** The Poly1305 MAC of `raw` and `stored`, which detects damage to those fields. */
  hashes: MAC,
  /** The CRC-32 of the stored file. */
  crc32: COUNT,
});

const CLOCK = object({
  kind: oneOf('boot', 'member'),
  id: STRING,
  offsetMs: integer(Number.MIN_SAFE_INTEGER),
});
export const CLOCKS = z.readonly(list(CLOCK, MAX_CLOCKS));

const FIELDS = object({
  /** Another format may give the same names another meaning. */
  format: oneOf(1),
  /** The data file's name, without its directory. */
  name: STRING,
  cluster: object({ name: STRING, id: ID }),
  /** The cluster's last restore, for commands that do not read etcd; missing if none is recorded. */
  lineage: optional(z.unknown()),
  member: object({ id: ID, name: STRING }),
  etcdVersion: STRING,
  /** Every write up to this revision is in the snapshot; it may hold a few later ones. */
  revision: COUNT,
  raftTerm: COUNT,
  raftAppliedIndex: COUNT,
  startedAt: TIME,
  finishedAt: TIME,
  /** The database file without etcd's trailer of 32 bytes, and the hash in that trailer. */
  raw: object(DIGEST),
  stored: object(DIGEST),
  /** Missing in backups of earlier versions. */
  fingerprints: optional(FINGERPRINTS),
  compression: oneOf(...COMPRESSIONS),
  /**
   * The operator's public keys for which the file is encrypted; empty if it is not encrypted. The run's temporary key is
   * not listed, because it no longer exists.
   */
  encryption: object({ recipients: list(string(MAX_RECIPIENT_LENGTH), MAX_RECIPIENTS) }),
  /** Missing if no files are stored with the backup. */
  files: optional(FILE_ARCHIVE),
  /** The number of keys that existed at `revision`. */
  keys: COUNT,
  /** How many of them have no lease; missing if that is unknown. The next run compares it, see loss/measure.ts. */
  keysWithoutLease: optional(COUNT),
  /** How many of them the rescue could go on to delete because of GUARD_EXPENDABLE; missing if none. */
  expendableKeys: optional(COUNT),
  /** The backup that this one was compared with, and the suspected losses so far. Missing in backups of earlier versions. */
  comparison: optional(z.unknown()),
  /** Set if the comparison with the previous backup failed. The next run then compares with that one. */
  uncompared: FLAG,
  /** Set by the command `backup` from a suspected loss on, so that the next run does not compact. */
  keepsHistory: FLAG,
  /** Set if the store had no room for the backup besides those that the rules keep. The next run then does not notify again. */
  isStoreShort: FLAG,
  /**
   * The member's database at that moment: bytes in use, and its quota if it has one. `afterDefrag` is `inUse`, plus what a
   * defragmentation of the snapshot would add or save; missing if the snapshot's revisions were not read.
   */
  database: optional(object({ inUse: COUNT, afterDefrag: optional(COUNT), quota: optional(COUNT) })),
  /** `compactRevision` is -1 if the database was never compacted. */
  hashKV: optional(object({ hash: COUNT, revision: COUNT, compactRevision: integer(-1) })),
  /** What fills the database as of `revision`; missing if it was not counted. */
  usage: optional(USAGE),
  /** The lock that the run held; missing if it had none. */
  lock: optional(object({ id: STRING, revision: COUNT })),
  /** Only in backups of earlier versions. The marks of the timeline have the clocks. */
  clocks: optional(CLOCKS),
  node: optional(STRING),
  /** Why the backup is kept until it is released; missing if it is not held. */
  hold: optional(STRING),
  /** Whether `guard` started the run; missing if not. */
  rescue: FLAG,
  /** What that run had found by the end of the backup: `nospace`, `write-loop` or `nearly-full`. Missing in backups of earlier versions. */
  rescueCause: optional(STRING),
  /** The run's forecast, without `daysUntilFull` if that is over a year. Missing if it had none, and in backups of earlier versions. */
  forecast: optional(object({ daysUntilFull: optional(z.number('a number')) })),
  /** Set if the run found that cluster IDs take turns in this directory. */
  sharesName: FLAG,
  /** BACKUP_OVERDUE_AFTER, for commands that lack the run's settings; missing if it is not set. */
  overdueAfterMs: optional(COUNT),
  /** Set if the members differed: those that a majority disagreed with, in this run or the last. Empty if none did. */
  oddMembers: optional(list(ID, MAX_PROBLEMS)),
  /** What was wrong with the cluster when the backup was taken, in words. */
  problems: list(STRING, MAX_PROBLEMS),
  createdBy: object({ name: oneOf('etcd-upkeep'), version: STRING }),
});

/**
 * The manifest of a backup. It is stored beside the data file as `<name>.json` and written last: a data file without a
 * manifest is not a backup. Sizes are bytes.
 */
export type Manifest = z.infer<typeof MANIFEST>;
export const MANIFEST = z.pipe(
  FIELDS,
  // An invalid lineage or comparison is dropped. Any other invalid field makes the manifest unusable.
  z.transform(({ format, name, cluster, lineage: unchecked, comparison: stored, ...rest }) => {
    const lineage = parseLineage(unchecked, cluster.id);
    const comparison = stored === undefined ? undefined : COMPARISON.safeParse(stored).data;
    return { format, name, cluster, ...(lineage && { lineage }), ...rest, ...(comparison && { comparison }) };
  }),
);

export const parseManifest = (text: string): Parsed<Manifest> => parseDocument(MANIFEST, text);

/** Formats a manifest file. Strings for people are truncated if they are longer than `parseManifest` accepts. */
export function formatManifest(manifest: Manifest): string {
  const { member, etcdVersion, usage, node, hold, problems, files } = manifest;
  const truncated: Manifest = {
    ...manifest,
    member: { ...member, name: truncate(member.name) },
    etcdVersion: truncate(etcdVersion),
    ...(usage !== undefined && { usage: truncateUsage(usage) }),
    ...(node !== undefined && { node: truncate(node) }),
    ...(hold !== undefined && { hold: truncate(hold) }),
    ...(files !== undefined && { files: { ...files, skipped: files.skipped.map((path) => truncate(path)) } }),
    problems: problems.slice(0, MAX_PROBLEMS).map((problem) => truncate(problem)),
  };
  return `${stringifyJson(truncated, 2)}\n`;
}

const truncate = (text: string, maxLength = MAX_STRING_LENGTH): string =>
  text.length > maxLength ? `${text.slice(0, maxLength - 3)}...` : text;

/** Shortens the lists and names of a usage as far as a manifest needs it. */
export function truncateUsage(usage: Usage): Usage {
  const limited = limitUsage(usage, MAX_USAGE_ITEMS);
  const { resources, namespaces, largest, mostRevised } = limited;
  return {
    ...limited, // prefixes have at most 200 bytes
    resources: resources.map((one) => ({ ...one, resource: truncateAsJson(one.resource) })),
    namespaces: namespaces.map((one) => ({ ...one, namespace: truncateAsJson(one.namespace) })),
    largest: largest.map((one) => ({ ...one, key: truncateAsJson(one.key) })),
    mostRevised: mostRevised.map((one) => ({ ...one, key: truncateAsJson(one.key) })),
  };
}

/**
 * Truncates a name by its size in JSON, which can take six bytes per character of an odd key. Two hundred such keys would
 * exceed the size limit of a manifest. Normal names are not affected.
 */
function truncateAsJson(text: string): string {
  const truncated = truncate(text);
  return Buffer.byteLength(stringifyJson(truncated)) > MAX_NAME_BYTES
    ? truncate(truncated, MAX_NAME_BYTES / 6)
    : truncated;
}

// A summary is a shortened manifest that is stored as metadata of the manifest's object. Metadata stays readable when a
// lifecycle rule archives the object, so retention can still see whose backup it is, and whether it is held.

/** S3 allows 2 KB of metadata for an object. */
const MAX_SUMMARY_LENGTH = 1900;

const shorten = (text: string, length: number): string =>
  text.length > length ? `${text.slice(0, length)}...` : text;

/** Returns the summary in base64, which is safe in an HTTP header; undefined if it is too long. */
export function formatSummary(manifest: Manifest): string | undefined {
  const {
    usage: _usage,
    fingerprints: _fingerprints,
    hashKV: _hashKV,
    clocks: _clocks,
    node: _node,
    files: _files,
    lineage: _lineage,
    comparison: _comparison,
    ...rest
  } = manifest;
  const { member, encryption, hold, problems } = rest;
  const summary: Manifest = {
    ...rest,
    member: { ...member, name: shorten(member.name, 64) },
    encryption: { recipients: encryption.recipients.slice(0, 1).map((one) => shorten(one, 8)) },
    problems: problems.slice(0, 1).map((one) => shorten(one, 64)),
    ...(hold !== undefined && { hold: shorten(hold, 100) }),
  };
  const text = Buffer.from(JSON.stringify(summary)).toString('base64');
  return text.length <= MAX_SUMMARY_LENGTH ? text : undefined;
}

export const parseSummary = (summary: string): Parsed<Manifest> =>
  parseManifest(Buffer.from(summary, 'base64').toString('utf8'));
