import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { installMissing } from '../support/tools/debian.ts';
import { etcdutl } from '../support/tools/tools.ts';
import { type Bench, printProgress } from './context.ts';
import { chooseBaseline, createBackup, runStoreCommand } from './job.ts';
import { runTimedCommand, sumTimings } from './measure.ts';
import { measurePairs } from './pairs.ts';
import { buildComparisonRow, buildFigureRow, formatMebibytes, type Row } from './rows.ts';
import { createFileStore } from './stores.ts';

const SIZE = '2Gi';

/** Compares `restore --into` with `zstd -d` and `etcdutl snapshot restore` of the same backup. */
export async function benchRestore(bench: Bench): Promise<Row[]> {
  await installMissing('the bench', { time: '/usr/bin/time', zstd: '/usr/bin/zstd' });
  const store = createFileStore(bench);
  const { name, rawBytes, file: backup } = await createBackup(bench, bench.filling, SIZE);
  const [bin, work] = [join(bench.folder, 'bin'), join(bench.folder, 'restored')];
  // GNU time records the memory and the CPU time of the etcdutl that the restore starts.
  const usage = join(bin, 'usage');
  await mkdir(bin);
  const wrapper = `#!/bin/sh\nexec /usr/bin/time --format='%M %U %S' --output='${usage}' '${await etcdutl()}' "$@"\n`;
  await writeFile(join(bin, 'etcdutl'), wrapper, { mode: 0o755 });
  const reset = async (): Promise<void> => {
    await rm(work, { recursive: true, force: true });
    await mkdir(work);
    await runTimedCommand('sync', []);
  };

  async function restoreWithJob() {
    await reset();
    const cost = await runStoreCommand(store, ['restore', name, '--into', work], { PATH: bin });
    const [kibibytes = 0, user = 0, system = 0] = (await readFile(usage, 'utf8')).split(' ').map(Number);
    const cpuSeconds = (cost.cpuSeconds ?? Number.NaN) + user + system;
    printProgress(`restore --into: ${cost.seconds.toFixed(2)} s, CPU ${cpuSeconds.toFixed(2)} s`);
    return { ...cost, cpuSeconds, etcdutlBytes: kibibytes * 1024 };
  }

  async function restoreByHand() {
    await reset();
    const file = join(work, 'snapshot.db');
    const args = [
      'snapshot',
      'restore',
      file,
      `--data-dir=${work}/data`,
      '--bump-revision=1000',
      '--mark-compacted',
    ];
    const spent = sumTimings([
      await runTimedCommand('zstd', ['-d', '-q', backup, '-o', file]),
      await runTimedCommand(await etcdutl(), args),
    ]);
    printProgress(`zstd and etcdutl: ${spent.seconds.toFixed(2)} s, CPU ${spent.cpuSeconds.toFixed(2)} s`);
    return spent;
  }

  const { ours, theirs } = await measurePairs(
    bench.runs,
    restoreWithJob,
    chooseBaseline(bench, restoreWithJob, restoreByHand),
  );
  await reset();
  await rm(`${backup}.json`);
  const bare = await runStoreCommand(store, ['restore', backup, '--into', work], { PATH: bin });
  await rm(work, { recursive: true });
  await store.clear();
  const compareBy = (what: string, key: 'seconds' | 'cpuSeconds'): Row =>
    buildComparisonRow(
      what,
      ours.map((one) => one[key]),
      theirs.map((one) => one[key]),
      rawBytes,
    );
  const findPeak = (key: 'peakRssBytes' | 'etcdutlBytes'): string =>
    formatMebibytes(Math.max(...ours.map((one) => one[key] ?? Number.NaN)));
  return [
    compareBy(`\`restore --into\` of ${formatMebibytes(rawBytes)}: time (goal: 1.00)`, 'seconds'),
    compareBy('the same, CPU time', 'cpuSeconds'),
    buildFigureRow('the same, peak memory (goal: 200 MiB)', findPeak('peakRssBytes')),
    buildFigureRow('the same, peak memory of etcdutl, which maps the database', findPeak('etcdutlBytes')),
    buildFigureRow(
      'the same without the manifest, once',
      `${bare.seconds.toFixed(2)} s, ${formatMebibytes(bare.peakRssBytes)}`,
    ),
  ];
}
