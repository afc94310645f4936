import { readFile } from 'node:fs/promises';
import { decompress, restoreSnapshot } from '../support/etcd/restored-cluster.ts';
import { etcdctl } from '../support/tools/tools.ts';
import type { Bench } from './context.ts';
import { listSeconds } from './costs.ts';
import { QUOTA_BYTES } from './database.ts';
import { createBackup, runStoreCommand } from './job.ts';
import { runTimedCommand, sumTimings } from './measure.ts';
import { measurePairs } from './pairs.ts';
import { buildComparisonRow, formatMebibytes, type Row } from './rows.ts';
import { createFileStore } from './stores.ts';

/** Compares `drill` on a restored etcd with the same three questions from etcdctl. */
export async function benchDrill(bench: Bench): Promise<Row[]> {
  const store = createFileStore(bench);
  const { file, rawBytes } = await createBackup(bench, bench.filling);
  const { revision } = JSON.parse(await readFile(`${file}.json`, 'utf8'));
  const options = { dataDir: bench.folder, quotaBytes: QUOTA_BYTES };
  await using restored = await restoreSnapshot(await decompress(file), options);

  const ask = async (...args: string[]) =>
    runTimedCommand(await etcdctl(), [...args, '--command-timeout=10m'], restored.env);

  async function askByHand() {
    return sumTimings([
      await ask('endpoint', 'status'),
      await ask('get', '', '--from-key', '--count-only', '--write-out=fields', `--rev=${revision}`),
      await ask('endpoint', 'hashkv', `--rev=${revision}`),
    ]);
  }

  const drill = () => runStoreCommand(store, ['drill', 'latest'], restored.env);
  const { ours, theirs } = await measurePairs(bench.runs, drill, askByHand);
  await store.clear();
  const what = `\`drill\` of ${formatMebibytes(rawBytes)}, without the restore`;
  return [buildComparisonRow(what, listSeconds(ours), listSeconds(theirs), rawBytes)];
}
