import { runBackupTrials } from './backups.ts';
import type { Bench, DataKind } from './context.ts';
import { startDatabase } from './database.ts';
import type { Trial } from './goals.ts';
import { backUp } from './job.ts';
import { sumTimings } from './measure.ts';
import { compress, saveSnapshot, sync, ZSTD } from './peers.ts';
import { createFileStore } from './stores.ts';

const SAVE = '`etcdctl snapshot save`';

/** Compares default backups to a disk with etcdctl and zstd. */
export async function benchBackup(bench: Bench, data: DataKind): Promise<Trial[]> {
  const store = createFileStore(bench);
  await using cluster = await startDatabase(bench, data);
  await saveSnapshot(bench, cluster); // warm-up: the first side would wait for pages that etcd has not mapped yet
  const [time, processor, ...rest] = await runBackupTrials(bench, {
    what: 'to disk',
    against: `${SAVE}, ${ZSTD}, \`sync\``,
    ours: async () => {
      await store.clear();
      return backUp(bench, cluster, store, 'zstd');
    },
    theirs: async () => {
      const saved = await saveSnapshot(bench, cluster);
      const compressed = await compress(saved.file);
      return sumTimings([saved.spent, compressed.spent, await sync(compressed.file)]);
    },
  });
  return [{ ...time, goal: 'backup' }, { ...processor, goal: 'backupProcessor' }, ...rest];
}

/** Compares uncompressed backups to a disk with etcdctl. */
export async function benchPlain(bench: Bench, data: DataKind): Promise<Trial[]> {
  const store = createFileStore(bench);
  await using cluster = await startDatabase(bench, data);
  await saveSnapshot(bench, cluster);
  return await runBackupTrials(bench, {
    what: 'to disk, not compressed',
    against: SAVE,
    ours: async () => {
      await store.clear();
      return backUp(bench, cluster, store, 'none');
    },
    theirs: async () => (await saveSnapshot(bench, cluster)).spent,
  });
}
