import { join } from 'node:path';
import { Failure } from '../errors.ts';
import { buildData } from './data/build.ts';
import { startAll, startServers, stopControlPlane } from './host/control-plane.ts';
import { findEtcdutl } from './data/etcdutl.ts';
import { exists } from './host/files.ts';
import { type Journal, removeRemains, removeWork } from './journal.ts';
import { refuseOldMembers } from './old-members.ts';
import type { Target } from './target.ts';
import { copyOwnership, hasOldData, swapBack, swapIn } from './data/swap.ts';

export interface ProceedOptions {
  /** where `etcdutl` is looked for */
  path: string | undefined;
  /** all nodes have stopped: swap, and start */
  start: boolean;
  /** the operator has looked at the result */
  accept: boolean;
}

/**
 * Goes on with a restore from where its journal says, as far as it may.
 * @returns the journal with the phase that it waits in: `wait`, `look` or `done`
 */
export async function runPhases(target: Target, from: Journal, options: ProceedOptions): Promise<Journal> {
  const { data, work, note, signal, record } = target;
  let journal = from;
  const next = async (phase: Journal['phase']): Promise<void> => {
    signal.throwIfAborted();
    journal = await record({ ...journal, phase });
  };
  for (;;) {
    switch (journal.phase) {
      case 'build': {
        note(`building the new data of ${journal.member.name}; nothing is changed yet`);
        const etcdutl = await findEtcdutl(options.path, signal);
        const { snapshot, member, bumpRevision } = journal;
        await copyOwnership(
          target,
          await buildData(work, { etcdutl, snapshot, member, bumpRevision, signal }),
        );
        await next('stop');
        break;
      }
      case 'stop':
        note('stopping the control plane of this node');
        await stopControlPlane(target);
        await next(journal.ticket === undefined ? 'swap' : 'wait');
        break;
      case 'wait':
        if (!options.start) return journal;
        await refuseOldMembers(target, journal);
        await next('swap');
        break;
      case 'swap':
        await swapIn(target, journal);
        await next('start');
        break;
      case 'start':
        if (target.member.isFuture) {
          await next('clean');
          break;
        }
        note(
          journal.ticket === undefined
            ? 'starting etcd and the API server'
            : 'starting etcd and the API server: that needs --start on more than half of the nodes',
        );
        await startServers(target);
        await next('look');
        break;
      case 'look':
        if (!options.accept) return journal;
        await startAll(target);
        await next('clean');
        break;
      case 'clean':
        await removeRemains(data);
        await next('done');
        break;
      case 'done': // the journal stays, so that --undo still works
        return journal;
      case 'undo':
        throw new Failure(
          'refused',
          'this restore is being undone: run etcd-upkeep restore --undo again to finish that',
        );
      default:
        return journal.phase satisfies never;
    }
  }
}

/** What `--undo` left. */
export interface Undone {
  /** whether there were old data; without any, etcd stays stopped */
  hasData: boolean;
  /** the name of the restored data, if they were in use */
  restored?: string;
}

/** Goes back to the old data, from any phase. */
export async function undo(target: Target, journal: Journal): Promise<Undone> {
  const { data, node, note, record } = target;
  const current = join(data, 'member');
  if (journal.phase === 'build') {
    await removeWork(data);
    return { hasData: await exists(current) };
  }
  // Restored data that nobody has accepted are not worth keeping in their place, if there was nothing before.
  const isInUse = journal.phase === 'look' ? !journal.hadNoData : ['clean', 'done'].includes(journal.phase);
  if (isInUse && !(await hasOldData(target, journal)))
    throw new Failure(
      'refused',
      `there are no old data in ${node.toHostPath(data)} to go back to: there were none, or they were removed. For another ` +
        `backup, ${journal.phase === 'done' ? '' : 'first run etcd-upkeep restore --accept, and then '}run etcd-upkeep ` +
        'restore NAME --replace-healthy',
    );
  const undoing = await record({ ...journal, phase: 'undo' });
  note('stopping the control plane of this node');
  await stopControlPlane(target);
  const restored = await swapBack(target, undoing);
  const hasData = await exists(current);
  if (hasData) await startAll(target);
  // Old data can be damaged. Then etcd never gets ready, and another backup has to be restored.
  await removeWork(data);
  if (hasData) {
    note('starting etcd and the API server on the old data');
    await startServers(
      target,
      'If the old data are damaged, restore another backup: etcd-upkeep restore NAME',
    );
  }
  return { hasData, ...(restored !== undefined && { restored }) };
}
