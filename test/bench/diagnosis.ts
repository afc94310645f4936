import { readFile, symlink } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { writeHostFiles } from '../etcd/restore/host-files.ts';
import { createPath } from '../etcd/restore/run-restore.ts';
import { getJobScript } from '../support/process/run-job.ts';
import { plainEnv } from '../support/process/run-program.ts';
import { openTerminal } from '../support/process/terminal.ts';
import { installMissing } from '../support/tools/debian.ts';
import type { Bench } from './context.ts';
import { startDatabase } from './database.ts';
import { backUp, type Cost, runStoreCommand } from './job.ts';
import { measurePairs } from './pairs.ts';
import { buildComparisonRow, buildFigureRow, formatMebibytes, type Row } from './rows.ts';
import { createFileStore } from './stores.ts';

const findPeak = (costs: Cost[]): string =>
  formatMebibytes(Math.max(...costs.map((one) => one.peakRssBytes ?? Number.NaN)));
const listSeconds = (costs: Cost[]): number[] => costs.map(({ seconds }) => seconds);

/** Compares `restore` on a stopped member, up to its question, with `verify` of that member's backup. */
export async function benchDiagnosis(bench: Bench): Promise<Row[]> {
  await installMissing('the bench', { time: '/usr/bin/time' });
  const store = createFileStore(bench);
  await store.clear();
  await using cluster = await startDatabase(bench, bench.filling, { size: bench.size });
  const { rawBytes } = await backUp(bench, cluster, store, 'zstd');
  await cluster.etcdctl('put', 'after', 'the backup');
  const [member, root] = [cluster.member(0), cluster.folder];
  await member.kill();

  const peer = member.peerUrl.replace('https', 'http');
  const flags = `--data-dir=/${relative(root, member.dataDir)} --listen-client-urls=${member.clientUrl} --initial-advertise-peer-urls=${peer}`;
  await writeHostFiles(root, { '/etc/systemd/system/etcd.service': `[Service]\nExecStart=etcd ${flags}` });
  await symlink('/proc', join(root, 'proc'));
  const [usage, env] = [join(root, 'usage'), plainEnv({ ...store.env, PATH: await createPath(root) })];

  async function diagnose(): Promise<Cost> {
    const time = ['/usr/bin/time', '--quiet', '--format=%e %M', `--output=${usage}`];
    await using terminal = openTerminal(
      [...time, process.execPath, getJobScript(), 'restore', '--root', root],
      env,
    );
    await terminal.answer(/RECOVERS[^]*yes:/, 'no');
    await terminal.expectExit(4);
    const [seconds = 0, kibibytes = 0] = (await readFile(usage, 'utf8')).split(' ').map(Number);
    return { seconds, cpuSeconds: undefined, peakRssBytes: kibibytes * 1024 };
  }

  const { ours, theirs } = await measurePairs(bench.runs, diagnose, () =>
    runStoreCommand(store, ['verify', 'latest']),
  );
  await store.clear();
  return [
    buildComparisonRow(
      `the diagnosis of ${formatMebibytes(rawBytes)}, against \`verify\``,
      listSeconds(ours),
      listSeconds(theirs),
      rawBytes,
    ),
    buildFigureRow('the same, peak memory', `${findPeak(ours)}, against ${findPeak(theirs)}`),
  ];
}
