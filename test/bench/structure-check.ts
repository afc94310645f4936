import type { Cluster } from '../support/etcd/cluster.ts';
import { etcdutl } from '../support/tools/tools.ts';
import { type Bench, printProgress } from './context.ts';
import { buildStructureCheckEnv, getMedianPeak, listSeconds } from './costs.ts';
import { backUp, type Cost, runStoreCommand } from './job.ts';
import { runTimedCommand, measureSeconds } from './measure.ts';
import { saveSnapshot } from './peers.ts';
import { buildComparisonRow, buildFigureRow, formatMebibytes, type Row } from './rows.ts';
import { createFileStore } from './stores.ts';

/** Compares the commands that show the contents of backups with the tool that counts keys. */
export async function benchContentCommands(bench: Bench, cluster: Cluster): Promise<Row[]> {
  const store = createFileStore(bench);
  await store.clear();
  // These backups have no usage in their manifests, so the commands must read them.
  for (const _ of ['older', 'newer'])
    await backUp(bench, cluster, store, 'zstd', buildStructureCheckEnv(false));
  const { stdout } = await runStoreCommand(store, ['list', '-o', 'json']);
  const { backups }: { backups: { name: string }[] } = JSON.parse(stdout);
  const older = backups.at(-1)?.name ?? '';
  const { file: saved } = await saveSnapshot(bench, cluster);
  const commands = { usage: ['usage', 'latest'], diff: ['diff', older, 'latest'] };
  const tool = await etcdutl();
  const rows: Row[] = [];
  for (const [name, args] of Object.entries(commands)) {
    const ours: Cost[] = [];
    const theirs: number[] = [];
    for (let run = 0; run < bench.runs; run += 1) {
      ours.push(await runStoreCommand(store, args));
      theirs.push(await measureSeconds(() => runTimedCommand(tool, ['snapshot', 'status', saved])));
      printProgress(
        `${name}: ${ours.at(-1)?.seconds.toFixed(2)} s; etcdutl snapshot status: ${theirs.at(-1)?.toFixed(2)} s`,
      );
    }
    const what = `\`${name}\` from disk, zstd, which reads ${name === 'diff' ? 'both backups' : 'it'} twice`;
    rows.push(
      buildComparisonRow(
        `${what}; against \`etcdutl snapshot status\` of a decoded file`,
        listSeconds(ours),
        theirs,
      ),
      buildFigureRow(`${what}: peak memory`, formatMebibytes(getMedianPeak(ours))),
    );
  }
  return rows;
}
