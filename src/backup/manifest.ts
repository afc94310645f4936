import { limitUsage, MAX_USAGE_ITEMS, type Usage, type UsageFigures } from '../bolt/usage/usage.ts';
import { MAX_PATHS } from '../config/parsers.ts';
import { COMPRESSIONS } from '../config/variables.ts';
import type { LockIdentity } from '../etcd/lock/holder.ts';
import { type Lineage, parseLineage } from '../etcd/restore-keys.ts';
import type { ClockOffset } from '../etcd/types.ts';
import { stringifyJson } from '../util/format.ts';
import type { BackupName } from './catalog.ts';
import { FieldProblem, type FieldReader, MAX_STRING_LENGTH, parseFields } from './fields.ts';

const FORMAT = 1;
/** More recipients than fit into an environment variable. */
const MAX_RECIPIENTS = 4096;
/** The maximum size in JSON of a resource, a namespace or a key: enough for 1,024 ASCII characters. */
const MAX_NAME_BYTES = 1200;
/** More problems than a cluster can have. */
const MAX_PROBLEMS = 100;
/** More members than a cluster can have. */
const MAX_CLOCKS = 100;

/**
 * The manifest of a backup. It is stored beside the data file as `<name>.json` and written last: a data file without a
 * manifest is not a backup. Sizes are bytes, times RFC 3339 in UTC, hashes SHA-256 in hex.
 */
export interface Manifest {
  format: 1;
  /** The data file's name, without its directory. */
  name: string;
  cluster: { name: string; id: string };
  /** The cluster's last restore, for commands that do not read etcd; missing if none is recorded. */
  lineage?: Lineage;
  member: { id: string; name: string };
  etcdVersion: string;
  /** Every write up to this revision is in the snapshot; it may hold a few later ones. */
  revision: number;
  raftTerm: number;
  raftAppliedIndex: number;
  startedAt: string;
  finishedAt: string;
  /** The database file without etcd's trailer of 32 bytes, and the hash in that trailer. */
  raw: { size: number; sha256: string };
  stored: { size: number; sha256: string };
  /** Allows faster verification than SHA-256. Missing in backups of earlier versions. */
  fingerprints?: Fingerprints;
  compression: BackupName['compression'];
  /**
   * The operator's public keys for which the file is encrypted; empty if it is not encrypted. The run's temporary key is
   * not listed, because it no longer exists.
   */
  encryption: { recipients: string[] };
  /** Missing if no files are stored with the backup. */
  files?: FileArchive;
  /** The number of keys that existed at `revision`. */
  keys: number;
  /** How many of them have no lease; missing if that is unknown. The next run compares it, see loss.ts. */
  keysWithoutLease?: number;
  /** How many of them the rescue could go on to delete because of GUARD_EXPENDABLE; missing if none. */
  expendableKeys?: number;
  /** Set if the comparison with the previous backup failed. The next run then compares with that one. */
  uncompared?: true;
  /** Set by the command `backup` from a suspected loss on, so that the next run does not compact. */
  keepsHistory?: true;
  /** The member's database at that moment: bytes in use, and its quota if it has one. */
  database?: { inUse: number; quota?: number };
  hashKV?: { hash: number; revision: number; compactRevision: number };
  /** What fills the database as of `revision`; missing if it was not counted. */
  usage?: Usage;
  /** The lock that the run held; missing if it had none. */
  lock?: LockIdentity;
  /** Shows later runs whether a clock has jumped since; missing unless COMPACTION_RETENTION is a duration. */
  clocks?: readonly ClockOffset[];
  node?: string;
  /** Why the backup is kept until it is released; missing if it is not held. */
  hold?: string;
  /** Whether `guard` started the run; missing if not. */
  rescue?: true;
  /** What was wrong with the cluster when the backup was taken, in words. */
  problems: string[];
  createdBy: { name: 'etcd-upkeep'; version: string };
}

/** The archive of BACKUP_FILES, which is stored as `<name>.files.tar.age`. */
export interface FileArchive {
  /** Size and hash of the stored file. */
  size: number;
  sha256: string;
  /** The value of BACKUP_FILES. */
  paths: string[];
  /** Paths that could not be read, each with the reason. */
  skipped: string[];
}

/**
 * Verifies a backup in a fraction of the time of SHA-256, especially on CPUs without SHA instructions. docs/backups.md
 * explains what they prove.
 */
interface Fingerprints {
  /** The Poly1305 key of `snapshot` and `hashes`, in hex. */
  key: string;
  /** The Poly1305 MAC of the database file with etcd's trailer. */
  snapshot: string;
  /** The Poly1305 MAC of `raw` and `stored`, which detects damage to those fields. */
  hashes: string;
  /** The CRC-32 of the stored file. */
  crc32: number;
}

/** `problem` continues the sentence "its manifest cannot be used: ". */
export type ParsedManifest = { ok: true; value: Manifest } | { ok: false; problem: string };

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

/** Reads a manifest. All fields have to be there. Unknown ones are dropped, because later versions may add some. */
export function parseManifest(text: string): ParsedManifest {
  try {
    return { ok: true, value: readManifestFields(parseFields(text)) };
  } catch (error) {
    if (!(error instanceof FieldProblem)) throw error;
    return { ok: false, problem: error.message };
  }
}

/** Reads a manifest from parsed JSON. @throws FieldProblem */
export function readManifestFields(fields: FieldReader): Manifest {
  fields.readEnum('format', [FORMAT]); // another format may give the same names another meaning
  const cluster = fields.readObject('cluster');
  const member = fields.readObject('member');
  const createdBy = fields.readObject('createdBy');
  const lineage = parseLineage(fields.readUnchecked('lineage'), cluster.readId('id'));
  return {
    format: FORMAT,
    name: fields.readString('name'),
    cluster: { name: cluster.readString('name'), id: cluster.readId('id') },
    ...(lineage && { lineage }),
    member: { id: member.readId('id'), name: member.readString('name') },
    etcdVersion: fields.readString('etcdVersion'),
    revision: fields.readInteger('revision'),
    raftTerm: fields.readInteger('raftTerm'),
    raftAppliedIndex: fields.readInteger('raftAppliedIndex'),
    startedAt: fields.readTime('startedAt'),
    finishedAt: fields.readTime('finishedAt'),
    raw: readDigest(fields.readObject('raw')),
    stored: readDigest(fields.readObject('stored')),
    ...(fields.has('fingerprints')
      ? { fingerprints: readFingerprints(fields.readObject('fingerprints')) }
      : {}),
    // This version cannot read gzip, but it is a backup all the same.
    compression: fields.readEnum('compression', [...COMPRESSIONS, 'gzip']),
    encryption: { recipients: fields.readObject('encryption').readStrings('recipients', MAX_RECIPIENTS) },
    ...(fields.has('files') ? { files: readFileArchive(fields.readObject('files')) } : {}),
    keys: fields.readInteger('keys'),
    ...(fields.has('keysWithoutLease') ? { keysWithoutLease: fields.readInteger('keysWithoutLease') } : {}),
    ...(fields.has('expendableKeys') ? { expendableKeys: fields.readInteger('expendableKeys') } : {}),
    ...(fields.has('uncompared') ? { uncompared: true } : {}),
    ...(fields.has('keepsHistory') ? { keepsHistory: true } : {}),
    ...(fields.has('database') ? { database: readDatabaseSizes(fields.readObject('database')) } : {}),
    ...(fields.has('hashKV') ? { hashKV: readHashKV(fields.readObject('hashKV')) } : {}),
    ...(fields.has('usage') ? { usage: readUsage(fields.readObject('usage')) } : {}),
    ...(fields.has('lock') ? { lock: readLock(fields.readObject('lock')) } : {}),
    ...(fields.has('clocks') ? { clocks: fields.readObjects('clocks', MAX_CLOCKS).map(readClock) } : {}),
    ...(fields.has('node') ? { node: fields.readString('node') } : {}),
    ...(fields.has('hold') ? { hold: fields.readString('hold') } : {}),
    ...(fields.has('rescue') ? { rescue: true } : {}),
    problems: fields.readStrings('problems', MAX_PROBLEMS),
    createdBy: {
      name: createdBy.readEnum('name', ['etcd-upkeep']),
      version: createdBy.readString('version'),
    },
  };
}

function readDigest(fields: FieldReader): { size: number; sha256: string } {
  return { size: fields.readInteger('size'), sha256: fields.readSha256('sha256') };
}

const readFileArchive = (fields: FieldReader): FileArchive => ({
  ...readDigest(fields),
  paths: fields.readStrings('paths', MAX_PATHS),
  skipped: fields.readStrings('skipped', MAX_PATHS),
});

const readFingerprints = (fields: FieldReader): Fingerprints => ({
  key: fields.readHex('key', 64),
  snapshot: fields.readHex('snapshot', 32),
  hashes: fields.readHex('hashes', 32),
  crc32: fields.readInteger('crc32'),
});

const readLock = (fields: FieldReader): LockIdentity => ({
  id: fields.readString('id'),
  revision: fields.readInteger('revision'),
});

const readClock = (fields: FieldReader): ClockOffset => ({
  kind: fields.readEnum('kind', ['boot', 'member']),
  id: fields.readString('id'),
  offsetMs: fields.readInteger('offsetMs', Number.MIN_SAFE_INTEGER),
});

function readDatabaseSizes(fields: FieldReader): NonNullable<Manifest['database']> {
  return {
    inUse: fields.readInteger('inUse'),
    ...(fields.has('quota') ? { quota: fields.readInteger('quota') } : {}),
  };
}

function readHashKV(fields: FieldReader): NonNullable<Manifest['hashKV']> {
  return {
    hash: fields.readInteger('hash'),
    revision: fields.readInteger('revision'),
    compactRevision: fields.readInteger('compactRevision', -1), // -1: never compacted
  };
}

/** The maximum number of groups, including `other`. */
const MAX_GROUPS = MAX_USAGE_ITEMS + 1;

function readUsage(fields: FieldReader): Usage {
  return {
    total: readFigures(fields.readObject('total')),
    resources: fields
      .readObjects('resources', MAX_GROUPS)
      .map((group) => ({ resource: group.readString('resource'), ...readFigures(group) })),
    namespaces: fields
      .readObjects('namespaces', MAX_GROUPS)
      .map((group) => ({ namespace: group.readString('namespace'), ...readFigures(group) })),
    largest: fields
      .readObjects('largest', MAX_USAGE_ITEMS)
      .map((one) => ({ key: one.readString('key'), bytes: one.readInteger('bytes') })),
    mostRevised: fields
      .readObjects('mostRevised', MAX_USAGE_ITEMS)
      .map((one) => ({ key: one.readString('key'), revisions: one.readInteger('revisions') })),
    ...(fields.has('objectPrefix') && { objectPrefix: fields.readString('objectPrefix') }),
    ...(fields.has('prefixes') && {
      prefixes: fields
        .readObjects('prefixes', MAX_USAGE_ITEMS)
        .map((group) => ({ prefix: group.readString('prefix'), ...readFigures(group) })),
    }),
    ...(fields.has('kubernetesPrefixes') && {
      kubernetesPrefixes: fields.readStrings('kubernetesPrefixes', MAX_USAGE_ITEMS),
    }),
    ...(fields.has('leases') && { leases: readLeases(fields.readObject('leases')) }),
  };
}

const readLeases = (fields: FieldReader): NonNullable<Usage['leases']> => ({
  count: fields.readInteger('count'),
  bytes: fields.readInteger('bytes'),
});

const readFigures = (fields: FieldReader): UsageFigures => ({
  keys: fields.readInteger('keys'),
  revisions: fields.readInteger('revisions'),
  liveBytes: fields.readInteger('liveBytes'),
  historyBytes: fields.readInteger('historyBytes'),
});
