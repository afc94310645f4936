import type { LogLine } from '../process/run-job.ts';

/** The names of members whose log line has that message, in order. */
export const listLoggedMembers = (lines: readonly LogLine[], msg: string): unknown[] =>
  lines.filter(hasMessage(msg)).map((line) => line.member);

export const hasMessage =
  (msg: string) =>
  (line: LogLine): boolean =>
    line.msg === msg;

export const isWaitingForLock = hasMessage('lock is held, waiting for it to expire or be renewed');

/** The guard's warning, whether or not a run would help. */
export const isNearlyFullWarning = ({ msg }: LogLine): boolean =>
  String(msg).startsWith('a database is nearly full, and ');
