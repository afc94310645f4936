import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from './cluster.ts';
import { commitPuts, connectToLeader } from './fill.ts';

/** Repeats an action until the result is disposed. Its errors count as part of the disturbance. */
export function repeat(action: () => Promise<unknown>) {
  const state = { isRunning: true, count: 0, error: '' };
  const ended = (async () => {
    while (state.isRunning)
      await action().then(
        () => (state.count += 1),
        (error) => sleep(50, (state.error = String(error))),
      );
  })();
  return {
    state,
    async [Symbol.asyncDispose]() {
      state.isRunning = false;
      await ended;
    },
  };
}

/** Sends about 1,000 writes a second, each with its own revision. */
export const writeConstantly = (cluster: Cluster) =>
  repeat(async () => {
    using connection = await connectToLeader(cluster);
    const writes: Promise<unknown>[] = [];
    for (let tick = 0; tick < 100; tick += 1) {
      for (let key = 0; key < 10; key += 1)
        writes.push(commitPuts(connection, [[`/busy/${key}`, Buffer.from('x')]]).catch(() => undefined));
      await sleep(8);
    }
    await Promise.race([Promise.all(writes), sleep(500)]);
  });
