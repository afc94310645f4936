import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import { formatBackupName } from '../../src/backup/catalog.ts';
import { writeManifest } from '../../src/backup/publish.ts';
import { checkSpace } from '../../src/backup/write.ts';
import type { CommandContext } from '../../src/cli/output.ts';
import { copyBackups } from '../../src/commands/copy.ts';
import { releaseBackups } from '../../src/commands/release.ts';
import { type Config, loadConfig } from '../../src/config/config.ts';
import { Failure, ignoreStoreFailure, isFailure } from '../../src/errors.ts';
import { listRestorableBackups } from '../../src/restore/backups.ts';
import { announceBackup, checkForLoss } from '../../src/run/loss.ts';
import { RunRecorder } from '../../src/run/recorder.ts';
import { checkReserve } from '../../src/run/space/reserve.ts';
import { makeRoom } from '../../src/run/space/room.ts';
import { copyToSecondStore } from '../../src/run/steps/copy.ts';
import { prune } from '../../src/run/steps/prune.ts';
import { openStore } from '../../src/storage/open.ts';
import { buildManifest, deriveNameFields } from '../support/backups/sample-manifest.ts';
import { fuse, getDisk, Killed } from './disks.ts';
import { connect, type Etcd, reachable, write } from './etcd.ts';
import { countAll, countByResource, type Objects } from './objects.ts';

// Drives the product's own steps and commands. Only the snapshot and the maintenance are left out.

export type Env = Record<string, string>;
export type RunKind = 'run' | 'backup' | 'guard';

/** The sizes of the database file and of its backup. */
export interface Sizes {
  file: number;
  stored: number;
}

/** With its headroom, this file needs as much space as its backup takes. */
export const USUAL_SIZES: Sizes = { file: 4, stored: 5 };
const IN_USE = 10_000;
/** What a disk keeps free for etcd: two WAL files, and a copy of the data in use. */
export const RESERVES = { hard: 128e6, soft: 128e6 + 1.15 * IN_USE };
const ignore = (): void => undefined;
const log = { debug: ignore, info: ignore, warn: ignore, error: ignore };

/** The steps and commands take more than they use here. */
// oxlint-disable-next-line typescript/no-unsafe-type-assertion -- see above
const partial = (value: object): never => value as never;

const configs = new Map<string, Config>();

function getConfig(env: Env): Config {
  const key = JSON.stringify(env);
  const config = configs.get(key) ?? loadConfig(env);
  configs.set(key, config);
  return config;
}

function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof Failure) && !(error instanceof Killed) && fuse.writesLeft >= 0) throw error;
}

const toFigures = (keys: number) => ({ keys, revisions: keys, liveBytes: 0, historyBytes: 0 });

/** The counts in a manifest. */
export function countObjects(objects: Objects) {
  const keys = countAll(objects);
  const counts = objects.isPlain ? { '(other keys)': keys } : countByResource(objects);
  const resources = Object.entries(counts).map(([resource, count]) => ({ resource, ...toFigures(count) }));
  const usage = { total: toFigures(keys), resources, namespaces: [], largest: [], mostRevised: [] };
  return { keys, keysWithoutLease: keys - (objects.workload.events ?? 0), usage };
}

export type RunResult = Awaited<ReturnType<typeof run>>;

let lease = 0;

/** The steps of a run that concern stored backups, in their order. */
export async function run(etcd: Etcd, env: Env, kind: RunKind, hold?: string, sizes = USUAL_SIZES) {
  const isRescue = kind === 'guard';
  // The chart does not tell the guard about the second store.
  const config = {
    ...getConfig(isRescue ? { ...env, BACKUP_COPY_STORE: '' } : env),
    isBackupOnly: kind === 'backup',
  };
  const { signal } = new AbortController();
  const recorder = new RunRecorder('0.0.0', new Date(), undefined);
  const store = await openStore(config.backup.store, 'prod', signal);
  const data = 'x'.repeat(sizes.stored);
  const cluster = {
    id: etcd.id,
    members: [{ id: '1', status: { dbSize: sizes.file, dbSizeInUse: IN_USE } }],
    disk: getDisk(store.location).isShared && {
      device: statSync(dirname(store.location)).dev,
      memberId: '1',
    },
    alarms: [],
    leaderId: '1',
    hashes: { kind: 'agreed' },
    lineage: etcd.lineage,
  };
  const task = {
    log,
    recorder,
    signal,
    isRescue,
    config,
    cluster,
    store,
    client: connect(etcd),
    clusterName: 'prod',
  };

  lease += 1;
  write(etcd, 1);
  etcd.locks.set(etcd.revision, lease);
  const name = formatBackupName({ at: new Date(), revision: etcd.revision, compression: 'zstd' });
  const unchecked = buildManifest({
    ...deriveNameFields(name),
    cluster: { name: 'prod', id: etcd.id },
    node: config.nodeName ?? 'any',
    stored: { size: data.length, sha256: createHash('sha256').update(data).digest('hex') },
    ...countObjects(etcd.objects),
    raftAppliedIndex: etcd.raftIndex,
    lock: { id: lease.toString(16), revision: etcd.revision },
    ...(etcd.lineage && { lineage: etcd.lineage }),
    ...(hold !== undefined && { hold }),
    ...(isRescue && { rescue: true }),
  });

  const result = { name, isStored: false, isAnnounced: false, waits: false, admitsNoBaseline: false };
  try {
    await makeRoom(partial(task)).catch(ignoreStoreFailure);
    await store.prepare();
    await checkSpace(store, sizes.file);
    if (cluster.disk) await checkReserve(store, { bytes: RESERVES.hard, reason: 'for etcd' }, data.length);
    const { manifest, losses } = await checkForLoss(partial(task), unchecked);
    await store.writeText(name, data);
    await writeManifest(store, manifest);
    result.isStored = true;
    result.waits = losses?.compactionWaits === true;
    result.admitsNoBaseline = losses?.baseline === undefined;

    const guarantee = { kind: 'verified', manifest };
    result.isAnnounced = await announceBackup(partial(task), partial(guarantee));
    await prune(partial(task), partial(guarantee), losses).catch((error: unknown) => {
      if (!isFailure(error, 'step')) throw error;
    });
    recorder.record(partial({ backup: { name }, cluster: manifest.cluster, clusterStatus: cluster }));
    await copyToSecondStore(config, partial(task));
  } catch (error) {
    ignoreFailure(error);
  }
  const { suspectedLosses: alarms = [], ended, warnings } = recorder.state;
  if (ended !== undefined) throw ended;
  return { ...result, alarms, warnings, isFinished: result.isStored && fuse.writesLeft >= 0 };
}

function createContext(etcd: Etcd, env: Env, more = {}): CommandContext {
  reachable.etcd = etcd;
  const { signal } = new AbortController();
  return partial({ env, signal, print: ignore, note: ignore, warn: ignore, version: '0.0.0', ...more });
}

export const copy = (etcd: Etcd, env: Env) =>
  copyBackups({ names: [], json: false }, createContext(etcd, env)).catch(ignoreFailure);

/** @returns whether the command succeeded */
export async function release(etcd: Etcd, env: Env, name: string, { isLossOnly = false, isCopy = false }) {
  const context = createContext(etcd, env, { storeChoice: isCopy ? 'copy' : 'first' });
  return (await releaseBackups({ names: [name], isLossOnly }, context).catch(ignoreFailure)) === 0;
}

/** What `restore` offers at its prompt. */
export async function offerBackups(etcd: Etcd, env: Env) {
  const notes: string[] = [];
  const context = createContext(etcd, env, { note: (text: string) => notes.push(text) });
  const backups = (await listRestorableBackups(context, etcd.id).catch(ignoreFailure)) ?? [];
  return {
    names: backups.map(({ name }) => name),
    afterLoss: backups.filter(({ isAfterLoss }) => isAfterLoss).map(({ name }) => name),
    proposed: backups.find(({ isProposed }) => isProposed)?.name,
    notes,
  };
}
