import { isMostlyLeases, LEASES_ADVICE, OTHER, OTHER_KEYS } from '../../bolt/usage/usage.ts';
import { formatBytes, formatDuration } from '../../util/format.ts';
import type { Census } from '../observe/census.ts';
import { findFigures, type PastBackup, type Sample, type Space } from './space.ts';
import type { Growth } from './growth.ts';

/** What fills a database, for the warning and the metrics. What is not known is left out. */
export interface TopResource extends Growth {
  /** The resource or the key prefix that takes the most space, or `(etcd leases)`. */
  resource: string;
  /** The same as `resource`, if that is a key prefix. */
  prefix?: string;
  /** The namespace with the most objects of the resource. */
  namespace?: string | undefined;
  count: number;
  /** The change of `count` since the last backup. */
  growth?: number | undefined;
  usualCause?: string | undefined;
}

/** With this part of the new keys, a resource is the largest even without their sizes. */
const FLOOD_SHARE = 0.99;

/** Finds the live data that takes the most space; undefined if the sample leaves that open. */
export async function findTopResource(
  census: Census,
  { liveByGroup, unexplained }: Space,
  sample: Sample | undefined,
  past: PastBackup | undefined,
): Promise<TopResource | undefined> {
  const usage = past?.usage;
  const [[resource, bytes] = ['', 0]] = [...liveByGroup].toSorted(([, a], [, b]) => b - a);
  if (usage?.leases && isMostlyLeases(usage) && usage.leases.bytes > bytes)
    return { resource: '(etcd leases)', count: usage.leases.count, usualCause: LEASES_ADVICE };
  const count = census.byGroup.get(resource);
  if (count === undefined) return undefined;
  const countNewKeys = (group: string): number =>
    (census.byGroup.get(group) ?? 0) - (findFigures(past, group)?.keys ?? 0);
  // A compaction can interrupt the sample. The size of the new keys that it has left out is then a guess.
  const guessed = [...census.byGroup.keys()].filter(
    (group) => group !== OTHER && !sample?.groups.has(group) && countNewKeys(group) > 0,
  );
  const guessedKeys = guessed.reduce((sum, group) => sum + countNewKeys(group), 0);
  const isOpen = guessed.includes(resource)
    ? countNewKeys(resource) < FLOOD_SHARE * guessedKeys
    : guessedKeys > 0 && unexplained >= bytes;
  if (isOpen) return undefined;
  const growth = usage && countNewKeys(resource);
  if (census.byPrefix.has(resource)) return { resource, prefix: resource, count, growth };
  if (resource === OTHER_KEYS) {
    const found = await census.findNewPrefix();
    return found ? { resource: found.prefix, ...found } : { resource, count, growth };
  }
  const namespace = await census.findLargestNamespace(resource);
  return { resource, namespace, count, growth, usualCause: findUsualCause(resource) };
}

/** What fills the database. @param scope the result of `formatScope` */
export function describeTopResource(
  { resource, namespace, count, growth, ...more }: TopResource,
  scope: string,
): string {
  const { growthBytes = 0, secondsUntilQuota, usualCause: cause } = more;
  const facts = [
    `${count} ${more.prefix === undefined ? '' : 'keys with the prefix '}${resource}${namespace === undefined ? '' : `, most of them in the namespace ${namespace}`}`,
    growth !== undefined &&
      `${Math.abs(growth)} ${growth < 0 ? 'fewer' : 'more'} than in the last backup${scope}`,
    growthBytes > 0 && `${formatBytes(growthBytes)} more in use since then`,
    secondsUntilQuota !== undefined && `the quota is reached in about ${formatDuration(secondsUntilQuota)}`,
    cause !== undefined && `usual cause: ${cause}`,
  ];
  return facts.filter((fact) => fact !== false).join('; ');
}

/** What usually fills a database with objects of a resource, and what to do about it. */
const CAUSES: readonly { resource: RegExp; cause: string }[] = [
  {
    resource: /^events(\.|$)/,
    cause:
      'a controller that fails and retries keeps creating Events: check the newest with kubectl get events -A, and ' +
      "stop that controller. kube-apiserver's --event-ttl sets how long they are kept",
  },
  {
    resource: /\.(reports\.)?kyverno\.io$|^(cluster)?policyreports\./,
    cause:
      "Kyverno's reports are not cleaned up: update Kyverno, or disable the reports that you do not need",
  },
  {
    resource: /^(certificaterequests|orders|challenges)\.(acme\.)?cert-manager\.io$/,
    cause:
      'two Certificates write the same Secret, so cert-manager keeps requesting new ones: give each its own Secret',
  },
  {
    resource: /^cilium(identities|endpoints)\./,
    cause:
      "labels that change with every pod create a new Cilium identity each time: exclude them with Cilium's labels option",
  },
  {
    resource: /^secrets$/,
    cause:
      'Helm keeps a Secret for each revision of a release: delete old ones (names that begin with sh.helm.release), and ' +
      'limit them with helm upgrade --history-max',
  },
  {
    resource: /^(pods|jobs|replicasets)$/,
    cause:
      'finished Jobs or old ReplicaSets accumulate: set ttlSecondsAfterFinished and revisionHistoryLimit, and delete the finished ones',
  },
];

/** The usual cause of a resource that fills a database; undefined if none is known. */
export const findUsualCause = (resource: string): string | undefined =>
  CAUSES.find((known) => known.resource.test(resource))?.cause;
