import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { CommandContext } from '../cli/output.ts';
import { isFailure } from '../errors.ts';
import type { RestoreArguments } from './arguments.ts';
import { selectBackup } from './choose.ts';
import { formatCompactTime } from './data/swap.ts';
import { findEtcdutl } from './data/etcdutl.ts';
import type { Snapshot } from './data/snapshot.ts';
import { createSnapshotPath, type Distribution } from './host/distributions.ts';
import { checkFree, move } from './host/files.ts';
import type { Node } from './host/paths.ts';
import { restoreInto } from './into.ts';
import { convertForReset } from './k3s/reset.ts';
import { layoutError } from './plan/errors.ts';
import { findSnapshotOnNode } from './source/node-store.ts';

// For a distribution whose own procedure the operator follows. Nothing is changed.

/** Whether the arguments ask for more than a backup. */
export const needsNodeSteps = (given: RestoreArguments): boolean =>
  [given.undo, given.start, given.accept, given.join, given.fromMember].includes(true) ||
  (given.ticket ?? given.initialCluster) !== undefined;

/** Writes the snapshot where the distribution's own command reads it, and prints that command. */
export async function handOver(
  distribution: Distribution,
  node: Node,
  given: RestoreArguments,
  context: CommandContext,
): Promise<void> {
  const { name, k3s } = distribution;
  if (needsNodeSteps(given))
    throw layoutError(
      `etcd on this node belongs to ${name}, and here etcd-upkeep restore can only fetch a backup for it. Nothing was changed. ` +
        (k3s
          ? 'For the other steps, systemd must run the server, and etcd-upkeep must run outside a container'
          : `See the ${name} documentation for the other steps`),
    );
  const snapshot = await findSnapshotOnNode(node, await selectBackup(given, context), context);
  const time = formatCompactTime(new Date().toISOString());
  const path = node.toLocalPath(await createSnapshotPath(node, distribution, time));
  await checkFree(dirname(path), snapshot.bytes);
  try {
    const file = node.toHostPath(
      await (k3s
        ? fetchForReset(snapshot, path, context)
        : snapshot.fetch(path, context.signal, { reportAlarms: true })),
    );
    context.print(
      `etcd on this node belongs to ${name}, which has its own restore procedure. Nothing was changed.\n` +
        `The verified snapshot is ${file}\n\n${distribution.describe(file)}`,
    );
  } catch (error) {
    await rm(path, { force: true });
    throw error;
  }
}

/** Writes a snapshot without alarms, and with a raised revision if there is an etcdutl. */
async function fetchForReset(snapshot: Snapshot, path: string, context: CommandContext): Promise<string> {
  const { env, note, signal } = context;
  const etcdutl = await findEtcdutl(env['PATH'], signal).catch((error: unknown) => {
    if (!isFailure(error, 'configuration')) throw error;
    note(`the revision will go back: ${error.message}`);
  });
  if (etcdutl === undefined) {
    const file = await snapshot.fetch(path, signal);
    if (file !== path) await copyFile(file, path);
  } else {
    const work = await mkdtemp(`${path}.`);
    try {
      const quiet = { ...snapshot, fetch: (target: string) => snapshot.fetch(target, signal) };
      await restoreInto(work, { etcdutl, snapshot: quiet, startedAt: new Date(), signal });
      await move(join(work, 'member/snap/db'), path);
    } finally {
      await rm(work, { recursive: true, force: true });
    }
  }
  await convertForReset(path);
  return path;
}
