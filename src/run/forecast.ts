import { createEntry, isComplete, readCatalog } from '../backup/catalog.ts';
import {
  computeForecast,
  FORECAST_RUNS,
  type PastBackup,
  readRecentManifests,
  selectForForecast,
  toManifestForecast,
  toPastRun,
} from '../backup/forecast.ts';
import type { Manifest } from '../backup/manifest.ts';
import { findNewestSeries, findRivals, groupIntoSeries } from '../backup/validate.ts';
import { getVoters } from '../etcd/types.ts';
import type { Store } from '../storage/store.ts';
import { tryAnalysis } from './analysis.ts';
import type { Run } from './context.ts';
import { estimateReturningHistory } from './plan/history.ts';
import { listMembersWithAssumedQuota } from './plan/quota.ts';

/**
 * Forecasts from the recent backups when the quota is reached, and warns of other clusters' backups among them.
 * @param current the run's backup, before it is published
 * @returns the fields of its manifest that save `fleet` from reading the same backups again
 */
export function forecastFromBackups(
  run: Run,
  current?: Manifest,
  limitMs?: number,
): Promise<Pick<Manifest, 'forecast' | 'sharesName'> | undefined> {
  const { client, cluster, config, recorder } = run;
  async function analyze(signal: AbortSignal) {
    const backups = await readRecentBackups(run, current, signal);
    warnOfOtherClusters(run, backups);
    const shared = findRivals(groupIntoSeries(backups)).length > 0 && { sharesName: true as const };
    const own = backups.flatMap(({ manifest }) => (manifest.cluster.id === client.id ? manifest : []));
    recorder.record({ returningHistoryBytes: estimateReturningHistory(cluster, own) });

    const quotas = getVoters(cluster).flatMap(({ id }) => recorder.state.quotas.get(id) ?? []);
    // The days until an assumed quota would be a guess.
    if (quotas.length === 0 && listMembersWithAssumedQuota(cluster, config).length > 0) return { ...shared };
    const smallest = quotas.length > 0 ? Math.min(...quotas) : undefined;
    const forecast = computeForecast(own.flatMap(toPastRun), smallest, new Date().getTime());
    recorder.record({ forecast });
    return { ...shared, ...toManifestForecast(forecast) };
  }
  return tryAnalysis(run, 'earlier backups were not read, so there is no forecast', analyze, limitMs);
}

/** How many backups the log names that the forecast cannot use. */
const NAMED_IN_LOG = 50;

/** Reads the manifests of the newest backups in the cluster's directory. Newest first. */
async function readRecentBackups(
  { clusterName, log, store }: Run,
  current: Manifest | undefined,
  signal: AbortSignal,
): Promise<PastBackup[]> {
  const repository = { store: store.withSignal(signal), cluster: clusterName };
  const stored = (await readCatalog(repository.store)).filter(isComplete);
  const entry = current && createEntry(current.name);
  const own = entry ? [{ entry, manifest: current }] : [];
  const wanted = selectForForecast(entry ? [entry, ...stored] : stored).slice(own.length);
  const { backups, leftOut } = await readRecentManifests(repository, wanted, FORECAST_RUNS - own.length);
  for (const { name, problem } of leftOut.slice(0, NAMED_IN_LOG))
    log.warn({ backupName: name, reason: problem }, 'backup left out of the forecast');
  return [...own, ...backups];
}

function warnOfOtherClusters({ client, recorder, store }: Run, backups: readonly PastBackup[]): void {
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
}

const describeOtherCluster = (id: string, newest: string, { location }: Store): string =>
  `ignored backups of another cluster in ${location} (ID ${id}, for example ${newest}). If that cluster still exists, give ` +
  'each cluster its own CLUSTER_NAME. In any case, move those backups elsewhere';
