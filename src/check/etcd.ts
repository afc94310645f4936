import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect, type ConnectionOptions } from 'node:tls';
import { RENEW } from '../config/certificates.ts';
import type { Config } from '../config/config.ts';
import { type Diagnostic, EXIT, Failure, formatError, listMessages, toExitCode } from '../errors.ts';
import { isAtNoSpace } from '../etcd/alarms.ts';
import { readLocalRange } from '../etcd/client/keys.ts';
import { buildTlsOptions, extractIpAddress } from '../etcd/client/tls.ts';
import { type ClusterClient, discover } from '../etcd/cluster/discover.ts';
import { readMembers } from '../etcd/cluster/members.ts';
import { accessDeniedError, toEtcdError } from '../etcd/errors.ts';
import { type ClusterStatus, formatMember, getVoters, type Member } from '../etcd/types.ts';
import { explainDisabledDefrag, listSettingAdvice } from '../run/plan/advice.ts';
import { computeDiskReserve, listUndecided } from '../run/plan/defragment.ts';
import { describeComparison } from '../run/plan/health.ts';
import { describePause } from '../run/plan/pause.ts';
import { createPlan, listAllWarnings } from '../run/plan/plan.ts';
import { expectsChange, predictRun } from '../run/plan/predict.ts';
import { adviseOnQuota, findFullestMember, formatQuotaUsage, getWarningUsage } from '../run/plan/quota.ts';
import { readCluster } from '../run/steps/inspect.ts';
import { DAY_MS } from '../util/async.ts';
import { LOCK_KEY } from '../util/etcd-keys.ts';
import { formatBytes, formatWhen, pluralize } from '../util/format.ts';
import { withTrust } from '../util/trust.ts';
import { attempt, failed, failedWith, type Finding, passed, skipped, warned } from './finding.ts';

export interface EtcdResult {
  findings: Finding[];
  clusterId?: string;
  /** Missing if etcd did not respond, or refused a request. */
  cluster?: ClusterStatus;
  /** Set together with `cluster`. */
  client?: ClusterClient;
}

/** Tests the members, the permissions and the state of the cluster. It only reads. `stack` closes the client. */
export async function checkEtcd(
  config: Config,
  stack: DisposableStack,
  signal: AbortSignal,
): Promise<EtcdResult> {
  const found = await attempt(discover(config.etcd, signal));
  if (found instanceof Failure) return { findings: [failedWith('etcd', found)] };
  const client = stack.use(found);
  const cluster = await attempt(readCluster(config, client, signal, { isReadOnly: true }));
  const members = cluster instanceof Failure ? await readMembers(client, signal) : cluster.members;
  const perMember = await Promise.all(
    members
      .toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
      .map(async (member) => [
        checkHealth(member),
        ...(await checkPermissions(member, client)),
        ...(await checkServerCertificate(member, config.etcd, signal)),
      ]),
  );
  const findings = perMember.flat();
  if (cluster instanceof Failure) {
    const isReported = findings.some(({ exitCode }) => exitCode === toExitCode(cluster));
    findings.push(
      isReported ? skipped('cluster', 'the permissions are missing') : failedWith('cluster', cluster),
    );
    return { findings, clusterId: client.id };
  }
  findings.push(
    ...checkPlan(cluster, config),
    ...(await checkLock(cluster, client)),
    ...checkQuota(cluster, config),
    ...checkDisk(cluster),
  );
  return { findings, clusterId: client.id, cluster, client };
}

function checkHealth({ name, id, learner, endpoint, status, problem }: Member): Finding {
  const row = `member ${name || id}`;
  if (problem !== undefined)
    return learner
      ? warned(row, problem.code, problem.message)
      : failed(row, problem.code, problem.message, EXIT.partial);
  return passed(row, `etcd ${status?.version} at ${endpoint}${learner ? ', a learner' : ''}`);
}

/**
 * Requests the hash of a revision that does not exist. etcd first checks the root role, as for a snapshot or a defragmentation,
 * and then refuses the revision without any work. Each member decides alone, so this needs no quorum.
 */
async function checkPermissions(
  member: Member,
  { connections, settings }: ClusterClient,
): Promise<Finding[]> {
  const connection = connections.get(member.id);
  if (connection === undefined || member.status === undefined || member.learner) return [];
  const row = `permissions ${member.name}`;
  const error = await connection
    .hashKV(Number.MAX_SAFE_INTEGER, settings.commandTimeoutMs)
    .then(() => undefined, toEtcdError);
  if (error === undefined || error.code === 'future-revision')
    return [passed(row, 'allowed to back up, compact and defragment')];
  if (error.code !== 'access') return [warned(row, error.errorCode, `could not be tested: ${error.message}`)];
  const { message } = accessDeniedError(connection.endpoint, error);
  const byCertificate = settings.credentials === undefined && settings.tls?.cert !== undefined;
  const hint = byCertificate ? '. Without ETCDCTL_USER, the user is the common name of ETCDCTL_CERT' : '';
  return [failed(row, 'etcd-access-denied', `${message}${hint}`, EXIT.configuration)];
}

/** A member's problem is in the member's own row. */
const isOfCluster = ({ subject }: Diagnostic): boolean => subject === undefined;

/** Reports the problems and warnings of a run's plan, and the steps that the run would refuse. */
function checkPlan(cluster: ClusterStatus, config: Config): Finding[] {
  const plan = createPlan(cluster, config);
  const findings = [
    ...plan.problems
      .filter(isOfCluster)
      .map(({ code, message }) => failed('cluster', code, message, EXIT.partial)),
    ...listAllWarnings(plan)
      .filter(isOfCluster)
      .map(({ code, message }) => warned('cluster', code, message)),
  ];
  if (plan.problems.length === 0) {
    const { id, members, revision } = cluster;
    findings.unshift(
      passed(
        'cluster',
        `${id}: ${pluralize(members.length, 'member')}, revision ${revision}; ${describeComparison(cluster)}`,
      ),
    );
  }
  const pause = plan.steps.defragment.do ? describePause(cluster) : undefined;
  if (pause !== undefined) findings.push(passed('pause', pause));
  for (const [step, outcome] of Object.entries(predictRun(cluster, plan, config).steps)) {
    if (outcome.do || outcome.status !== 'refused') continue;
    if (step === 'backup') findings.push(failed(step, outcome.code, outcome.reason, EXIT.unreachable));
    // A problem refuses every later step, and has its own line.
    else if (plan.problems.length === 0)
      findings.push(failed(step, outcome.code, outcome.reason, EXIT.partial));
  }
  return findings;
}

/** The lock of a run in progress is normal. A key without a lease blocks every run. */
async function checkLock({ leaderId = '' }: ClusterStatus, client: ClusterClient): Promise<Finding[]> {
  const leader = client.connections.get(leaderId);
  if (leader === undefined) return [];
  try {
    const [held] = (await readLocalRange(leader, { key: Buffer.from(LOCK_KEY) })).kvs;
    if (held?.lease !== '0') return [];
    const why = `the key ${LOCK_KEY} has no lease, so it never expires. If no run is in progress, delete it`;
    return [failed('lock', 'lock-stuck', why, EXIT.locked)];
  } catch (error) {
    return [warned('lock', 'etcd-request-failed', `could not be read: ${toEtcdError(error).message}`)];
  }
}

function checkQuota(cluster: ClusterStatus, config: Config): Finding[] {
  const fullest = findFullestMember(cluster, config);
  const usage = fullest ? formatQuotaUsage(fullest) : 'no member reports a quota';
  // As in `status`, the alarm counts even if a run would disarm it.
  if (isAtNoSpace(cluster)) {
    const message = `NOSPACE is active: ${usage}. ${adviseOnRun(cluster, config)}`;
    return [failed('quota', 'etcd-nospace', message, EXIT.partial)];
  }
  if (fullest === undefined) return [skipped('quota', usage)];
  if (fullest.usage < getWarningUsage(config)) return [passed('quota', usage)];
  const advice = `${adviseOnRun(cluster, config)}, or ${adviseOnQuota(config)}`;
  const isOpen =
    createPlan(cluster, config).steps.defragment.do &&
    listUndecided(cluster, config).includes(fullest.member);
  const note = isOpen ? '. Only a run can measure whether a defragmentation would shrink the file' : '';
  return [warned('quota', 'quota-nearly-full', `${usage}. ${advice}${note}`)];
}

function adviseOnRun(cluster: ClusterStatus, config: Config): string {
  const advice = listSettingAdvice(cluster, config);
  const mayHelp = advice.length === 0 || expectsChange(cluster, createPlan(cluster, config), config);
  const start =
    explainDisabledDefrag(cluster, config)?.reason ?? (mayHelp ? 'Start a run to free space' : []);
  return [start, advice].flat().join('. ');
}

function checkDisk(cluster: ClusterStatus): Finding[] {
  const { disk, diskNote } = cluster;
  if (disk === undefined) return diskNote === undefined ? [] : [skipped('etcd disk', diskNote)];
  const owners = getVoters(cluster).filter(({ id }) => id === (disk.memberId ?? id));
  const needed = Math.max(0, ...owners.map((owner) => computeDiskReserve(owner)));
  const space = `${formatBytes(disk.free)} free, and a defragmentation needs at least ${formatBytes(needed)}`;
  const note = diskNote === undefined ? '' : `. ${diskNote}`;
  if (disk.free >= needed) return [passed('etcd disk', space + note)];
  const advice = `Free space on the disk of ${owners.map(formatMember).join(', ')}`;
  return [warned('etcd disk', 'etcd-disk-full', `${space}${note}. ${advice}`)];
}

/** As for the certificates in the configuration. */
const WARNING_MS = 14 * DAY_MS;

const describeExpiry = (end: Date): string => `valid until ${formatWhen(end.toISOString())}`;

/**
 * Reports when the client certificate and the CA expire. Expiry is only a warning, because etcd decides by its own clock.
 * @returns also the configuration's warnings that are not about these certificates
 */
export function checkOwnCertificates({ etcd: { tls }, warnings }: Config) {
  const findings: Finding[] = [];
  let otherWarnings = warnings;
  for (const [name, variable, pem] of [
    ['client certificate', 'ETCDCTL_CERT', tls?.cert],
    ['CA certificate', 'ETCDCTL_CACERT', tls?.ca],
  ] as const) {
    const blocks = pem?.toString().match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
    const ends = blocks.map((block) => new X509Certificate(block).validToDate.getTime());
    if (ends[0] === undefined) continue;
    const own = otherWarnings.filter(({ subject }) => subject === variable);
    otherWarnings = otherWarnings.filter((warning) => !own.includes(warning));
    // The client's file may continue with its chain. The CA's file may hold an old CA and its successor.
    const end = new Date(variable === 'ETCDCTL_CERT' ? ends[0] : Math.max(...ends));
    findings.push(
      own[0] ? warned(name, own[0].code, listMessages(own).join('; ')) : passed(name, describeExpiry(end)),
    );
  }
  return { findings, otherWarnings };
}

/** Reports when the certificate that a member presents expires. */
async function checkServerCertificate(
  { name, endpoint }: Member,
  { tls, dialTimeoutMs }: Config['etcd'],
  signal: AbortSignal,
): Promise<Finding[]> {
  if (tls === undefined || endpoint === undefined) return [];
  const { hostname, port } = new URL(endpoint);
  const { ca, ...options } = buildTlsOptions(endpoint, tls);
  const address = { host: extractIpAddress(endpoint) ?? hostname, port: Number(port || 443) };
  const limited = AbortSignal.any([signal, AbortSignal.timeout(dialTimeoutMs)]);
  const row = `certificate ${name}`;
  try {
    const end = await withTrust(ca, (trust) =>
      readServerExpiry({ ...address, ...options, ...trust }, limited),
    );
    const expiresSoon = end.getTime() - new Date().getTime() < WARNING_MS;
    return [
      expiresSoon
        ? warned(row, 'certificate-expiring', `${describeExpiry(end)}; ${RENEW}`)
        : passed(row, describeExpiry(end)),
    ];
  } catch (error) {
    signal.throwIfAborted();
    return [skipped(row, `could not be read: ${formatError(error)}`)];
  }
}

async function readServerExpiry(options: ConnectionOptions, signal: AbortSignal): Promise<Date> {
  const socket = connect({ ...options, ALPNProtocols: ['h2'] }).on('error', () => socket.destroy());
  try {
    await once(socket, 'secureConnect', { signal });
    return new Date(socket.getPeerCertificate().valid_to);
  } finally {
    socket.destroy();
  }
}
