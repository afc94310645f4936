import { readFileSync } from 'node:fs';

/** What a process has used so far. */
export interface ProcessUsage {
  peakRssBytes: number;
  /** The CPU time in user and system mode. */
  cpuSeconds: number;
}

/** Linux reports CPU times to programs in ticks of 10 ms. */
const TICKS_IN_SECOND = 100;
const USER_TICKS = 11;
const SYSTEM_TICKS = 12;

/** Reads the usage from /proc. Returns undefined on other systems, or if the process is gone. */
export function readProcessUsage(pid: number | undefined): ProcessUsage | undefined {
  try {
    const kib = /^VmHWM:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
    if (kib === undefined) return undefined; // it has ended, and its memory is gone
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The process name, in parentheses, may contain any character.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const ticks = Number(fields[USER_TICKS]) + Number(fields[SYSTEM_TICKS]);
    return { peakRssBytes: Number(kib) * 1024, cpuSeconds: ticks / TICKS_IN_SECOND };
  } catch {
    return undefined;
  }
}
