import { monitorEventLoopDelay } from 'node:perf_hooks';

/** The proxies run in this process, so no traffic passes while it gets no CPU. */
const TOO_LONG_MS = 1_000;

/** Watches whether this process was ever starved of CPU. */
export function watchCpuStarvation(): { wasBusy(): boolean } {
  const delay = monitorEventLoopDelay({ resolution: 50 });
  delay.enable();
  return {
    wasBusy() {
      delay.disable();
      return delay.max / 1e6 > TOO_LONG_MS;
    },
  };
}
