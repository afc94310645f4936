import type { Manifest } from '../backup/manifest.ts';
import type { Config } from '../config/config.ts';
import { Failure } from '../errors.ts';
import type { Connection } from '../etcd/client/connection.ts';
import { countKeys } from '../etcd/client/keys.ts';
import { readHashKV } from '../etcd/client/maintenance.ts';
import { readStatus } from '../etcd/client/status.ts';
import { type ClusterClient, discover } from '../etcd/cluster/discover.ts';
import { accessDeniedError, type EtcdError, toEtcdError } from '../etcd/errors.ts';
import { type Columns, formatLine, formatTable } from '../cli/output.ts';
import { formatSeconds, pluralize } from '../util/format.ts';
import { compareKubernetes } from './kubernetes.ts';
import type { KubernetesReport, ResourceCheck } from './objects.ts';
import type { ApiServer } from './scratch.ts';

/** The backup that was restored. */
export interface OriginalBackup {
  manifest: Manifest;
  /** The start of the fetch, in RFC 3339. */
  startedAt?: string;
}

/** How a scratch etcd compares with the backup that it was restored from. `drill -o json` prints it. */
export interface DrillReport {
  backup: string;
  cluster: { name: string; id: string };
  same: boolean;
  checks: DrillCheck[];
  /** The time from the start of the fetch to the restored member's first response. Known only with a receipt. */
  wayBackSeconds?: number;
  /** Set if an API server runs on the restored member. */
  kubernetes?: KubernetesReport;
}

export interface DrillCheck {
  what: string;
  expected: number | string;
  found: number | string;
  /** `not compared` is not a failure. In that case `found` has the reason. */
  result: 'same' | 'differs' | 'not compared';
}

/** Compares etcd, and then the API server. @returns the report so far, and the failure that ended the drill */
export async function conductDrill(
  { manifest, startedAt }: OriginalBackup,
  config: Config,
  server: ApiServer | undefined,
  signal: AbortSignal,
): Promise<{ report?: DrillReport; failure?: Failure }> {
  let report: DrillReport | undefined;
  try {
    using client = await discover(config.etcd, signal);
    const respondedAt = Date.now();
    refuseOriginal(client, manifest);
    const [connection] = client.connections.values();
    if (connection === undefined) {
      const message = `no member at ${client.settings.endpoints.join(', ')} responds`;
      throw new Failure('unreachable', 'drill-not-ready', message);
    }
    const checks = await checkMember(connection, manifest);
    report = {
      backup: manifest.name,
      cluster: manifest.cluster,
      same: checks.every(({ result }) => result !== 'differs'),
      checks,
      ...(startedAt !== undefined && {
        wayBackSeconds: Math.max(0, respondedAt - Date.parse(startedAt)) / 1000,
      }),
    };
    // Without the right data, the API server's responses would prove nothing.
    if (!report.same) return { report, failure: differentDataError(manifest.name) };
    if (server === undefined) return { report };
    const scratch = { connection, prefix: config.objectPrefix, manifest, signal };
    const kubernetes = await compareKubernetes(server, scratch);
    const same = kubernetes.resources.every(({ result }) => result !== 'differs');
    report = { ...report, same, kubernetes };
    return same ? { report } : { report, failure: unusableObjectsError(manifest.name, kubernetes) };
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof Failure)) throw error;
    return { failure: error, ...(report && { report: { ...report, same: false } }) };
  }
}

const differentDataError = (backup: string): Failure =>
  new Failure(
    'backup',
    'drill-mismatch',
    `the database restored from ${backup} differs from its manifest. Take a new backup, and find out what changed this one`,
  );

const unusableObjectsError = (backup: string, report: KubernetesReport): Failure =>
  new Failure(
    'backup',
    'drill-mismatch',
    `${backup} is intact, but Kubernetes cannot use all of it: ${describeDifferences(report)}. If the objects are encrypted, use the ` +
      'EncryptionConfiguration from the time of the backup (drill.kubernetes.encryptionConfig). Otherwise use the version ' +
      'of the API server that wrote them (drill.kubernetes.image)',
  );

/** Refuses the original cluster: it would pass, too, and that would prove nothing. */
function refuseOriginal({ id, settings }: ClusterClient, { cluster }: Manifest): void {
  if (id !== cluster.id) return;
  throw new Failure(
    'configuration',
    'config-invalid',
    `the etcd at ${settings.endpoints.join(', ')} is the original cluster (ID ${id}). Use one that was restored from the ` +
      'backup, with a new --initial-cluster-token',
  );
}

const COUNT_TIMEOUT_MS = 60_000;
const HASH_TIMEOUT_MS = 120_000;

/**
 * Compares a restored member with the manifest at the manifest's revision. Later changes do not count, for example keys
 * whose lease ended after the restore.
 * @throws Failure `configuration` if etcd denies access, `unreachable` if the member does not respond
 */
async function checkMember(connection: Connection, manifest: Manifest): Promise<DrillCheck[]> {
  try {
    const { revision } = await readStatus(connection);
    const reached = revision >= manifest.revision;
    const check: DrillCheck = {
      what: 'revision, at least',
      expected: manifest.revision,
      found: revision,
      result: reached ? 'same' : 'differs',
    };
    // The other checks need that revision.
    if (!reached) return [check];
    return [check, await checkKeys(manifest, connection), await checkHash(manifest, connection)];
  } catch (error) {
    throw memberError(toEtcdError(error), connection);
  }
}

async function checkKeys({ revision, keys }: Manifest, connection: Connection): Promise<DrillCheck> {
  const check = { what: `keys at revision ${revision}`, expected: keys };
  try {
    const { keys: found } = await countKeys(connection, COUNT_TIMEOUT_MS, revision);
    return { ...check, found, result: found === keys ? 'same' : 'differs' };
  } catch (error) {
    // A snapshot is never compacted that far, so the cluster was compacted after the restore.
    return { ...check, found: describeCompaction(error), result: 'differs' };
  }
}

async function checkHash({ hashKV: expected }: Manifest, connection: Connection): Promise<DrillCheck> {
  if (expected === undefined)
    return { what: 'HashKV', expected: 'not in the manifest', found: '-', result: 'not compared' };
  const check = { what: `HashKV at revision ${expected.revision}`, expected: expected.hash };
  try {
    const { hash, compactRevision } = await readHashKV(connection, expected.revision, HASH_TIMEOUT_MS);
    if (compactRevision !== expected.compactRevision) {
      // The cluster was compacted between the hash and the snapshot, for example by kube-apiserver.
      const found = `compacted at ${compactRevision}, then at ${expected.compactRevision}`;
      return { ...check, found, result: 'not compared' };
    }
    return { ...check, found: hash, result: hash === expected.hash ? 'same' : 'differs' };
  } catch (error) {
    return { ...check, found: describeCompaction(error), result: 'not compared' };
  }
}

/** Describes the error for a compacted revision. @throws any other error */
function describeCompaction(error: unknown): string {
  const refusal = toEtcdError(error);
  if (refusal.code !== 'compacted') throw refusal;
  return 'compacted away (restore without --mark-compacted)';
}

function memberError(error: EtcdError, { endpoint }: Connection): Failure {
  if (error.code === 'access') return accessDeniedError(endpoint, error);
  const message = `the restored member at ${endpoint} no longer responds: ${error.message}. See its log`;
  return new Failure('unreachable', 'drill-not-ready', message, { cause: error });
}

const MAX_RESOURCES = 3;
const MAX_NAMES = 5;
const MAX_SENTENCE = 400;

/**
 * Names the resources that Kubernetes cannot use, Secrets first. The text is short, because kubelet keeps only the last
 * 2048 bytes of a container's output.
 */
export function describeDifferences({ resources }: KubernetesReport): string {
  const different = resources
    .filter(({ result }) => result === 'differs')
    .toSorted((a, b) => Number(b.resource === 'secrets') - Number(a.resource === 'secrets'));
  const named = different
    .slice(0, MAX_RESOURCES)
    .map((one) => describeDifference(one).slice(0, MAX_SENTENCE));
  const more = different.length - named.length;
  return [...named, ...(more > 0 ? [`${more} more resources`] : [])].join('; ');
}

function describeDifference({ resource, reason = '', unreadable }: ResourceCheck): string {
  if (unreadable === undefined) return `${resource}: ${reason}`;
  const names = unreadable.names.slice(0, MAX_NAMES).join(', ');
  const more = unreadable.count > MAX_NAMES ? ' and others' : '';
  return `${resource}: ${reason} (${names}${more})`;
}

const CHECK_COLUMNS: Columns<DrillCheck> = {
  CHECK: ({ what }) => what,
  MANIFEST: ({ expected }) => String(expected),
  RESTORED: ({ found }) => String(found),
  RESULT: ({ result }) => result,
};

const RESOURCE_COLUMNS: Columns<ResourceCheck> = {
  RESOURCE: ({ resource }) => resource,
  STORED: ({ stored }) => String(stored),
  SERVED: ({ served }) => String(served ?? '-'),
  RESULT: ({ result, reason }) => (reason === undefined ? result : `${result}: ${reason}`),
};

export function formatDrillReport({ backup, checks, same, wayBackSeconds, kubernetes }: DrillReport): string {
  const took =
    wayBackSeconds === undefined ? '' : `, ${formatSeconds(wayBackSeconds)} after the download started`;
  return [
    formatTable(CHECK_COLUMNS, checks),
    '\n',
    ...(kubernetes
      ? [
          formatTable(RESOURCE_COLUMNS, selectResources(kubernetes)),
          '\n',
          formatLine(formatSummary(kubernetes)),
        ]
      : []),
    formatLine(`${backup} ${same ? 'was restored without a difference' : 'HAS DIFFERENCES'}${took}`),
  ].join('');
}

/** Selects the table's rows. A resource without objects is shown only if it has a remark. */
function selectResources({ resources }: KubernetesReport): ResourceCheck[] {
  const shown = resources.filter(({ stored, result }) => stored > 0 || result === 'differs');
  const others = resources.filter((one) => !shown.includes(one) && one.result === 'not compared');
  return [...shown, ...others];
}

function formatSummary({ version, resources, secretsRead }: KubernetesReport): string {
  const served = resources.filter(({ result, stored }) => result === 'same' && stored > 0);
  const objects = served.reduce((sum, { stored }) => sum + stored, 0);
  const notCompared = resources.filter(
    ({ result, stored }) => result === 'not compared' && stored > 0,
  ).length;
  return (
    `Kubernetes ${version} serves ${objects} objects of ${served.length} resources, ${secretsRead} Secrets read by name` +
    (notCompared === 0 ? '' : `; ${pluralize(notCompared, 'resource')} not compared`)
  );
}
