import { join } from 'node:path';
import { alignedLines, formatBytes, formatCount, formatDuration, formatWhen } from '../../util/text.ts';
import { neededBytes } from '../data/build.ts';
import type { Difference } from './compare.ts';
import type { RestorePlan } from './plan.ts';
import { formatInitialCluster } from '../data/members.ts';
import { SET_UP } from '../host/new-machine.ts';
import type { Target } from '../target.ts';

/** The most names in each list. */
const MAX_NAMED = 10;

/** What stopping and starting usually take, and how fast etcdutl copies. For an estimate. */
const RESTART_SECONDS = 20;
const BYTES_PER_SECOND = 150e6;

/** What a restore would do, for the operator to say yes to. */
export function describePlan(plan: RestorePlan, target: Target, now: Date): string {
  const { snapshot, compared, notCompared, validUntil, peers, hasData } = plan;
  const { node, member, pods, data } = target;
  const files = [...pods.values()].map(({ file }) => file).join(', ');
  const rows = [
    ['BACKUP', snapshot.name],
    ...(snapshot.backup === undefined ? [] : [['TAKEN', describeAge(snapshot.backup, now)]]),
    ['NODE', `${member.name}, ${describeEtcd(target)}`],
    ['MEMBERS', formatInitialCluster(peers)],
    [
      'NEEDS',
      `${formatBytes(neededBytes(snapshot))} in ${node.toHostPath(data)}; about ${estimate(snapshot.bytes)} in all`,
    ],
    ...(validUntil === undefined
      ? []
      : [['CERTIFICATES', `valid until ${validUntil.toISOString().slice(0, 10)}`]]),
    ...(files === '' ? [] : [['STOPS', `${files} in ${node.toHostPath(node.manifests)}`]]),
    ...(member.unit === undefined ? [] : [['STOPS', `the systemd unit ${member.unit}`]]),
    ['OLD DATA', hasData ? `kept, beside ${join(node.toHostPath(data), 'member')}` : 'none'],
  ];
  const difference =
    compared.difference === undefined
      ? `The backup could not be compared with the present data${notCompared === undefined ? ': there are none' : `: ${notCompared}`}\n`
      : describeDifference(compared.difference);
  const webhooks = compared.requiredWebhooks.length
    ? `\nNothing can be created until these webhooks of the backup respond: ${shorten(compared.requiredWebhooks)}\n`
    : '';
  const tokens = plan.foreignTokens.length
    ? `\nSecrets with tokens that the API server will refuse, because its service account key (sa.pub) is another one: ${shorten(plan.foreignTokens)}\n`
    : '';
  return `${alignedLines(rows).join('\n')}\n\n${difference}${webhooks}${tokens}${describeMembers(plan)}`;
}

/** What the operator should know of `MEMBERS`. */
function describeMembers({ lostData, morePeers, peers }: RestorePlan): string {
  if (lostData)
    return '\netcd on this node lost its data, and started a new cluster. MEMBERS are those of the backup.\n';
  if (morePeers.length === 0) return '';
  return (
    `\nThe backup has ${morePeers.length} members, and MEMBERS has ${peers.length}. If one is missing, do not continue: name ` +
    `all of them. For those of the backup, add\n  --initial-cluster ${formatInitialCluster(morePeers)}\n`
  );
}

const describeAge = (
  { takenAt, etcdVersion, cluster }: { takenAt: string; etcdVersion: string; cluster: string },
  now: Date,
) => `${formatWhen(takenAt, now)}, of ${cluster} with etcd ${etcdVersion}`;

const describeEtcd = ({ member }: Target): string =>
  member.isFuture
    ? 'on which etcd is not set up yet'
    : `etcd ${member.version ?? 'of an unknown version'}, ${member.unit === undefined ? 'a static pod' : 'a systemd unit'}`;

/** All copies of the data and the restart. */
const estimate = (bytes: number): string => formatDuration(RESTART_SECONDS + (3 * bytes) / BYTES_PER_SECOND);

const HEAD = ['RESOURCE', 'GONE', 'BACK', 'OLDER'];

function describeDifference({ resources, named }: Difference): string {
  if (resources.length === 0) return 'The backup holds the same objects as the present data.\n';
  const rows = resources.map(({ resource, gone, back, older }) => [
    resource,
    ...[gone, back, older].map(formatCount),
  ]);
  const lists = [...named].flatMap(([resource, { gone, back }]) => [
    ...(gone.length > 0 ? [`${resource} that will be gone: ${shorten(gone)}`] : []),
    ...(back.length > 0 ? [`${resource} that come back: ${shorten(back)}`] : []),
  ]);
  return [
    'What will happen to the objects (created since the backup, deleted since, changed since):',
    '',
    ...alignedLines([HEAD, ...rows]),
    '',
    ...lists,
    '',
  ].join('\n');
}

const shorten = (names: readonly string[]): string =>
  names.length <= MAX_NAMED
    ? names.join(', ')
    : `${names.slice(0, MAX_NAMED).join(', ')} and ${formatCount(names.length - MAX_NAMED)} more`;

/** What no program on this node can do. It is shown at the end. */
export function listNextSteps({ compared, foreignTokens }: RestorePlan, { member }: Target): string[] {
  const { difference, requiredWebhooks } = compared;
  const list = (resource: string, fate: 'gone' | 'back'): string =>
    shorten(difference?.named.get(resource)?.[fate] ?? []);
  const [lostVolumes, oldVolumes] = [list('persistentvolumes', 'gone'), list('persistentvolumes', 'back')];
  const [newNodes, oldNodes] = [list('nodes', 'gone'), list('nodes', 'back')];
  return [
    ...(member.isFuture ? [SET_UP] : []),
    'Restart kubelet on every node, workers too: systemctl restart kubelet. Otherwise pods keep running that the cluster does not know.',
    ...(requiredWebhooks.length > 0
      ? [`Nothing can be created until these webhooks respond: ${shorten(requiredWebhooks)}`]
      : []),
    ...(foreignTokens.length > 0
      ? [`Recreate these Secrets, whose tokens the API server refuses: ${shorten(foreignTokens)}`]
      : []),
    ...(lostVolumes === ''
      ? []
      : [`These volumes still exist, but no object refers to them: ${lostVolumes}`]),
    ...(oldVolumes === ''
      ? []
      : [`These volumes are listed again, but their data may be gone: ${oldVolumes}`]),
    ...(newNodes === ''
      ? []
      : [`These nodes joined since, and register again when kubelet restarts: ${newNodes}`]),
    ...(oldNodes === '' ? [] : [`These nodes were removed since, and are listed again: ${oldNodes}`]),
    'Take a backup.',
  ];
}
