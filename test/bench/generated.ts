import assert from 'node:assert/strict';
import { parseSize } from '../../src/config/quantities.ts';
import { GARBAGE_FLAGS } from '../../src/util/node-workarounds/garbage.ts';
import { runJob } from '../support/process/run-job.ts';
import { type Bench, printProgress } from './context.ts';
import type { Cost } from './job.ts';
import { median } from './pairs.ts';
import type { Depth } from './read-generated.ts';
import { buildFigureRow, formatMebibytes, type Row, formatSeconds } from './rows.ts';

const SIZES = ['1Gi', '8Gi'];
/** The number of distinct keys per GiB. */
const KEYS = 110_000;
const TIMEOUT_MS = 600_000;
const DEPTHS = ['nothing', 'structure', 'contents'] as const satisfies Depth[];
/** How many times the file is generated at each depth. */
const READS: Record<Depth, number> = { nothing: 1, structure: 1, contents: 2 };

/**
 * Measures the cost of checking the structure of a large database, and then its contents. The file is generated as it
 * is read, and never stored.
 */
export async function benchGenerated(bench: Bench): Promise<Row[]> {
  const rows: Row[] = [];
  for (const size of SIZES) {
    const costs = new Map<Depth, Cost[]>(DEPTHS.map((depth) => [depth, []]));
    for (let run = 0; run < bench.runs; run += 1)
      for (const depth of DEPTHS) costs.get(depth)?.push(await read(size, depth));
    const getMedian = (depth: Depth, what: (cost: Cost) => number | undefined): number =>
      median((costs.get(depth) ?? []).map((cost) => what(cost) ?? Number.NaN));
    for (const depth of DEPTHS.slice(1)) {
      const seconds = getMedian(depth, getCpuSeconds) - READS[depth] * getMedian('nothing', getCpuSeconds);
      const peaks = DEPTHS.map((one) => formatMebibytes(getMedian(one, ({ peakRssBytes }) => peakRssBytes)));
      rows.push(
        buildFigureRow(`${depth} of a generated ${size}: CPU time of reading`, formatSeconds(seconds)),
        buildFigureRow(
          `${depth} of a generated ${size}: peak memory, and of a process that only makes the file`,
          `${peaks[DEPTHS.indexOf(depth)]} and ${peaks[0]}`,
        ),
      );
    }
  }
  return rows;
}

const getCpuSeconds = ({ cpuSeconds }: Cost): number | undefined => cpuSeconds;

async function read(size: string, depth: Depth): Promise<Cost> {
  const bytes = parseSize(size);
  const keys = Math.round((bytes / 2 ** 30) * KEYS);
  const [script, args] = ['test/bench/read-generated.ts', [String(bytes), String(keys), depth]];
  const result = await runJob({}, { script, args, nodeArgs: GARBAGE_FLAGS, timeoutMs: TIMEOUT_MS });
  assert.equal(result.code, 0, result.stderr);
  const { seconds, cpuSeconds, peakRssBytes } = result;
  printProgress(
    `${depth} of ${size}: ${seconds.toFixed(2)} s, ${cpuSeconds?.toFixed(2)} s CPU, peak ${formatMebibytes(peakRssBytes)}`,
  );
  return result;
}
