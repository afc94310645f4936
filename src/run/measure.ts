import { createSizeReader } from '../bolt/size.ts';
import { isFailure } from '../errors.ts';
import { toIdentity } from '../etcd/cluster/discover.ts';
import { scanSnapshot } from '../etcd/snapshot/scan.ts';
import { type ClusterStatus, formatMember, type Member } from '../etcd/types.ts';
import { collectGarbage } from '../util/node-workarounds/garbage.ts';
import type { Run } from './context.ts';
import type { BackupGuarantee } from './gate.ts';
import { rankBackupSources } from './plan/backup.ts';

/**
 * Measures the size after a defragmentation in a snapshot that is not stored. Read the cluster through the gate afterwards: the sizes
 * may have changed, and the gate refuses if the snapshot was damaged.
 * @returns undefined if the measurement is turned off, or has failed
 */
export async function measureSize(
  run: Run,
  cluster: ClusterStatus,
  guarantee: BackupGuarantee,
): Promise<number | undefined> {
  const { comparison, config, log, recorder } = run;
  const backup = guarantee.kind === 'verified' ? guarantee.manifest : undefined;
  // A backup without a prediction has already warned that the database is too large.
  if (!config.backup.checkStructure || (backup && backup.database?.afterDefrag === undefined))
    return undefined;
  const sources = rankBackupSources(cluster).map(({ member }) => member);
  // The backup has checked its member's file, and loaded it into the page cache.
  const member = sources.find(({ id }) => id === backup?.member.id && id !== cluster.leaderId) ?? sources[0];
  if (member === undefined) return undefined;

  recorder.showProgress(`measuring the size of ${member.name} after a defragmentation`);
  const began = performance.now();
  const result = await scanMember(run, member);
  const durationMs = Math.round(performance.now() - began);
  recorder.record({ measuringMs: (recorder.state.measuringMs ?? 0) + durationMs });
  if (result.kind === 'measured') {
    log.info(
      { member: member.name, bytes: result.bytes, durationMs },
      'size after a defragmentation measured',
    );
    return result.bytes;
  }
  if (result.kind === 'damaged') comparison.add(member, result);
  else
    warnOnce(run, `the snapshot of ${formatMember(member)} ${FAILURES[result.kind]}`, backup !== undefined);
  return undefined;
}

const FAILURES = {
  interrupted: 'was refused, interrupted or too slow (BACKUP_TIMEOUT)',
  unknown: 'is too large for the memory limit',
};

/** The backup and all measurements share BACKUP_TIMEOUT. The chart's deadlines rely on that. */
async function scanMember({ client, config, recorder }: Run, member: Member) {
  const { steps, measuringMs = 0 } = recorder.state;
  const leftMs = config.backup.timeoutMs - (steps.backup?.durationMs ?? 0) - measuringMs;
  const connection = client.connections.get(member.id);
  if (connection === undefined || leftMs <= 0) return { kind: 'interrupted' } as const;
  const limits = { dbSize: member.status?.dbSize ?? 0, limit: AbortSignal.timeout(leftMs) };
  collectGarbage(); // otherwise the backup's key counters and this page index are in memory at once
  try {
    return await scanSnapshot(connection, toIdentity(client, member), createSizeReader(), limits);
  } catch (error) {
    if (isFailure(error, 'configuration')) return { kind: 'interrupted' } as const;
    throw error;
  }
}

function warnOnce({ recorder }: Run, why: string, hasPrediction: boolean): void {
  const effect = hasPrediction
    ? "The run uses its backup's prediction instead"
    : 'A defragmentation can grow the file beyond its quota';
  const message = `the size after a defragmentation was not measured: ${why}. ${effect}`;
  if (!recorder.state.warnings.some((one) => one.message === message))
    recorder.warnAndLog('analysis-skipped', message);
}
