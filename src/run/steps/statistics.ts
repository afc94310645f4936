import { OPENSHIFT_KUBERNETES_PREFIX, OPENSHIFT_PREFIX } from '../../bolt/usage/prefixes.ts';
import { EVENTS_ADVICE, OTHER, OTHER_KEYS, type Usage } from '../../bolt/usage/usage.ts';
import { KeyReader } from '../../etcd/client/key-reader.ts';
import { countObjects, type ObjectCounts } from '../../etcd/client/objects.ts';
import { withAbort } from '../../util/async.ts';
import { ANALYSIS_TIMEOUT_MS, tryAnalysis } from '../analysis.ts';
import type { Run } from '../context.ts';
import { forecastFromBackups } from '../forecast.ts';
import type { ObjectsReport } from '../state.ts';

/** Counts the objects in the cluster. That is only for the report, so a failure is a warning. */
export async function collectStatistics(run: Run): Promise<void> {
  const { recorder } = run;
  await tryAnalysis(run, 'objects were not counted', async (signal) => {
    const counts = await readObjectCounts(run, signal);
    recorder.record({ objects: counts && buildObjectsReport(counts) });
    if (counts?.total === 0) warnOfOtherPrefix(run);
  });
  // A backup makes the forecast itself, for its manifest.
  if (recorder.state.backup === undefined) await forecastFromBackups(run);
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
  const reader = connection && new KeyReader(connection, { timeLimitMs: ANALYSIS_TIMEOUT_MS });
  return reader && withAbort(countObjects(reader.readPage, config.objectPrefix), signal);
}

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
