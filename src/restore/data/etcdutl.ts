import { Failure } from '../../errors.ts';
import { runProgram } from '../host/programs.ts';

/** How the member is called that the data are for, and its cluster. */
export interface MemberSettings {
  name: string;
  /** of this member, comma separated */
  peerUrls: string;
  /** all members: `name=url,name=url` */
  initialCluster: string;
  token: string;
}

/** `etcdutl` of etcd, which makes a member's data out of a snapshot. */
export interface Etcdutl {
  version: string;
  /** Makes `folder`, with the folder `member` in it. @throws Failure `backup` if it refuses the snapshot */
  restore(snapshot: string, folder: string, member: MemberSettings, how: RestoreOptions): Promise<void>;
}

export interface RestoreOptions {
  /** how many revisions the new data is ahead of the snapshot */
  bumpRevision: number;
  signal: AbortSignal;
}

const GET_IT = "use the image of etcd-upkeep, which has it, or put etcdutl 3.6 of etcd's release on the PATH";

/** @throws Failure `configuration` if there is no `etcdutl` on the PATH, or one that is too old */
export async function findEtcdutl(path: string | undefined, signal: AbortSignal): Promise<Etcdutl> {
  const asked = await runProgram(['etcdutl', 'version'], { path, signal });
  if (asked === undefined)
    throw new Failure(
      'configuration',
      `there is no etcdutl on the PATH, which makes etcd's files: ${GET_IT}`,
    );
  const [, version = ''] = /etcdutl version: (\S+)/.exec(asked.output) ?? [];
  // Older ones restore snapshots of newer versions so that etcd may not start from them.
  if (!isAtLeast(version, 3, 6))
    throw new Failure(
      'configuration',
      `etcdutl on the PATH is ${version || 'of an unknown version'}, too old: ${GET_IT}`,
    );
  return {
    version,
    async restore(snapshot, folder, member, { bumpRevision, signal: ending }) {
      const args = [
        `--data-dir=${folder}`,
        `--name=${member.name}`,
        `--initial-advertise-peer-urls=${member.peerUrls}`,
        `--initial-cluster=${member.initialCluster}`,
        `--initial-cluster-token=${member.token}`,
        // Without these two, clients that remember a later revision would miss changes and never be told.
        `--bump-revision=${bumpRevision}`,
        '--mark-compacted',
      ];
      const ended = await runProgram(['etcdutl', 'snapshot', 'restore', snapshot, ...args], {
        path,
        signal: ending,
      });
      if (ended?.code === 0) return;
      throw new Failure(
        'step',
        `etcdutl could not restore ${snapshot}: ${reasonIn(ended?.output ?? '')}. Nothing was changed. Correct that, and ` +
          'run the same command again',
      );
    },
  };
}

/** Compares the first two numbers of a version. */
export function isAtLeast(version: string, major: number, minor: number): boolean {
  const [, first, second] = /^v?(\d+)\.(\d+)/.exec(version) ?? [];
  return Number(first) > major || (Number(first) === major && Number(second) >= minor);
}

/** etcd's tools log much, and end with one line for people. */
function reasonIn(output: string): string {
  const lines = output.trim().split('\n');
  return (
    lines.findLast((line) => line.startsWith('Error: ')) ??
    lines.at(-1) ??
    'it gave no reason'
  ).replace('Error: ', '');
}
