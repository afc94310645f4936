import type { DataKind } from './context.ts';
import { compare } from './pairs.ts';
import { buildSecondsRow, buildComparisonRow, type Row } from './rows.ts';
import type { ShaMode } from './sha.ts';

/** The highest acceptable ratio to the baseline, with and without SHA instructions. */
const GOALS = {
  backup: { what: 'backup with its verification: time', on: 1, off: 1.1 },
  backupCpu: { what: 'the same, CPU time', on: 1.25, off: 1.25 },
  run: { what: 'full run: time', on: 1.25, off: 1.25 },
  writes: { what: 'slowest 1 % of writes during a full run', on: 0.3, off: 0.3 },
  verify: { what: '`verify`: time', on: 1.2, off: 1.2 },
  fetch: { what: '`fetch`: time', on: 1.2, off: 1.2 },
} as const;

/** The seconds of the job and of the baseline. The baseline has none if only the job was measured. */
export interface Trial {
  what: string;
  goal?: keyof typeof GOALS;
  ours: number[];
  theirs: number[];
  /** The size of the uncompressed database. */
  bytes?: number;
}

export type Measured = Trial & { data: DataKind; sha: ShaMode };

/** One row for each goal that was measured, one column for each database, with SHA instructions and without. */
export function formatGoalTable(measured: readonly Measured[]): string {
  const columns = new Map(measured.map(({ data, sha }) => [formatColumn(data, sha), { data, sha }]));
  const lines = [
    ['ratio to the baseline', 'goal (without SHA instructions)', ...columns.keys()],
    ['---', '---', ...[...columns].map(() => '---')],
  ];
  for (const [name, goal] of Object.entries(GOALS)) {
    const found = measured.filter((one) => one.goal === name);
    if (found.length === 0) continue;
    const cells = [...columns.values()].map(({ data, sha }) => {
      const trial = found.find((one) => one.data === data && one.sha === sha);
      return trial === undefined ? '' : formatRatio(trial, goal[sha]);
    });
    const without = goal.off === goal.on ? '' : ` (${goal.off.toFixed(2)})`;
    lines.push([goal.what, `${goal.on.toFixed(2)}${without}`, ...cells]);
  }
  return lines.map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

/** Formats the ratio, in bold if the goal is missed. */
function formatRatio({ ours, theirs }: Trial, max: number): string {
  const { ratio } = compare(ours, theirs);
  return ratio <= max ? ratio.toFixed(2) : `**${ratio.toFixed(2)}**`;
}

const formatColumn = (data: DataKind, sha: ShaMode): string => (sha === 'on' ? data : `${data}, no SHA`);

export function toRow({ what, ours, theirs, bytes, data, sha }: Measured): Row {
  const name = `${what}; ${formatColumn(data, sha)}`;
  return theirs.length === 0
    ? buildSecondsRow(name, ours, bytes)
    : buildComparisonRow(name, ours, theirs, bytes);
}
