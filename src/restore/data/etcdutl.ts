import { Failure } from '../../errors.ts';
import { runProgram } from '../host/programs.ts';
import { isAtLeast } from '../plan/backup.ts';
import { stepError } from '../plan/errors.ts';

/** The member that the data is built for, and its cluster. */
export interface MemberSettings {
  name: string;
  /** The peer URLs of this member, separated by commas. */
  peerUrls: string;
  /** All members: `name=url,name=url`. */
  initialCluster: string;
  token: string;
}

/** etcd's `etcdutl`, which builds a data directory from a snapshot. */
export interface Etcdutl {
  version: string;
  /** Creates `directory` with the subdirectory `member`. @throws Failure `step` if etcdutl fails */
  restore(
    snapshot: string,
    directory: string,
    member: MemberSettings,
    options: RestoreOptions,
  ): Promise<void>;
}

export interface RestoreOptions {
  /** The amount that is added to the revision of the last key. */
  bumpRevision: number;
  skipHashCheck: boolean;
  signal: AbortSignal;
}

const INSTALL_ADVICE =
  'use the etcd-upkeep image, which includes it, or put etcdutl 3.6 from an etcd release on the PATH';

/** @throws Failure `configuration` if there is no `etcdutl` on the PATH, or one that is too old */
export async function findEtcdutl(path: string | undefined, signal: AbortSignal): Promise<Etcdutl> {
  const result = await runProgram(['etcdutl', 'version'], { path, signal });
  if (result === undefined)
    throw new Failure(
      'configuration',
      'restore-needs-etcdutl',
      `there is no etcdutl on the PATH, and it is needed to build etcd's data: ${INSTALL_ADVICE}`,
    );
  const [, version = ''] = /etcdutl version: (\S+)/.exec(result.output) ?? [];
  // From a snapshot of a newer etcd, older versions can build data that etcd does not start on.
  if (!isAtLeast(version, 3, 6))
    throw new Failure(
      'configuration',
      'restore-needs-etcdutl',
      `etcdutl on the PATH is ${version || 'of an unknown version'}, too old: ${INSTALL_ADVICE}`,
    );
  return {
    version,
    async restore(snapshot, directory, member, { bumpRevision, skipHashCheck, signal: ending }) {
      const args = [
        `--data-dir=${directory}`,
        `--name=${member.name}`,
        `--initial-advertise-peer-urls=${member.peerUrls}`,
        `--initial-cluster=${member.initialCluster}`,
        `--initial-cluster-token=${member.token}`,
        // Without these two flags, watchers that remember a later revision silently miss changes.
        `--bump-revision=${bumpRevision}`,
        '--mark-compacted',
        `--skip-hash-check=${skipHashCheck}`,
      ];
      const restored = await runProgram(['etcdutl', 'snapshot', 'restore', snapshot, ...args], {
        path,
        signal: ending,
      });
      if (restored?.code === 0) return;
      throw stepError(
        `etcdutl could not restore ${snapshot}: ${extractReason(restored?.output ?? '')}. Nothing was changed. Correct that, and ` +
          'run the same command again',
      );
    },
  };
}

/** Finds the error message among etcdutl's log lines. */
function extractReason(output: string): string {
  const lines = output.trim().split('\n');
  return (
    lines.findLast((line) => line.startsWith('Error: ')) ??
    lines.at(-1) ??
    'it gave no reason'
  ).replace('Error: ', '');
}
