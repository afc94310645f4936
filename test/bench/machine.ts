import { readFileSync } from 'node:fs';
import { cpus, release, totalmem } from 'node:os';
import { findShaFlag } from './sha.ts';

export function describeMachine(): string {
  const memory = Math.round(totalmem() / 2 ** 30);
  const flag = findShaFlag();
  const sha = flag === undefined ? 'no SHA instructions' : `SHA instructions (${flag})`;
  return `${cpus().length} x ${cpus()[0]?.model}, ${sha}, ${memory} GiB, Linux ${release()}, Node ${process.version}`;
}

/**
 * Starts measuring CPU steal time. Results mean little if it exceeds a few percent. Returns a function that describes
 * the share so far.
 */
export function startStealMeter(): () => string {
  const before = readCpuTime();
  return () => {
    const now = readCpuTime();
    const share = (now.stolen - before.stolen) / Math.max(1, now.all - before.all);
    return `${(100 * share).toFixed(1)} %`;
  };
}

/** The CPU time since boot, in ticks. */
function readCpuTime(): { all: number; stolen: number } {
  const text = readFileSync('/proc/stat', 'utf8');
  // cpu user nice system idle iowait irq softirq steal; the guests' time that follows is in the first two
  const ticks = text.split('\n', 1)[0]?.trim().split(/\s+/).slice(1, 9).map(Number) ?? [];
  return { all: ticks.reduce((sum, value) => sum + value, 0), stolen: ticks[7] ?? 0 };
}
