import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CommandContext } from '../cli/output.ts';
import { EXIT, Failure, formatError } from '../errors.ts';
import { DAY_MS } from '../util/async.ts';
import { notifyOfDrill } from './sinks.ts';
import { readReceipt } from './scratch.ts';

/**
 * Waits in a sidecar until the pod ends, and notifies if the drill has sent no result. etcdutl and etcd cannot notify, and
 * neither can a container that is killed or never starts.
 */
export async function watchDrill(receipt: string, done: string, context: CommandContext): Promise<number> {
  const { signal } = context;
  // The pod can end while this process is still starting.
  const { manifest } = await readReceipt(receipt, new AbortController().signal);
  while (!signal.aborted) await sleep(DAY_MS, undefined, { signal }).catch(() => undefined);
  if (existsSync(done)) return EXIT.ok;
  const failure = new Failure(
    'unreachable',
    'drill-not-ready',
    `its pod ended without a result. kubectl describe pod shows the container that failed. drill.image needs etcd ${manifest.etcdVersion} or newer`,
  );
  await notifyOfDrill({ cluster: manifest.cluster.name, backup: manifest.name, failure }, context);
  throw failure;
}

/** Tells `watchDrill` that the result was sent. */
export async function markDone(done: string | undefined, { note }: CommandContext): Promise<void> {
  if (done === undefined) return;
  await writeFile(done, '').catch((error: unknown) =>
    note(`could not create ${done}: ${formatError(error)}`),
  );
}
