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
  const { steps, measuringLeftMs } = recorder.state;
  // A backup without a prediction has already warned that the database is too large.
  const isTooLarge = backup !== undefined && backup.database?.afterDefrag === undefined;
  if (!config.backup.checkStructure || isTooLarge || measuringLeftMs === 0) return undefined;
  const sources = rankBackupSources(cluster).map(({ member }) => member);
  // The backup has checked its member's file, and loaded it into the page cache.
  const member = sources.find(({ id }) => id === backup?.member.id && id !== cluster.leaderId) ?? sources[0];
  if (member === undefined) return undefined;

  recorder.showProgress(`measuring the size of ${member.name} after a defragmentation`);
  // The backup and all measurements share BACKUP_TIMEOUT. The chart's deadlines rely on that.
  const leftMs = measuringLeftMs ?? config.backup.timeoutMs - (steps.backup?.durationMs ?? 0);
  const began = performance.now();
  const result = await scanMember(run, member, AbortSignal.timeout(Math.max(0, leftMs)));
  const durationMs = Math.round(performance.now() - began);
  // A second failure would only prolong an outage.
  recorder.record({ measuringLeftMs: result.kind === 'measured' ? leftMs - durationMs : 0 });
  if (result.kind === 'measured') {
    log.info(
      { member: member.name, bytes: result.bytes, durationMs },
      'size after a defragmentation measured',
    );
    return result.bytes;
  }
  if (result.kind === 'damaged') comparison.add(member, result);
  else
    recorder.warnAndLog(
      'analysis-skipped',
      `the size after a defragmentation was not measured: the snapshot of ${formatMember(member)} ${FAILURES[result.kind]}. ` +
        (backup
          ? "The run uses its backup's prediction instead"
          : 'A defragmentation can grow the file beyond its quota'),
    );
  return undefined;
}

const FAILURES = {
  interrupted: 'was refused, interrupted or too slow',
  unknown: 'is too large for the memory limit',
};

async function scanMember({ client }: Run, member: Member, limit: AbortSignal) {
  const connection = client.connections.get(member.id);
  if (connection === undefined) return { kind: 'interrupted' } as const;
  const limits = { dbSize: member.status?.dbSize ?? 0, limit };
  collectGarbage(); // otherwise the backup's key counters and this page index are in memory at once
  try {
    return await scanSnapshot(connection, toIdentity(client, member), createSizeReader(), limits);
  } catch (error) {
    if (isFailure(error, 'configuration')) return { kind: 'interrupted' } as const;
    throw error;
  }
}
