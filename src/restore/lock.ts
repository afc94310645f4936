import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { lstat } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { Failure } from '../errors.ts';
import { withAbort, pause } from '../util/async.ts';

export interface RestoreLock {
  /** Aborted when the process has to end, and when another restore takes over. */
  signal: AbortSignal;
  /**
   * Runs a wait, such as a prompt, during which another restore may take over. After an SSH connection breaks, the first
   * process can stay there for hours.
   */
  whileIdle: <T>(wait: () => Promise<T>) => Promise<T>;
}

/** The timeout for a takeover. It is long enough for a waiting restore to finish its current poll and to end. */
const TAKEOVER_MS = 8000;
const POLL_MS = 100;

/**
 * Keeps other restores away from a data directory until this process ends, however it ends.
 * @throws Failure `locked` if another restore is working on it
 */
export async function lockDataDirectory(
  data: string,
  shown: string,
  ending: AbortSignal,
): Promise<RestoreLock> {
  const { dev, ino } = await lstat(data, { bigint: true });
  // An abstract socket: the kernel removes it with the process.
  const name = `\0etcd-upkeep-restore-${createHash('sha256').update(`${dev} ${ino}`).digest('hex').slice(0, 32)}`;
  const takeover = new AbortController();
  const signal = AbortSignal.any([ending, takeover.signal]);
  let isIdle = false;
  const server = createServer((socket) => {
    socket.destroy();
    if (isIdle)
      takeover.abort(
        new Failure('locked', 'lock-held', `another etcd-upkeep restore has taken over ${shown}`),
      );
  }).unref();
  const listen = (): Promise<boolean> =>
    once(server.listen(name), 'listening').then(
      () => true,
      () => false,
    );
  for (const began = performance.now(); !(await listen()); await pause(POLL_MS, ending)) {
    if (performance.now() - began > TAKEOVER_MS)
      throw new Failure(
        'locked',
        'lock-held',
        `another restore is in progress in ${shown}: wait until it finishes, or stop it`,
      );
    connect(name).on('error', () => undefined); // The holder may have ended in the meantime.
  }
  return {
    signal,
    async whileIdle(wait) {
      isIdle = true;
      try {
        return await withAbort(wait(), signal);
      } finally {
        isIdle = false;
      }
    },
  };
}
