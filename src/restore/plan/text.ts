import { formatJoinCommand } from '../../etcd/join-command.ts';
import { alignColumns, formatBytes, formatCount, formatWhen } from '../../util/format.ts';
import type { OwnData, RecoverableData } from '../data/member-data.ts';
import type { LocalMember } from '../host/member.ts';
import type { Journal } from '../journal.ts';
import type { ContentDifference } from '../preflight/compare.ts';
import type { Snapshot } from '../source.ts';
import type { StaticPod } from '../host/static-pods.ts';
import type { Target } from '../target.ts';
import { estimatePeakBytes, type RestorePlan } from './backup.ts';
import { describeUnaskedPeers, type Diagnosis } from './diagnosis.ts';
import { listFootprint } from './footprint.ts';
import { extractAddress, formatInitialCluster, formatMembers, type Peer, toPeer } from './members.ts';
import { adviseOnDataDir } from './outage.ts';
import { describeDataState, formatRevision } from './source.ts';

/** The maximum number of names in each list. */
const MAX_NAMED = 10;

/** The basis of `estimateDuration`: the usual time for stopping and starting, and etcdutl's speed. */
const RESTART_SECONDS = { kubernetes: 45, etcd: 15 };
const BYTES_PER_SECOND = 150e6;

const STOP_CONTROLLERS =
  'cd /etc/kubernetes && mkdir -p stopped-for-restore && mv manifests/kube-controller-manager.yaml manifests/kube-scheduler.yaml stopped-for-restore/';

const RKE2_NOTICE =
  'The static pods above are removed through the container runtime, and rke2 creates them again. Other pods keep running. ' +
  'This is untested on a real RKE2.';

/** The table at the top of every plan. */
function formatRows(
  target: Target,
  { hasData }: Diagnosis,
  method: Journal['method'],
  first: string[][],
  more: string[][] = [],
): string {
  const { node, member, k3s, home } = target;
  const rows = [
    ...first,
    ['NODE', `${member.name}, ${describeEtcd(target)}`],
    ...more,
    ...listFootprint(target, method),
    ['OLD DATA', hasData ? `kept, in ${node.toHostPath(home)}` : 'none'],
  ];
  return formatParagraphs(alignColumns(rows).join('\n'), k3s?.program === 'rke2' && RKE2_NOTICE);
}

/** Joins the paragraphs that apply. */
export const formatParagraphs = (...paragraphs: (string | false | undefined)[]): string =>
  paragraphs.flatMap((text) => (text ? `${text.trimEnd()}\n\n` : [])).join('');

export function describeBackupPlan(
  plan: RestorePlan,
  target: Target,
  diagnosis: Diagnosis,
  now: Date,
  isAccepted = false,
): string {
  const { snapshot, compared, notCompared, validUntil, members, foreignTokens } = plan;
  const space = `${formatBytes(estimatePeakBytes(snapshot, Boolean(target.k3s)))} in ${target.node.toHostPath(target.home)}`;
  const table = formatRows(
    target,
    diagnosis,
    'backup',
    [
      ['BACKUP', snapshot.name],
      ...(snapshot.backup ? [['TAKEN', describeAge(snapshot.backup, now)]] : []),
      ['REVISION', String(plan.revision)],
    ],
    [
      ['MEMBERS', formatInitialCluster(members)],
      ['NEEDS', `${space}; about ${estimateDuration(target, snapshot.bytes)} in total`],
      ...(validUntil ? [['CERTIFICATES', `valid until ${validUntil.toISOString().slice(0, 10)}`]] : []),
    ],
  );
  return formatParagraphs(
    table,
    compared.difference === undefined
      ? notCompared !== undefined && `The backup could not be compared with the current data: ${notCompared}`
      : describeDifference(compared.difference),
    compared.requiredWebhooks.length > 0 &&
      `Nothing can be created until these webhooks from the backup respond: ${shorten(compared.requiredWebhooks)}`,
    foreignTokens.length > 0 &&
      `Secrets with tokens that the API server will refuse, because it has a different service account key (sa.pub): ${shorten(foreignTokens)}`,
    plan.keyWarning,
    plan.lostData &&
      `etcd on this node lost its data, and started a new cluster. ${adviseOnDataDir(target.member.dataDir)}`,
    ...plan.files.map(({ path }) => `${path} will be created from the backup.`),
    ...describeConsequences(target, diagnosis, isAccepted, compared.isKubernetes),
  );
}

export function describeRecoveryPlan(
  target: Target,
  diagnosis: Diagnosis,
  data: RecoverableData,
  now: Date,
  isAccepted = false,
): string {
  const source = data.wal
    ? 'the data of this member'
    : `${target.node.toHostPath(data.database)}, without the WAL`;
  return formatParagraphs(
    formatRows(target, diagnosis, 'from-member', [
      ['RECOVERS', `${source}: ${formatRevision(data)}`],
      ...(data.modifiedAt ? [['WRITTEN', formatWhen(data.modifiedAt.toISOString(), now)]] : []),
    ]),
    data.wal
      ? 'The data is verified first, and stored as a backup if a store is reachable.'
      : 'A database alone can lack the last writes. Its structure is intact, but it has no checksum, so a damaged value cannot be detected.',
    diagnosis.peers.length > 0 &&
      'Writes that only other members received are lost. If you can start a majority of the members instead, nothing is lost.',
    ...describeConsequences(target, diagnosis, isAccepted),
  );
}

export const describeJoinPlan = (target: Target, diagnosis: Diagnosis): string =>
  formatParagraphs(
    formatRows(target, diagnosis, 'join', [
      ['JOINS', `the restored or healthy cluster that it finds among ${formatMembers(diagnosis.peers)}`],
    ]),
    'This member starts without data as a learner, copies the data, and is promoted. It replaces any member with its address.',
    diagnosis.own.members.length === 1 &&
      `etcd on this node knows no other member, so it may have started empty. ${adviseOnDataDir(target.member.dataDir)}`,
    diagnosis.isHealthy &&
      'etcd on this node is healthy now. It joins only a cluster that replaces the current one.',
    diagnosis.healthyCluster?.problem !== undefined &&
      `A join may not help: ${describeUnaskedPeers(diagnosis.healthyCluster)}`,
  );

/** For the plan of a join. A restored cluster has a raised revision, so only the operator can tell which data is newer. */
export function describeDataSetAside(
  { isHealthy, healthyCluster }: Diagnosis,
  own: OwnData,
  now: Date,
): string {
  const data = typeof own === 'string' ? undefined : own;
  const written = data?.modifiedAt
    ? ` It was last written ${formatWhen(data.modifiedAt.toISOString(), now)}.`
    : '';
  const isReplaced = !isHealthy && healthyCluster?.id !== undefined && healthyCluster.id !== data?.clusterId;
  const advice =
    data?.wal && isReplaced
      ? ' If it has writes that you need and that the restored data lacks, answer no, and run etcd-upkeep restore --from-member ' +
        '--replace-healthy here. That discards what was written since the restore.'
      : '';
  return `The join sets the data of this member aside. That data ${describeDataState(own)}.${written}${advice}\n\n`;
}

/** Whether an API server also uses the members on other nodes, as on Kubespray. */
export const usesSeveralMembers = ({ getFlag }: StaticPod): boolean =>
  (getFlag('etcd-servers') ?? '').includes(',');

/** What the start of a new cluster means for the other nodes. */
function describeConsequences(
  { member, pods, k3s }: Target,
  { peers, silent }: Diagnosis,
  isAccepted: boolean,
  isKubernetes = false,
): (string | false)[] {
  const server = pods.get('kube-apiserver');
  const servesOtherNodes = server
    ? peers.length > 0 && usesSeveralMembers(server)
    : isKubernetes && !k3s && !member.isUnprovisioned;
  return [
    peers.length > 0 &&
      `This node starts alone, once the other members have no quorum. On ${formatNames(peers)}, run: ${formatJoinCommand(toPeer(member))}`,
    silent.length > 0 &&
      `No response from ${formatMembers(silent)}. If a majority of the old members starts again, it forms a second cluster. ` +
        'Keep those machines away from clients until they have joined.',
    k3s !== undefined &&
      `${k3s.program} starts its controllers together with etcd. They act on the restored data at once, and kubelets stop pods that it does not list.`,
    servesOtherNodes &&
      `The API servers of other nodes use this member, so their controllers would act on the restored data at once. First stop them on every other control-plane node:\n\n  ${STOP_CONTROLLERS}\n\n` +
        'restore --accept starts them again. On a node without etcd, move the files back yourself.',
    server !== undefined &&
      (isAccepted
        ? 'The controllers, kubelets and operators act on the restored data as soon as the API server is up, and kubelets stop pods that it does not list.'
        : 'The controller manager and the scheduler of this node wait for --accept. Kubelets and operators do not: they act on the restored ' +
          'data as soon as the API server is up, and kubelets stop pods that it does not list.'),
  ];
}

export const formatNames = (peers: readonly Peer[]): string =>
  peers.map(({ name, peerUrls }) => name || peerUrls.join()).join(' and ');

const describeAge = ({ takenAt, etcdVersion, cluster }: NonNullable<Snapshot['backup']>, now: Date) =>
  `${formatWhen(takenAt, now)}, of ${cluster} with etcd ${etcdVersion}`;

function describeEtcd({ member, k3s }: Target): string {
  if (k3s) return `a server of ${k3s.program}`;
  if (member.isUnprovisioned) return 'on which etcd is not set up yet';
  return `etcd ${member.version ?? 'of an unknown version'}, ${member.unit === undefined ? 'a static pod' : 'a systemd unit'}`;
}

/** The time for all copies of the data, and for the restart. */
const estimateDuration = ({ pods, k3s }: Target, bytes: number): string =>
  `${Math.round(RESTART_SECONDS[pods.size > 0 || k3s ? 'kubernetes' : 'etcd'] + (3 * bytes) / BYTES_PER_SECOND)} s`;

const HEAD = ['RESOURCE', 'REMOVED', 'RESTORED', 'REVERTED'];

function describeDifference({ resources, named }: ContentDifference): string {
  if (resources.length === 0) return 'The backup does not differ from the current data.\n';
  const rows = resources.map(({ resource, gone, back, older }) => [
    resource,
    ...[gone, back, older].map(formatCount),
  ]);
  const lists = [...named].flatMap(([resource, { gone, back }]) => [
    ...(gone.length > 0 ? [`${resource} that will be gone: ${shorten(gone)}`] : []),
    ...(back.length > 0 ? [`${resource} that come back: ${shorten(back)}`] : []),
  ]);
  return [
    'What will happen to the data (created since the backup, deleted since, changed since):',
    '',
    ...alignColumns([HEAD, ...rows]),
    '',
    ...lists,
    '',
  ].join('\n');
}

const shorten = (names: readonly string[]): string =>
  names.length <= MAX_NAMED
    ? names.join(', ')
    : `${names.slice(0, MAX_NAMED).join(', ')} and ${formatCount(names.length - MAX_NAMED)} more`;

/** A run with the backup's settings could delete backups, stop encrypting, or use an old store. */
export const REAPPLY_RELEASE =
  "If you have changed etcd-upkeep's Helm values or Secrets since the backup, apply them again now: the restore has reverted " +
  'them, and the CronJobs can start a run with the old ones.';

/** The steps that are left to the operator after a new cluster has started. */
export function listNextSteps(
  { member, pods, k3s }: Target,
  { silent }: Diagnosis,
  plan?: RestorePlan,
): string[] {
  const isKubernetes = pods.size > 0 || k3s || plan?.compared.isKubernetes;
  const { difference, requiredWebhooks = [] } = plan?.compared ?? {};
  const foreignTokens = plan?.foreignTokens ?? [];
  const list = (resource: string, fate: 'gone' | 'back'): string =>
    shorten(difference?.named.get(resource)?.[fate] ?? []);
  const [lostVolumes, oldVolumes] = [list('persistentvolumes', 'gone'), list('persistentvolumes', 'back')];
  const [newNodes, oldNodes] = [list('nodes', 'gone'), list('nodes', 'back')];
  const restart = k3s
    ? `Restart every agent: systemctl restart ${k3s.program}-agent`
    : 'Restart kubelet on every node, workers too: systemctl restart kubelet';
  return [
    member.isUnprovisioned && describeSetUp(member),
    k3s?.isEnabled === false && `Start ${k3s.program} at every boot: systemctl enable ${member.unit}`,
    member.isUnprovisioned &&
      plan?.hasAlarms &&
      'The backup carries an alarm, so etcd will refuse writes. Once etcd runs: etcdctl defrag && etcdctl alarm disarm. If the file grows instead, raise the quota',
    isKubernetes &&
      (member.isUnprovisioned || silent.length > 0) &&
      'Run kubectl delete node for each node that is lost for good. Until then, a Job that ran on it can block scheduled backups.',
    isKubernetes && `${restart}. Otherwise pods keep running that the cluster does not know.`,
    requiredWebhooks.length > 0 &&
      `Nothing can be created until these webhooks respond: ${shorten(requiredWebhooks)}`,
    foreignTokens.length > 0 &&
      `Recreate these Secrets, whose tokens the API server refuses: ${shorten(foreignTokens)}`,
    lostVolumes && `These volumes still exist, but no object refers to them: ${lostVolumes}`,
    oldVolumes && `These volumes are listed again, but their data may be gone: ${oldVolumes}`,
    newNodes && `These nodes joined since, and register again when kubelet restarts: ${newNodes}`,
    oldNodes && `These nodes were not in the replaced data, and are listed again: ${oldNodes}`,
    plan?.compared.isKubernetes && REAPPLY_RELEASE,
    'Take a backup.',
    plan?.snapshot.name.endsWith('.age') && 'If you copied the age key to this node, remove that copy.',
  ].flatMap((step) => step || []);
}

/** kubeadm refuses a directory with data unless it is told to ignore that. */
const describeSetUp = ({ name, peerUrls }: LocalMember): string =>
  'Point the control-plane endpoint to this machine. Then run the following command with --config and the original ClusterConfiguration, ' +
  'because kubeadm overwrites the restored one, and has no flags for encryption at rest, OIDC or the quota. In that file, set ' +
  'nodeRegistration.name and localAPIEndpoint.advertiseAddress of an InitConfiguration instead of the last two flags. Without such a ' +
  'file, add the flags of the original installation, such as --control-plane-endpoint: ' +
  `kubeadm init --ignore-preflight-errors=DirAvailable--var-lib-etcd --node-name=${name} ` +
  `--apiserver-advertise-address=${extractAddress(peerUrls)}`;
