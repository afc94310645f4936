import { open } from 'node:fs/promises';
import type { Member } from '../support/etcd/member.ts';

/** A change of a member's data, according to its own log. Times are milliseconds since 1970. */
export interface Change {
  kind: 'defragmentation' | 'compaction';
  member: string;
  begin: number;
  /** The end time. Undefined if the member did not log it, for example because it was killed. */
  end: number | undefined;
  /** The revision of a compaction. */
  revision?: number;
}

/** Returns the changes since its last call. */
export type ChangeReader = (members: readonly Member[]) => Promise<Change[]>;

export function createChangeReader(): ChangeReader {
  /** The offset up to which each log was read. */
  const offsets = new Map<string, number>();
  const compacted = new Set<number>();
  return async (members) => {
    // A new member may have the name of one that was removed, and then writes to the same log.
    const byLog = new Map(members.map((member) => [member.logFile, member]));
    const logged = await Promise.all(
      [...byLog.values()].map(async (member) => parseChanges(member.name, await readOn(offsets, member))),
    );
    // A member that joins or restarts replays the Raft log, and logs old compactions again.
    const changes = logged
      .flat()
      .filter(({ revision }) => revision === undefined || !compacted.has(revision));
    for (const { revision } of changes) if (revision !== undefined) compacted.add(revision);
    return changes.toSorted((a, b) => a.begin - b.begin);
  };
}

async function readOn(offsets: Map<string, number>, { logFile }: Member): Promise<string> {
  await using file = await open(logFile, 'a+'); // one that never started has none
  const from = offsets.get(logFile) ?? 0;
  const { size } = await file.stat();
  const bytes = Buffer.alloc(size - from);
  await file.read(bytes, 0, bytes.length, from);
  const completeBytes = bytes.lastIndexOf('\n') + 1;
  offsets.set(logFile, from + completeBytes);
  return bytes.toString('utf8', 0, completeBytes);
}

function parseChanges(member: string, log: string): Change[] {
  const changes: Change[] = [];
  let last: Change | undefined;
  for (const line of log.split('\n')) {
    if (
      !/starting defragment|finished defragment|failed to defragment|finished scheduled compaction|starting an etcd/.test(
        line,
      )
    )
      continue;
    const { msg, ts, 'compact-revision': revision } = Object(JSON.parse(line));
    const at = Date.parse(ts);
    if (msg === 'finished scheduled compaction')
      changes.push({ kind: 'compaction', member, begin: at, end: at, revision: Number(revision) });
    if (msg === 'starting defragment') {
      last = { kind: 'defragmentation', member, begin: at, end: undefined };
      changes.push(last);
    }
    if (last !== undefined && /^(?:finished defragment|failed to defragment)$/.test(msg)) last.end = at;
    if (msg === 'starting an etcd server') last = undefined;
  }
  return changes;
}
