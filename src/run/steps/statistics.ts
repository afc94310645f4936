import { isComplete, readCatalog } from '../../backup/catalog.ts';
import {
  computeForecast,
  FORECAST_RUNS,
  type PastManifest,
  readRecentManifests,
  selectForForecast,
  toPastRun,
} from '../../backup/forecast.ts';
import { findNewestSeries, groupIntoSeries } from '../../backup/validate.ts';
import { OPENSHIFT_KUBERNETES_PREFIX, OPENSHIFT_PREFIX } from '../../bolt/usage/prefixes.ts';
import { EVENTS_ADVICE, OTHER, OTHER_KEYS, type Usage } from '../../bolt/usage/usage.ts';
import { formatError, isBug } from '../../errors.ts';
import { KeyReader } from '../../etcd/client/key-reader.ts';
import { countObjects, type ObjectCounts } from '../../etcd/client/objects.ts';
import { getVoters } from '../../etcd/types.ts';
import type { Store } from '../../storage/store.ts';
import { withAbort } from '../../util/async.ts';
import type { Run } from '../context.ts';
import { estimateReturningHistory } from '../plan/history.ts';
import { listMembersWithAssumedQuota } from '../plan/quota.ts';
import type { ObjectsReport } from '../state.ts';

const TIMEOUT_MS = 30_000;

/**
 * Counts the objects in the cluster, and forecasts from earlier backups when the quota is reached. Both are only for the
 * report, so a failure is a warning.
 */
export async function collectStatistics(run: Run): Promise<void> {
  const { cluster, config, recorder } = run;
  await tryOrWarn(run, 'objects were not counted', async (signal) => {
    const counts = await readObjectCounts(run, signal);
    recorder.record({ objects: counts && buildObjectsReport(counts) });
    if (counts?.total === 0) warnOfOtherPrefix(run);
  });
  await tryOrWarn(run, 'earlier backups were not read, so there is no forecast', async (signal) => {
    const manifests = await readOwnManifests(run, signal);
    recorder.record({ returningHistoryBytes: estimateReturningHistory(cluster, manifests) });
    const quotas = getVoters(cluster).flatMap(({ id }) => recorder.state.quotas.get(id) ?? []);
    // The days until an assumed quota would be a guess.
    if (quotas.length === 0 && listMembersWithAssumedQuota(cluster, config).length > 0) return;
    const smallest = quotas.length > 0 ? Math.min(...quotas) : undefined;
    recorder.record({ forecast: computeForecast(manifests.flatMap(toPastRun), smallest, Date.now()) });
  });
}

async function tryOrWarn(
  { log, recorder, signal }: Run,
  failure: string,
  read: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  try {
    await read(AbortSignal.any([signal, timeout]));
  } catch (error) {
    signal.throwIfAborted();
    if (isBug(error)) throw error;
    const reason = timeout.aborted ? `it took longer than ${TIMEOUT_MS / 1000} s` : formatError(error);
    recorder.warn('analysis-skipped', `${failure}: ${reason}`);
    log.warn({ reason }, failure);
  }
}

/**
 * Warns if the only Kubernetes in this etcd keeps its objects outside OBJECT_PREFIX. Warnings reach a heartbeat monitor, so
 * only a well-known prefix is named.
 */
function warnOfOtherPrefix({ config, recorder }: Run): void {
  const found = (recorder.state.usage?.kubernetesPrefixes ?? []).filter((one) => one !== OPENSHIFT_PREFIX);
  if (found.length !== 1) return;
  const prefix =
    found[0] === OPENSHIFT_KUBERNETES_PREFIX ? found[0] : 'another prefix, which the usage command shows';
  recorder.warn(
    'object-prefix-wrong',
    `there are no objects under OBJECT_PREFIX (${config.objectPrefix}), but Kubernetes objects under ${prefix}: set OBJECT_PREFIX to it`,
  );
}

/** Counts the objects in the backup. If its contents were not checked, the member that served it counts its own. */
async function readObjectCounts(
  { client, config, recorder }: Run,
  signal: AbortSignal,
): Promise<ObjectCounts | undefined> {
  const { backup, usage } = recorder.state;
  if (!config.objectCounts) return undefined;
  if (usage !== undefined) return countBackupObjects(usage);
  const connection = backup && client.connections.get(backup.member.id);
  const reader = connection && new KeyReader(connection, { timeLimitMs: TIMEOUT_MS });
  return reader && withAbort(countObjects(reader.readPage, config.objectPrefix), signal);
}

/** How many backups the log names that the forecast cannot use. */
const NAMED_IN_LOG = 50;

/** The manifests of this cluster's newest backups. A warning names another cluster's backups in the same place. */
async function readOwnManifests(
  { client, clusterName, log, recorder, store }: Run,
  signal: AbortSignal,
): Promise<PastManifest[]> {
  const repository = { store: store.withSignal(signal), cluster: clusterName };
  const complete = (await readCatalog(repository.store)).filter(isComplete);
  const { backups, leftOut } = await readRecentManifests(
    repository,
    selectForForecast(complete),
    FORECAST_RUNS,
  );
  for (const { name, problem } of leftOut.slice(0, NAMED_IN_LOG))
    log.warn({ backupName: name, reason: problem }, 'backup left out of the forecast');
  // A backup that is held after a suspected loss must not be moved.
  const held = new Set(recorder.state.suspectedLosses?.map(({ backup }) => backup));
  const heldIds = backups
    .filter(({ entry }) => held.has(entry.name))
    .map(({ manifest }) => manifest.cluster.id);
  const others = findNewestSeries(groupIntoSeries(backups)).filter(
    ({ clusterId }) => clusterId !== client.id && !heldIds.includes(clusterId),
  );
  for (const { clusterId, newest } of others)
    recorder.warn('cluster-ambiguous', describeOtherCluster(clusterId, newest, store));
  return backups.flatMap(({ manifest }) => (manifest.cluster.id === client.id ? manifest : []));
}

const describeOtherCluster = (id: string, newest: string, { location }: Store): string =>
  `ignored backups of another cluster in ${location} (ID ${id}, for example ${newest}). If that cluster still exists, give ` +
  'each cluster its own CLUSTER_NAME. In any case, move those backups elsewhere';

/** How many resources the report and the metrics name. */
const NAMED_RESOURCES = 50;

/** What the report says about objects. */
function buildObjectsReport({ byResource, total }: ObjectCounts): ObjectsReport {
  const largest = [...byResource].toSorted(([, a], [, b]) => b - a).slice(0, NAMED_RESOURCES);
  const events = byResource.get('events') ?? 0;
  return {
    total,
    byResource: Object.fromEntries(largest),
    resources: largest.map(([resource, count]) => ({ resource, count })),
    ...(events > total / 2 && {
      note: `${Math.floor((events / total) * 100)} % of all objects are Events: ${EVENTS_ADVICE}`,
    }),
  };
}

/** Counts the objects in a backup. A resource that has only history left has none. */
export function countBackupObjects({ resources }: Pick<Usage, 'resources'>): ObjectCounts {
  const objects = resources.filter(({ resource, keys }) => resource !== OTHER_KEYS && keys > 0);
  const named = objects.filter(({ resource }) => resource !== OTHER);
  return {
    byResource: new Map(named.map(({ resource, keys }) => [resource, keys])),
    total: objects.reduce((sum, { keys }) => sum + keys, 0),
  };
}
